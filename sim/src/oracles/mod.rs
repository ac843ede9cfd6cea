//! Oracles check the histories of runs. Each oracle is a pure function from a history to a verdict,
//! and does not depend on whether the history comes from the simulator or from a real cluster.
//!
//! The directory `sim/histories/<oracle>/` contains broken histories that the oracle must reject,
//! and good ones that all oracles must accept.

mod audit;
mod auth;
mod backups;
mod clocks;
mod compaction;
mod confirmations;
mod consul;
mod convergence;
mod costs;
mod dns;
mod durability;
mod elections;
mod fairness;
mod floors;
mod generations;
mod health;
mod lateness;
mod leadership;
mod lease;
mod ledger;
mod lineages;
mod linearizability;
mod locks;
mod logs;
mod matching;
mod model;
mod model_equivalence;
mod observers;
mod panic;
mod priorities;
mod programs;
mod proposals;
mod queues;
mod quotas;
mod raft;
mod recipes;
mod recovery;
mod remaining;
mod replica_equality;
mod revisions;
mod service;
mod set_back;
mod space;
mod stall;
mod stamps;
mod verdict;
mod versions;
mod watch;

use self::verdict::Finding;
pub use self::verdict::{Violation, judge};
use crate::history::{History, Lineage};

/// An oracle: a property of histories with its check.
pub struct Oracle {
    /// Name of the oracle and of its module.
    pub name: &'static str,
    /// The property, as a sentence.
    pub promise: &'static str,
    check: Check,
}

enum Check {
    /// Judges each lineage by itself, until a member [may have lost data](set_back).
    Each(fn(&History) -> Result<(), Finding>),
    /// Judges each lineage by itself, to its end.
    Whole(fn(&History) -> Result<(), Finding>),
    /// Compares the lineages. Its findings cite the records of the whole history.
    All(fn(&[Lineage<'_>]) -> Result<(), Finding>),
}

/// All oracles.
pub const ORACLES: [Oracle; 38] = [
    Oracle {
        name: "panic",
        promise: "No member or simulator code panics.",
        check: Check::Whole(panic::check),
    },
    Oracle {
        name: "lineages",
        promise: "Members of different lineages refuse each other, and a restored cluster has the \
                  data and the abilities of the original.",
        check: Check::All(lineages::check),
    },
    Oracle {
        name: "revisions",
        promise: "No forced start, and no restore with default settings, hands out a revision again.",
        check: Check::All(revisions::check),
    },
    Oracle {
        name: "generations",
        promise: "A generation has one cluster, which keeps its writes and serves until a later one has \
                  begun with all members, and never again.",
        check: Check::Whole(generations::check),
    },
    Oracle {
        name: "leadership",
        promise: "A term has at most one leader.",
        check: Check::Each(leadership::check),
    },
    Oracle {
        name: "raft",
        promise: "Votes and logs satisfy Raft's invariants.",
        check: Check::Each(raft::check),
    },
    Oracle {
        name: "model_equivalence",
        promise: "Every log entry has the effects that the reference model computes.",
        check: Check::Each(model_equivalence::check),
    },
    Oracle {
        name: "replica_equality",
        promise: "All members have the same state at the same log index.",
        check: Check::Each(replica_equality::check),
    },
    Oracle {
        name: "elections",
        promise: "No leader is elected while none is needed.",
        check: Check::Each(elections::check),
    },
    Oracle {
        name: "proposals",
        promise: "A command is not proposed again while its first proposal may still be committed.",
        check: Check::Each(proposals::check),
    },
    Oracle {
        name: "durability",
        promise: "Acknowledged or observed writes are never lost.",
        check: Check::Each(durability::check),
    },
    Oracle {
        name: "linearizability",
        promise: "Operations appear to take effect one at a time, each at some point between \
                  its request and its response.",
        check: Check::Each(linearizability::check),
    },
    Oracle {
        name: "confirmations",
        promise: "A read or a keep-alive is confirmed by a majority that has been in the leader's term \
                  since it began.",
        check: Check::Each(confirmations::check),
    },
    Oracle {
        name: "compaction",
        promise: "Reads of compacted revisions are refused, and no others.",
        check: Check::Each(compaction::check),
    },
    Oracle {
        name: "watch",
        promise: "A watch delivers every committed event of its keys exactly once, in order, and \
                  whole revisions at a time.",
        check: Check::Each(watch::check),
    },
    Oracle {
        name: "lease",
        promise: "A lease lasts for its time to live by the fastest clock, ends soon after it by \
                  the slowest clock, and its keys are deleted in one revision.",
        check: Check::Each(lease::check),
    },
    Oracle {
        name: "locks",
        promise: "The client whose key was created first holds the lock or is the leader, and \
                  clients get the right leader.",
        check: Check::Each(locks::check),
    },
    Oracle {
        name: "observers",
        promise: "Observers of an election receive its leaders and all values they proclaim.",
        check: Check::Each(observers::check),
    },
    Oracle {
        name: "auth",
        promise: "Requests succeed with the required permissions, and are denied without them.",
        check: Check::Each(auth::check),
    },
    Oracle {
        name: "stamps",
        promise: "A revision has the wall clock of its leader, and the author of its request.",
        check: Check::Each(stamps::check),
    },
    Oracle {
        name: "audit",
        promise: "Each acknowledged write is in the audit log or is counted, unless its member crashes.",
        check: Check::Each(audit::check),
    },
    Oracle {
        name: "backups",
        promise: "A restored cluster has the keys of the promised revision, and every write reaches a \
                  backup.",
        check: Check::Each(backups::check),
    },
    Oracle {
        name: "dns",
        promise: "A DNS answer has exactly the registered instances of a recent revision.",
        check: Check::Each(dns::check),
    },
    Oracle {
        name: "consul",
        promise: "An answer of Consul's API is current unless it may be stale, and its index is right and never falls.",
        check: Check::Each(consul::check),
    },
    Oracle {
        name: "recipes",
        promise: "The locks, elections and caches of the client library agree with the keys.",
        check: Check::Each(recipes::check),
    },
    Oracle {
        name: "programs",
        promise: "The assertions, invariants and final checks of programs hold.",
        check: Check::Each(programs::check),
    },
    Oracle {
        name: "space",
        promise: "The state stays within its limits, and writes are refused only if space is short.",
        check: Check::Each(space::check),
    },
    Oracle {
        name: "quotas",
        promise: "A prefix is marked as full when it has reached its quota, until it has room again.",
        check: Check::Each(quotas::check),
    },
    Oracle {
        name: "fairness",
        promise: "A client with few writes does not wait behind one with many.",
        check: Check::Each(fairness::check),
    },
    Oracle {
        name: "versions",
        promise: "The cluster version is the newest one that all members support, and no member works \
                  with a newer one than its own.",
        check: Check::Each(versions::check),
    },
    Oracle {
        name: "logs",
        promise: "Members log warnings and errors only for a reason.",
        check: Check::Each(logs::check),
    },
    Oracle {
        name: "queues",
        promise: "Queues do not exceed their limits, and are empty at the end of a run.",
        check: Check::Each(queues::check),
    },
    Oracle {
        name: "service",
        promise: "While members owe service, requests, keep-alives and events succeed in time.",
        check: Check::Each(service::check),
    },
    Oracle {
        name: "health",
        promise: "A stalled member fails its health checks and ends the streams that require a leader; a busy one stays ready.",
        check: Check::Each(health::check),
    },
    Oracle {
        name: "costs",
        promise: "No member costs the others disk space or snapshots without a bound.",
        check: Check::Each(costs::check),
    },
    Oracle {
        name: "convergence",
        promise: "After the last fault, all members agree within a bounded time.",
        check: Check::Each(convergence::check),
    },
    Oracle {
        name: "priorities",
        promise: "After the last fault, leadership settles on a member with the highest priority.",
        check: Check::Each(priorities::check),
    },
    Oracle {
        name: "recovery",
        promise: "Even if acknowledged writes are lost, no answer has a value that nobody wrote, a member that has \
                  kept them stops, and the members that go on agree and serve.",
        check: Check::Whole(recovery::check),
    },
];

/// The oracles that judge only whether a cluster serves well. The others can find wrong or lost data.
pub const LIVENESS: [&str; 10] = [
    "service",
    "elections",
    "health",
    "costs",
    "convergence",
    "priorities",
    "fairness",
    "quotas",
    "logs",
    "queues",
];

/// Formats nanoseconds as seconds.
fn seconds(ns: u64) -> String {
    format!("{:.3} s", ns as f64 / 1e9)
}

#[cfg(test)]
mod tests;
