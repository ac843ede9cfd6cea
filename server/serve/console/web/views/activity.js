// What happens in the store: changes, large and busy prefixes, quotas, busy clients, watchers that lag, and
// slow requests.

import * as api from "../lib/api.js";
import { reporting } from "../lib/dialog.js";
import { fill, h, update } from "../lib/dom.js";
import { counted, latency, number, size } from "../lib/format.js";
import { address, go } from "../lib/route.js";
import { authorText, timeText } from "../lib/stamp.js";
import {
  badge,
  bar,
  button,
  card,
  empty,
  explain,
  footer,
  heading,
  keyText,
  nameText,
  prefixSearch,
  quiet,
  rangeText,
  table,
  versionBadge,
} from "../lib/ui.js";
import { CODE, hasCode } from "../lib/wire.js";

/** @typedef {import("../lib/page.js").Page} Page */
/** @typedef {import("../lib/bytes.js").Bytes} Bytes */

const FEED_MS = 500;
const STATISTICS_MS = 2000;

/** The feed gets only this many changes, however many there are. */
const FEED_CHANGES = 50;
const ROWS = 8;

/** @param {Page} page */
export async function activity(page) {
  const prefix = page.route.bytes("prefix");
  const [changes, rest] = await Promise.all([feed(page, prefix), statistics(page, prefix)]);
  const search = prefixSearch(prefix, (it) => go(address("activity", { prefix: it })));
  fill(
    page.root,
    heading(
      "Activity",
      prefix
        ? ["Keys that begin with ", keyText(prefix)]
        : page.session.isRoot
          ? "All keys"
          : "The keys that you may read",
      search,
    ),
    rest[0],
    changes,
    rest[1],
  );
}

/**
 * @param {Page} page
 * @param {Bytes} prefix
 */
async function feed(page, prefix) {
  const [rate, content] = [quiet(), h("div", { class: "feed" })];
  /** @type {api.Version[]} */
  let shown = [];
  let [after, at, isPaused] = [0, 0, false];
  const pause = button("Pause", () => {
    isPaused = !isPaused;
    pause.textContent = isPaused ? "Resume" : "Pause";
  });
  await page.live(FEED_MS, async () => {
    if (isPaused) return;
    const found = await api.changes(page.session.scope(prefix), after, FEED_CHANGES);
    if (isPaused) return;
    const perSecond = found.count / ((performance.now() - at) / 1000);
    update(rate, after > 0 && `${found.is_partial ? "at least " : ""}${number(perSecond)} per second`);
    shown = [...found.changes, ...shown].slice(0, FEED_CHANGES);
    // Behind a load balancer, the next member may be behind this one.
    [after, at] = [Math.max(after, found.header.revision), performance.now()];
    const rows = shown.map((it) => [
      versionBadge(it.version),
      h("a", { href: address("key", { key: it.key, revision: it.revision, show: "changes" }) }, keyText(it.key)),
      it.value_bytes === null ? "" : size(it.value_bytes),
      String(it.revision),
      timeText(it.stamp),
      authorText(it.stamp),
    ]);
    update(
      content,
      rows.length
        ? table(["Change", "Key", ">Size", ">Revision", "Time", "Author"], rows)
        : empty("No recent changes", "New ones appear here as they happen."),
    );
  });
  return card("Changes", [rate, pause], content);
}

/**
 * Returns what is shown above the feed, and what is shown below it.
 * @param {Page} page
 * @param {Bytes} prefix
 */
async function statistics(page, prefix) {
  const without = (/** @type {string[]} */ [title = "", advice]) => [
    null,
    card("Statistics", null, empty(title, advice)),
  ];
  if (!page.session.isRoot)
    return without(["Statistics need the role root", "They are about the keys and requests of all users."]);
  const [largest, busiest, lagging, slow] = [h("div", {}, empty("Measuring…")), h("div"), h("div"), h("div")];
  const clients = h("div", { hidden: true });
  const folder = (/** @type {Bytes} */ it) =>
    it === prefix
      ? quiet("directly in this prefix")
      : h("a", { href: address("activity", { prefix: it }) }, keyText(it));
  const share = (/** @type {number} */ part, /** @type {string} */ text) =>
    h("div", { class: "measure" }, bar(part, "Share"), text);
  // This reads all keys, so it is not repeated, and the view does not wait for it.
  const measure = async () => {
    const { folders, total, other_bytes, quotas } = await api.sizes(prefix, ROWS);
    const whole = (/** @type {typeof total} */ it) => it.bytes + it.history_bytes;
    const counts = whole(total) + other_bytes;
    const part = (/** @type {number} */ bytes) => share(bytes / counts, size(bytes));
    const rows = folders.map((it) => [folder(it.prefix), number(it.keys), part(whole(it))]);
    const smallerBytes = folders.reduce((rest, it) => rest - whole(it), whole(total));
    const smallerKeys = folders.reduce((rest, it) => rest - it.keys, total.keys);
    if (smallerBytes > 0) rows.push([quiet("smaller folders"), number(smallerKeys), part(smallerBytes)]);
    if (other_bytes > 0) rows.push([quiet("leases and compacted versions"), "", part(other_bytes)]);
    const limits = quotas.map((it) => [keyText(it.prefix), size(it.used_bytes), quotaText(it)]);
    const all = footer(
      `In all: ${counted(total.keys, "key")} with ${size(total.bytes)}, and ${size(total.history_bytes)} of history. `,
      `The quota counts ${size(counts)}, with 128 B for each version.`,
    );
    fill(
      largest,
      rows.length ? [table(["Prefix", ">Keys", ">Size with history"], rows), all] : empty("No keys"),
      limits.length > 0 && [table(["Quota", ">Counted", ">Limit"], limits), footer("A quota includes all subfolders.")],
    );
  };
  try {
    await page.live(STATISTICS_MS, async () => {
      const found = await api.activity(prefix, ROWS);
      const rows = found.busiest.map((it) => [
        folder(it.prefix),
        share(it.changes / found.changes, `${number((100 * it.changes) / found.changes)} %`),
      ]);
      update(
        busiest,
        rows.length
          ? [table(["Prefix", ">Share"], rows), footer(`Of the last ${counted(found.changes, "change")}`)]
          : empty("No recent changes"),
      );
      clients.hidden = found.flows.length === 0;
      update(clients, busyClients(found.flows));
      update(lagging, laggingWatchers(found));
      update(slow, slowRequests(found.slow));
    });
  } catch (error) {
    if (hasCode(error, CODE.unimplemented)) return without(explain(error));
    throw error;
  }
  measure().catch((error) => fill(largest, empty(...explain(error))));
  return [
    h(
      "div",
      { class: "columns" },
      card("Largest prefixes", button("Measure again", reporting(measure)), largest),
      card("Busiest prefixes", null, busiest),
    ),
    [
      clients,
      h(
        "div",
        { class: "columns" },
        card("Watchers that lag", quiet("on this member"), lagging),
        card("Slow requests", quiet("on this member"), slow),
      ),
    ],
  ];
}

/** @param {Awaited<ReturnType<typeof api.sizes>>["quotas"][number]} quota */
function quotaText(quota) {
  const used = `${number(Math.floor((100 * quota.used_bytes) / quota.limit_bytes))} % of ${size(quota.limit_bytes)}`;
  return quota.is_full ? [badge("Full", "bad"), " ", used] : used;
}

/** @param {Awaited<ReturnType<typeof api.activity>>["flows"]} flows */
function busyClients(flows) {
  const rows = flows.map((it) => [
    it.user ? nameText(it.user) : quiet("no user"),
    it.host ? `${it.host} port ${it.port}` : "Unix socket",
    number(it.connections),
    number(it.waiting),
  ]);
  return card(
    "Busiest clients",
    quiet("on this member"),
    table(["User", "Address", ">Connections", ">Waiting writes"], rows),
    footer("At the recent moment when most writes waited in the fair queue."),
  );
}

/** @param {Awaited<ReturnType<typeof api.activity>>} found */
function laggingWatchers({ lagging, lagging_count, watchers }) {
  if (lagging.length === 0) return [empty("No watcher lags", `This member has ${counted(watchers, "watcher")}.`)];
  const rows = lagging.map((it) => [rangeText(it.range), number(it.revisions_behind), size(it.queued_bytes)]);
  return [
    table(["Keys", ">Revisions behind", ">Queued"], rows),
    footer(
      `${number(lagging_count)} of ${counted(watchers, "watcher")}. Their clients read slowly, or began at an old revision.`,
    ),
  ];
}

/** @param {Awaited<ReturnType<typeof api.activity>>["slow"]} requests */
function slowRequests(requests) {
  if (requests.length === 0) return empty("No slow requests", "Those that the log warns of appear here.");
  const rows = requests.map((it) => [
    quiet(new Date(it.ended_at_ms).toLocaleTimeString("en-GB")),
    [
      nameText(it.method.replace(/^\w+\./, "")),
      " ",
      keyText(it.key),
      h("div", { class: "quiet" }, [it.stages, it.code !== "Ok" && it.code, it.remote].filter(Boolean).join(" · ")),
    ],
    latency(it.took_s),
  ]);
  return table(["Time", "Request", ">Took"], rows);
}
