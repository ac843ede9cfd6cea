// Shows how several keys would change, asks, and changes them. Reverts a prefix in this way.

import * as api from "../lib/api.js";
import { parent } from "../lib/bytes.js";
import { changedByOthers, differ, inBatches, readAll, transact, transactions } from "../lib/changes.js";
import { Dialog, reporting, toast } from "../lib/dialog.js";
import { fill, h } from "../lib/dom.js";
import { counted, number } from "../lib/format.js";
import { address } from "../lib/route.js";
import { changeBadge, footer, keyText, quiet } from "../lib/ui.js";
import { difference } from "../values/diff.js";
import { leaseChange } from "../values/lease.js";

/** @typedef {import("../lib/bytes.js").Bytes} Bytes */
/** @typedef {import("../lib/changes.js").Change} Change */
/** @typedef {import("../lib/session.js").Session} Session */
/** @typedef {{title: string, action: string, intro: Child, consent?: Child}} Texts */
/** @typedef {import("../lib/dom.js").Child} Child */
/** @typedef {import("../lib/changes.js").Reading} Reading */

/** Number of changes that are listed, and of those whose difference is open. */
const LISTED_MAX = 500;
const OPEN_MAX = 3;

/** The keys of a revision are read one by one up to this number. Up to the next one, their folder is read, or else all. */
const SINGLE_READS_MAX = 128;
const NAMED_MAX = 1000;

/**
 * Makes the keys with a prefix as they were at a revision.
 * @param {Session} session
 * @param {Bytes} prefix
 * @param {number} revision
 * @param {boolean} [onlyMissing] Whether keys that exist stay as they are.
 */
export async function revertPrefix(session, prefix, revision, onlyMissing) {
  const scope = session.scope(prefix);
  const [then, now] = await Promise.all([readAll(scope, revision), readAll(scope, 0)]);
  const changes = between(now, then);
  const which = prefix ? ["that begin with ", keyText(prefix)] : [];
  const at = `revision ${revision}`;
  const consent =
    !prefix && h("label", {}, h("input", { type: "checkbox", required: true }), " I mean the keys of all applications");
  const texts = onlyMissing
    ? {
        title: "Restore deleted keys",
        action: "Restore",
        intro: ["Missing keys ", ...which, ` are put back as at ${at}.`],
      }
    : {
        title: prefix ? "Revert the prefix" : "Revert the whole store",
        action: "Revert",
        intro: ["All keys ", ...which, ` become as they were at ${at}.`],
      };
  await review(session, now, onlyMissing ? changes.filter((it) => !it.before) : changes, { ...texts, consent });
}

/**
 * Undoes what one revision has changed.
 * @param {Session} session
 * @param {number} revision
 */
export async function undoRevision(session, revision) {
  const [found] = (await api.log(session.scope(""), { before: revision + 1, limit: 1, changes_limit: NAMED_MAX }))
    .revisions;
  const keys = found && found.changes.length === found.count ? found.changes.map((it) => it.key) : [];
  let folder = parent(keys[0] ?? "");
  while (!keys.every((it) => it.startsWith(folder))) folder = parent(folder);
  const ranges = keys.length > SINGLE_READS_MAX ? [] : keys.map((key) => ({ key, end: "" }));
  const scope = ranges.length ? { prefix: folder, ranges } : session.scope(folder);
  const [then, after] = await Promise.all([readAll(scope, revision - 1), readAll(scope, revision)]);
  await undoChanges(session, scope, between(then, after), `revision ${revision}`);
}

/**
 * Returns the changes that make one state equal to another.
 * @param {Reading} from
 * @param {Reading} to
 */
function between(from, to) {
  const keys = [...new Set([...from.pairs.keys(), ...to.pairs.keys()])].sort();
  const changes = keys.map((key) => ({ key, before: from.pairs.get(key) ?? null, after: to.pairs.get(key) ?? null }));
  return changes.filter((it) => differ(it.before, it.after));
}

/**
 * @param {Session} session
 * @param {Reading} seen The current keys, from which the changes follow.
 * @param {Change[]} all They may have no effect.
 * @param {Texts} texts
 */
export async function review(session, seen, all, texts) {
  const effective = all.filter((it) => differ(it.before, it.after));
  const allowed = effective.filter((it) => session.mayWrite(it.key) && session.mayRead(it.key));
  const hasLease = (/** @type {Change} */ it) => Boolean(it.before?.lease || it.after?.lease);
  const [leased, takesLeased] = [allowed.filter(hasLease).length, h("input", { type: "checkbox" })];
  const label = ` Also change ${counted(leased, "key")} with a lease, as locks, elections and registrations have`;
  const [content, progress] = [h("div"), h("strong")];
  const dialog = new Dialog(
    texts.title,
    texts.action,
    "danger",
    h("p", {}, texts.intro),
    texts.consent,
    leased > 0 && h("label", {}, takesLeased, label),
    content,
    progress,
  );
  /** @type {Change[][]} */
  let batches = [];
  const plan = async () => {
    dialog.submit.disabled = true;
    const takes = takesLeased.checked;
    const taken = allowed.filter((it) => takes || !hasLease(it));
    const ended = await endedLeases(taken);
    if (takes !== takesLeased.checked) return;
    const changes = taken.filter((it) => !ended.has(it.after?.lease ?? ""));
    batches = transactions(changes, seen.pairs.size);
    /** @type {[number, string][]} */
    const skipped = [
      [allowed.length - taken.length, "with a lease"],
      [taken.length - changes.length, "whose lease has ended"],
      [effective.length - allowed.length, "that you may not change"],
    ];
    fill(content, preview(changes, skipped, batches.length));
    dialog.submit.disabled = changes.length === 0;
  };
  await plan();
  takesLeased.addEventListener("change", reporting(plan));
  /** @type {number[]} Those of the transactions that were made. */
  const revisions = [];
  dialog.open(async () => {
    takesLeased.disabled = true;
    for (const batch of batches.slice(revisions.length)) {
      const state = revisions.length
        ? `${revisions.length} of ${batches.length} transactions were made`
        : "Nothing was written";
      if (!dialog.element.open) return toast(`Stopped. ${state}.`);
      // This stays visible if the call fails.
      fill(progress, revisions.length > 0 && `${state}.`);
      const revision = await transact(seen.scope, batch);
      if (revision === null) {
        batches = inBatches(batch);
        return dialog.say(
          "This cannot be done at once",
          `${state}. Press ${texts.action} again to make ${batches.length} transactions; clients may see a part of them.`,
        );
      }
      if (!revision)
        return dialog.say("Conflict: somebody else has changed these keys", `${state}. Cancel, and begin again.`);
      revisions.push(revision);
    }
    const made = batches.flat();
    const left = await changedByOthers(seen, made, revisions, takesLeased.checked).catch(() => null);
    dialog.finish(address("keys", { prefix: seen.scope.prefix }));
    const undo = reporting(() => undoChanges(session, seen.scope, made, "your change"));
    toast([`Changed ${counted(made.length, "key")} at revision ${revisions.at(-1) ?? 0}.`, ...leftText(left)], undo);
  });
}

/** @param {Bytes[] | null} keys */
function leftText(keys) {
  if (!keys) return [" Cannot check whether somebody else has changed other keys meanwhile; see History."];
  const text = ` Left as it is: somebody else has changed ${counted(keys.length, "other key")} meanwhile, beginning with `;
  return keys[0] ? [text, keyText(keys[0])] : [];
}

/**
 * Leaves the other keys as they are, and those that were changed again.
 * @param {Session} session
 * @param {api.Scope} scope
 * @param {Change[]} made
 * @param {string} name
 */
async function undoChanges(session, scope, made, name) {
  const now = await readAll(scope, 0);
  const isAsMade = (/** @type {Change} */ it) => !differ(now.pairs.get(it.key), it.after);
  const changes = made
    .filter(isAsMade)
    .map(({ key, before }) => ({ key, before: now.pairs.get(key) ?? null, after: before }));
  const later = made.filter((it) => !isAsMade(it) && differ(now.pairs.get(it.key), it.before));
  const skipped = later[0]
    ? [` Skipped: ${counted(later.length, "key")} changed again later, beginning with `, keyText(later[0].key)]
    : [];
  const intro = [`The keys of ${name} become as they were before it.`, ...skipped];
  await review(session, now, changes, { title: `Undo ${name}`, action: "Undo", intro });
}

/** @param {Change[]} changes */
async function endedLeases(changes) {
  const wanted = changes.filter((it) => it.after?.lease && it.after.lease !== it.before?.lease);
  /** @type {Set<string>} */
  const ended = new Set();
  for (const id of new Set(wanted.map((it) => it.after?.lease ?? "")))
    if ((await api.timeToLive(id)) < 0) ended.add(id);
  return ended;
}

/**
 * @param {Change[]} changes
 * @param {[number, string][]} skipped Numbers of keys, with the reason.
 * @param {number} batches
 */
function preview(changes, skipped, batches) {
  const kinds = ["created", "changed", "deleted"].map((name) => ({
    name,
    count: changes.filter((it) => kind(it) === name).length,
  }));
  const sum = kinds.filter((it) => it.count).map((it) => `${planned(it.name)} ${number(it.count)}`);
  const notes = skipped
    .filter(([count]) => count)
    .map(([count, reason]) => `Skipped: ${counted(count, "key")} ${reason}.`);
  if (batches > 1)
    notes.push(`This needs ${batches} transactions, so clients may see a part of it. It can be repeated.`);
  const rest = changes.length - LISTED_MAX;
  return [
    h(
      "p",
      {},
      h("strong", {}, changes.length ? `${counted(changes.length, "key")}: ${sum.join(", ")}` : "No key changes"),
    ),
    ...notes.map((it) => h("div", { class: "notice warning" }, it)),
    h(
      "div",
      { class: "review" },
      changes.slice(0, LISTED_MAX).map(entry),
      rest > 0 && footer(`and ${number(rest)} more`),
    ),
  ];
}

/** @param {string} kind "created", "changed" or "deleted" */
const planned = (kind) => `would ${kind.slice(0, -1)}`;

/** @param {Change} change */
const kind = ({ before, after }) => (before ? (after ? "changed" : "deleted") : "created");

/**
 * @param {Change} change
 * @param {number} position
 */
function entry(change, position) {
  const { key, before, after } = change;
  const [body, lease] = [h("div"), leaseChange(before, after)];
  const toggle = () => body.firstChild ?? fill(body, difference(key, before?.value ?? null, after?.value ?? null, ""));
  const mark = changeBadge(kind(change));
  mark.textContent = planned(kind(change));
  const summary = h("summary", {}, mark, " ", keyText(key), " ", quiet(lease));
  return h("details", { open: position < OPEN_MAX, toggle }, summary, body);
}
