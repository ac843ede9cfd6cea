// Shows how two values differ, line by line.

import { h } from "../lib/dom.js";
import { counted } from "../lib/format.js";
import { empty, footer } from "../lib/ui.js";
import { masked } from "./secret.js";
import { LINE_BYTES_MAX, LINES_MAX, line, Value } from "./value.js";

/** @typedef {import("../lib/bytes.js").Bytes} Bytes */
/** @typedef {["same" | "removed" | "added", Bytes]} Step */

/** Unchanged lines around a change. */
const CONTEXT = 3;

/** With more pairs of lines, the changed part is shown as removed and added as a whole. */
const PAIRS_MAX = 4_000_000;

/**
 * @param {Bytes} key
 * @param {Bytes | null} before `null` if the key did not exist.
 * @param {Bytes | null} after
 * @param {string} wanted A format.
 */
export function difference(key, before, after, wanted) {
  if (before === after) return [empty("The value is the same")];
  return masked(key, [before, after], () => changedLines(before, after, wanted));
}

/**
 * @param {Bytes | null} before
 * @param {Bytes | null} after
 * @param {string} wanted
 */
function changedLines(before, after, wanted) {
  const [old, now] = [before, after].map((it) => (it === null ? null : new Value(it)));
  const values = [now, old].filter((it) => it !== null && it !== undefined);
  const common = (values[0]?.formats ?? []).filter((format) => values.every((it) => it.formats.includes(format)));
  /** @param {import("./value.js").Format} format */
  const stepsIn = (format) => steps(old?.lines(format).flatMap(split) ?? [], now?.lines(format).flatMap(split) ?? []);
  let format = common.find((it) => it === wanted) ?? common[0] ?? "text";
  let all = stepsIn(format);
  if (all.every(([kind]) => kind === "same")) {
    // They differ in what this format does not show, such as white space.
    format = format === "yaml" && stepsIn("json").some(([kind]) => kind !== "same") ? "json" : "text";
    all = stepsIn(format);
  }
  /** @type {HTMLElement[]} */
  const rows = [];
  let skipped = 0;
  const gap = () => skipped > 0 && rows.push(h("div", { class: "gap" }, counted(skipped, "unchanged line")));
  for (const [at, [kind, bytes]] of all.entries()) {
    if (all.slice(Math.max(0, at - CONTEXT), at + CONTEXT + 1).every(([it]) => it === "same")) skipped++;
    else if (rows.length < LINES_MAX) {
      gap();
      skipped = 0;
      rows.push(h(kind === "same" ? "div" : kind === "added" ? "ins" : "del", {}, line(bytes, format)));
    }
  }
  const rest = rows.length >= LINES_MAX && footer("Further changes are left out.");
  if (!rest) gap();
  return [h("pre", { class: "value diff", tabindex: 0, "aria-label": "Difference" }, rows), rest];
}

/**
 * Splits a line that is too long to be shown, because the difference may be at its end.
 * @param {Bytes} whole
 */
const split = (whole) =>
  Array.from({ length: Math.ceil(whole.length / LINE_BYTES_MAX) || 1 }, (_, at) =>
    whole.slice(at * LINE_BYTES_MAX, (at + 1) * LINE_BYTES_MAX),
  );

/**
 * Finds a longest common subsequence.
 * @param {Bytes[]} old
 * @param {Bytes[]} now
 * @returns {Step[]}
 */
function steps(old, now) {
  let [start, oldEnd, nowEnd] = [0, old.length, now.length];
  while (start < oldEnd && start < nowEnd && old[start] === now[start]) start++;
  while (oldEnd > start && nowEnd > start && old[oldEnd - 1] === now[nowEnd - 1])
    [oldEnd, nowEnd] = [oldEnd - 1, nowEnd - 1];
  const [rows, columns] = [oldEnd - start, nowEnd - start];
  const lengths = new Uint16Array(rows * columns <= PAIRS_MAX ? rows * columns : 0);
  /**
   * @param {number} row
   * @param {number} column
   */
  const length = (row, column) => (row < rows && column < columns ? (lengths[row * columns + column] ?? 0) : 0);
  for (let cell = lengths.length - 1; cell >= 0; cell--) {
    const [row, column] = [Math.floor(cell / columns), cell % columns];
    const isSame = old[start + row] === now[start + column];
    lengths[cell] = isSame
      ? length(row + 1, column + 1) + 1
      : Math.max(length(row + 1, column), length(row, column + 1));
  }
  /** @type {Step[]} */
  const found = old.slice(0, start).map((it) => ["same", it]);
  for (let [row, column] = [0, 0]; row < rows || column < columns; ) {
    const [one = "", other = ""] = [old[start + row], now[start + column]];
    const isSame = row < rows && column < columns && one === other;
    const isRemoved = row < rows && length(row + 1, column) >= length(row, column + 1);
    found.push(isSame ? ["same", one] : isRemoved ? ["removed", one] : ["added", other]);
    if (isSame || isRemoved) row++;
    if (isSame || !isRemoved) column++;
  }
  for (const it of old.slice(oldEnd)) found.push(["same", it]);
  return found;
}
