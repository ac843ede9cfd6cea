// Import and export of a prefix, in the formats of `quorate kv`.

import { decode, encode, fromArray, HIDDEN, show, toArray, typed } from "../lib/bytes.js";
import { readAll } from "../lib/changes.js";
import { Dialog } from "../lib/dialog.js";
import { download, h } from "../lib/dom.js";
import { counted, number } from "../lib/format.js";
import { field, keyText } from "../lib/ui.js";
import { parse, toJson } from "../values/tree.js";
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
    h("p", {}, `${counted(all.length - leased, "key")} of revision ${number(found.revision)}, as one JSON file.`),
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
    field("A JSON file of an export, also of Consul's", file),
    field("Or a directory, with a file for each key", folder),
    h("label", {}, prunes, " Delete the other keys of the prefix"),
  );
  dialog.open(async () => {
    const [only] = file.files ?? [];
    const all = only ? [only] : [...(folder.files ?? [])];
    const files = all.filter((it) => !/\/\./.test(it.webkitRelativePath));
    if (files.reduce((sum, it) => sum + it.size, 0) > BYTES_MAX)
      throw new Error("This is too large; use quorate kv import.");
    const entries = only ? ofFile(await contentOf(only)) : await Promise.all(files.map(ofDirectory));
    const wanted = new Map(entries.map(([name, value]) => [prefix + name, value]));
    if (wanted.size < entries.length) throw new Error("A key appears twice.");
    if (wanted.size === 0) throw new Error("Choose a file or a directory that has keys.");
    if (wanted.has("")) throw new Error("A key has no name. Import below a prefix.");
    const { pairs } = await readAll(session.scope(prefix), 0);
    const keys = [...new Set([...wanted.keys(), ...(prunes.checked ? pairs.keys() : [])])].sort();
    const changes = keys.map((key) => {
      const [before = null, value] = [pairs.get(key), wanted.get(key)];
      return { key, before, after: value === undefined ? null : { value, lease: before?.lease ?? "" } };
    });
    const hidden =
      all.length > files.length &&
      ` Ignored: ${counted(all.length - files.length, "file")} with a dot at the beginning of a name.`;
    const intro = [`The import has ${counted(wanted.size, "key")}.`, hidden];
    await review(session, prefix, changes, pairs.size, { title: "Review the import", action: "Import", intro });
    dialog.close();
  });
}

/** @param {File} file */
const contentOf = async (file) => fromArray(new Uint8Array(await file.arrayBuffer()));

/**
 * @param {File} file
 * @returns {Promise<[Bytes, Bytes]>}
 */
async function ofDirectory(file) {
  const path = file.webkitRelativePath;
  // Browsers may turn a backslash into a slash.
  if (/\\|\/\/|\/x[\da-f]{2}/.test(path + file.name))
    throw new Error(`The name ${path} may have an escape; use quorate kv import.`);
  return [encode(path.slice(path.indexOf("/") + 1)), await contentOf(file)];
}

/**
 * @param {Bytes} content
 * @returns {[Bytes, Bytes][]}
 */
function ofFile(content) {
  const tree = parse(decode(content)?.replace(/^\ufeff/, "") ?? "");
  if (tree === null || typeof tree === "string" || "literal" in tree)
    throw new Error("The file is not valid JSON in UTF-8. For YAML, use quorate kv import.");
  if ("items" in tree) return tree.items.map(ofConsul);
  return tree.members.map(([name, value]) => {
    if (name.replace(/\\\\|\\x[\da-fA-F]{2}/g, "").includes("\\"))
      throw new Error(`In ${name}, write a backslash as \\\\.`);
    const [[label, text] = [], ...more] = membersOf(value);
    if (typeof value === "string") return [typed(whole(name)), encode(whole(value))];
    if (label === "base64" && more.length === 0) return [typed(whole(name)), ofBase64(name, text)];
    throw new Error(`The value of ${name} is neither a text in quotes nor {"base64": "…"}.`);
  });
}

/**
 * @param {Tree} item
 * @returns {[Bytes, Bytes]}
 */
function ofConsul(item) {
  const { key, flags, value } = Object.fromEntries(membersOf(item));
  if (typeof key !== "string" || value === undefined) throw new Error("The list is not from consul kv export.");
  if (flags && toJson(flags) !== "0") throw new Error(`The key ${key} has flags; use quorate kv import --drop-flags.`);
  return [encode(whole(key)), toJson(value) === "null" ? "" : ofBase64(key, value)];
}

/** @param {Tree} tree */
const membersOf = (tree) => (typeof tree !== "string" && "members" in tree ? tree.members : []);

/** @param {string} text */
function whole(text) {
  if (/\p{Cs}/u.test(text)) throw new Error("A text has half of a surrogate pair.");
  return text;
}

/**
 * @param {string} name
 * @param {Tree | undefined} text
 */
function ofBase64(name, text) {
  if (typeof text === "string" && text.length % 4 === 0 && /^[\da-zA-Z+/]*={0,2}$/.test(text)) return atob(text);
  throw new Error(`The value of ${name} is not in Base64.`);
}
