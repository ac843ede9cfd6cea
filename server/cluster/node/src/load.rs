//! Current sizes and limits of a member's queues.

use quorate_proto::insight::Flow;
use quorate_replication::replica::Replica;

use super::{
    Node, leader_streams,
    leases::{KEEP_ALIVES_MAX, Leases},
    proposals::{PROPOSALS_MAX, Proposer},
    reads::Reads,
    upkeep::SENDING_LOG_FACTOR,
};

/// Size of a queue or collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Load {
    /// Short name, for example `proposals`.
    pub name: &'static str,
    /// Current number of elements.
    pub now: usize,
    /// Maximum number of elements; `None` if there is no limit.
    pub max: Option<usize>,
}

impl Node {
    /// Returns the sizes of the queues for requests.
    pub fn queues(&self) -> Vec<Load> {
        queues(&self.replica, &self.proposer, &self.reads, &self.leases)
    }

    /// Number of proposals that wait for a turn or for their outcome.
    pub fn pending_proposals(&self) -> usize {
        self.proposer.waiting() + self.replica.proposals.len()
    }

    /// Returns the few flows that have recently had most writes waiting for a turn.
    pub fn busiest_flows(&self) -> Vec<Flow> {
        self.proposer.busiest_flows()
    }

    /// Returns the sizes of all queues and collections. Takes O(watch streams).
    pub fn load(&self) -> Vec<Load> {
        let mut load = self.queues();
        load.extend(held(&self.replica));
        let bytes = |bytes| usize::try_from(bytes).unwrap_or(usize::MAX);
        load.push(Load {
            name: "response-bytes",
            now: bytes(self.memory.reserved_bytes()),
            max: Some(bytes(self.memory.limit_bytes())),
        });
        load.push(unlimited(
            "small-response-bytes",
            bytes(self.memory.taken_bytes()),
        ));
        let growth = self.replica.log_growth();
        let due_bytes = growth
            .checkpoint_bytes()
            .max(self.options.checkpoint_log_bytes);
        let due_bytes = match self.consensus.checkpoints.is_sending() {
            true => due_bytes.saturating_mul(SENDING_LOG_FACTOR),
            false => due_bytes,
        };
        let overdue_bytes = bytes(growth.bytes().saturating_sub(due_bytes));
        load.push(unlimited("log-bytes-due-for-a-checkpoint", overdue_bytes));
        load.push(unlimited("damaged-values", self.values().usage().damaged));
        load
    }
}

/// Requests that wait.
fn queues(replica: &Replica, proposer: &Proposer, reads: &Reads, leases: &Leases) -> Vec<Load> {
    let limited = |name, now, max| Load {
        name,
        now,
        max: Some(max),
    };
    vec![
        limited("proposals", replica.proposals.len(), PROPOSALS_MAX),
        limited("turns", proposer.waiting(), PROPOSALS_MAX),
        limited("forwarded", proposer.forwarded(), leader_streams::QUEUE_MAX),
        limited("keep-alives", leases.forwarded(), KEEP_ALIVES_MAX),
        unlimited("reads", reads.waiting()),
        unlimited("waiting-for-index", replica.applied_index.len()),
    ]
}

/// What clients hold open.
fn held(replica: &Replica) -> [Load; 5] {
    let (streams, watchers, responses) = replica.watches.load();
    let (kept_leases, renewals) = replica.leases.load();
    [
        unlimited("watch-streams", streams),
        unlimited("watchers", watchers),
        unlimited("watch-responses", responses),
        unlimited("kept-leases", kept_leases),
        unlimited("renewals", renewals),
    ]
}

fn unlimited(name: &'static str, now: usize) -> Load {
    Load {
        name,
        now,
        max: None,
    }
}
