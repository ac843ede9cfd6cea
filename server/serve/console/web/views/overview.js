// The state of the cluster.

import * as api from "../lib/api.js";
import { Chart } from "../lib/chart.js";
import { command } from "../lib/command.js";
import { reporting, toast } from "../lib/dialog.js";
import { fill, h, update } from "../lib/dom.js";
import { counted, hexId, latency, number, size, span } from "../lib/format.js";
import { badge, bar, button, card, empty, heading, icon, nameText, quiet, table } from "../lib/ui.js";

/** @typedef {import("../lib/dom.js").Child} Child */

const REFRESH_MS = 1000;

/** @param {import("../lib/page.js").Page} page */
export async function overview(page) {
  const [title, tiles, charts, members, findings] = [
    h("div"),
    h("div", { class: "tiles" }),
    h("div", { class: "columns" }),
    h("div"),
    h("div"),
  ];
  const traffic = new Traffic();
  /** @type {api.Finding[]} */
  let ofHashes = [];
  const compare = reporting(async () => {
    toast("Each member reads all of its keys…");
    ofHashes = (await api.overview(true)).findings.filter((it) => it.check.includes("hashes"));
    toast(ofHashes[0]?.summary ?? "The members that answer have the same keys.");
  });
  const { isRoot } = page.session;
  fill(
    page.root,
    title,
    tiles,
    charts,
    card("Members", null, members),
    card("Findings", isRoot && button("Compare hashes", compare), findings),
  );
  await page.live(REFRESH_MS, async () => {
    const now = isRoot ? await api.overview(false) : { members: await api.members(), findings: null, verdict: "" };
    const found = now.findings && [...ofHashes, ...now.findings];
    traffic.add(now.members);
    update(title, heading("Overview", [extent(now.members), [h("div", {}, nameText(now.verdict))]], badges(found)));
    update(tiles, summary(now.members));
    update(charts, traffic.draw());
    update(members, memberTable(now.members));
    update(findings, findingList(found));
  });
}

/** @param {api.Member[]} members */
function extent(members) {
  const keys = members.find((it) => it.report?.details)?.report?.details?.keys;
  return [counted(members.length, "member"), keys !== undefined && ` · ${counted(keys, "key")}`];
}

/** @param {api.Finding[] | null} findings */
function badges(findings) {
  const [failures = 0, warnings = 0] = ["FAILURE", "WARNING"].map(
    (severity) => findings?.filter((it) => it.severity === severity && !it.caused_by).length,
  );
  if (!findings) return null;
  return [
    failures ? badge(counted(failures, "failure"), "bad") : badge("Healthy", "good"),
    warnings > 0 && badge(counted(warnings, "warning"), "warning"),
  ];
}

/**
 * @param {string} label
 * @param {Child} value
 * @param {Child[]} notes
 */
const tile = (label, value, ...notes) =>
  h(
    "section",
    { class: "card tile", "aria-label": label },
    h("h2", {}, label),
    h("strong", {}, value),
    h("div", { class: "quiet" }, ...notes),
  );

/**
 * A restore raises the revision to as many as 14 digits.
 * @param {number} revision
 */
const revisionText = (revision) => h("span", { class: revision >= 1e9 && "long" }, String(revision));

/** @param {api.Member[]} members */
function summary(members) {
  const reports = members
    .flatMap((it) => it.report ?? [])
    .sort((one, other) => other.header.revision - one.header.revision);
  const [newest] = reports;
  if (!newest) return [];
  const led = reports.filter((it) => it.leader).sort((one, other) => other.header.raft_term - one.header.raft_term)[0];
  const leader = members.find((it) => it.ID === led?.leader);
  const { details, size_bytes: used, quota_bytes: quota } = newest;
  const alarms = [...new Set(reports.flatMap((it) => it.alarms))];
  const oldest =
    details && (details.compact_revision > 0 ? `history from ${details.compact_revision}` : "never compacted");
  return [
    tile(
      "Leader",
      leader ? nameText(leader.name) : h("span", { class: "bad" }, "None"),
      `term ${number((led ?? newest).header.raft_term)}`,
    ),
    tile("Revision", revisionText(newest.header.revision), oldest),
    tile("Size", size(used), quota > 0 && bar(used / quota, "Used quota"), quota > 0 && `of ${size(quota)} quota`),
    tile(
      "Alarms",
      alarms.length ? h("span", { class: "bad" }, alarms.join(", ")) : "None",
      alarms.length > 0 && "writes are refused",
    ),
    ...(details ? maintenance(reports.flatMap((it) => it.details ?? [])) : []),
  ];
}

/** @param {NonNullable<NonNullable<api.Member["report"]>["details"]>[]} details */
function maintenance(details) {
  const backups = details.flatMap((it) => it.backups ?? []);
  const age = Math.min(...backups.flatMap((it) => it.age_s ?? []));
  const expiries = details.flatMap(({ certificates, now_s }) =>
    certificates.filter((it) => !it.has_successor).map((it) => ({ port: it.port, left: it.expires_at_s - now_s })),
  );
  const [first] = expiries.sort((one, other) => one.left - other.left);
  const expiry = first && (first.left < 0 ? h("span", { class: "bad" }, "Expired") : span(first.left));
  return [
    tile(
      "Last backup",
      Number.isFinite(age) ? `${span(age)} ago` : "None",
      backups[0] ? `every ${span(Math.ceil(backups[0].interval_s))}` : "not scheduled",
    ),
    tile("Certificates", expiry ?? "None", first ? `left on a ${first.port} port` : "no port has TLS"),
  ];
}

/** @param {api.Member[]} members */
function memberTable(members) {
  const leaders = new Set(members.map((it) => it.report?.leader));
  /** @param {api.Member} member */
  const role = ({ ID, report, error, is_learner }) => {
    if (error) return badge("Unreachable", "bad");
    if (report && !report.leader) return badge("No leader", "warning");
    if (report ? report.leader === ID : leaders.has(ID)) return badge("Leader", "accent");
    return badge(is_learner ? "Learner" : report ? "Follower" : "Voter", "plain");
  };
  const rows = members.map((member) => {
    const { report } = member;
    const details = report?.details;
    return [
      [h("strong", {}, nameText(member.name || "not started")), h("div", { class: "quiet key" }, hexId(member.ID))],
      role(member),
      quiet(nameText(member.client_urls.join(", "))),
      details
        ? [`Quorate ${details.version}`, h("div", { class: "quiet key" }, details.commit)]
        : (report?.version ?? "–"),
      report ? String(report.header.revision) : "–",
      report ? number(member.lag) : "–",
      report ? size(report.size_bytes) : "–",
      details ? latency(details.sync_s) : "–",
      details ? span(details.uptime_s) : "–",
    ];
  });
  return table(["Member", "Role", "Client URLs", "Version", ">Revision", ">Lag", ">Size", ">Sync", ">Uptime"], rows);
}

/** @param {api.Finding[] | null} findings */
function findingList(findings) {
  if (!findings)
    return empty("Findings need the role root", "So do the state of the other members, and the times of requests.");
  if (findings.length === 0)
    return h("div", { class: "state good" }, icon("check"), h("strong", {}, "Nothing is wrong"));
  /** @param {string} text */
  const withCode = (text) => text.split("`").map((part, at) => (at % 2 ? command(part) : part));
  const causes = findings.filter((it) => !it.caused_by);
  /** @param {api.Finding} cause */
  const consequences = (cause) =>
    findings
      .filter((it) => causes.find(({ check }) => check === it.caused_by) === cause)
      .map((it) => [h("dt", {}, "Also"), h("dd", {}, nameText(`${it.summary}: ${it.evidence}`))]);
  return causes.map((it) =>
    h(
      "article",
      { class: "finding" },
      it.severity === "FAILURE"
        ? badge("Failure", "bad")
        : it.severity === "WARNING"
          ? badge("Warning", "warning")
          : badge("Note", "plain"),
      h(
        "div",
        {},
        h("h3", {}, nameText(it.summary)),
        h(
          "dl",
          {},
          h("dt", {}, "Evidence"),
          h("dd", {}, nameText(it.evidence)),
          consequences(it),
          h("dt", {}, "Cause"),
          h("dd", {}, it.cause),
          h("dt", {}, "Next step"),
          h("dd", {}, withCode(it.next_step)),
        ),
      ),
    ),
  );
}

/** Charts of the differences between reports. */
class Traffic {
  #requests = new Chart(["Reads", "Writes"], number, 10);
  #times = new Chart(["Median", "99th percentile"], latency, 0.001);
  #revisions = new Chart(["Revisions"], number, 10);
  /** @type {api.Member[]} */
  #before = [];
  #at = 0;

  /** @param {api.Member[]} members */
  add(members) {
    const [before, seconds] = [this.#before, (performance.now() - this.#at) / 1000];
    [this.#before, this.#at] = [members, performance.now()];
    if (before.length === 0) return;
    const [last = 0, revision = 0] = [before, members].map((all) =>
      Math.max(...all.map((it) => it.report?.header.revision ?? 0)),
    );
    this.#revisions.add([Math.max(0, revision - last) / seconds]);
    const bounds = members.find((it) => it.report?.details)?.report?.details?.bounds_s ?? [];
    /** @param {"reads" | "writes"} kind */
    const added = (kind) =>
      [...bounds, 0].map((_, bucket) =>
        sum(
          members.map((member) => {
            const [old, now] = [before.find((it) => it.ID === member.ID), member].map(
              (it) => it?.report?.details?.[kind][bucket],
            );
            // After a restart, the counts begin at zero.
            return old === undefined || now === undefined ? 0 : Math.max(0, now - old);
          }),
        ),
      );
    const [reads, writes] = [added("reads"), added("writes")];
    const all = reads.map((count, bucket) => count + (writes[bucket] ?? 0));
    this.#requests.add([sum(reads) / seconds, sum(writes) / seconds]);
    this.#times.add([0.5, 0.99].map((part) => quantile(part, all, bounds)));
  }

  draw() {
    if (!this.#before.some((it) => it.report?.details))
      return [card("Revisions per second", null, this.#revisions.draw())];
    return [card("Requests per second", null, this.#requests.draw()), card("Latency", null, this.#times.draw())];
  }
}

/** @param {number[]} numbers */
const sum = (numbers) => numbers.reduce((total, it) => total + it, 0);

/**
 * Interpolates within a bucket. Returns `null` if there was no request.
 * @param {number} part
 * @param {number[]} counts
 * @param {number[]} bounds
 */
function quantile(part, counts, bounds) {
  let left = part * sum(counts);
  for (const [bucket, count] of counts.entries()) {
    const lower = bounds[bucket - 1] ?? 0;
    if (count > 0 && left <= count) return lower + ((bounds[bucket] ?? lower) - lower) * (left / count);
    left -= count;
  }
  return null;
}
