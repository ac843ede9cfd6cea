// Quantities as text.

const NUMBER = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });

/** @param {number} value */
export const number = (value) => NUMBER.format(value);

/**
 * @param {number} count
 * @param {string} noun
 */
export const counted = (count, noun) => `${number(count)} ${noun}${count === 1 ? "" : "s"}`;

/** @param {number} bytes */
export function size(bytes) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(bytes, 1)) / 10));
  return power === 0 ? `${bytes} B` : `${(bytes / 1024 ** power).toFixed(1)} ${"KMGT"[power - 1]}iB`;
}

/** @param {number} seconds */
export function span(seconds) {
  if (seconds >= 2 * 365 * 86400) return counted(Math.floor(seconds / (365 * 86400)), "year");
  if (seconds >= 2 * 86400) return counted(Math.floor(seconds / 86400), "day");
  if (seconds >= 2 * 3600) return `${Math.floor(seconds / 3600)} h`;
  return seconds >= 120 ? `${Math.floor(seconds / 60)} min` : `${Math.floor(seconds)} s`;
}

/** @param {number} seconds */
export function latency(seconds) {
  if (seconds === 0) return "0";
  return seconds >= 1 ? `${Number(seconds.toPrecision(2))} s` : `${Number((seconds * 1000).toPrecision(2))} ms`;
}

/**
 * Returns the ID of a lease or of a member as `etcdctl` prints it.
 * @param {string} id In decimal.
 */
export const hexId = (id) => BigInt(id).toString(16);

/**
 * The inverse of `hexId`. Returns `null` for other text.
 * @param {string} text
 */
export function parseId(text) {
  const [, sign = "", digits] = /^(-?)([0-9a-f]{1,16})$/i.exec(text.trim()) ?? [];
  return digits ? sign + BigInt(`0x${digits}`) : null;
}

/**
 * Returns a time in the zone of the browser, as 2026-01-31T14:05:00.000.
 * @param {Date} date
 */
export const localTime = (date) =>
  new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, -1);
