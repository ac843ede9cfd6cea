// Deletes all keys with a prefix, and brings deleted ones back.

import * as api from "../lib/api.js";
import { within, withPrefix } from "../lib/bytes.js";
import { Dialog, reporting, toast } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { counted, number } from "../lib/format.js";
import { address, go } from "../lib/route.js";
import { keyText } from "../lib/ui.js";
import { isAt } from "./edit.js";

/** @typedef {import("../lib/bytes.js").Bytes} Bytes */
/** @typedef {import("../lib/session.js").Session} Session */

/** Limits of one transaction of a restore. They are well below the default limits of a member. */
const BATCH_KEYS = 32;
const BATCH_BYTES = 256 * 1024;

/**
 * @param {Session} session
 * @param {Bytes} prefix
 */
export async function deletePrefix(session, prefix) {
  const keys = withPrefix(prefix);
  const question = h("p");
  const dialog = new Dialog(
    "Delete the prefix",
    "",
    "danger",
    question,
    h("p", { class: "quiet" }, "You can undo this until the history is compacted."),
  );
  const count = async () => {
    const { count, header } = await api.read(keys, { count_only: true });
    question.replaceChildren(
      h("strong", {}, counted(count, "key")),
      count === 1 ? " begins with " : " begin with ",
      keyText(prefix),
    );
    dialog.submit.textContent = `Delete ${counted(count, "key")}`;
    return header.revision;
  };
  /** @type {object[]} */
  let compare = [{ ...api.wireRange(keys), target: "MOD", result: "LESS", mod_revision: (await count()) + 1 }];
  /** @param {string} reason */
  const askAgain = async (reason) => {
    await count();
    compare = [];
    dialog.submit.textContent = "Delete anyway";
    dialog.say(
      reason,
      "Nothing was deleted. The count above is new. Deleting anyway includes keys that are written meanwhile.",
    );
  };
  dialog.open(async () => {
    const tooMany = (/** @type {unknown} */ error) =>
      String(error).includes("too many keys") ? null : Promise.reject(error);
    const result = await api.txn({ compare, success: [{ request_delete_range: api.wireRange(keys) }] }).catch(tooMany);
    if (!result?.succeeded)
      return askAgain(
        result
          ? "Conflict: keys were written since they were counted"
          : "These are too many keys to check for conflicts",
      );
    const deleted = result.responses[0]?.response_delete_range.deleted ?? 0;
    const undo = reporting(() => restorePrefix(session, prefix, result.header.revision - 1));
    dialog.close();
    go(address("keys", { prefix }));
    toast(
      `Deleted ${counted(deleted, "key")} at revision ${number(result.header.revision)}.`,
      deleted > 0 ? undo : undefined,
    );
  });
}

/**
 * Puts the keys back that existed at a revision, and do not exist now.
 * @param {Session} session
 * @param {Bytes} prefix
 * @param {number} revision
 */
export async function restorePrefix(session, prefix, revision) {
  const scope = session.scope(prefix);
  const { count } = await api.listKeys(scope, { from: "", revision, limit: 1 });
  const dialog = new Dialog(
    "Restore deleted keys",
    "Restore",
    "primary",
    h(
      "p",
      {},
      `At revision ${number(revision)}, `,
      h("strong", {}, counted(count, "key")),
      ...(prefix ? [" began with ", keyText(prefix)] : [" existed"]),
    ),
    h(
      "p",
      { class: "quiet" },
      "Those that are missing now are put back, a few at a time. Existing keys are not changed. Keys whose lease has ended are left out.",
    ),
  );
  const totals = { restored: 0, existing: 0, expired: 0, forbidden: 0 };
  dialog.open(async () => {
    Object.assign(totals, { existing: -totals.restored, expired: 0, forbidden: 0 });
    for (const range of within(scope.ranges, prefix)) {
      for (let [key, more] = [range.key, true]; more && dialog.element.open; ) {
        const found = await api.read({ key, end: range.end }, { revision, limit: BATCH_KEYS });
        await restore(session, found.kvs, totals);
        dialog.submit.textContent = `Restored ${number(totals.restored)}…`;
        [key, more] = [`${found.kvs.at(-1)?.key}\0`, found.more];
      }
    }
    const { restored, existing, expired, forbidden } = totals;
    const rest = [
      existing && `${number(existing)} existed`,
      expired && `${number(expired)} had a lease that has ended`,
      forbidden && `${number(forbidden)} are not writable for you`,
    ];
    toast(
      `${[`${dialog.element.open ? "Restored" : "Stopped after"} ${counted(restored, "key")}`, ...rest].filter(Boolean).join("; ")}.`,
    );
    if (dialog.element.open) go(address("keys", { prefix }));
    dialog.close();
  });
}

/**
 * @param {Session} session
 * @param {api.Pair[]} pairs
 * @param {{restored: number, existing: number, expired: number, forbidden: number}} totals
 */
async function restore(session, pairs, totals) {
  const leases = [...new Set(pairs.map((it) => it.lease))].filter(Boolean);
  const times = await Promise.all(leases.map(api.timeToLive));
  const ended = leases.filter((_, at) => (times[at] ?? -1) < 0);
  const writable = pairs.filter((it) => session.mayWrite(it.key));
  const rest = writable.filter((it) => !ended.includes(it.lease));
  totals.forbidden += pairs.length - writable.length;
  totals.expired += writable.length - rest.length;
  while (rest.length > 0) {
    let bytes = 0;
    const isFull = (/** @type {api.Pair} */ it) => {
      bytes += it.key.length + it.value.length;
      return bytes > BATCH_BYTES;
    };
    const end = rest.findIndex(isFull);
    const puts = rest.splice(0, end < 0 ? rest.length : Math.max(end, 1)).map(({ key, value, lease }) => ({
      request_txn: {
        compare: [isAt(key, 0)],
        success: [{ request_put: { key: btoa(key), value: btoa(value), lease: lease || "0" } }],
      },
    }));
    const { responses } = await api.txn({ success: puts });
    for (const it of responses) totals[it.response_txn.succeeded ? "restored" : "existing"]++;
  }
}
