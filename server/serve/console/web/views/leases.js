// The leases, with their remaining time and their keys.

import * as api from "../lib/api.js";
import { command } from "../lib/command.js";
import { Dialog, toast } from "../lib/dialog.js";
import { fill, h, update } from "../lib/dom.js";
import { counted, hexId, number, parseId, span } from "../lib/format.js";
import { address, go } from "../lib/route.js";
import {
  bar,
  button,
  card,
  empty,
  footer,
  form,
  heading,
  keyLink,
  leaseLink,
  linkButton,
  quiet,
  table,
} from "../lib/ui.js";
import { CODE, hasCode } from "../lib/wire.js";

/** @typedef {import("../lib/page.js").Page} Page */

const REFRESH_MS = 1000;
const PAGE_LEASES = 50;

/** Number of keys in a row, and on the page of a lease. */
const ROW_KEYS = 2;
const PAGE_KEYS = 200;

/** @param {Page} page */
export function leases(page) {
  const given = page.route.bytes("id");
  const id = parseId(given);
  if (given === "") return all(page);
  return id && id !== "0"
    ? one(page, id)
    : fill(page.root, empty("This is not the ID of a lease", "An ID has up to 16 hexadecimal digits."));
}

/** @param {api.Lease} lease */
const remaining = (lease) =>
  h("div", { class: "measure" }, bar(lease.TTL / lease.grantedTTL, "Remaining time"), span(lease.TTL));

/** @param {Page} page */
async function all(page) {
  const after = parseId(page.route.bytes("after"));
  const [summary, content] = [h("span"), h("section", { class: "card", "aria-label": "Leases" })];
  const input = h("input", {
    type: "search",
    id: "search",
    class: "key",
    placeholder: "Lease ID",
    "aria-label": "Lease ID",
    required: true,
    pattern: "\\s*-?[0-9a-fA-F]{1,16}\\s*",
  });
  const search = form(
    () => go(address("leases", { id: input.value.trim() })),
    input,
    h("button", { class: "button" }, "Find"),
  );
  fill(page.root, heading("Leases", summary, search), content);
  try {
    await page.live(REFRESH_MS, async () => {
      const found = await api.leases({ after: after ?? "0", limit: PAGE_LEASES, keys_limit: ROW_KEYS });
      const rows = found.leases.map((it) => {
        const rest = it.count > it.keys.length && quiet(`and ${number(it.count - it.keys.length)} more`);
        return [
          leaseLink(it.ID),
          remaining(it),
          span(it.grantedTTL),
          it.count ? [...it.keys.map((key) => h("div", {}, keyLink(key))), rest] : quiet("none"),
        ];
      });
      const last = found.leases.at(-1)?.ID;
      const pages = [
        after && linkButton("First page", address("leases")),
        found.more && last && linkButton("Next page", address("leases", { after: hexId(last) })),
      ];
      const nothing = empty(
        "No leases",
        "A lease deletes its keys unless a client keeps it alive. Try ",
        command("etcdctl lease grant 60"),
        ".",
      );
      update(summary, counted(found.count, "lease"));
      update(
        content,
        rows.length ? table(["Lease", "Remaining", "Granted", "Keys"], rows) : nothing,
        pages.some(Boolean) && footer(pages),
      );
    });
  } catch (error) {
    if (!hasCode(error, CODE.denied)) throw error;
    fill(
      content,
      empty(
        "You may not list the leases",
        "Some have keys that you may not read. Each of your ",
        h("a", { href: address("keys") }, "keys"),
        " links to its lease.",
      ),
    );
  }
}

/**
 * @param {Page} page
 * @param {string} ID
 */
async function one(page, ID) {
  const [summary, content] = [h("span"), h("div")];
  let count = 0;
  const revoke = button("Revoke", () => askToRevoke(ID, count));
  const title = [h("a", { class: "root", href: address("leases") }, "Leases"), h("span", { class: "key" }, hexId(ID))];
  fill(page.root, heading(title, summary, page.session.mayWriteAny && revoke), content);
  await page.live(REFRESH_MS, async () => {
    const [lease] = (await api.leases({ ID, keys_limit: PAGE_KEYS })).leases;
    revoke.hidden = !lease;
    update(summary, lease && `Granted for ${span(lease.grantedTTL)}`);
    if (!lease)
      return update(
        content,
        h(
          "div",
          { class: "card" },
          empty("This lease has ended", "It has expired or was revoked, or it never existed."),
        ),
      );
    count = lease.count;
    const keys = count
      ? table(
          [counted(count, "key")],
          lease.keys.map((it) => [keyLink(it)]),
        )
      : empty("No keys are attached");
    update(
      content,
      card(
        "Attached keys",
        remaining(lease),
        keys,
        count > lease.keys.length && footer(`The first ${number(lease.keys.length)} are shown.`),
      ),
    );
  });
}

/**
 * etcd's API cannot make this depend on the keys, so they are only counted again just before.
 * @param {string} ID
 * @param {number} shown The number of keys that the user has seen.
 */
function askToRevoke(ID, shown) {
  const keys = h("strong", {}, counted(shown, "key"));
  const warning = ". A client that holds a lock with it loses the lock, and may not notice at once.";
  const dialog = new Dialog("Revoke the lease", "Revoke", "danger", h("p", {}, "This deletes ", keys, warning));
  let confirmed = shown;
  dialog.open(async () => {
    const count = (await api.leases({ ID, keys_limit: 1 })).leases[0]?.count ?? confirmed;
    if (count !== confirmed) {
      confirmed = count;
      keys.textContent = counted(count, "key");
      dialog.submit.textContent = "Revoke anyway";
      return dialog.say("Conflict: the attached keys have changed", "Nothing was revoked. The count above is new.");
    }
    await api.revoke(ID);
    dialog.close();
    toast("The lease is revoked.");
  });
}
