// What the views of keys have in common: the way to a key, and the choice of a revision.

import { h } from "../lib/dom.js";
import { number } from "../lib/format.js";
import { address, go } from "../lib/route.js";
import { form, keyText } from "../lib/ui.js";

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

/** @param {import("../lib/route.js").Route} route */
export function revisionChoice(route) {
  const input = h("input", {
    type: "number",
    id: "revision",
    min: 1,
    placeholder: "Revision",
    "aria-label": "Revision",
    value: route.number("revision") || "",
  });
  return form(
    () => go(route.with({ revision: Number(input.value), from: "" })),
    input,
    h("button", { class: "button" }, "Go back in time"),
  );
}

/** @param {import("../lib/route.js").Route} route */
export function pastNotice(route) {
  const revision = route.number("revision");
  const back = h("a", { href: route.with({ revision: 0, base: 0, before: 0, from: "" }) }, "Back to the present");
  return revision > 0 && h("div", { class: "notice" }, `This is the state at revision ${number(revision)}. `, back);
}
