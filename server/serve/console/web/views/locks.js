// Locks and elections: who holds each, and who waits.

import * as api from "../lib/api.js";
import { command } from "../lib/command.js";
import { fill, h, update } from "../lib/dom.js";
import { counted, number, span } from "../lib/format.js";
import { address, go } from "../lib/route.js";
import { badge, empty, footer, heading, keyText, leaseLink, prefixSearch, quiet, table } from "../lib/ui.js";

const REFRESH_MS = 1000;
const QUEUES = 20;

/** A longer value is not loaded for the name of a candidate. */
const NAME_BYTES_MAX = 400;

/** @param {import("../lib/page.js").Page} page */
export async function locks(page) {
  const prefix = page.route.bytes("prefix");
  const [summary, content] = [h("span"), h("div", { class: "columns" })];
  fill(
    page.root,
    heading(
      "Locks and elections",
      summary,
      prefixSearch(prefix, (it) => go(address("locks", { prefix: it }))),
    ),
    content,
  );
  /** @type {Map<string, string>} The values of the places that are shown, by revision and key. */
  let values = new Map();
  await page.live(REFRESH_MS, async () => {
    const found = await api.queues(page.session.scope(prefix), QUEUES);
    const id = (/** @type {api.Version} */ place) => `${place.revision} ${place.key}`;
    const named = found.queues
      .flatMap((it) => it.places)
      .filter((it) => it.value_bytes && it.value_bytes <= NAME_BYTES_MAX);
    const loaded = await Promise.all(
      named.map(async (it) => values.get(id(it)) ?? (await api.get(it.key, 0))?.value ?? ""),
    );
    values = new Map(named.map((it, at) => [id(it), loaded[at] ?? ""]));
    const cards = found.queues.map(({ name, places, count, TTL }) => {
      // Candidates of an election have values. The keys of a lock are empty.
      const isElection = places.some((it) => it.value_bytes);
      const rows = places.map((place, position) => [
        position === 0 ? badge(isElection ? "Leads" : "Holds", "good") : badge(`Waits, no. ${position}`, "plain"),
        h(
          "a",
          { href: address("key", { key: place.key }) },
          values.has(id(place)) ? keyText(values.get(id(place)) ?? "") : "Show the key",
        ),
        leaseLink(place.lease),
      ]);
      const state = quiet(`${number(count - 1)} waiting`, TTL !== null && ` · ${span(TTL)} left`);
      return h(
        "section",
        { class: "card" },
        h("header", {}, h("h2", {}, keyText(name), " ", badge(isElection ? "Election" : "Lock", "accent")), state),
        table(["State", isElection ? "Candidate" : "Key", "Lease"], rows),
        count > places.length && footer(`and ${number(count - places.length)} more`),
      );
    });
    const rest =
      found.count > cards.length && `; the first ${cards.length} are shown. Search for a prefix to see others`;
    update(
      summary,
      counted(found.count, "queue"),
      rest,
      found.is_partial && ". There are too many leases to examine them all, so queues and holders may be missing",
    );
    update(
      content,
      cards.length
        ? cards
        : h(
            "div",
            { class: "card" },
            empty(
              "Nobody holds a lock or leads",
              "Try ",
              command("etcdctl lock my-lock"),
              " or ",
              command("etcdctl elect my-election me"),
              ".",
            ),
          ),
    );
  });
}
