// The keys with a prefix, as a tree.

import * as api from "../lib/api.js";
import { parent } from "../lib/bytes.js";
import { command } from "../lib/command.js";
import { reporting } from "../lib/dialog.js";
import { fill, h, update } from "../lib/dom.js";
import { counted, size } from "../lib/format.js";
import { address } from "../lib/route.js";
import { authorText, timeText } from "../lib/stamp.js";
import {
  button,
  empty,
  footer,
  heading,
  icon,
  keyText,
  leaseLink,
  linkButton,
  previewText,
  quiet,
  table,
} from "../lib/ui.js";
import { edit } from "./edit.js";
import { breadcrumbs, keySearch, otherSearch, pastNotice, revisionChoice } from "./path.js";
import { deletePrefix } from "./prefix.js";
import { revertPrefix } from "./review.js";
import { exportPrefix, importPrefix } from "./transfer.js";

/** @typedef {import("../lib/bytes.js").Bytes} Bytes */
/** @typedef {import("../lib/dom.js").Child} Child */
/** @typedef {Awaited<ReturnType<typeof api.listKeys>>} Listing */

const REFRESH_MS = 500;

/** Number of entries on a page, and in a folder that is open. */
const PAGE_ENTRIES = 100;
const FOLDER_ENTRIES = 20;

/** A folder that is alone is opened, down to this depth. */
const OPENED_DEPTH_MAX = 4;

/** @param {import("../lib/page.js").Page} page */
export async function keys(page) {
  const { route, session } = page;
  const [prefix, revision] = [route.bytes("prefix"), route.number("revision")];
  const [tree, isFolder] = [new Tree(page), prefix === "" || prefix.endsWith("/")];
  const actions = revision
    ? [
        button(
          "Restore deleted keys",
          reporting(() => revertPrefix(session, prefix, revision, true)),
        ),
        button(
          "Revert to this revision",
          reporting(() => revertPrefix(session, prefix, revision)),
          "primary",
        ),
      ]
    : [
        isFolder && button("Import", () => importPrefix(session, prefix)),
        prefix !== "" &&
          button(
            "Delete prefix",
            reporting(() => deletePrefix(session, prefix)),
          ),
        button("New key", () => edit(parent(`${prefix}x`), null), "primary"),
      ];
  fill(
    page.root,
    heading(
      breadcrumbs(prefix, revision),
      tree.summary,
      linkButton("History", address("history", { prefix })),
      isFolder &&
        button(
          "Export",
          reporting(() => exportPrefix(session, prefix, revision)),
        ),
      session.mayWriteAny && actions,
    ),
    pastNotice(route),
    h("div", { class: "toolbar" }, keySearch(page), revisionChoice(page)),
    otherSearch(route),
    tree.element,
  );
  await tree.load();
  if (revision === 0) void page.live(REFRESH_MS, () => tree.follow()).catch(page.frame.warn);
}

class Tree {
  summary = h("span");
  element = h("section", {
    class: "card tree",
    "aria-label": "Keys",
    click: (event) => this.#click(event),
    keydown: (event) => this.#press(event),
  });
  /** @type {Map<Bytes, boolean>} Whether folders are open, if the user has chosen that. */
  #choices = new Map();
  /** The revision that is shown. */
  #revision = 0;
  /** Number of the latest load. */
  #loads = 0;

  /** @param {import("../lib/page.js").Page} page */
  constructor(page) {
    this.page = page;
    this.prefix = page.route.bytes("prefix");
    this.past = page.route.number("revision");
  }

  async follow() {
    const found = await api.changes(this.page.session.scope(this.prefix), this.#revision, 1);
    if (found.count > 0 || found.is_partial) await this.load();
    else this.#revision = found.header.revision;
  }

  async load() {
    const { route, session } = this.page;
    const [from, load] = [route.bytes("from"), ++this.#loads];
    const listing = await api.listKeys(session.scope(this.prefix), { from, revision: this.past, limit: PAGE_ENTRIES });
    const rows = await this.#rows(listing, parent(`${this.prefix}x`), 0);
    if (load !== this.#loads) return;
    this.#revision = listing.header.revision;
    update(this.summary, counted(listing.count, "key"), !session.isRoot && " that you may read");
    const pages = [
      from && linkButton("First page", route.with({ from: "" })),
      listing.next && linkButton("Next page", route.with({ from: listing.next })),
    ];
    const content = rows.length
      ? table(["Name", "Value", ">Size", ">Revision", "Changed", "Author", "Lease"], rows)
      : this.#nothing();
    update(this.element, content, pages.some(Boolean) && footer(pages));
  }

  #nothing() {
    if (!this.page.session.isRoot)
      return empty("No keys that you may read", "See ", h("a", { href: address("access") }, "your permissions"), ".");
    if (this.prefix || this.past)
      return empty("No key has this prefix", "The search compares the start of keys, including a leading /.");
    return empty("The store is empty", "Choose New key, or run ", command("quorate kv put greeting hello"), ".");
  }

  /**
   * @param {Listing} listing
   * @param {Bytes} folder
   * @param {number} depth
   * @returns {Promise<Child[][]>}
   */
  async #rows(listing, folder, depth) {
    const revision = this.past;
    /** @param {Child[]} content */
    const name = (...content) =>
      h(
        "div",
        { class: "entry" },
        Array.from({ length: depth }, () => h("span", { class: "indent" })),
        ...content,
      );
    const all = listing.entries.map(async ({ key, folder: path, count }) => {
      if (key) {
        const link = h(
          "a",
          { href: address("key", { key: key.key, revision }) },
          icon("key"),
          key.key === folder ? quiet("(this prefix as a key)") : keyText(key.key.slice(folder.length)),
        );
        const bytes = key.value_bytes === null ? "" : size(key.value_bytes);
        return [
          [
            name(h("span", { class: "toggle" }), link),
            previewText(key.preview),
            bytes,
            String(key.revision),
            timeText(key.stamp),
            authorText(key.stamp),
            leaseLink(key.lease),
          ],
        ];
      }
      const isOpen = this.#choices.get(path) ?? (listing.entries.length === 1 && depth < OPENED_DEPTH_MAX);
      const toggle = h("button", {
        type: "button",
        class: "toggle",
        tabindex: -1,
        "data-folder": btoa(path),
        "aria-expanded": String(isOpen),
        "aria-label": "Open or close",
      });
      const link = h(
        "a",
        { href: address("keys", { prefix: path, revision }) },
        icon("folder"),
        keyText(path.slice(folder.length)),
      );
      const row = [name(toggle, link), quiet(counted(count, "key")), "", "", "", "", ""];
      if (!isOpen) return [row];
      const inner = await api.listKeys(this.page.session.scope(path), { from: "", revision, limit: FOLDER_ENTRIES });
      return [row, ...(await this.#rows(inner, path, depth + 1))];
    });
    const rows = (await Promise.all(all)).flat();
    const more = h("a", { class: "more", href: address("keys", { prefix: folder, revision }) }, "Show all");
    return depth > 0 && listing.next
      ? [...rows, [name(h("span", { class: "toggle" }), more), "", "", "", "", "", ""]]
      : rows;
  }

  /** @param {Event} event */
  #click({ target }) {
    if (target instanceof Element) this.#set(target, target.getAttribute("aria-expanded") !== "true");
  }

  /** @param {Event} event */
  #press(event) {
    const isArrow = event instanceof KeyboardEvent && !event.altKey && ["ArrowLeft", "ArrowRight"].includes(event.key);
    const toggle = event.target instanceof Element && event.target.closest("tr")?.querySelector(".toggle");
    if (isArrow && toggle) this.#set(toggle, event.key === "ArrowRight");
  }

  /**
   * @param {Element} toggle
   * @param {boolean} isOpen
   */
  #set(toggle, isOpen) {
    const folder = toggle.getAttribute("data-folder");
    if (folder === null) return;
    this.#choices.set(atob(folder), isOpen);
    void reporting(() => this.load())();
  }
}
