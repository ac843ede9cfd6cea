// One key: its value, its versions, and their differences.

import * as api from "../lib/api.js";
import { show, toArray } from "../lib/bytes.js";
import { reporting } from "../lib/dialog.js";
import { download, fill, h, update } from "../lib/dom.js";
import { number, size } from "../lib/format.js";
import { address } from "../lib/route.js";
import { authorText, timeText } from "../lib/stamp.js";
import {
  badge,
  button,
  card,
  empty,
  footer,
  heading,
  leaseLink,
  linkButton,
  nameText,
  quiet,
  table,
  versionBadge,
} from "../lib/ui.js";
import { CODE, hasCode } from "../lib/wire.js";
import { difference } from "../values/diff.js";
import { leaseChange } from "../values/lease.js";
import { masked } from "../values/secret.js";
import { Value } from "../values/value.js";
import { edit, revert } from "./edit.js";
import { breadcrumbs, pastNotice } from "./path.js";

/** @typedef {import("../lib/page.js").Page} Page */

/**
 * @typedef {object} Shown The version that is shown.
 * @property {api.Pair | null} pair `null` if the key does not exist.
 * @property {number} revision That of the put or of the deletion; 0 if it is not known.
 */

const REFRESH_MS = 500;
const VERSIONS = 20;
const LABELS = { json: "JSON", yaml: "YAML", text: "Text", hex: "Hex" };

/** @param {Page} page */
export async function key(page) {
  const { route } = page;
  const [name, past] = [route.bytes("key"), route.number("revision")];
  if (name === "") return fill(page.root, empty("The address has no key"));
  const [title, value, versions] = [h("div"), h("div"), h("div")];
  fill(
    page.root,
    title,
    pastNotice(route),
    h("div", { class: "columns wide" }, value, card("History", null, versions)),
  );
  let [newest, selected] = [-1, 0];
  await page.live(REFRESH_MS, async () => {
    const latest = (await api.history(name, 0, 1)).versions[0]?.revision ?? 0;
    if (latest === newest) return;
    if (past === 0 || newest < 0) {
      const shown = await versionAt(name, past);
      const content = await valueCard(page, shown);
      // A key that changes often must not take the focus away.
      const focused = [...page.root.querySelectorAll("a, button, pre")].indexOf(document.activeElement ?? title);
      const scrolled = value.querySelector("pre")?.scrollTop ?? 0;
      fill(title, heading(breadcrumbs(name, past), facts(shown), page.session.mayWrite(name) && actions(page, shown)));
      fill(value, content);
      value.querySelector("pre")?.scrollTo(0, scrolled);
      const again = page.root.querySelectorAll("a, button, pre")[focused];
      if (again instanceof HTMLElement) again.focus({ preventScroll: true });
      selected = shown.revision;
    }
    update(versions, historyTable(page, await api.history(name, route.number("before"), VERSIONS), selected));
    newest = latest;
  });
}

/**
 * @param {string} name
 * @param {number} revision
 * @returns {Promise<Shown>}
 */
async function versionAt(name, revision) {
  const pair = await api.get(name, revision);
  if (pair) return { pair, revision: pair.mod_revision };
  const [last] = (await api.history(name, revision && revision + 1, 1)).versions;
  if (last) return { pair, revision: last.version === 0 ? last.revision : 0 };
  // etcd has no list of deletions, but the address may name one.
  return { pair, revision: revision > 1 && (await readable(name, revision - 1)) ? revision : 0 };
}

/**
 * Like `api.get`, but returns `undefined` if the revision is compacted.
 * @param {string} name
 * @param {number} revision
 */
const readable = (name, revision) =>
  api.get(name, revision).catch((error) => (hasCode(error, CODE.outOfRange) ? undefined : Promise.reject(error)));

/**
 * @param {string} name
 * @param {Shown} shown
 */
const previous = async (name, { pair, revision }) => (pair?.version === 1 ? null : readable(name, revision - 1));

/** @param {Shown} shown */
function facts({ pair, revision }) {
  if (!pair) return revision ? `Deleted at revision ${revision}` : "This key does not exist";
  const text = `Version ${number(pair.version)} · changed at revision ${revision} · created at ${pair.create_revision} · ${size(pair.value.length)}`;
  return [text, pair.lease && " · lease ", leaseLink(pair.lease)];
}

/**
 * @param {Page} page
 * @param {Shown} shown
 */
function actions({ route }, shown) {
  const [name, { pair, revision }] = [route.bytes("key"), shown];
  const undo = reporting(async () => {
    const before = await previous(name, shown);
    if (before === undefined) throw new Error("the version before this one has been compacted");
    await revert(pair ? "Undo the last change" : "Undo the deletion", name, pair, before);
  });
  if (!pair)
    return [revision > 0 && button("Undo the deletion", undo, "primary"), button("Create", () => edit(name, null))];
  if (route.number("revision"))
    return [
      button(
        "Restore this version",
        reporting(async () => revert("Restore this version", name, await api.get(name, 0), pair)),
        "primary",
      ),
    ];
  return [
    button("Undo the last change", undo),
    button(
      "Delete",
      reporting(() => revert("Delete the key", name, pair, null)),
    ),
    button("Edit", () => edit(name, pair), "primary"),
  ];
}

/**
 * @param {Page} page
 * @param {Shown} shown
 */
async function valueCard({ route }, shown) {
  const [name, { pair, revision }] = [route.bytes("key"), shown];
  if (!pair && !revision)
    return card(
      "Value",
      null,
      empty(
        "No such key",
        "No version of it is known. If it was deleted recently, ",
        h("a", { href: address("activity", { prefix: name }) }, "Activity"),
        " may still have it.",
      ),
    );
  const [wanted, base] = [route.bytes("format"), route.number("base")];
  const value = pair && new Value(pair.value);
  const isDifference = !value || base > 0 || route.bytes("show") === "changes";
  /**
   * @param {string} label
   * @param {boolean} isCurrent
   * @param {Record<string, string | number>} changes
   */
  const tab = (label, isCurrent, changes) =>
    h("a", { id: `tab-${label}`, href: route.with(changes), "aria-current": isCurrent && "true" }, label);
  const tabs = value && [
    h(
      "nav",
      { class: "tabs", "aria-label": "Content" },
      tab("Value", !isDifference, { show: "", base: 0 }),
      tab("Changes", isDifference, { show: "changes" }),
    ),
    h(
      "nav",
      { class: "tabs", "aria-label": "Format" },
      value.formats.map((format) => tab(LABELS[format], format === value.format(wanted), { format })),
    ),
    button("Download", () => download(show(name).split("/").at(-1) || "value", toArray(value.bytes))),
  ];
  if (!isDifference)
    return card(
      "Value",
      tabs,
      value.kind && h("div", { class: "caption" }, badge("Kubernetes", "accent"), nameText(value.kind)),
      masked(name, [value.bytes], () => value.render(value.format(wanted))),
    );
  const before = base ? await readable(name, base) : await previous(name, shown);
  if (before === undefined) return card("Value", tabs, empty("The earlier version has been compacted"));
  const from = before?.mod_revision ?? base;
  const caption = from ? `From revision ${from} to ${revision}` : `Created at revision ${revision}`;
  return card(
    "Value",
    tabs,
    h("div", { class: "caption quiet" }, caption),
    pair && before && before.lease !== pair.lease && h("div", { class: "caption" }, leaseChange(before, pair)),
    difference(name, before?.value ?? null, pair?.value ?? null, wanted),
  );
}

/**
 * @param {Page} page
 * @param {Awaited<ReturnType<typeof api.history>>} history
 * @param {number} selected
 */
function historyTable({ route }, { versions, more, compact_revision }, selected) {
  const rows = versions.map((it) => {
    // The oldest version can be read only at the compact revision.
    const revision = Math.max(it.revision, compact_revision);
    const link = h(
      "a",
      { href: route.with({ revision, base: 0 }), "aria-current": it.revision === selected && "true" },
      String(it.revision),
    );
    const compare = it.revision !== selected && h("a", { href: route.with({ base: revision }) }, "Compare");
    const kind = it.version > 1 ? quiet(`Version ${number(it.version)}`) : versionBadge(it.version);
    return [
      [link, h("div", {}, compare)],
      [kind, h("div", {}, it.value_bytes === null ? "" : size(it.value_bytes))],
      [timeText(it.stamp), h("div", {}, authorText(it.stamp))],
    ];
  });
  const pages = [
    route.number("before") > 0 && linkButton("Newest", route.with({ before: 0 })),
    more && linkButton("Older", route.with({ before: versions.at(-1)?.revision })),
  ];
  const end = !more && compact_revision > 0 && `The history before revision ${compact_revision} is compacted.`;
  return [
    rows.length ? table(["Revision", "Change", "Time and author"], rows) : empty("No versions"),
    (pages.some(Boolean) || end) && footer(pages, end),
  ];
}
