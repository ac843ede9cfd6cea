// Changes of one key. Each compares the revision that the user has seen, so that none overwrites another.

import * as api from "../lib/api.js";
import { typed } from "../lib/bytes.js";
import { isAt, operation } from "../lib/changes.js";
import { Dialog, reporting, toast } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { hexId } from "../lib/format.js";
import { address } from "../lib/route.js";
import { field, keyInput, keyText, nameText } from "../lib/ui.js";
import { difference } from "../values/diff.js";
import { Editor } from "../values/editor.js";
import { leaseChange } from "../values/lease.js";
import { masked } from "../values/secret.js";

/** @typedef {import("../lib/bytes.js").Bytes} Bytes */
/** @typedef {import("../lib/changes.js").Content} Content */

/** @param {string} text */
const warning = (text) => text && h("div", { class: "notice warning" }, text);

/**
 * Writes or deletes a key if it is still as seen. Otherwise shows the conflict, and returns the key as it is.
 * @param {Dialog} dialog
 * @param {Bytes} key
 * @param {api.Pair | null} seen
 * @param {Content | null} wanted
 * @param {boolean} [keepsLease] Whether the next attempt keeps the lease that the key has then.
 * @returns {Promise<api.Pair | null>}
 */
async function change(dialog, key, seen, wanted, keepsLease) {
  const read = { request_range: { key: btoa(key) } };
  const result = await api.txn({
    compare: [isAt(key, seen?.mod_revision ?? 0)],
    success: [operation({ key, before: seen, after: wanted }), read],
    failure: [read],
  });
  const now = result.responses.at(-1)?.response_range.kvs[0] ?? null;
  if (result.succeeded) {
    dialog.finish(address("key", { key }));
    toast(
      `${wanted ? "Saved" : "Deleted"} at revision ${result.header.revision}.`,
      reporting(() => revert("Undo", key, now, seen)),
    );
  } else {
    const what = now ? `${seen ? "changed" : "created"} at revision ${now.mod_revision}` : "deleted";
    dialog.say(
      `Conflict: the key was ${what}`,
      "Nothing was written. This is the other change:",
      difference(key, seen?.value ?? null, now?.value ?? null, ""),
    );
    const losesLease = keepsLease && seen?.lease && !now?.lease;
    const lease = keepsLease ? "" : leaseChange(now, wanted);
    dialog.notice.append(
      warning(losesLease ? "The key no longer has its lease. If you overwrite it, it will not expire." : lease),
    );
    dialog.submit.textContent = wanted ? "Overwrite" : "Delete anyway";
  }
  return now;
}

/**
 * Asks for a value, and for the key if it is new.
 * @param {Bytes} key
 * @param {api.Pair | null} pair
 */
export function edit(key, pair) {
  const name = keyInput(key, {
    required: true,
    readonly: pair !== null,
    autofocus: !pair,
    title: "\\xNN stands for a byte, and \\\\ for a backslash",
  });
  const editor = new Editor(pair?.value ?? "", (title, advice) => dialog.say(title, advice));
  editor.text.autofocus = pair !== null;
  const content = masked(key, [pair?.value ?? null], () => editor.parts);
  const dialog = new Dialog(pair ? "Edit the key" : "New key", "Save", "primary", field("Key", name), content);
  dialog.protect(() => editor.value() !== (pair?.value ?? "") || typed(name.value) !== key);
  let [seen, seenKey, warned] = [pair, key, ""];
  dialog.open(async () => {
    const [value, target] = [editor.value(), pair ? key : typed(name.value)];
    if (value === null) return dialog.say("The value is not hex", "Write two digits for each byte.");
    const mistake = editor.mistake(target);
    if (mistake && warned !== `!${value}`) {
      warned = `!${value}`;
      return dialog.say(mistake.title, nameText(mistake.reason), " Save again to store it as it is.");
    }
    if (target !== seenKey) [seen, seenKey] = [null, target];
    seen = await change(dialog, target, seen, { value, lease: seen?.lease ?? "" }, true);
  });
  name.setSelectionRange(name.value.length, name.value.length);
  editor.text.setSelectionRange(0, 0);
  editor.text.scrollTop = 0;
}

/**
 * Shows what would change, and asks. History is never rewritten: an undo is a new version.
 * @param {string} title
 * @param {Bytes} key
 * @param {api.Pair | null} current
 * @param {api.Pair | null} target `null` deletes the key.
 */
export async function revert(title, key, current, target) {
  const hasEnded = Boolean(target?.lease) && (await api.timeToLive(target?.lease ?? "")) < 0;
  const note =
    hasEnded && warning(`Its lease ${hexId(target?.lease ?? "")} has ended. The key gets none, and will not expire.`);
  const wanted = target && { value: target.value, lease: hasEnded ? "" : target.lease };
  const changes = difference(key, current?.value ?? null, target?.value ?? null, "");
  const dialog = new Dialog(
    title,
    target ? "Restore" : "Delete",
    target ? "primary" : "danger",
    h("p", {}, keyText(key)),
    changes,
    warning(leaseChange(current, wanted)),
    note,
  );
  let seen = current;
  dialog.open(async () => {
    seen = await change(dialog, key, seen, wanted);
  });
}
