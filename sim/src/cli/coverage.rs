//! Coverage of runs: points of the code, kinds of fault, operations.

use std::collections::BTreeMap;

use super::case::Report;
use crate::{
    history::{History, Outcome, Text, What},
    plan::{Plan, Point},
};

/// What a run has reached, and how often: `fault/crash`, `operation/put-ok`, `point/log-purged`.
pub(super) type Reached = BTreeMap<String, u64>;

/// Returns what a run has reached.
pub(super) fn reached(plan: &Plan, history: &History) -> Reached {
    let mut reached = Reached::new();
    let mut note = |name, times| *reached.entry(name).or_default() += times;
    for timed in &plan.schedule.faults {
        note(format!("fault/{}", timed.fault.kind()), 1);
    }
    for operation in history.operations() {
        let request = operation.request.text();
        let request = request.split(' ').next().unwrap_or_default();
        let outcome = match operation.end {
            Some((.., Outcome::Ok(_))) => "ok",
            Some((.., Outcome::Failed(_))) => "refused",
            Some((.., Outcome::Unknown(_))) | None => "unknown",
        };
        note(format!("operation/{request}-{outcome}"), 1);
    }
    for record in history.records() {
        if let What::Passed { point, times } = &record.what {
            note(format!("point/{point}"), *times);
        }
    }
    reached
}

/// What many runs have reached.
#[derive(Debug, Default)]
pub(super) struct Coverage {
    runs: u64,
    /// In how many runs, and how often.
    reached: BTreeMap<String, (u64, u64)>,
}

impl Coverage {
    pub(super) fn add(&mut self, reached: Reached) {
        self.runs += 1;
        for (name, more) in reached {
            let (runs, times) = self.reached.entry(name).or_default();
            *runs += 1;
            *times += more;
        }
    }

    /// Adds a run, if it has a history.
    pub(super) fn extend(&mut self, report: &Report) {
        if report.trace_hash.is_some() {
            self.add(report.reached.clone());
        }
    }

    /// Returns the points that no run has reached.
    pub(super) fn missing(&self) -> Vec<&'static str> {
        let names = point_names();
        let is_missing = |name: &&str| !self.reached.contains_key(&format!("point/{name}"));
        names.filter(is_missing).collect()
    }

    /// Returns one line with the shares of the operations by result.
    pub(super) fn operations(&self) -> String {
        let counts = ["-ok", "-refused", "-unknown"].map(|result| {
            let is_counted = |name: &str| name.starts_with("operation/") && name.ends_with(result);
            let counted = self.reached.iter().filter(|(name, _)| is_counted(name));
            counted.map(|(_, (_, times))| times).sum::<u64>()
        });
        let all = counts.iter().sum::<u64>();
        let [ok, refused, unknown] = counts.map(|count| 100 * count / all.max(1));
        format!("{all} operations: {ok} % ok, {refused} % refused, {unknown} % unknown")
    }

    /// Returns one line with the number of points reached and the names of the others.
    pub(super) fn points(&self) -> String {
        let missing = self.missing();
        let all = point_names().count();
        let reached = all - missing.len();
        match missing.as_slice() {
            [] => format!("{reached} of {all} points reached"),
            _ => format!(
                "{reached} of {all} points reached; NOT REACHED: {}",
                missing.join(", ")
            ),
        }
    }

    /// Returns the points that were not reached, and all tables.
    pub(super) fn summary(&self) -> String {
        format!("{}\n{}", self.points(), self.tables())
    }

    /// Returns a table of points, one of faults and one of operations.
    fn tables(&self) -> String {
        // Also list the points that were not reached.
        let points = point_names().map(|name| format!("point/{name}"));
        let others = self
            .reached
            .keys()
            .filter(|name| !name.starts_with("point/"));
        let names: Vec<String> = points.chain(others.cloned()).collect();
        let mut text = format!("\n{}\n", self.operations());
        for (sort, heading) in [
            ("point/", "point of the code"),
            ("fault/", "kind of fault"),
            ("operation/", "operation and result"),
        ] {
            text += &format!(
                "\n| {heading} | runs of {} | times |\n|---|--:|--:|\n",
                self.runs
            );
            for name in &names {
                let (runs, times) = self.reached.get(name).copied().unwrap_or_default();
                if let Some(name) = name.strip_prefix(sort) {
                    text += &format!("| `{name}` | {runs} | {times} |\n");
                }
            }
        }
        text
    }
}

/// Iterates over the names of the points that runs can reach.
fn point_names() -> impl Iterator<Item = &'static str> {
    Point::all().map(Point::name)
}

#[cfg(test)]
mod tests {
    use super::{Coverage, reached};
    use crate::plan::{Fault, Focus, Plan};

    #[test]
    fn adds_up_what_runs_have_reached() {
        let mut plan = Plan::generate(1, Focus::Crashes);
        let fault = Fault::Compact { keep: 1 }.at(1);
        plan.schedule.faults = vec![fault.clone(), fault];
        let history = "1 op1 c1 n1 put a b\n2 op1 ok @2 put\n3 op2 c1 n1 put a b\n\
                       4 passed key-put-again times=3";
        let reached = reached(&plan, &history.parse().unwrap());
        let mut coverage = Coverage::default();
        for _ in 0..2 {
            coverage.add(reached.clone());
        }
        let tables = coverage.tables();
        for row in [
            "| kind of fault | runs of 2 | times |",
            "| `compact` | 2 | 4 |",
            "| `put-unknown` | 2 | 2 |",
            "| `key-put-again` | 2 | 6 |",
            "| `txn-fails` | 0 | 0 |",
            "4 operations: 50 % ok, 0 % refused, 50 % unknown",
        ] {
            assert!(tables.contains(row), "{tables}");
        }
        let points = coverage.points();
        assert!(
            points.starts_with("1 of ") && points.contains("txn-fails"),
            "{points}"
        );
    }
}
