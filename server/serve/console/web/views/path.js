// What the views of keys have in common: the way to a key, the search, and the choice of a revision.

import * as api from "../lib/api.js";
import { typed } from "../lib/bytes.js";
import { reporting, toast } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { localTime } from "../lib/format.js";
import { address, go } from "../lib/route.js";
import { form, keyInput, keyText } from "../lib/ui.js";

/** Number of revisions with the same time that are named. */
const SHARING_MAX = 20;

/**
 * Shows a key or a prefix, with a link to each folder above it.
 * @param {import("../lib/bytes.js").Bytes} path
 * @param {number} revision
 */
export function breadcrumbs(path, revision) {
  const parts = [...path.matchAll(/[^/]*\/|[^/]+/g)].slice(0, 50);
  const last = parts.pop();
  if (!last) return ["Keys"];
  const links = parts.map((it) =>
    h("a", { href: address("keys", { prefix: path.slice(0, it.index + it[0].length), revision }) }, keyText(it[0])),
  );
  return [
    h("a", { class: "root", href: address("keys", { revision }) }, "Keys"),
    ...links,
    keyText(path.slice(last.index)),
  ];
}

/**
 * One field for both kinds of search. An input that is the beginning of some keys lists those keys. Any other input
 * is searched for in the names and values below the present prefix.
 * @param {import("../lib/page.js").Page} page
 */
export function keySearch({ route, session }) {
  const [revision, text] = [route.number("revision"), route.bytes("text")];
  const label = "Prefix, or text in names and values";
  const input = keyInput(text, { type: "search", id: "search", placeholder: label, "aria-label": label });
  const search = async () => {
    const wanted = typed(input.value);
    const found = await api.listKeys(session.scope(wanted), { from: "", revision, limit: 1 }).catch(() => null);
    const isPrefix = wanted === "" || Boolean(found?.entries.length);
    const own = { prefix: wanted, revision, text: wanted, below: below(route) };
    go(isPrefix ? address("keys", own) : address("search", { prefix: below(route), revision, text: wanted }));
  };
  return form(reporting(search), input, h("button", { class: "button" }, "Search"));
}

/**
 * The prefix that the user had opened before a search.
 * @param {import("../lib/route.js").Route} route
 */
const below = (route) => route.bytes(route.view === "keys" && route.bytes("text") ? "below" : "prefix");

/**
 * After a search that has listed a prefix, offers the other kind of search.
 * @param {import("../lib/route.js").Route} route
 */
export function otherSearch(route) {
  const text = route.bytes("text");
  const href = address("search", { prefix: below(route), revision: route.number("revision"), text });
  const link = h("a", { href }, "Search for this text in all names and values");
  return text !== "" && h("p", { class: "quiet" }, "These keys begin with ", keyText(text), ". ", link);
}

/**
 * @param {string} text From a field for a local time.
 * @returns {number} Milliseconds since 1970.
 */
function pastTime(text) {
  const time = new Date(text).getTime();
  const shown = [0, 30, 60].map((minutes) => localTime(new Date(time + minutes * 60_000)));
  if (!shown[0]?.startsWith(text) || new Set(shown).size < shown.length)
    throw new Error("This time zone skips or repeats that time. Choose a revision in History.");
  if (time > Date.now() || time < 0) throw new Error("Choose a time between 1970 and now.");
  return time;
}

/**
 * A time selects the last of the revisions that have it, but the user may have meant an earlier one.
 * @param {api.Scope} scope
 * @param {number} time
 */
async function revisionAt(scope, time) {
  const last = await api.revisionAt(scope, time);
  const { revisions } = await api.log(scope, { before: last + 1, limit: SHARING_MAX, changes_limit: 1 });
  const sharing = revisions.filter((it) => it.stamp && it.stamp.time_ms >= time).map((it) => it.revision);
  if (sharing.length > 1)
    toast(`The revisions ${sharing.reverse().join(", ")} share this time, which selects ${last}.`);
  return last;
}

/** @param {import("../lib/page.js").Page} page */
export function revisionChoice({ route, session }) {
  const time = h("input", { type: "datetime-local", id: "time", step: 0.001, "aria-label": "Time" });
  const input = h("input", {
    type: "number",
    id: "revision",
    min: 1,
    placeholder: "Revision",
    "aria-label": "Revision",
    value: route.number("revision") || "",
  });
  time.addEventListener("input", () => Object.assign(input, { value: "" }));
  input.addEventListener("input", () => Object.assign(time, { value: "" }));
  // With all keys as its scope, the revision is also right for other folders.
  const chosen = () => (time.value ? revisionAt(session.scope(""), pastTime(time.value)) : Number(input.value));
  return form(
    reporting(async () => go(route.with({ revision: await chosen(), from: "" }))),
    time,
    input,
    h("button", { class: "button" }, "Go back in time"),
  );
}

/** @param {import("../lib/route.js").Route} route */
export function pastNotice(route) {
  const revision = route.number("revision");
  const back = h("a", { href: route.with({ revision: 0, base: 0, before: 0, from: "" }) }, "Back to the present");
  return revision > 0 && h("div", { class: "notice" }, `This is the state at revision ${revision}. `, back);
}
