//! Performance targets of Quorate, and whether the results meet them.

use super::{
    crowd, dns, failover, go_client, history, large, leases, meanwhile, members, million,
    results::{
        ANONYMOUS_AFTER_RESTART, BEFORE, BYTES_EACH, CPU, DISK, DISTURBED_MAX,
        DISTURBED_OVER_QUIET, DISTURBED_P99, DURATION, EVENT_AFTER_PUT, EXCESS, FAILED,
        FAILED_PROBES, FILES, LATE, LIST_AGAIN, Metric, NEXT_WRITE, OPERATIONS, P50, P99, PEAK,
        PEAK_GROWTH, QUIET_P99, RESIDENT, RESTART, Results, SETTLED, Section, Side, THREADS,
        WRITTEN_TOTAL,
    },
    snapshot,
};

/// A limit for the ratio of Quorate's value to the peer's, or for Quorate's own value.
#[derive(Clone, Copy)]
enum Limit {
    AtLeast(f64),
    AtMost(f64),
    /// The limit and its unit.
    OwnAtMost(f64, &'static str),
}

use Limit::{AtLeast, AtMost, OwnAtMost};

/// Title of the row, metric and limit of each target.
const TARGETS: &[(&str, Metric, Limit)] = &[
    (go_client::PUTS, CPU, AtMost(0.35)),
    (go_client::GETS, CPU, AtMost(0.3)),
    (go_client::PAGES, CPU, AtMost(0.5)),
    (go_client::LONE_PUTS, CPU, AtMost(0.55)),
    (go_client::PACED, CPU, AtMost(0.5)),
    (go_client::TRANSACTIONS, CPU, AtMost(0.4)),
    (go_client::LONE_PUTS, P50, AtMost(1.0)),
    (go_client::PACED, P50, AtMost(0.6)),
    (history::CRASH, RESTART, AtMost(0.4)),
    (history::SUSTAINED, RESIDENT, AtMost(1.0)),
    (million::TITLE, RESIDENT, AtMost(0.75)),
    (million::TITLE, RESTART, AtMost(0.4)),
    (million::TITLE, DISK, AtMost(1.0)),
    (large::SMALL_PUTS, WRITTEN_TOTAL, AtMost(0.7)),
    (large::SMALL_PUTS, DISK, AtMost(1.0)),
    (large::SMALL_PUTS, RESTART, AtMost(0.5)),
    (large::SMALL_PUTS, ANONYMOUS_AFTER_RESTART, AtMost(1.0)),
    (large::SMALL_PUTS, LIST_AGAIN, AtLeast(5.0)),
    ("largest, Leases of 450 bytes", OPERATIONS, AtLeast(2.5)),
    ("largest, Leases of 600 bytes", OPERATIONS, AtLeast(2.5)),
    (
        "largest, Leases of 450 bytes, 3 members",
        OPERATIONS,
        AtLeast(2.5),
    ),
    (
        "largest, Leases of 600 bytes, 3 members",
        OPERATIONS,
        AtLeast(2.5),
    ),
    (meanwhile::RANGE, DISTURBED_P99, AtMost(0.2)),
    (meanwhile::COUNT, DISTURBED_P99, AtMost(0.2)),
    (meanwhile::COMPACTION, DISTURBED_P99, AtMost(0.2)),
    (meanwhile::CHECKPOINT, DISTURBED_P99, AtMost(0.2)),
    (snapshot::SAVE, DURATION, AtMost(0.7)),
    (snapshot::SAVE, DISTURBED_P99, AtMost(0.2)),
    (snapshot::RESTORE, DURATION, AtMost(0.5)),
    (crowd::FAN_OUT, EVENT_AFTER_PUT, AtMost(0.5)),
    (crowd::MANY, BYTES_EACH, AtMost(0.7)),
    (crowd::MANY, OPERATIONS, AtLeast(1.8)),
    (million::STREAM, PEAK_GROWTH, OwnAtMost(67.1, " MB")),
    (members::ADDED, DISTURBED_MAX, OwnAtMost(50_000.0, " µs")),
    (members::REMOVED, DISTURBED_MAX, OwnAtMost(50_000.0, " µs")),
    (members::REPLACED, DISTURBED_MAX, OwnAtMost(50_000.0, " µs")),
    (
        members::LEADER_REMOVED,
        DISTURBED_MAX,
        OwnAtMost(50_000.0, " µs"),
    ),
    (dns::COREDNS[0], OPERATIONS, AtLeast(3.0)),
    (dns::COREDNS[1], OPERATIONS, AtLeast(3.0)),
    (dns::CONSUL[0], OPERATIONS, AtLeast(3.0)),
    (dns::CONSUL[1], OPERATIONS, AtLeast(3.0)),
    (dns::PUTS, P99, AtMost(1.0)),
    (dns::DELAYS, dns::VISIBLE_MAX, OwnAtMost(50.0, " ms")),
    (dns::BLOCKING, dns::VISIBLE_MAX, OwnAtMost(50.0, " ms")),
    (dns::BLOCKING, CPU, AtMost(0.5)),
    (leases::TITLE, LATE, OwnAtMost(5.0, " s")),
    (failover::KILLED, NEXT_WRITE, AtMost(0.15)),
    (failover::KILLED_BUSY, NEXT_WRITE, AtMost(0.15)),
    (failover::SUSPENDED, NEXT_WRITE, AtMost(0.8)),
];

/// Number of characters of a bar.
const BAR_WIDTH: usize = 10;

/// During an attack, requests may take this much longer, or half as long as with the peer.
const ATTACKED_OVER_QUIET_MAX: f64 = 5.0;
const ATTACKED_OVER_PEER_MAX: f64 = 0.5;

/// Memory after an attack, compared with that before.
const SETTLED_MAX: f64 = 1.2;

/// Returns a line for each attack: title, latency of other clients, memory, threads, open files and verdict.
pub(super) fn attacks(results: &Results) -> Vec<Vec<String>> {
    let rows = results.rows.iter();
    let rows = rows.filter(|row| row.section == Section::Attack);
    let lines = rows.filter_map(|row| {
        let median = |metric| Some(row.spread(metric, Side::Quorate)?.median);
        let (quiet, attacked) = (median(QUIET_P99)?, median(DISTURBED_P99)?);
        let over_peer = row.ratio(DISTURBED_P99).map(|spread| spread.median);
        let (before, peak, settled) = (median(BEFORE)?, median(PEAK)?, median(SETTLED)?);
        let is_served = median(DISTURBED_OVER_QUIET)? <= ATTACKED_OVER_QUIET_MAX
            || over_peer.is_some_and(|ratio| ratio <= ATTACKED_OVER_PEER_MAX);
        let failed_at_peer = row.spread(FAILED, Side::Peer).map_or(0.0, |it| it.median);
        let verdict = match (is_served, settled <= SETTLED_MAX) {
            _ if median(EXCESS)? > 1.0 => "**exceeds a bound**",
            _ if median(FAILED_PROBES)? > 0.0 => "**fails probes**",
            _ if median(FAILED)? > failed_at_peer => "**fails requests**",
            (true, true) => "ok",
            (false, _) => "**slow**",
            (true, false) => "**keeps memory**",
        };
        let over_peer = over_peer.map_or("–".to_owned(), |ratio| format!("{ratio:.2}"));
        Some(vec![
            row.title.clone(),
            format!("{:.1}", quiet / 1e3),
            format!("{:.1}", attacked / 1e3),
            over_peer,
            format!("{before:.0}"),
            format!("{peak:.0}"),
            format!("{:.0}", before * settled),
            format!("{:.0}", median(THREADS)?),
            format!("{:.0}", median(FILES)?),
            verdict.to_owned(),
        ])
    });
    lines.collect()
}

/// Returns the cells of a table row for each target: metric, limit, measured value, bar, verdict.
pub(super) fn judged(results: &Results) -> Vec<Vec<String>> {
    let lines = TARGETS.iter().map(|(title, metric, limit)| {
        let (sign, bound, unit) = match *limit {
            AtLeast(min) => ("≥", min, "×"),
            AtMost(max) => ("≤", max, "×"),
            OwnAtMost(max, unit) => ("≤", max, unit),
        };
        let measured = results.row(title).and_then(|row| match limit {
            AtLeast(_) | AtMost(_) => row.ratio(metric),
            OwnAtMost(..) => row.spread(metric, Side::Quorate),
        });
        let (measured, bar, verdict) = match measured.map(|spread| spread.median) {
            None => ("–".to_owned(), String::new(), "not measured"),
            Some(value) => {
                let reached = match limit {
                    AtLeast(_) => value / bound,
                    AtMost(_) | OwnAtMost(..) => bound / value,
                };
                let verdict = if reached >= 1.0 { "met" } else { "**missed**" };
                (format!("{value:.2}{unit}"), bar(reached), verdict)
            }
        };
        let required = format!("{sign} {bound}{unit}");
        let target = format!("{title}: {metric}");
        vec![target, required, measured, bar, verdict.to_owned()]
    });
    lines.collect()
}

/// Shows which share of a target is reached. The bar is full only if the target is met.
fn bar(reached: f64) -> String {
    let filled = (reached.min(1.0) * BAR_WIDTH as f64) as usize;
    "█".repeat(filled) + &"░".repeat(BAR_WIDTH - filled)
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum as _;

    use super::*;
    use crate::bench::suite::{ON_THREE, Suite};

    /// Returns the measured value and the verdict of a target, given the values of both servers.
    fn judge(title: &str, metric: Metric, values: [f64; 2]) -> [String; 2] {
        let mut results = Results::default();
        *results.round(Section::Meanwhile, title, 0) = values.map(|value| vec![(metric, value)]);
        let target = format!("{title}: {metric}");
        let line = judged(&results).into_iter().find(|line| line[0] == target);
        let line = line.expect("a target");
        [line[2].clone(), line[4].clone()]
    }

    #[test]
    fn disturbed_latency_is_compared_with_that_of_the_peer() {
        let judge = |values| judge(meanwhile::RANGE, DISTURBED_P99, values);
        assert_eq!(judge([5e3, 25e3]), ["0.20×", "met"]);
        assert_eq!(judge([5e3, 20e3]), ["0.25×", "**missed**"]);
    }

    #[test]
    fn a_bar_is_full_only_if_the_target_is_met() {
        let bars = [0.0, 0.99, 1.0, f64::INFINITY].map(bar);
        assert_eq!(
            bars,
            ["░░░░░░░░░░", "█████████░", "██████████", "██████████"]
        );
    }

    #[test]
    fn rows_of_targets_for_numbers_of_clients_exist() {
        let on_one = Suite::value_variants().iter().map(|suite| (suite, 1));
        let runs = on_one.chain(ON_THREE.iter().map(|suite| (suite, 3)));
        let cells = runs.flat_map(|(suite, members)| suite.cells(members, &[]));
        let titles: Vec<_> = cells.map(|cell| cell.title).collect();
        for (title, ..) in TARGETS.iter().filter(|target| target.0.contains(" client")) {
            assert!(titles.iter().any(|known| known == title), "{title}");
        }
    }
}
