//! Runs with several cluster histories.
//!
//! A restore, `--force-new-cluster` and a second founding each begin a cluster whose revisions and
//! log indexes have nothing to do with those of the previous one. Traces number these histories from
//! 1. The code calls them *lineages*, because [`History`] is the type of a whole trace.

use std::{borrow::Cow, collections::BTreeMap};

use quorate_core::kv::KeyValue;

use super::{History, Told, What};

/// The lineage of the founders, to which all records belong until a [`What::Lineage`].
pub const FIRST_LINEAGE: u64 = 1;

/// How a later lineage begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Beginning {
    /// What the operator did.
    pub how: Procedure,
    /// The lineage whose data or machines it takes over.
    pub parent: u64,
    /// The revision of the parent that its keys are taken from.
    pub promised: i64,
    /// Its own first revision, before any raise. Its clients do not ask for earlier ones.
    pub revision: i64,
    /// Its keys at this revision.
    pub kvs: Vec<KeyValue>,
}

/// What begins a lineage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Procedure {
    /// A snapshot or a backup was restored with `--bump-revision`.
    Restored,
    /// The same without that flag, so that the first leader raises the revision.
    RestoredByDefault,
    /// A member was started with `--force-new-cluster`.
    Forced,
    /// The only founder of the parent, which has this number, has lost its data directory.
    Founded(u64),
    /// A cluster of etcd began with the promised revision, and was taken over after further writes.
    TakenOver,
    /// What was left in the directories was salvaged and restored.
    Salvaged,
    /// The same, and the salvage has said that nothing is missing.
    SalvagedWhole,
}

/// Returns the key and the value of the put to such a cluster that takes this revision in this term.
pub fn etcd_write(revision: i64, term: u64) -> (String, String) {
    (format!("etcd/{revision}"), format!("term{term}"))
}

/// The records of one lineage, and those that concern all of them.
pub struct Lineage<'a> {
    /// The number in the trace.
    pub number: u64,
    /// The records.
    pub history: Cow<'a, History>,
    /// The index of each record in the whole history. Empty if there is no other lineage.
    positions: Vec<usize>,
}

impl Lineage<'_> {
    /// The index that a record has in the whole history.
    pub fn position(&self, record: usize) -> usize {
        self.positions.get(record).copied().unwrap_or(record)
    }
}

impl What {
    /// Whether the record concerns machines or the whole run, and therefore all lineages.
    pub fn is_shared(&self) -> bool {
        matches!(
            self,
            Self::Fault(_)
                | Self::Clock { .. }
                | Self::ClockSkip { .. }
                | Self::Panic { .. }
                | Self::Passed { .. }
                | Self::Sent { .. }
                | Self::Arrived { .. }
        )
    }
}

impl History {
    /// Splits the records by lineage.
    pub fn lineages(&self) -> Vec<Lineage<'_>> {
        let mut positions = BTreeMap::from([(FIRST_LINEAGE, Vec::new())]);
        for record in self.records() {
            if let What::Lineage { number } = record.what {
                positions.insert(number, Vec::new());
            }
        }
        if positions.len() == 1 {
            return vec![Lineage {
                number: FIRST_LINEAGE,
                history: Cow::Borrowed(self),
                positions: Vec::new(),
            }];
        }
        let mut current = FIRST_LINEAGE;
        for (at, record) in self.records().iter().enumerate() {
            match &record.what {
                What::Lineage { number } => current = *number,
                what if what.is_shared() => positions.values_mut().for_each(|own| own.push(at)),
                _ => positions.entry(current).or_default().push(at),
            }
        }
        let lineage = |(number, positions): (u64, Vec<usize>)| {
            let records = positions.iter().map(|at| self.records[*at].clone());
            let records = records.collect();
            Lineage {
                number,
                history: Cow::Owned(Self { records }),
                positions,
            }
        };
        positions.into_iter().map(lineage).collect()
    }

    /// How the lineage with these records begins, and the index of that record. `None` for the
    /// first one, which begins without data.
    pub fn beginning(&self) -> Option<(&Beginning, usize)> {
        let mut records = self.records().iter().enumerate();
        records.find_map(|(at, record)| match &record.what {
            What::Begins(beginning) => Some((beginning, at)),
            _ => None,
        })
    }

    /// The revision to which the first leader of this lineage has raised it.
    pub fn raised_revision(&self) -> Option<i64> {
        self.reports().find_map(|(.., told)| match told {
            Told::Raises(revision) => Some(*revision),
            _ => None,
        })
    }

    /// Whether the operator has given up the lineage with these records.
    pub fn is_abandoned(&self) -> bool {
        self.abandoned_ns().is_some()
    }

    /// When that has happened.
    pub fn abandoned_ns(&self) -> Option<u64> {
        let mut records = self.records().iter();
        Some(records.find(|it| it.what == What::Abandoned)?.at_ns)
    }
}

#[cfg(test)]
mod tests {
    use crate::history::History;

    #[test]
    fn each_lineage_has_its_own_records_and_all_faults() {
        let history: History = "\
1 n1 leads term=2
2 history 2
2 n1 starts
3 fault n2 loses its power
4 history 1
4 abandoned"
            .parse()
            .unwrap();
        let lineages = history.lineages();
        let positions = |at: usize| {
            let records = 0..lineages[at].history.records().len();
            let positions = records.map(|record| lineages[at].position(record));
            positions.collect::<Vec<_>>()
        };
        assert_eq!((positions(0), positions(1)), (vec![0, 3, 5], vec![2, 3]));
        assert!(lineages[0].history.is_abandoned() && !lineages[1].history.is_abandoned());
    }
}
