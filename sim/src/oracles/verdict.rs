//! Applies the oracles to the lineages of a history, and describes what they find.

use std::{collections::BTreeSet, fmt};

use super::{Check, ORACLES, Oracle, set_back};
use crate::history::{FIRST_LINEAGE, History, Lineage};

/// A history, divided for the oracles.
struct Lineages<'a> {
    all: Vec<Lineage<'a>>,
    /// Directories are set back only before the operator begins another lineage.
    first_before_loss: Option<History>,
}

impl<'a> Lineages<'a> {
    fn of(history: &'a History) -> Self {
        let all = history.lineages();
        Self {
            first_before_loss: set_back::before_loss(&all[0].history),
            all,
        }
    }
}

impl Oracle {
    /// Checks `history`.
    pub fn judge(&self, history: &History) -> Result<(), Violation> {
        self.judge_lineages(&Lineages::of(history))
    }

    fn judge_lineages(&self, lineages: &Lineages<'_>) -> Result<(), Violation> {
        let verdict = match self.check {
            Check::All(check) => check(&lineages.all),
            Check::Each(check) => lineages.all.iter().try_for_each(|lineage| {
                let before_loss = lineages.first_before_loss.as_ref();
                let before_loss = before_loss.filter(|_| lineage.number == FIRST_LINEAGE);
                check(before_loss.unwrap_or(&lineage.history)).map_err(|it| it.within(lineage))
            }),
            Check::Whole(check) => lineages.all.iter().try_for_each(|lineage| {
                check(&lineage.history).map_err(|finding| finding.within(lineage))
            }),
        };
        verdict.map_err(|finding| Violation {
            oracle: self.name,
            promise: self.promise,
            explanation: finding.explanation,
            records: finding.records,
        })
    }
}

/// Returns the violations that all oracles find in `history`.
pub fn judge(history: &History) -> Vec<Violation> {
    let lineages = Lineages::of(history);
    let verdicts = ORACLES.iter().map(|it| it.judge_lineages(&lineages));
    let mut violations: Vec<Violation> = verdicts.filter_map(Result::err).collect();
    // Several oracles need the same list of revisions, and all of them would report a contradiction in it.
    let mut explained = BTreeSet::new();
    violations.retain(|it| explained.insert(it.explanation.clone()));
    violations
}

/// A violation of an oracle's property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Name of the oracle.
    pub oracle: &'static str,
    /// The property that it checks.
    pub promise: &'static str,
    /// Description of the violation.
    pub explanation: String,
    /// Indexes of the records that show it.
    pub records: Vec<usize>,
}

impl Violation {
    /// The violation and the records that show it, one per line.
    pub fn report(&self, history: &History) -> String {
        let mut text = self.to_string();
        let mut records = self.records.clone();
        records.sort_unstable();
        records.dedup();
        for record in records {
            text.push_str(&format!("\n    {}", history.records()[record]));
        }
        text
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.oracle, self.explanation)
    }
}

/// A violation without the oracle's name.
#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub(super) explanation: String,
    pub(super) records: Vec<usize>,
}

impl Finding {
    /// Converts a finding in one lineage to one in the whole history.
    pub(super) fn within(self, lineage: &Lineage<'_>) -> Self {
        let explanation = match lineage.number {
            FIRST_LINEAGE => self.explanation,
            number => format!("in history {number}, {}", self.explanation),
        };
        let records = self.records.into_iter();
        Self::new(explanation, records.map(|record| lineage.position(record)))
    }

    pub(super) fn new(
        explanation: impl Into<String>,
        records: impl IntoIterator<Item = usize>,
    ) -> Self {
        Self {
            explanation: explanation.into(),
            records: records.into_iter().collect(),
        }
    }

    /// Shorthand for an `Err` with a new finding.
    pub(super) fn err<T>(
        explanation: impl Into<String>,
        records: impl IntoIterator<Item = usize>,
    ) -> Result<T, Self> {
        Err(Self::new(explanation, records))
    }
}
