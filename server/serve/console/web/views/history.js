// Who has changed the keys with a prefix, and when.

import * as api from "../lib/api.js";
import { reporting } from "../lib/dialog.js";
import { fill, h } from "../lib/dom.js";
import { number } from "../lib/format.js";
import { address, go } from "../lib/route.js";
import { authorText, timeText } from "../lib/stamp.js";
import {
  button,
  empty,
  footer,
  heading,
  keyText,
  linkButton,
  prefixSearch,
  quiet,
  table,
  versionBadge,
} from "../lib/ui.js";
import { revertPrefix, undoRevision } from "./review.js";

const REFRESH_MS = 2000;

/** Number of revisions on a page, of the changes that are shown of each, and of the calls to find them. */
const REVISIONS = 25;
const CHANGES = 5;
const CALLS_MAX = 20;

/** @param {import("../lib/page.js").Page} page */
export async function history(page) {
  const { route, session } = page;
  const [prefix, before] = [route.bytes("prefix"), route.number("before")];
  const scope = session.scope(prefix);
  const content = h("section", { class: "card history", "aria-label": "Revisions" });
  const search = prefixSearch(prefix, (it) => go(address("history", { prefix: it })));
  const which = prefix
    ? ["Keys that begin with ", keyText(prefix)]
    : session.isRoot
      ? "All keys"
      : "The keys that you may read";
  fill(page.root, heading("History", which, search), content);
  let shown = 0;
  await page.live(REFRESH_MS, async () => {
    if (shown && (before || (await api.changes(scope, shown, 1)).count === 0)) return;
    let found = await api.log(scope, { before, limit: REVISIONS, changes_limit: CHANGES });
    const { revisions, header } = found;
    for (let calls = 1; found.next && revisions.length < REVISIONS && calls < CALLS_MAX; calls++) {
      found = await api.log(scope, { before: found.next, limit: REVISIONS - revisions.length, changes_limit: CHANGES });
      revisions.push(...found.revisions);
    }
    const rows = revisions.map((it) => row(page, it, found.compact_revision));
    const pages = [
      before > 0 && linkButton("Newest", route.with({ before: 0 })),
      found.next > 0 && linkButton("Older", route.with({ before: found.next })),
      !found.next &&
        found.compact_revision > 0 &&
        `The history before revision ${found.compact_revision} is compacted.`,
    ];
    fill(
      content,
      rows.length
        ? table(["Revision", "Time", "Author", "Changes", ""], rows)
        : empty("No changes", found.next ? "There may be older ones." : ""),
      pages.some(Boolean) && footer(pages),
    );
    shown = header.revision;
  });
}

/**
 * @param {import("../lib/page.js").Page} page
 * @param {api.Revision} revision
 * @param {number} compacted
 */
function row({ route, session }, { revision, stamp, changes, count }, compacted) {
  const prefix = route.bytes("prefix");
  const names = changes.map(({ key, version }) =>
    h(
      "div",
      {},
      versionBadge(version),
      " ",
      h("a", { href: address("key", { key, revision, show: "changes" }) }, keyText(key)),
    ),
  );
  const revert = reporting(() =>
    prefix ? revertPrefix(session, prefix, revision - 1) : undoRevision(session, revision),
  );
  return [
    h("a", { href: address("keys", { prefix, revision }) }, String(revision)),
    timeText(stamp),
    authorText(stamp),
    h("div", { class: "changes" }, names, count > names.length && quiet(`and ${number(count - names.length)} more`)),
    session.mayWriteAny && revision > compacted && button(prefix ? "Revert to before" : "Undo this revision", revert),
  ];
}
