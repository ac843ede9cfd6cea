// Shows how several keys would change, asks, and changes them. Reverts a prefix in this way.

import * as api from "../lib/api.js";
import { readAll, transact, transactions } from "../lib/changes.js";
import { Dialog, reporting, toast } from "../lib/dialog.js";
import { fill, h } from "../lib/dom.js";
import { counted, number } from "../lib/format.js";
import { address } from "../lib/route.js";
import { changeBadge, footer, keyText, quiet } from "../lib/ui.js";
import { difference } from "../values/diff.js";
import { leaseChange } from "../values/lease.js";

/** @typedef {import("../lib/bytes.js").Bytes} Bytes */
/** @typedef {import("../lib/changes.js").Change} Change */
/** @typedef {import("../lib/session.js").Session} Session */
/** @typedef {{title: string, action: string, intro: import("../lib/dom.js").Child}} Texts */

/** Number of changes that are listed, and of those whose difference is open. */
const LISTED_MAX = 500;
const OPEN_MAX = 3;

/**
 * Makes the keys with a prefix as they were at a revision.
 * @param {Session} session
 * @param {Bytes} prefix
 * @param {number} revision
 * @param {boolean} [onlyMissing] Whether keys that exist stay as they are.
 */
export async function revertPrefix(session, prefix, revision, onlyMissing) {
  const scope = session.scope(prefix);
  const [then, now] = await Promise.all([readAll(scope, revision), readAll(scope, 0)]);
  const keys = [...new Set([...then.pairs.keys(), ...now.pairs.keys()])].sort();
  const changes = keys.map((key) => ({ key, before: now.pairs.get(key) ?? null, after: then.pairs.get(key) ?? null }));
  const which = prefix ? ["that begin with ", keyText(prefix)] : [];
  const at = `revision ${number(revision)}`;
  const texts = onlyMissing
    ? {
        title: "Restore deleted keys",
        action: "Restore",
        intro: ["Missing keys ", ...which, ` are put back as at ${at}.`],
      }
    : {
        title: "Revert the prefix",
        action: "Revert",
        intro: ["All keys ", ...which, ` become as they were at ${at}.`],
      };
  await review(session, prefix, onlyMissing ? changes.filter((it) => !it.before) : changes, now.pairs.size, texts);
}

/**
 * @param {Session} session
 * @param {Bytes} prefix
 * @param {Change[]} all They may have no effect.
 * @param {number} existing Number of the keys with the prefix.
 * @param {Texts} texts
 */
export async function review(session, prefix, all, existing, texts) {
  const effective = all.filter(({ before, after }) => before?.value !== after?.value || before?.lease !== after?.lease);
  const allowed = effective.filter((it) => session.mayWrite(it.key) && session.mayRead(it.key));
  const hasLease = (/** @type {Change} */ it) => Boolean(it.before?.lease || it.after?.lease);
  const [leased, takesLeased] = [allowed.filter(hasLease).length, h("input", { type: "checkbox" })];
  const label = ` Also change ${counted(leased, "key")} with a lease, as locks, elections and registrations have`;
  const content = h("div");
  const dialog = new Dialog(
    texts.title,
    texts.action,
    "danger",
    h("p", {}, texts.intro),
    leased > 0 && h("label", {}, takesLeased, label),
    content,
  );
  /** @type {Change[][]} */
  let batches = [];
  const plan = async () => {
    dialog.submit.disabled = true;
    const takes = takesLeased.checked;
    const taken = allowed.filter((it) => takes || !hasLease(it));
    const ended = await endedLeases(taken);
    if (takes !== takesLeased.checked) return;
    const changes = taken.filter((it) => !ended.has(it.after?.lease ?? ""));
    batches = transactions(changes, existing);
    /** @type {[number, string][]} */
    const skipped = [
      [allowed.length - taken.length, "with a lease"],
      [taken.length - changes.length, "whose lease has ended"],
      [effective.length - allowed.length, "that you may not change"],
    ];
    fill(content, preview(changes, skipped, batches.length));
    dialog.submit.disabled = changes.length === 0;
  };
  await plan();
  takesLeased.addEventListener("change", reporting(plan));
  /** @type {number[]} Those of the transactions that were made. */
  const revisions = [];
  dialog.open(async () => {
    takesLeased.disabled = true;
    for (const batch of batches.slice(revisions.length)) {
      const state = revisions.length
        ? `${revisions.length} of ${batches.length} transactions were made`
        : "Nothing was written";
      if (!dialog.element.open) return toast(`Stopped. ${state}.`);
      const revision = await transact(session.scope(prefix), batch);
      if (!revision)
        return dialog.say("Conflict: somebody else has changed these keys", `${state}. Cancel, and begin again.`);
      revisions.push(revision);
    }
    dialog.finish(address("keys", { prefix }));
    const undo = reporting(() => undoChanges(session, prefix, batches.flat()));
    toast(`Changed ${counted(batches.flat().length, "key")} at revision ${number(revisions.at(-1) ?? 0)}.`, undo);
  });
}

/**
 * Leaves the other keys of the prefix as they are.
 * @param {Session} session
 * @param {Bytes} prefix
 * @param {Change[]} made
 */
async function undoChanges(session, prefix, made) {
  const { pairs } = await readAll(session.scope(prefix), 0);
  const changes = made.map(({ key, before }) => ({ key, before: pairs.get(key) ?? null, after: before }));
  const intro = "The keys that you have changed become as they were before.";
  await review(session, prefix, changes, pairs.size, { title: "Undo", action: "Undo", intro });
}

/** @param {Change[]} changes */
async function endedLeases(changes) {
  const wanted = changes.filter((it) => it.after?.lease && it.after.lease !== it.before?.lease);
  /** @type {Set<string>} */
  const ended = new Set();
  for (const id of new Set(wanted.map((it) => it.after?.lease ?? "")))
    if ((await api.timeToLive(id)) < 0) ended.add(id);
  return ended;
}

/**
 * @param {Change[]} changes
 * @param {[number, string][]} skipped Numbers of keys, with the reason.
 * @param {number} batches
 */
function preview(changes, skipped, batches) {
  const kinds = ["created", "changed", "deleted"].map((name) => ({
    name,
    count: changes.filter((it) => kind(it) === name).length,
  }));
  const sum = kinds.filter((it) => it.count).map((it) => `${number(it.count)} ${it.name}`);
  const notes = skipped
    .filter(([count]) => count)
    .map(([count, reason]) => `Skipped: ${counted(count, "key")} ${reason}.`);
  if (batches > 1)
    notes.push(`This needs ${batches} transactions, so clients may see a part of it. It can be repeated.`);
  const rest = changes.length - LISTED_MAX;
  return [
    h(
      "p",
      {},
      h("strong", {}, changes.length ? `${counted(changes.length, "key")}: ${sum.join(", ")}` : "No key changes"),
    ),
    ...notes.map((it) => h("div", { class: "notice warning" }, it)),
    h(
      "div",
      { class: "review" },
      changes.slice(0, LISTED_MAX).map(entry),
      rest > 0 && footer(`and ${number(rest)} more`),
    ),
  ];
}

/** @param {Change} change */
const kind = ({ before, after }) => (before ? (after ? "changed" : "deleted") : "created");

/**
 * @param {Change} change
 * @param {number} position
 */
function entry(change, position) {
  const { key, before, after } = change;
  const [body, lease] = [h("div"), leaseChange(before, after)];
  const toggle = () => body.firstChild ?? fill(body, difference(key, before?.value ?? null, after?.value ?? null, ""));
  const summary = h("summary", {}, changeBadge(kind(change)), " ", keyText(key), " ", quiet(lease));
  return h("details", { open: position < OPEN_MAX, toggle }, summary, body);
}
