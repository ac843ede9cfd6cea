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
mod dns;
mod durability;
mod elections;
mod fairness;
mod floors;
mod generations;
mod lasting;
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
mod tally;
mod troubles;
mod verdict;
mod versions;
mod watch;

pub use self::{
    tally::Tally,
    verdict::{Verdict, Violation, judge},
};
use self::{
    tally::{answers, members_time, node_events, records, reports, time},
    verdict::Finding,
};
use crate::history::{History, Lineage, NodeEvent, Told, What};

/// An oracle: a property of histories with its check.
pub struct Oracle {
    /// Name of the oracle and of its module.
    pub name: &'static str,
    /// The property, as a sentence.
    pub promise: &'static str,
    check: Check,
    /// What its [`Tally`] counts.
    pub subjects: &'static str,
    /// Returns their number in a lineage. `check` notes those that it excuses.
    count: fn(&History) -> u64,
    /// The share of them that it must judge in a nightly run of all focuses.
    pub judged_percent_min: u64,
}

enum Check {
    /// Judges each lineage by itself, until a member [may have lost data](set_back).
    Each(fn(&History, &mut Tally) -> Result<(), Finding>),
    /// Judges each lineage by itself, to its end.
    Whole(fn(&History, &mut Tally) -> Result<(), Finding>),
    /// Compares the lineages. Its findings cite the records of the whole history.
    All(fn(&[Lineage<'_>], &mut Tally) -> Result<(), Finding>),
}

/// All oracles.
pub const ORACLES: [Oracle; 39] = [
    Oracle {
        name: "panic",
        promise: "No member or simulator code panics.",
        check: Check::Whole(|it, _| panic::check(it)),
        subjects: "lineages",
        count: |_| 1,
        judged_percent_min: 100,
    },
    Oracle {
        name: "lineages",
        promise: "Members of different lineages refuse each other, and a restored cluster has the \
                  data and the abilities of the original.",
        check: Check::All(lineages::check),
        subjects: "beginnings",
        count: |it| records(it, |it| matches!(it, What::Begins(_))),
        judged_percent_min: 80,
    },
    Oracle {
        name: "revisions",
        promise: "No forced start, and no restore with default settings, hands out a revision again.",
        check: Check::All(revisions::check),
        subjects: "beginnings",
        count: |it| u64::from(revisions::default_beginning(it).is_some()),
        judged_percent_min: 70,
    },
    Oracle {
        name: "generations",
        promise: "A generation has one cluster, which keeps its writes and serves until a later one has \
                  begun with all members, and never again.",
        check: Check::Whole(|it, _| generations::check(it)),
        subjects: "reports",
        count: |it| reports(it, |it| matches!(it, Told::Generation(_))),
        judged_percent_min: 100,
    },
    Oracle {
        name: "model_equivalence",
        promise: "Every log entry has the effects that the reference model computes.",
        check: Check::Each(model_equivalence::check),
        subjects: "entries",
        count: |it| records(it, |it| matches!(it, What::Committed { .. })),
        judged_percent_min: 95,
    },
    Oracle {
        name: "replica_equality",
        promise: "All members have the same state at the same log index.",
        check: Check::Each(|it, _| replica_equality::check(it)),
        subjects: "states",
        count: |it| records(it, |it| matches!(it, What::Applied { .. })),
        judged_percent_min: 95,
    },
    Oracle {
        name: "leadership",
        promise: "A term has at most one leader.",
        check: Check::Each(|it, _| leadership::check(it)),
        subjects: "leaders",
        count: |it| records(it, |it| matches!(it, What::Leader { .. })),
        judged_percent_min: 95,
    },
    Oracle {
        name: "elections",
        promise: "A leader is replaced only if a fault explains it.",
        check: Check::Each(elections::check),
        subjects: "ms",
        count: time,
        judged_percent_min: 44,
    },
    Oracle {
        name: "raft",
        promise: "Votes and logs satisfy Raft's invariants.",
        check: Check::Each(|it, _| raft::check(it)),
        subjects: "reports",
        count: |it| reports(it, |it| matches!(it, Told::Raft(_))),
        judged_percent_min: 95,
    },
    Oracle {
        name: "proposals",
        promise: "A command is not proposed again while its first proposal may still be committed.",
        check: Check::Each(|it, _| proposals::check(it)),
        subjects: "proposals",
        count: |it| reports(it, |it| matches!(it, Told::Appends { .. })),
        judged_percent_min: 95,
    },
    Oracle {
        name: "durability",
        promise: "Acknowledged or observed writes are never lost.",
        check: Check::Each(|it, _| durability::check(it)),
        subjects: "answers",
        count: answers,
        judged_percent_min: 95,
    },
    Oracle {
        name: "linearizability",
        promise: "Operations appear to take effect one at a time, each at some point between \
                  its request and its response.",
        check: Check::Each(linearizability::check),
        subjects: "answers and entries",
        count: |it| answers(it) + records(it, |it| matches!(it, What::Committed { .. })),
        judged_percent_min: 95,
    },
    Oracle {
        name: "confirmations",
        promise: "A read or a keep-alive is confirmed by a majority that has been in the leader's term \
                  since it began.",
        check: Check::Each(|it, _| confirmations::check(it)),
        subjects: "reports",
        count: |it| {
            reports(it, |it| {
                matches!(it, Told::Confirms { .. } | Told::Relies { .. })
            })
        },
        judged_percent_min: 95,
    },
    Oracle {
        name: "compaction",
        promise: "Reads of compacted revisions are refused, and no others.",
        check: Check::Each(|it, _| compaction::check(it)),
        subjects: "reads",
        count: compaction::reads,
        judged_percent_min: 95,
    },
    Oracle {
        name: "watch",
        promise: "A watch delivers every committed event of its keys exactly once, in order, and \
                  whole revisions at a time.",
        check: Check::Each(|it, _| watch::check(it)),
        subjects: "deliveries",
        count: |it| records(it, |it| matches!(it, What::WatchEvents { .. })),
        judged_percent_min: 95,
    },
    Oracle {
        name: "lease",
        promise: "A lease lasts for its time to live by the fastest clock, ends soon after it by \
                  the slowest clock, and its keys are deleted in one revision.",
        check: Check::Each(lease::check),
        subjects: "leases",
        count: lease::grants,
        judged_percent_min: 30,
    },
    Oracle {
        name: "locks",
        promise: "The client whose key was created first holds the lock or is the leader, and \
                  clients get the right leader.",
        check: Check::Each(|it, _| locks::check(it)),
        subjects: "calls",
        count: locks::calls,
        judged_percent_min: 95,
    },
    Oracle {
        name: "observers",
        promise: "Observers of an election receive its leaders and all values they proclaim.",
        check: Check::Each(|it, _| observers::check(it)),
        subjects: "events",
        count: |it| records(it, |it| matches!(it, What::Observes { .. })),
        judged_percent_min: 95,
    },
    Oracle {
        name: "auth",
        promise: "Requests succeed with the required permissions, and are denied without them.",
        check: Check::Each(auth::check),
        subjects: "answers",
        count: auth::answers,
        judged_percent_min: 95,
    },
    Oracle {
        name: "stamps",
        promise: "A revision has the wall clock of its leader, and the author of its request.",
        check: Check::Each(|it, _| stamps::check(it)),
        subjects: "revisions",
        count: |it| reports(it, |it| matches!(it, Told::Stamps { .. })),
        judged_percent_min: 95,
    },
    Oracle {
        name: "audit",
        promise: "Each acknowledged write is in the audit log or is counted, unless its member crashes.",
        check: Check::Each(audit::check),
        subjects: "writes",
        count: audit::writes,
        judged_percent_min: 95,
    },
    Oracle {
        name: "backups",
        promise: "A restored cluster has the keys of the promised revision, and every write reaches a \
                  backup.",
        check: Check::Each(|it, _| backups::check(it)),
        subjects: "restores",
        count: |it| records(it, |it| matches!(it, What::Restored { .. })),
        judged_percent_min: 95,
    },
    Oracle {
        name: "dns",
        promise: "A DNS answer has exactly the registered instances of a recent revision.",
        check: Check::Each(|it, _| dns::check(it)),
        subjects: "answers",
        count: |it| node_events(it, |it| matches!(it, NodeEvent::Resolves { .. })),
        judged_percent_min: 95,
    },
    Oracle {
        name: "consul",
        promise: "An answer of Consul's API is current unless it may be stale, and its index is right and never falls.",
        check: Check::Each(|it, _| consul::check(it)),
        subjects: "answers",
        count: |it| node_events(it, |it| matches!(it, NodeEvent::Lists { .. })),
        judged_percent_min: 95,
    },
    Oracle {
        name: "recipes",
        promise: "The locks, elections and caches of the client library agree with the keys.",
        check: Check::Each(|it, _| recipes::check(it)),
        subjects: "events",
        count: recipes::events,
        judged_percent_min: 95,
    },
    Oracle {
        name: "programs",
        promise: "The assertions, invariants and final checks of programs hold.",
        check: Check::Each(|it, _| programs::check(it)),
        subjects: "starts",
        count: |it| node_events(it, |it| matches!(it, NodeEvent::Starts)),
        judged_percent_min: 95,
    },
    Oracle {
        name: "space",
        promise: "The state stays within its limits, and writes are refused only if space is short.",
        check: Check::Each(space::check),
        subjects: "ms of members",
        count: members_time,
        judged_percent_min: 80,
    },
    Oracle {
        name: "quotas",
        promise: "A prefix is marked as full when it has reached its quota, until it has room again.",
        check: Check::Each(quotas::check),
        subjects: "ms of members",
        count: quotas::time,
        judged_percent_min: 48,
    },
    Oracle {
        name: "fairness",
        promise: "A client with few writes does not wait behind one with many.",
        check: Check::Each(fairness::check),
        subjects: "puts",
        count: fairness::puts,
        judged_percent_min: 40,
    },
    Oracle {
        name: "versions",
        promise: "The cluster version is the newest one that all members support, and no member works \
                  with a newer one than its own.",
        check: Check::Each(|it, _| versions::check(it)),
        subjects: "reports",
        count: |it| reports(it, |it| matches!(it, Told::Adopts(_))),
        judged_percent_min: 95,
    },
    Oracle {
        name: "logs",
        promise: "Members log warnings and errors only if a fault explains them.",
        check: Check::Each(logs::check),
        subjects: "ms of members",
        count: members_time,
        judged_percent_min: 36,
    },
    Oracle {
        name: "queues",
        promise: "Queues do not exceed their limits, and are empty at the end of a run.",
        check: Check::Each(|it, _| queues::check(it)),
        subjects: "queues",
        count: |it| reports(it, |it| matches!(it, Told::Fill(_))),
        judged_percent_min: 95,
    },
    Oracle {
        name: "service",
        promise: "At a member that is in no trouble, requests, keep-alives and events succeed in time. After a \
                  trouble, service returns soon.",
        check: Check::Each(service::check),
        subjects: "requests and deliveries",
        count: service::subjects,
        judged_percent_min: 30,
    },
    Oracle {
        name: "health",
        promise: "A stalled member fails its health checks and ends the streams that require a leader; a busy one stays ready.",
        check: Check::Each(lasting::health::check),
        subjects: "polls",
        count: lasting::polls,
        judged_percent_min: 70,
    },
    Oracle {
        name: "costs",
        promise: "No member costs the others disk space or snapshots without a bound.",
        check: Check::Each(lasting::costs::check),
        subjects: "polls",
        count: lasting::polls,
        judged_percent_min: 70,
    },
    Oracle {
        name: "hand_overs",
        promise: "A hand-over for priority cuts off no voter that served.",
        check: Check::Each(lasting::hand_overs::check),
        subjects: "hand-overs",
        count: lasting::hand_overs::count,
        judged_percent_min: 20,
    },
    Oracle {
        name: "convergence",
        promise: "After the last fault, all members agree within a bounded time.",
        check: Check::Each(convergence::check),
        subjects: "clusters",
        count: |it| records(it, |it| matches!(it, What::Cluster { .. })),
        judged_percent_min: 82,
    },
    Oracle {
        name: "priorities",
        promise: "After the last fault, leadership settles on a member with the highest priority.",
        check: Check::Each(priorities::check),
        subjects: "clusters",
        count: |it| u64::from(!priorities::of(it).is_empty()),
        judged_percent_min: 80,
    },
    Oracle {
        name: "recovery",
        promise: "Even if acknowledged writes are lost, no answer has a value that nobody wrote, a member that has \
                  kept them stops, and the members that go on agree and serve.",
        check: Check::Whole(|it, _| recovery::check(it)),
        subjects: "answers",
        count: recovery::answers,
        judged_percent_min: 100,
    },
];

/// Formats nanoseconds as seconds.
fn seconds(ns: u64) -> String {
    format!("{:.3} s", ns as f64 / 1e9)
}

#[cfg(test)]
mod tests;
