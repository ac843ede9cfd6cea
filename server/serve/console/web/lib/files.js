// Reads keys from JSON, by the rules of `quorate kv import`. Errors give a position, and quote nothing.

import { parse, toJson } from "../values/tree.js";
import { encode, typed } from "./bytes.js";

/** @typedef {import("./bytes.js").Bytes} Bytes */
/** @typedef {import("../values/tree.js").Tree} Tree */
/** @typedef {{name: Bytes, value: Bytes, isLeased?: boolean}} Entry */

/** The sorted fields that `consul kv export` and `?recurse` write for each key, and those that only some keys have. */
const CONSUL_FIELDS = ["flags,key,value", "CreateIndex,Flags,Key,LockIndex,ModifyIndex,Value"];
const OPTIONAL_FIELD = /^(?:session|namespace|partition)$/i;

/**
 * Returns the names and values, without those that had a lease. `ignores` tells the names that must not be pruned.
 * @param {Uint8Array} content
 * @param {Bytes} prefix A dump of this prefix returns to its place.
 * @returns {{entries: [Bytes, Bytes][], ignores: (name: Bytes) => boolean, leased: number, hasOnlyNames?: boolean}}
 */
export function ofFile(content, prefix) {
  const tree = parse(textOf(content));
  if (!tree) throw new Error("The file is not JSON with a map from keys to values. For YAML, use quorate kv import.");
  const list = itemsOf(tree);
  const header = fieldsOf(fieldsOf(tree).header);
  const isOfEtcd = isSet(header.revision) || isSet(header.cluster_id);
  const all = list ? each(list, ofConsul) : isOfEtcd ? ofEtcd(tree) : each(membersOf(tree), ofExport);
  const isDump = isOfEtcd || list?.some((it) => "Key" in fieldsOf(it));
  const cut = isDump && all.some((it) => it.name.startsWith(prefix)) ? prefix.length : 0;
  if (cut && !all.every((it) => it.name.startsWith(prefix)))
    throw new Error("Only some keys of the dump begin with this prefix. Import it at one that all of them have.");
  const leased = new Set(all.filter((it) => it.isLeased).map((it) => it.name.slice(cut)));
  return {
    entries: all.filter((it) => !it.isLeased).map((it) => [it.name.slice(cut), it.value]),
    ignores: (name) => leased.has(name) || (list !== null && !isDump && name === ""),
    leased: leased.size,
    hasOnlyNames: Boolean(isDump) && all.every((it) => !it.value),
  };
}

/** @param {Uint8Array} content */
function textOf(content) {
  const encoding = content[0] === 0xff ? "utf-16le" : content[0] === 0xfe ? "utf-16be" : "utf-8";
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(content);
  } catch {
    throw new Error("The file is not in UTF-8; convert it.");
  }
}

/**
 * @template T
 * @param {T[]} parts
 * @param {(part: T) => Entry} read
 */
function each(parts, read) {
  const names = new Set();
  return parts.map((part, at) => {
    try {
      const entry = read(part);
      if (names.add(entry.name).size === at) throw new Error("this key appears twice");
      return entry;
    } catch (error) {
      throw new Error(`Entry ${at + 1}: ${error instanceof Error ? error.message : error}.`);
    }
  });
}

/** @param {[string, Tree]} member */
function ofExport([written, value]) {
  if (written.replace(/\\\\|\\x[\da-fA-F]{2}/g, "").includes("\\"))
    throw new Error("in a key, write a backslash as \\\\");
  const name = typed(whole(written));
  if (typeof value === "string") return { name, value: encode(whole(value)) };
  if (toJson(value) === "null") throw new Error('the key has no value; write "" for an empty one');
  if ("literal" in value) return { name, value: value.literal };
  const [[label, text] = [], ...more] = membersOf(value);
  if (label === "base64" && typeof text === "string" && more.length === 0) return { name, value: ofBase64(text) };
  throw new Error('values cannot be nested; write "a/b" as the key, or the value as a text');
}

/** @param {Tree} item */
function ofConsul(item) {
  const fields = Object.fromEntries(membersOf(item).map(([name, value]) => [name.toLowerCase(), value]));
  const names = membersOf(item).map(([name]) => name);
  const needed = names.filter((it) => !OPTIONAL_FIELD.test(it)).sort();
  if (typeof fields.key !== "string" || !CONSUL_FIELDS.includes(needed.join()))
    throw new Error(
      "a list must come from consul kv export, with key, flags and value in each entry, or from Consul's ?recurse; " +
        'write other keys as a map, as in {"KEY": "VALUE"}',
    );
  if (isSet(fields.flags)) throw new Error("the key has flags; use quorate kv import --drop-flags");
  return { name: encode(whole(fields.key)), value: ofBase64(fields.value), isLeased: isSet(fields.session) };
}

/** @param {Tree} answer */
function ofEtcd(answer) {
  const { kvs, more, count } = fieldsOf(answer);
  const all = each((itemsOf(kvs) ?? []).map(fieldsOf), ({ key, value, lease }) => {
    if (!key) throw new Error("expected the output of etcdctl get -w json");
    return { name: ofBase64(key), value: ofBase64(value), isLeased: isSet(lease) };
  });
  if (isSet(more) || (isSet(count) && all.length === 0))
    throw new Error("The dump lacks keys; make it without --limit and --count-only.");
  return all;
}

/** @param {Tree} [tree] */
const membersOf = (tree) => (typeof tree === "object" && "members" in tree ? tree.members : []);

/** @param {Tree} [tree] */
const fieldsOf = (tree) => Object.fromEntries(membersOf(tree));

/** @param {Tree} [tree] */
const itemsOf = (tree) => (typeof tree === "object" && "items" in tree ? tree.items : null);

/** @param {Tree} [field] */
const isSet = (field = "") => !["null", "0", "0.0", "false", '""', '"0"'].includes(toJson(field));

/** @param {string} text */
function whole(text) {
  if (/\p{Cs}/u.test(text)) throw new Error("the text has half of a surrogate pair");
  return text;
}

/**
 * A missing value is an empty one, and long lines may be wrapped.
 * @param {Tree} [field]
 */
function ofBase64(field = "") {
  const text = typeof field === "string" ? field.replace(/[ \t\r\n]/g, "") : toJson(field) === "null" ? "" : null;
  if (text !== null && text.length % 4 === 0 && /^[\da-zA-Z+/]*={0,2}$/.test(text)) return atob(text);
  throw new Error("the value is not in Base64");
}
