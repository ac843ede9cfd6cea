// Kubernetes' objects, which are "k8s\0" and Protocol Buffers. These have numbers in place of names, so
// fields that kinds.js does not know are shown with their numbers.

import { decode, HIDDEN } from "../lib/bytes.js";
import { MESSAGES } from "./kinds.js";
import { parse } from "./tree.js";

/** @typedef {import("../lib/bytes.js").Bytes} Bytes */
/** @typedef {import("./tree.js").Tree} Tree */
/** @typedef {Bytes | bigint} Raw */
/** @typedef {{name: string, type: string, isList: boolean}} Field */

const MAGIC = "k8s\0";
const DEPTH_MAX = 40;

/**
 * Returns `null` if the value is no such object.
 * @param {Bytes} value
 * @returns {{kind: string, tree: Tree} | null}
 */
export function object(value) {
  if (!value.startsWith(MAGIC)) return null;
  try {
    const envelope = fields(value.slice(MAGIC.length));
    const type = fields(first(envelope, 1));
    const [version, kind] = [text(first(type, 1)), text(first(type, 2))];
    const name = version === "events.k8s.io/v1" || !Object.hasOwn(MESSAGES, kind) ? "Object" : kind;
    const members = message(first(envelope, 2), name, 0);
    return { kind: `${version} ${kind}`, tree: { members: [["apiVersion", version], ["kind", kind], ...members] } };
  } catch {
    return null;
  }
}

/**
 * Returns the values of each field number. Throws if the bytes are no message.
 * @param {Bytes} bytes
 */
function fields(bytes) {
  let at = 0;
  const varint = () => {
    for (let [value, shift] = [0n, 0n]; at < bytes.length && shift < 70n; shift += 7n) {
      const byte = bytes.charCodeAt(at++);
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return BigInt.asIntN(64, value);
    }
    throw new RangeError("no number");
  };
  /** @param {number} length */
  const slice = (length) => {
    if (length < 0 || at + length > bytes.length) throw new RangeError("too long");
    at += length;
    return bytes.slice(at - length, at);
  };
  /** @type {Map<number, Raw[]>} */
  const found = new Map();
  while (at < bytes.length) {
    const tag = Number(varint());
    const [number, kind] = [Math.floor(tag / 8), tag % 8];
    // Kubernetes uses no numbers of a fixed length.
    if (number < 1 || (kind !== 0 && kind !== 2)) throw new RangeError("no field");
    const values = found.get(number) ?? [];
    values.push(kind === 0 ? varint() : slice(Number(varint())));
    found.set(number, values);
  }
  return found;
}

/**
 * @param {Map<number, Raw[]>} found
 * @param {number} number
 */
const first = (found, number) => String(found.get(number)?.[0] ?? "");

/** @param {Bytes} bytes */
const text = (bytes) => decode(bytes) ?? btoa(bytes);

/** @param {string} name */
function schema(name) {
  /** @type {Map<number, Field>} */
  const known = new Map();
  for (const [, number, field = "", list, type = "text"] of (MESSAGES[name] ?? "").matchAll(
    /(\d+) (\w*)(\[\])?(?::([\w<>]+))?/g,
  )) {
    known.set(Number(number), { name: field, type, isList: Boolean(list) });
  }
  return known;
}

/**
 * Leaves out what is empty. Kubernetes writes it, but does not show it.
 * @param {Bytes} bytes
 * @param {string} name
 * @param {number} depth
 * @returns {[string, Tree][]}
 */
function message(bytes, name, depth) {
  if (depth > DEPTH_MAX) throw new RangeError("too deep");
  const known = schema(name);
  return [...fields(bytes)].flatMap(
    /** @returns {[string, Tree][]} */ ([number, values]) => {
      const field = known.get(number) ?? { name: `#${number}`, type: "unknown", isList: values.length > 1 };
      const [, entryType] = /^map(?:<(\w+)>)?$/.exec(field.type) ?? [];
      if (field.type.startsWith("map")) {
        const entries = values.map((it) => fields(String(it)));
        return [
          [
            field.name,
            { members: entries.map((it) => [text(first(it, 1)), convert(first(it, 2), entryType ?? "text", depth)]) },
          ],
        ];
      }
      const [only = ""] = values;
      if (field.isList) return [[field.name, { items: values.map((it) => convert(it, field.type, depth)) }]];
      if (field.name === "") return message(String(only), field.type, depth + 1);
      return only === "" && field.type !== "Empty" ? [] : [[field.name, convert(only, field.type, depth)]];
    },
  );
}

/**
 * @param {Raw} raw
 * @param {string} type
 * @param {number} depth
 * @returns {Tree}
 */
function convert(raw, type, depth) {
  if (typeof raw === "bigint") return { literal: String(type === "bool" ? raw !== 0n : raw) };
  switch (type) {
    case "text":
      return text(raw);
    case "base64":
      return btoa(raw);
    case "quantity":
      return text(first(fields(raw), 1));
    case "json":
      return parse(text(first(fields(raw), 1))) ?? "";
    case "port": {
      const found = fields(raw);
      return first(found, 1) === "1" ? text(first(found, 3)) : { literal: first(found, 2) };
    }
    case "time": {
      const found = fields(raw);
      return new Date(Number(first(found, 1)) * 1e3 + Number(first(found, 2)) / 1e6).toISOString().replace(".000", "");
    }
    case "unknown":
      return guess(raw, depth);
    default:
      return { members: message(raw, type, depth + 1) };
  }
}

/**
 * Text and messages look the same on the wire.
 * @param {Bytes} raw
 * @param {number} depth
 * @returns {Tree}
 */
function guess(raw, depth) {
  const letters = decode(raw);
  if (letters !== null && !HIDDEN.test(letters)) return letters;
  try {
    return { members: message(raw, "", depth + 1) };
  } catch {
    return text(raw);
  }
}
