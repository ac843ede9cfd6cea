// Keys and values are arbitrary bytes. They are kept as strings with one character for each byte, which
// compare and sort like the keys of the store. Only `show` and `decode` turn them into text.

/** @typedef {string} Bytes */
/** @typedef {{key: Bytes, end: Bytes}} Range As in etcd: an empty end means one key, and "\0" no end. */

const UTF8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Characters that have no width, or that change the direction of the text around them. */
export const HIDDEN = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/u;

/** @param {Bytes} bytes */
export function toArray(bytes) {
  const array = new Uint8Array(bytes.length);
  for (let at = 0; at < bytes.length; at++) array[at] = bytes.charCodeAt(at);
  return array;
}

/**
 * @param {string} text
 * @returns {Bytes}
 */
export const encode = (text) => fromArray(new TextEncoder().encode(text));

/**
 * @param {Uint8Array} array
 * @returns {Bytes}
 */
export const fromArray = (array) => Array.from(array, (byte) => String.fromCharCode(byte)).join("");

/**
 * Returns `null` if the bytes are not UTF-8.
 * @param {Bytes} bytes
 */
export function decode(bytes) {
  try {
    return UTF8.decode(toArray(bytes));
  } catch {
    return null;
  }
}

/**
 * @param {Bytes} bytes
 * @param {string} before
 */
export function hex(bytes, before) {
  return Array.from(bytes, (byte) => before + byte.charCodeAt(0).toString(16).padStart(2, "0")).join("");
}

/**
 * Splits bytes into text that can be shown as it is, and escapes for the rest.
 * @param {Bytes} bytes
 * @param {string} kept Control characters that need no escape.
 * @returns {{text: string, isEscape: boolean}[]}
 */
export function segments(bytes, kept) {
  /** @type {{text: string, isEscape: boolean}[]} */
  const found = [];
  for (const [part] of bytes.matchAll(
    /[ -~]+|[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|./gs,
  )) {
    const letters = part < "\x80" ? part : decode(part);
    const isEscape = letters === null || (HIDDEN.test(letters) && !kept.includes(letters));
    const text = isEscape ? hex(part, "\\x") : letters;
    const last = found.at(-1);
    if (last?.isEscape === isEscape) last.text += text;
    else found.push({ text, isEscape });
  }
  return found;
}

/**
 * Returns a key as one line, from which `typed` restores it.
 * @param {Bytes} bytes
 */
export function show(bytes) {
  return segments(bytes.replaceAll("\\", "\\\\"), "")
    .map((it) => it.text)
    .join("");
}

/**
 * Returns the key that a user has typed, with \xNN for a byte and \\ for a backslash.
 * @param {string} text
 * @returns {Bytes}
 */
export function typed(text) {
  return encode(text).replace(/\\(?:\\|x([0-9a-fA-F]{2}))/g, (_, digits) =>
    digits ? String.fromCharCode(Number.parseInt(digits, 16)) : "\\",
  );
}

/**
 * @param {Bytes} prefix
 * @returns {Range}
 */
export function withPrefix(prefix) {
  const stem = prefix.replace(/\xff+$/, "");
  const end = stem && stem.slice(0, -1) + String.fromCharCode(stem.charCodeAt(stem.length - 1) + 1);
  return { key: prefix || "\0", end: end || "\0" };
}

/**
 * Returns the prefix of a range, or `null` if it is not that of a prefix.
 * @param {Range} range
 */
export function prefixOf(range) {
  const prefix = range.key === "\0" && range.end === "\0" ? "" : range.key;
  return withPrefix(prefix).end === range.end ? prefix : null;
}

/**
 * @param {Range} range
 * @param {Bytes} key
 */
export function contains(range, key) {
  if (range.end === "") return key === range.key;
  return key >= range.key && (range.end === "\0" || key < range.end);
}

/**
 * Returns the folder that contains a key or a folder.
 * @param {Bytes} key
 */
export function parent(key) {
  return key.slice(0, key.slice(0, -1).lastIndexOf("/") + 1);
}

/**
 * Returns the keys with a prefix that are in any of the ranges, as ranges that do not overlap.
 * @param {Range[]} ranges None means all keys.
 * @param {Bytes} prefix
 */
export function within(ranges, prefix) {
  // This is above all bytes.
  const open = "\u0100";
  const bounds = (/** @type {Range} */ { key, end }) => ({ key, end: end === "\0" ? open : end || `${key}\0` });
  const all = bounds(withPrefix(prefix));
  /** @type {Range[]} */
  const found = [];
  let from = all.key;
  for (const range of ranges.length ? ranges.map(bounds).sort((one, other) => (one.key < other.key ? -1 : 1)) : [all]) {
    const [key, end] = [range.key > from ? range.key : from, range.end < all.end ? range.end : all.end];
    if (key >= end) continue;
    found.push({ key, end: end === open ? "\0" : end === `${key}\0` ? "" : end });
    from = end;
  }
  return found;
}
