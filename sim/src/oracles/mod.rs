//! Oracles check the histories of runs. Each oracle is a pure function from a history to a verdict,
//! and does not depend on whether the history comes from the simulator or from a real cluster.
//!
//! The directory `sim/histories/<oracle>/` contains broken histories that the oracle must reject,
//! and good ones that all oracles must accept.

mod auth;
mod backups;
mod clocks;
mod compaction;
mod convergence;
mod durability;
mod floors;
mod lateness;
mod leadership;
mod lease;
mod ledger;
mod linearizability;
mod locks;
mod logs;
mod matching;
mod model;
mod model_equivalence;
mod observers;
mod panic;
mod proposals;
mod queues;
mod raft;
mod remaining;
mod replica_equality;
mod service;
mod stall;
mod watch;

use std::fmt;

use crate::history::History;

/// An oracle: a property of histories with its check.
pub struct Oracle {
    /// Name of the oracle and of its module.
    pub name: &'static str,
    /// The property, as a sentence.
    pub promise: &'static str,
    check: fn(&History) -> Result<(), Finding>,
}

/// All oracles.
pub const ORACLES: [Oracle; 19] = [
    Oracle {
        name: "panic",
        promise: "No member or simulator code panics.",
        check: panic::check,
    },
    Oracle {
        name: "model_equivalence",
        promise: "Every log entry has the effects that the reference model computes.",
        check: model_equivalence::check,
    },
    Oracle {
        name: "replica_equality",
        promise: "All members have the same state at the same log index.",
        check: replica_equality::check,
    },
    Oracle {
        name: "leadership",
        promise: "A term has at most one leader.",
        check: leadership::check,
    },
    Oracle {
        name: "raft",
        promise: "Votes and logs satisfy Raft's invariants.",
        check: raft::check,
    },
    Oracle {
        name: "proposals",
        promise: "A command is not proposed again while its first proposal may still be committed.",
        check: proposals::check,
    },
    Oracle {
        name: "durability",
        promise: "Acknowledged or observed writes are never lost.",
        check: durability::check,
    },
    Oracle {
        name: "linearizability",
        promise: "Operations appear to take effect one at a time, each at some point between \
                  its request and its response.",
        check: linearizability::check,
    },
    Oracle {
        name: "compaction",
        promise: "Reads of compacted revisions are refused, and no others.",
        check: compaction::check,
    },
    Oracle {
        name: "watch",
        promise: "A watch delivers every committed event of its keys exactly once, in order, and \
                  whole revisions at a time.",
        check: watch::check,
    },
    Oracle {
        name: "lease",
        promise: "A lease lasts for its time to live by the fastest clock, ends soon after it by \
                  the slowest clock, and its keys are deleted in one revision.",
        check: lease::check,
    },
    Oracle {
        name: "locks",
        promise: "The client whose key was created first holds the lock or is the leader, and \
                  clients get the right leader.",
        check: locks::check,
    },
    Oracle {
        name: "observers",
        promise: "Observers of an election receive its leaders and all values they proclaim.",
        check: observers::check,
    },
    Oracle {
        name: "auth",
        promise: "Requests succeed with the required permissions, and are denied without them.",
        check: auth::check,
    },
    Oracle {
        name: "backups",
        promise: "A restored cluster has the keys of the promised revision, and every write reaches a \
                  backup.",
        check: backups::check,
    },
    Oracle {
        name: "logs",
        promise: "Members log warnings and errors only if a fault explains them.",
        check: logs::check,
    },
    Oracle {
        name: "queues",
        promise: "Queues do not exceed their limits, and are empty at the end of a run.",
        check: queues::check,
    },
    Oracle {
        name: "service",
        promise: "Members that shut down gracefully finish their requests, and the others continue \
                  to serve.",
        check: service::check,
    },
    Oracle {
        name: "convergence",
        promise: "After the last fault, all members agree and serve within a bounded time.",
        check: convergence::check,
    },
];

impl Oracle {
    /// Checks `history`.
    pub fn judge(&self, history: &History) -> Result<(), Violation> {
        (self.check)(history).map_err(|finding| Violation {
            oracle: self.name,
            explanation: finding.explanation,
            records: finding.records,
        })
    }
}

/// Returns the violations that all oracles find in `history`.
pub fn judge(history: &History) -> Vec<Violation> {
    ORACLES
        .iter()
        .filter_map(|oracle| oracle.judge(history).err())
        .collect()
}

/// A violation of an oracle's property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Name of the oracle.
    pub oracle: &'static str,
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
struct Finding {
    explanation: String,
    records: Vec<usize>,
}

impl Finding {
    fn new(explanation: impl Into<String>, records: impl IntoIterator<Item = usize>) -> Self {
        Self {
            explanation: explanation.into(),
            records: records.into_iter().collect(),
        }
    }

    /// Shorthand for an `Err` with a new finding.
    fn err<T>(
        explanation: impl Into<String>,
        records: impl IntoIterator<Item = usize>,
    ) -> Result<T, Self> {
        Err(Self::new(explanation, records))
    }
}

/// Formats nanoseconds as seconds.
fn seconds(ns: u64) -> String {
    format!("{:.3} s", ns as f64 / 1e9)
}

#[cfg(test)]
mod tests;
