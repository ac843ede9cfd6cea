//! The share of its subjects that each oracle has judged in many runs.

use std::cmp::Reverse;

use super::coverage::Coverage;
use crate::oracles::{ORACLES, Oracle, Tally};

/// The name of the count that is no excuse.
const JUDGED: &str = "judged";

/// Returns the counts of a tally, as a part of what a run has [reached](super::coverage::Reached).
pub(super) fn counts(
    (oracle, tally): (&'static str, Tally),
) -> impl Iterator<Item = (String, u64)> {
    let all = [(JUDGED, tally.judged())].into_iter().chain(tally.excused);
    all.map(move |(name, count)| (format!("oracle/{oracle}/{name}"), count))
}

/// The sum of the tallies of one oracle.
struct Share<'a> {
    all: u64,
    /// The most frequent reason comes first.
    excused: Vec<(&'a str, u64)>,
}

impl<'a> Share<'a> {
    fn of(oracle: &Oracle, coverage: &'a Coverage) -> Self {
        let mut excused = coverage.below(&format!("oracle/{}/", oracle.name));
        let all = excused.iter().map(|(_, count)| count).sum();
        excused.retain(|(name, _)| *name != JUDGED);
        excused.sort_by_key(|(_, count)| Reverse(*count));
        Self { all, excused }
    }

    fn percent(&self, count: u64) -> f64 {
        100.0 * count as f64 / self.all.max(1) as f64
    }

    fn judged_percent(&self) -> f64 {
        self.percent(self.all - self.excused.iter().map(|(_, count)| count).sum::<u64>())
    }
}

/// Returns a table of the oracles that had anything to judge.
pub(super) fn table(coverage: &Coverage) -> String {
    let mut text = "| oracle | subjects | judged, % | excused, % |\n|---|--:|--:|---|\n".to_owned();
    for oracle in &ORACLES {
        let share = Share::of(oracle, coverage);
        let excuse =
            |(reason, count): &(&str, u64)| format!("{reason} {:.1}", share.percent(*count));
        let excused = share
            .excused
            .iter()
            .map(excuse)
            .collect::<Vec<_>>()
            .join(", ");
        let (Oracle { name, subjects, .. }, all, judged) =
            (oracle, share.all, share.judged_percent());
        if all > 0 {
            text += &format!("| `{name}` | {all} {subjects} | {judged:.1} | {excused} |\n");
        }
    }
    text
}

/// Returns an item of a list for each oracle that has judged less than its recorded share.
pub(super) fn shortfalls(coverage: &Coverage) -> String {
    let item = |oracle: &Oracle| {
        let judged = Share::of(oracle, coverage).judged_percent();
        let (name, least) = (oracle.name, oracle.judged_percent_min);
        (judged < least as f64).then(|| {
            format!("* FAILED: `{name}` has judged {judged:.1} % instead of at least {least} %\n")
        })
    };
    ORACLES.iter().filter_map(item).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adds_up_the_tallies_of_runs() {
        let mut coverage = Coverage::default();
        for (all, excused) in [
            (100, [("down", 20), ("pause", 70)]),
            (100, [("pause", 99), ("start", 1)]),
        ] {
            let excused = excused.into();
            coverage.add(counts(("elections", Tally { all, excused })).collect());
        }
        let table = table(&coverage);
        let rows: Vec<_> = table.lines().skip(2).collect();
        assert_eq!(
            rows,
            ["| `elections` | 200 ms | 5.0 | pause 84.5, down 10.0, start 0.5 |"]
        );
        let shortfalls = shortfalls(&coverage);
        assert!(shortfalls.contains("`elections` has judged 5.0 %"));
        assert!(shortfalls.contains("`watch` has judged 0.0 %"));
    }
}
