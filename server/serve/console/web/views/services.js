// Services, their instances, and the output of checks that fail.

import * as api from "../lib/api.js";
import { decode, typed, within } from "../lib/bytes.js";
import { command } from "../lib/command.js";
import { fill, h, update } from "../lib/dom.js";
import { counted, number } from "../lib/format.js";
import { address, go } from "../lib/route.js";
import { badge, card, empty, footer, form, heading, keyInput, keyText, leaseLink, nameText, table } from "../lib/ui.js";

/** @typedef {import("../lib/bytes.js").Bytes} Bytes */
/** @typedef {import("../lib/page.js").Page} Page */

const REFRESH_MS = 1000;
const DEFAULT_PREFIX = "/services/";
const FAILING = ".failing/";

/** Maximum number of passing instances that are shown, and of failing ones. */
const ROWS = 100;

/** The limit of the name server. */
const VALUE_BYTES_MAX = 16 << 10;

/** @param {Page} page */
export async function services(page) {
  const prefix = (page.route.bytes("prefix") || DEFAULT_PREFIX).replace(/\/?$/, "/");
  const name = page.route.bytes("name");
  const [summary, content] = [h("span"), h("div", { class: "view" })];
  fill(page.root, heading("Services", summary, search(prefix, name)), content);
  await page.live(REFRESH_MS, async () => {
    const failing = await read(page, prefix + FAILING + name, "");
    // The names of services sort after the folder of the failing instances.
    const passing = await read(page, prefix + name, `${prefix}0`);
    update(summary, `${counted(passing.count + failing.count, "instance")}, ${number(failing.count)} failing`);
    const cards = [
      failing.count > 0 && instances(page, "Failing", prefix + FAILING, failing),
      passing.count > 0 && instances(page, "Registered", prefix, passing),
    ];
    const advice = ["Try ", command("quorate register web --address 10.0.0.7:8080"), "."];
    const none = name
      ? empty("No service has such a name", "Search for a shorter beginning.")
      : empty("No instance is registered", advice);
    update(content, cards.some(Boolean) ? cards : h("div", { class: "card" }, none));
  });
}

/**
 * @param {Bytes} prefix
 * @param {Bytes} name
 */
function search(prefix, name) {
  const keys = keyInput(prefix, { "aria-label": "Prefix of the keys", title: "The --services-prefix of the members" });
  const input = keyInput(name, { type: "search", id: "search", placeholder: "Service", "aria-label": "Service" });
  const submit = () => go(address("services", { prefix: typed(keys.value), name: typed(input.value) }));
  return form(submit, keys, input, h("button", { class: "button" }, "Search"));
}

/**
 * Returns the first keys with a prefix that the user may read, and the number of all of them.
 * @param {Page} page
 * @param {Bytes} prefix
 * @param {Bytes} from Smaller keys are left out.
 */
async function read(page, prefix, from) {
  /** @type {api.Pair[]} */
  const pairs = [];
  let count = 0;
  for (const { key, end } of within(page.session.scope(prefix).ranges, prefix)) {
    if (key < from && end <= from) continue;
    const limit = ROWS - pairs.length;
    const found = await api.read({ key: key < from ? from : key, end }, { limit, count_only: limit === 0 });
    pairs.push(...found.kvs);
    count += found.count;
  }
  return { pairs, count };
}

/**
 * @param {Page} page
 * @param {"Failing" | "Registered"} title
 * @param {Bytes} folder
 * @param {{pairs: api.Pair[], count: number}} found
 */
function instances(page, title, folder, { pairs, count }) {
  const isFailing = title === "Failing";
  const rows = pairs.map(({ key, value, lease }) => {
    const [service = "", ...id] = key.slice(folder.length).split("/");
    const it = id.length && /^[a-z0-9][\w-]{0,61}$/i.test(service) ? parse(value) : null;
    return [
      h("a", { href: page.route.with({ name: `${service}/` }) }, keyText(service)),
      h("a", { href: address("key", { key }) }, keyText(id.join("/") || key)),
      it ? health(isFailing, it.warning) : badge("Malformed", "warning"),
      it && h("span", { class: "key" }, nameText(it.addr)),
      it && nameText(it.tags.join(", ")),
      it && number(it.weight),
      isFailing ? it && nameText(it.output) : leaseLink(lease),
    ];
  });
  return card(
    title,
    "",
    table(
      ["Service", "Instance", "Health", "Address", "Tags", ">Weight", isFailing ? "Output of the check" : "Lease"],
      rows,
    ),
    count > rows.length && footer(`and ${number(count - rows.length)} more. Search for a service to see others.`),
  );
}

/**
 * @param {boolean} isFailing
 * @param {string | null} warning The output of a check that warns.
 */
function health(isFailing, warning) {
  if (isFailing) return badge("Failing", "bad");
  return warning === null
    ? badge("Passing", "good")
    : h("span", {}, badge("Warning", "warning"), " ", nameText(warning));
}

/**
 * Returns `null` if the value does not have the form of a registration.
 * @param {Bytes} value
 */
function parse(value) {
  if (value.length > VALUE_BYTES_MAX) return null;
  try {
    const { op = 0, addr, metadata, output = "", quorate } = fields(json(decode(value) ?? ""));
    if (op !== 0 || typeof addr !== "string" || typeof output !== "string" || !isAddress(addr)) return null;
    const { tags, weight } = fields(typeof metadata === "string" ? json(metadata) : metadata);
    return {
      addr,
      output,
      warning: typeof quorate?.warning === "string" ? quorate.warning : null,
      tags: [tags].flat().filter((it) => typeof it === "string"),
      weight: /^\d+$/.test(weight) && weight <= 0xffff ? Number(weight) : 1,
    };
  } catch {
    return null;
  }
}

/**
 * Returns `null` for other text.
 * @param {string} text
 */
function json(text) {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

/**
 * As in Go, names have any letter case, and `null` counts as missing.
 * @param {unknown} object
 */
function fields(object) {
  const given = Object.entries(Object(object)).filter(([, value]) => value !== null);
  return Object.fromEntries(given.map(([name, value]) => [name.toLowerCase(), value]));
}

/**
 * Fails for an invalid IP address or port.
 * @param {string} text
 */
const isAddress = (text) =>
  /^(\[[\w:.]+\]|[\w.-]+):0*[1-9]\d*$/.test(text) && !["0.0.0.0", "[::]"].includes(new URL(`http://${text}`).hostname);
