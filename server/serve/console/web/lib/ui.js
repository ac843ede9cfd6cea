// Parts that several views have.

import { encode, prefixOf, segments, show, typed } from "./bytes.js";
import { commandLine } from "./command.js";
import { h, svg } from "./dom.js";
import { hexId } from "./format.js";
import { address } from "./route.js";
import { CallError, CODE, hasCode } from "./wire.js";

/** @typedef {import("./bytes.js").Bytes} Bytes */
/** @typedef {import("./dom.js").Child} Child */

/** Longer keys are cut where they are shown. */
const KEY_BYTES_MAX = 400;

const ICONS = {
  overview: "M3 3h6v6H3zM11 3h6v4h-6zM11 9h6v8h-6zM3 11h6v6H3z",
  keys: "M3 4h14M7 10h10M7 16h10M4 7v9h.1M4 10h.1",
  history: "M3.5 10a6.5 6.5 0 1 0 2-4.7L3 7.5M3 3.5v4h4M10 6.5V10l2.5 1.5",
  services: "M3 3.5h14v5H3zM3 11.5h14v5H3zM6 6h.1M6 14h.1",
  leases: "M10 4a6.5 6.5 0 1 0 .01 0M10 7v3.5l2.5 1.5M8 1.5h4",
  locks: "M4 9h12v8H4zM7 9V6a3 3 0 0 1 6 0v3",
  activity: "M2 10h4l2.5-6 3.5 12 2.5-6H18",
  access: "M10 3a3 3 0 1 0 .01 0M4 17c0-4 3-5 6-5s6 1 6 5",
  folder: "M2.5 5h5l2 2h8v9h-15z",
  key: "M5 2.5h7l3 3v12H5zM8 10h4M8 13h4",
  empty: "M3 11l2.5-7h9l2.5 7v5H3zM3 11h4l1 2h4l1-2h4",
  warning: "M10 3l8 14H2zM10 8v4M10 14.5v.1",
  check: "M4 10.5l4 4 8-9",
};

/** @param {keyof typeof ICONS} name */
export const icon = (name) =>
  svg("svg", { class: `icon ${name}`, viewBox: "0 0 20 20", "aria-hidden": "true" }, svg("path", { d: ICONS[name] }));

/**
 * Shows bytes as text, with marked escapes.
 * @param {Bytes} bytes
 * @param {string} kept
 */
export const marked = (bytes, kept) =>
  segments(bytes, kept).map((it) => (it.isEscape ? h("span", { class: "escape" }, it.text) : it.text));

/** @param {Bytes} key */
export const keyText = (key) =>
  h(
    "bdi",
    { class: "key" },
    marked(key.slice(0, KEY_BYTES_MAX).replaceAll("\\", "\\\\"), ""),
    key.length > KEY_BYTES_MAX && "…",
  );

/**
 * Shows a name, or a message that may contain one.
 * @param {string} text
 */
export const nameText = (text) => h("bdi", {}, marked(encode(text), ""));

/**
 * @param {Bytes} key
 * @param {number} [revision]
 */
export const keyLink = (key, revision) => h("a", { href: address("key", { key, revision }) }, keyText(key));

/** @param {string} id */
export const leaseLink = (id) =>
  id ? h("a", { class: "key", href: address("leases", { id: hexId(id) }) }, hexId(id)) : "";

/** @param {import("./bytes.js").Range} range */
export function rangeText(range) {
  const prefix = prefixOf(range);
  if (range.end === "") return [keyText(range.key)];
  if (prefix !== null) return prefix ? [keyText(prefix), quiet("…")] : ["all keys"];
  return [quiet("from "), keyText(range.key), ...(range.end === "\0" ? [] : [quiet(" to "), keyText(range.end)])];
}

/** @param {Child[]} content */
export const quiet = (...content) => h("span", { class: "quiet" }, ...content);

/**
 * @param {string} text
 * @param {"good" | "warning" | "bad" | "accent" | "plain"} tone
 */
export const badge = (text, tone) => h("span", { class: `badge ${tone}` }, text);

/** @param {string} kind "created", "changed" or "deleted" */
export const changeBadge = (kind) =>
  kind === "deleted"
    ? badge("Deleted", "bad")
    : kind === "created"
      ? badge("Created", "good")
      : badge("Changed", "plain");

/** @param {number} version That of a key after a change. */
export const versionBadge = (version) => changeBadge(["deleted", "created"][version] ?? "changed");

/** @param {import("./api.js").Preview | null} preview */
export function previewText(preview) {
  if (!preview) return "";
  if (preview.is_secret) return badge("Secret", "warning");
  const text = preview.text.replace(/[ \t\r\n]+/g, " ");
  const isBinary = segments(text, "").some((it) => it.isEscape);
  return isBinary ? quiet("binary") : h("bdi", { class: "key preview" }, marked(text, ""), preview.is_cut && "…");
}

/**
 * @param {string} label
 * @param {() => unknown} click
 * @param {"" | "primary" | "danger"} [kind]
 */
export const button = (label, click, kind = "") =>
  h("button", { type: "button", class: `button ${kind}`, click }, label);

/**
 * @param {string} label
 * @param {string} href
 */
export const linkButton = (label, href) => h("a", { class: "button", href }, label);

/**
 * @param {number} part From 0 to 1.
 * @param {string} label
 */
export const bar = (part, label) => h("progress", { value: Math.min(part || 0, 1), "aria-label": label });

/**
 * @param {Child} title
 * @param {Child} subtitle
 * @param {Child[]} actions
 */
export const heading = (title, subtitle, ...actions) =>
  h(
    "header",
    { class: "heading" },
    h("div", {}, h("h1", {}, title), h("p", { class: "quiet" }, subtitle)),
    h("div", { class: "actions" }, ...actions),
  );

/**
 * @param {string} title
 * @param {Child} aside
 * @param {Child[]} content
 */
export const card = (title, aside, ...content) =>
  h(
    "section",
    { class: "card", "aria-label": title },
    h("header", {}, h("h2", {}, title), h("div", { class: "actions" }, aside)),
    ...content,
  );

/**
 * @param {string[]} columns Those that begin with ">" have numbers.
 * @param {Child[][]} rows
 */
export function table(columns, rows) {
  /** @param {number} at */
  const style = (at) => ({ class: columns[at]?.startsWith(">") && "number" });
  const head = h(
    "tr",
    {},
    columns.map((it, at) => h("th", { scope: "col", ...style(at) }, it.replace(/^>/, ""))),
  );
  const body = rows.map((cells) =>
    h(
      "tr",
      {},
      cells.map((cell, at) => h("td", style(at), cell)),
    ),
  );
  return h("div", { class: "scroll" }, h("table", {}, h("thead", {}, head), h("tbody", {}, body)));
}

/**
 * @param {string} title
 * @param {Child[]} advice
 */
export const empty = (title, ...advice) =>
  h("div", { class: "state" }, icon("empty"), h("strong", {}, title), h("p", {}, ...advice));

/** @param {Child[]} content */
export const footer = (...content) => h("footer", {}, ...content);

const KEEP_HISTORY = "A compaction also makes room, but destroys the way back to an earlier state.";

/**
 * Returns what has happened, and what to do.
 * @param {unknown} error
 * @returns {[string, string]}
 */
export function explain(error) {
  const reason = error instanceof Error ? error.message : String(error);
  if (hasCode(error, CODE.denied))
    return ["Permission denied", "Your roles do not cover this. Ask a user with the role root."];
  if (hasCode(error, CODE.unimplemented)) return ["Not available on this cluster", "It runs etcd."];
  if (hasCode(error, CODE.unavailable)) return ["The cluster is not available", `${reason}.`];
  if (hasCode(error, CODE.deadline))
    return ["The cluster has not answered in time", "It may have no leader; see the overview."];
  if (reason.includes("has been compacted"))
    return ["This revision is compacted", "The store has discarded it. Choose a later one."];
  if (reason.includes("future revision")) return ["This revision does not exist yet", "Choose an earlier one."];
  const [, full] = /has reached its quota: (.*?); /.exec(reason) ?? [];
  if (full) {
    const raise = commandLine("quorate quota set PREFIX SIZE");
    return ["A prefix has reached its quota", `Raise that of ${full}, and try again. ${KEEP_HISTORY} Run: ${raise}`];
  }
  if (reason.includes("space exceeded"))
    return ["The store is full", `See the overview. ${KEEP_HISTORY} Export that state first.`];
  if (error instanceof CallError && error.needsLogin) return ["Your login has ended", "Log in again."];
  return ["That did not work", reason];
}

/**
 * @param {unknown} error
 * @param {Child[]} actions
 */
export function failure(error, ...actions) {
  const [title, advice] = explain(error);
  return h(
    "div",
    { class: "state failure", role: "alert" },
    icon("warning"),
    h("strong", {}, title),
    h("p", {}, nameText(advice)),
    h("div", { class: "actions" }, ...actions),
  );
}

/**
 * @param {string} label
 * @param {HTMLElement} input
 */
export const field = (label, input) => h("label", { class: "field" }, h("span", {}, label), input);

/**
 * @param {Bytes} key
 * @param {import("./dom.js").Attributes} attributes
 */
export const keyInput = (key, attributes) =>
  h("input", { class: "key", value: show(key), spellcheck: "false", autocomplete: "off", ...attributes });

/**
 * @param {() => unknown} submit
 * @param {Child[]} content
 */
export function form(submit, ...content) {
  const element = h("form", { class: "row" }, ...content);
  element.addEventListener("submit", (event) => {
    event.preventDefault();
    submit();
  });
  return element;
}

/**
 * A field for a prefix. The key / moves the focus to it.
 * @param {Bytes} prefix
 * @param {(prefix: Bytes) => unknown} search
 */
export function prefixSearch(prefix, search) {
  const input = keyInput(prefix, { type: "search", id: "search", placeholder: "Prefix", "aria-label": "Prefix" });
  return form(() => search(typed(input.value)), input, h("button", { class: "button" }, "Search"));
}
