// Finds a text in the names and values of keys.

import * as api from "../lib/api.js";
import { fill, h } from "../lib/dom.js";
import { counted, number } from "../lib/format.js";
import { authorText, timeText } from "../lib/stamp.js";
import { empty, footer, heading, keyLink, keyText, linkButton, previewText, table } from "../lib/ui.js";
import { keySearch, pastNotice } from "./path.js";

/** A page ends with this many matches, or after this many calls. */
const MATCHES = 100;
const CALLS_MAX = 100;

/** @param {import("../lib/page.js").Page} page */
export async function search(page) {
  const { route, session, root, signal } = page;
  const [prefix, text, revision] = [route.bytes("prefix"), route.bytes("text"), route.number("revision")];
  /** @type {api.Version[]} */
  const matches = [];
  let [from, examined, calls] = [route.bytes("from"), 0, 0];
  do {
    const found = await api.find(session.scope(prefix), text, { from, revision, limit: MATCHES - matches.length });
    matches.push(...found.matches);
    [from, examined] = [found.next, examined + found.examined];
  } while (from && matches.length < MATCHES && ++calls < CALLS_MAX && !signal.aborted);
  const rows = matches.map((it) => [
    keyLink(it.key, revision),
    previewText(it.preview),
    timeText(it.stamp),
    authorText(it.stamp),
  ]);
  const summary = [`${number(matches.length)} of ${counted(examined, "key")}`, prefix && " below ", keyText(prefix)];
  fill(
    root,
    heading("Search", summary),
    pastNotice(route),
    h("div", { class: "toolbar" }, keySearch(page)),
    h(
      "section",
      { class: "card", "aria-label": "Matches" },
      rows.length
        ? table(["Key", "Value", "Changed", "Author"], rows)
        : empty(from ? "No match so far" : "No key has this text"),
      from && footer(linkButton("Search further", route.with({ from }))),
    ),
  );
}
