// Import and export of a prefix, in the formats of `quorate kv`.

import { decode, encode, fromArray, HIDDEN, show, toArray } from "../lib/bytes.js";
import { readAll } from "../lib/changes.js";
import { Dialog } from "../lib/dialog.js";
import { download, h } from "../lib/dom.js";
import { ofFile } from "../lib/files.js";
import { counted } from "../lib/format.js";
import { field, keyText } from "../lib/ui.js";
import { toJson } from "../values/tree.js";
import { review } from "./review.js";

/** @typedef {import("../lib/bytes.js").Bytes} Bytes */
/** @typedef {import("../lib/session.js").Session} Session */
/** @typedef {import("../values/tree.js").Tree} Tree */

const BYTES_MAX = 256 * 1024 * 1024;

/**
 * @param {Session} session
 * @param {Bytes} prefix
 * @param {number} revision
 */
export async function exportPrefix(session, prefix, revision) {
  const found = await readAll(session.scope(prefix), revision);
  const all = [...found.pairs.values()];
  const [leased, takesLeased] = [all.filter((it) => it.lease).length, h("input", { type: "checkbox" })];
  const dialog = new Dialog(
    "Export the prefix",
    "Download",
    "primary",
    h("p", {}, `${counted(all.length - leased, "key")} of revision ${found.revision}, as one JSON file.`),
    leased > 0 && h("label", {}, takesLeased, ` Also ${counted(leased, "key")} with a lease, without the lease`),
  );
  dialog.open(async () => {
    const taken = all.filter((it) => takesLeased.checked || !it.lease);
    const file = toJson({ members: taken.map((it) => [show(it.key.slice(prefix.length)), written(it.value)]) });
    download(`${show(prefix).split("/").at(-2) || "keys"}.json`, toArray(encode(`${file}\n`)));
    dialog.close();
  });
}

/**
 * @param {Bytes} value
 * @returns {Tree}
 */
function written(value) {
  const text = decode(value);
  return text === null || HIDDEN.test(text.replace(/[\t\n\r]/g, "")) ? { members: [["base64", btoa(value)]] } : text;
}

/**
 * @param {Session} session
 * @param {Bytes} prefix
 */
export function importPrefix(session, prefix) {
  const file = h("input", { type: "file", accept: ".json" });
  const folder = h("input", { type: "file", webkitdirectory: true });
  const prunes = h("input", { type: "checkbox" });
  file.addEventListener("change", () => Object.assign(folder, { value: "" }));
  folder.addEventListener("change", () => Object.assign(file, { value: "" }));
  const dialog = new Dialog(
    "Import keys",
    "Preview",
    "primary",
    h("p", {}, prefix ? ["The names are put after ", keyText(prefix)] : "The names are the keys."),
    field("A JSON file: an export, or a dump of etcdctl or Consul", file),
    field("Or a directory, with a file for each key", folder),
    h("label", {}, prunes, " Delete the other keys of the prefix"),
  );
  dialog.open(async () => {
    const [only] = file.files ?? [];
    const all = only ? [only] : [...(folder.files ?? [])];
    const files = all.filter((it) => !/\/\./.test(it.webkitRelativePath));
    if (files.reduce((sum, it) => sum + it.size, 0) > BYTES_MAX)
      throw new Error("This is too large; use quorate kv import.");
    const read = only
      ? ofFile(new Uint8Array(await only.arrayBuffer()), prefix)
      : await Promise.all(files.map(ofDirectory));
    const { entries, ignores, leased, hasOnlyNames } = Array.isArray(read)
      ? { entries: read, ignores: isHidden, leased: 0 }
      : read;
    const wanted = new Map(entries.map(([name, value]) => [prefix + name, value]));
    if (wanted.size === 0) throw new Error("Choose a file or a directory that has keys.");
    if (wanted.has("")) throw new Error("A key has no name. Import below a prefix.");
    const seen = await readAll(session.scope(prefix), 0);
    if (hasOnlyNames && [...wanted.keys()].some((it) => seen.pairs.get(it)?.value))
      throw new Error("The dump has no values, and would erase those of its keys; make it without --keys-only.");
    if (
      prunes.checked &&
      prefix &&
      entries.every(([name]) => name.startsWith(prefix)) &&
      entries.some(([name]) => seen.pairs.has(name) && !wanted.has(name))
    )
      throw new Error(
        "The names include this prefix, so this would move its keys. Import without a prefix and without deleting.",
      );
    const others = prunes.checked ? [...seen.pairs.keys()].filter((it) => !wanted.has(it)) : [];
    const pruned = others.filter((it) => !ignores(it.slice(prefix.length)));
    const keys = [...wanted.keys(), ...pruned].sort();
    const changes = keys.map((key) => {
      const [before = null, value] = [seen.pairs.get(key), wanted.get(key)];
      return { key, before, after: value === undefined ? null : { value, lease: before?.lease ?? "" } };
    });
    const hidden =
      all.length > files.length &&
      ` Ignored: ${counted(all.length - files.length, "file")} with a dot at the beginning of a name.`;
    const intro = [
      `The import has ${counted(wanted.size, "key")}.`,
      hidden,
      leased > 0 && ` Ignored: ${counted(leased, "key")} with a lease or a session.`,
      others.length > pruned.length &&
        ` Not deleted: ${counted(others.length - pruned.length, "key")} that this kind of import ignores.`,
    ];
    await review(session, seen, changes, { title: "Review the import", action: "Import", intro });
    dialog.close();
  });
}

/** @param {Bytes} name */
const isHidden = (name) => `/${name}`.includes("/.");

/**
 * @param {File} file
 * @returns {Promise<[Bytes, Bytes]>}
 */
async function ofDirectory(file) {
  const path = file.webkitRelativePath;
  // Browsers may turn a backslash into a slash.
  if (/\\|\/\/|\/x[\da-f]{2}/.test(path + file.name))
    throw new Error(`The name ${path} may have an escape; use quorate kv import.`);
  return [encode(path.slice(path.indexOf("/") + 1)), fromArray(new Uint8Array(await file.arrayBuffer()))];
}
