// When a revision was written, and by whom.

import { h } from "./dom.js";
import { localTime } from "./format.js";
import { nameText, quiet } from "./ui.js";

/** @typedef {import("./api.js").Stamp | null} Stamp `null` if it is not known. */

/** @param {Stamp} stamp */
export function timeText(stamp) {
  const date = new Date(stamp?.time_ms ?? Number.NaN);
  if (Number.isNaN(date.getTime())) return quiet("unknown");
  return h("time", { datetime: date.toISOString(), title: date.toISOString() }, localTime(date).replace("T", " "));
}

/** @param {Stamp} stamp */
export function authorText(stamp) {
  if (stamp?.user) return nameText(stamp.user);
  return quiet(stamp ? (stamp.is_expiry ? "lease expired" : "anonymous") : "unknown");
}
