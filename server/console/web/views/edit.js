// Changes of one key. Each compares the revision that the user has seen, so that none overwrites another.

import * as api from "../lib/api.js";
import { decode, encode, hex, typed } from "../lib/bytes.js";
import { Dialog, reporting, toast } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { hexId, number } from "../lib/format.js";
import { address, go } from "../lib/route.js";
import { field, keyInput, keyText } from "../lib/ui.js";
import { difference } from "../values/diff.js";
import { parse } from "../values/tree.js";
import { Value } from "../values/value.js";

/** @typedef {import("../lib/bytes.js").Bytes} Bytes */
/** @typedef {{value: Bytes, lease: string}} Content */

/**
 * @param {Bytes} key
 * @param {number} revision 0 if the key must not exist.
 */
export const isAt = (key, revision) => ({ key: btoa(key), target: "MOD", result: "EQUAL", mod_revision: revision });

/**
 * Writes or deletes a key if it is still as seen. Otherwise shows the conflict, and returns the key as it is.
 * @param {Dialog} dialog
 * @param {Bytes} key
 * @param {api.Pair | null} seen
 * @param {Content | null} wanted
 * @returns {Promise<api.Pair | null>}
 */
async function change(dialog, key, seen, wanted) {
  const only = { key: btoa(key) };
  // Keeping a lease needs no permission for its other keys.
  const lease = seen && seen.lease === wanted?.lease ? { ignore_lease: true } : { lease: wanted?.lease || "0" };
  const write = wanted
    ? { request_put: { ...only, value: btoa(wanted.value), ...lease } }
    : { request_delete_range: only };
  const read = { request_range: only };
  const result = await api.txn({
    compare: [isAt(key, seen?.mod_revision ?? 0)],
    success: [write, read],
    failure: [read],
  });
  const now = result.responses.at(-1)?.response_range.kvs[0] ?? null;
  if (result.succeeded) {
    dialog.close();
    go(address("key", { key }));
    toast(
      `${wanted ? "Saved" : "Deleted"} at revision ${number(result.header.revision)}.`,
      reporting(() => revert("Undo", key, now, seen)),
    );
  } else {
    const what = now ? `${seen ? "changed" : "created"} at revision ${number(now.mod_revision)}` : "deleted";
    dialog.say(
      `Conflict: the key was ${what}`,
      "Nothing was written. This is the other change:",
      difference(seen?.value ?? null, now?.value ?? null, ""),
    );
    const losesLease = seen?.lease && !now?.lease && wanted;
    if (losesLease)
      dialog.notice.append(
        h(
          "div",
          { class: "notice warning" },
          "The key no longer has its lease. If you overwrite it, it will not expire.",
        ),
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
  const isText = new Value(pair?.value ?? "").isText;
  const name = keyInput(key, {
    required: true,
    readonly: pair !== null,
    autofocus: !pair,
    title: "\\xNN stands for a byte, and \\\\ for a backslash",
  });
  const text = h("textarea", { rows: 16, spellcheck: "false", autofocus: pair !== null });
  const isHex = h("input", { type: "checkbox", checked: !isText });
  /** @param {Bytes} value */
  const put = (value) => {
    text.value = isHex.checked
      ? hex(value, " ")
          .replace(/ (.{47})/g, "$1\n")
          .replaceAll("\n ", "\n")
          .trim()
      : (decode(value) ?? "");
  };
  put(pair?.value ?? "");
  const dialog = new Dialog(
    pair ? "Edit the key" : "New key",
    "Save",
    "primary",
    field("Key", name),
    field("Value", text),
    h("label", {}, isHex, " The value is in hex"),
  );
  isHex.addEventListener("change", () => {
    const value = isHex.checked ? encode(text.value) : fromHex(text.value);
    if (value !== null && (isHex.checked || new Value(value).isText)) return put(value);
    isHex.checked = true;
    dialog.say("This value cannot be edited as text", "It has control characters, or is not UTF-8.");
  });
  let [seen, seenKey, warned] = [pair, key, ""];
  dialog.open(async () => {
    const value = isHex.checked ? fromHex(text.value) : encode(text.value);
    if (value === null) return dialog.say("The value is not hex", "Write two digits for each byte.");
    if (pair && parse(decode(pair.value) ?? "") && !parse(decode(value) ?? "") && warned !== `!${value}`) {
      warned = `!${value}`;
      return dialog.say("The value is no longer valid JSON", "Save again to store it as it is.");
    }
    const target = pair ? key : typed(name.value);
    if (target !== seenKey) [seen, seenKey] = [null, target];
    seen = await change(dialog, target, seen, { value, lease: seen?.lease ?? "" });
  });
  name.setSelectionRange(name.value.length, name.value.length);
  text.setSelectionRange(0, 0);
}

/** @param {string} text */
function fromHex(text) {
  const digits = text.replace(/\s/g, "");
  const isValid = digits.length % 2 === 0 && !/[^0-9a-f]/i.test(digits);
  return isValid ? digits.replace(/../g, (it) => String.fromCharCode(Number.parseInt(it, 16))) : null;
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
    hasEnded &&
    h(
      "div",
      { class: "notice warning" },
      `Its lease ${hexId(target?.lease ?? "")} has ended. The key gets none, and will not expire.`,
    );
  const wanted = target && { value: target.value, lease: hasEnded ? "" : target.lease };
  const changes = difference(current?.value ?? null, target?.value ?? null, "");
  const dialog = new Dialog(
    title,
    target ? "Restore" : "Delete",
    target ? "primary" : "danger",
    h("p", {}, keyText(key)),
    changes,
    note,
  );
  let seen = current;
  dialog.open(async () => {
    seen = await change(dialog, key, seen, wanted);
  });
}
