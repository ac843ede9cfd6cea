// Changes several keys without overwriting the changes of others, by the rules of `quorate kv`.

import * as api from "./api.js";
import { contains, within } from "./bytes.js";
import { number } from "./format.js";

/** @typedef {import("./bytes.js").Bytes} Bytes */
/** @typedef {{value: Bytes, lease: string}} Content */
/** @typedef {{key: Bytes, before: api.Pair | null, after: Content | null}} Change */
/** @typedef {Awaited<ReturnType<typeof readAll>>} Reading */

/** The default limits of a member, and what is counted for a change beside its key and value. */
const OPERATIONS_MAX = 128;
const REQUEST_BYTES_MAX = 1536 * 1024 - 512;
const CHANGE_OVERHEAD_BYTES = 64;

/** The page holds no more keys than this. */
const KEYS_MAX = 100_000;
const BYTES_MAX = 256 * 1024 * 1024;
const PAGE_KEYS = 200;

/** One large transaction may compare all keys of its prefix, and is tried again if others between its own change. */
const COMPARED_KEYS_MAX = 10_000;
const ATTEMPTS_MAX = 5;

/**
 * @param {Bytes} key
 * @param {number} revision 0 if the key must not exist.
 */
export const isAt = (key, revision) => ({ key: btoa(key), target: "MOD", result: "EQUAL", mod_revision: revision });

/** @param {Change} change */
export function operation({ key, before, after }) {
  if (!after) return { request_delete_range: { key: btoa(key) } };
  // Keeping a lease needs no permission for its other keys, and fails if the key was deleted.
  const lease = before?.lease === after.lease ? { ignore_lease: true } : { lease: after.lease || "0" };
  return { request_put: { key: btoa(key), value: btoa(after.value), ...lease } };
}

/**
 * Reads all keys of a scope at a revision; 0 means the current one.
 * @param {api.Scope} scope
 * @param {number} revision
 */
export async function readAll(scope, revision) {
  /** @type {Map<Bytes, api.Pair>} */
  const pairs = new Map();
  let [at, bytes] = [revision, 0];
  for (const range of within(scope.ranges, scope.prefix)) {
    for (let [key, more] = [range.key, true]; more; ) {
      const found = await api.read({ key, end: range.end }, { revision: at, limit: PAGE_KEYS });
      for (const it of found.kvs) pairs.set(it.key, it);
      bytes = found.kvs.reduce((sum, it) => sum + it.value.length, bytes);
      if (found.count > KEYS_MAX || bytes > BYTES_MAX)
        throw new Error(`A page takes up to ${number(KEYS_MAX)} keys and 256 MiB. Use quorate kv, or a longer prefix.`);
      [key, more, at] = [`${found.kvs.at(-1)?.key}\0`, found.more, at || found.header.revision];
    }
  }
  return { scope, pairs, revision: at };
}

/** @param {Change} change */
const bytesOf = ({ key, after }) => 2 * key.length + (after?.value.length ?? 0) + CHANGE_OVERHEAD_BYTES;

/**
 * Divides changes into transactions.
 * @param {Change[]} changes
 * @param {number} existing Number of the keys in their scope.
 */
export function transactions(changes, existing) {
  const isSafe = (/** @type {Change} */ { before, after }) => !before || !after || before.lease === after.lease;
  const isSmall = changes.reduce((sum, it) => sum + bytesOf(it), 0) <= REQUEST_BYTES_MAX;
  const fits = changes.length <= (OPERATIONS_MAX / 2) ** 2 && existing <= COMPARED_KEYS_MAX;
  return changes.length > 0 && isSmall && fits && changes.every(isSafe) ? [changes] : inBatches(changes);
}

/**
 * Divides changes into transactions that compare each of their keys.
 * @param {Change[]} changes
 */
export function inBatches(changes) {
  /** @type {Change[][]} */
  const batches = [];
  let bytes = Number.POSITIVE_INFINITY;
  for (const change of changes) {
    bytes += bytesOf(change);
    if (bytes > REQUEST_BYTES_MAX || batches.at(-1)?.length === OPERATIONS_MAX) {
      batches.push([]);
      bytes = bytesOf(change);
    }
    batches.at(-1)?.push(change);
  }
  return batches;
}

/**
 * Makes one of the `transactions`. Returns its revision, 0 if somebody else has changed its keys, or `null` if only
 * changes of other keys have prevented it.
 * @param {api.Scope} scope
 * @param {Change[]} changes
 */
export async function transact(scope, changes) {
  const seen = (/** @type {Change} */ it) => it.before?.mod_revision ?? 0;
  if (changes.length <= OPERATIONS_MAX)
    return send({ compare: changes.map((it) => isAt(it.key, seen(it))), success: changes.map(operation) });
  // Inner transactions allow more operations, but no more comparisons.
  const size = OPERATIONS_MAX / 2;
  const success = Array.from({ length: Math.ceil(changes.length / size) }, (_, at) => ({
    request_txn: { success: changes.slice(at * size, (at + 1) * size).map(operation) },
  }));
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const now = await readAll(scope, 0);
    if (changes.some((it) => (now.pairs.get(it.key)?.mod_revision ?? 0) !== seen(it))) return 0;
    const isNotNewer = { target: "MOD", result: "LESS", mod_revision: now.revision + 1 };
    const ranges = covering(scope, changes, now.pairs, size);
    if (ranges.length > size) break;
    const compare = ranges.map((it) => ({ ...api.wireRange(it), ...isNotNewer }));
    const revision = await send({ compare, success });
    if (revision) return revision;
  }
  return null;
}

/**
 * Returns ranges of a scope that contain all changes, and at most `count` of them if the scope allows that. They leave
 * out the other keys that were written most recently, which are likely to be written again.
 * @param {api.Scope} scope
 * @param {Change[]} changes
 * @param {Map<Bytes, api.Pair>} pairs
 * @param {number} count
 */
function covering(scope, changes, pairs, count) {
  const own = new Set(changes.map((it) => it.key));
  /** @type {{key: Bytes, newest: number}[]} Each own key, with the last change between it and the one before. */
  const keys = [];
  const all = [...new Set([...own, ...pairs.keys()])].sort();
  for (const range of within(scope.ranges, scope.prefix)) {
    let newest = Number.MAX_VALUE;
    for (const key of all.filter((it) => contains(range, it))) {
      if (own.has(key)) keys.push({ key, newest });
      newest = own.has(key) ? 0 : Math.max(newest, pairs.get(key)?.mod_revision ?? 0);
    }
  }
  const ranked = keys.map((it, at) => ({ ...it, at })).sort((one, other) => other.newest - one.newest);
  const starts = ranked
    .filter((it, rank) => rank < count || it.newest === Number.MAX_VALUE)
    .sort((one, other) => one.at - other.at);
  return starts.map(({ key }, at) => {
    const last = keys[(starts[at + 1]?.at ?? keys.length) - 1]?.key;
    return { key, end: last === key ? "" : `${last}\0` };
  });
}

/** @type {(one?: Content | null, other?: Content | null) => boolean} */
export const differ = (one, other) => one?.value !== other?.value || one?.lease !== other?.lease;

/**
 * The transactions compare only their own keys. Returns those that are not as expected after them.
 * @param {Reading} seen
 * @param {Change[]} made
 * @param {number[]} revisions Those of the transactions.
 * @param {boolean} takesLeased
 */
export async function changedByOthers(seen, made, revisions, takesLeased) {
  const last = revisions.at(-1) ?? 0;
  if (last <= seen.revision + revisions.length) return [];
  /** @type {Map<Bytes, Content | null>} */
  const expected = new Map(seen.pairs);
  for (const { key, after } of made) expected.set(key, after);
  const { pairs } = await readAll(seen.scope, last);
  return [...new Set([...expected.keys(), ...pairs.keys()])].sort().filter((key) => {
    const both = [expected.get(key), pairs.get(key)];
    return differ(both[0], both[1]) && (takesLeased || both.some((it) => it && !it.lease));
  });
}

/** @param {object} request */
async function send(request) {
  const isDeleted = (/** @type {unknown} */ error) => String(error).endsWith("key not found");
  const result = await api.txn(request).catch((error) => (isDeleted(error) ? null : Promise.reject(error)));
  return result?.succeeded ? result.header.revision : 0;
}
