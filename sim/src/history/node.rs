//! What happens on the nodes that run [programs](crate::programs).

use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_core::kv::KeyValue;

use super::{History, Request, What};

/// An event on a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeEvent {
    /// Its program starts.
    Starts,
    /// Its program has returned without an error.
    Finishes,
    /// Its program has returned this error, and will be started again.
    Exits(String),
    /// Its program is killed.
    Crashes,
    /// Its program makes no progress.
    IsPaused,
    /// The pause is over.
    Resumes,
    /// It reaches no member.
    IsCutOff,
    /// It reaches the members again.
    IsConnected,
    /// Its requests arrive, but no responses do.
    LosesResponses,
    /// Its connections have broken, and new ones work.
    GetsResponses,
    /// The errors of its clocks from now on.
    Clock {
        /// Deviation from true time, in parts per million.
        rate_ppm: i64,
        /// How far the wall clock is ahead, in milliseconds.
        wall_ms: i64,
    },
    /// A remark of its program.
    Notes(String),
    /// A check has failed. The text up to the first colon and space identifies the check.
    Fails(String),
    /// Its program has got a lock, or has won an election.
    Acquires {
        /// The name of the lock or election.
        queue: Bytes,
        /// The fencing token.
        token: i64,
    },
    /// Its program has learnt the leader of an election.
    Observes {
        /// The name of the election.
        queue: Bytes,
        /// The leader's fencing token.
        token: i64,
        /// The leader's value.
        value: Bytes,
    },
    /// The content of a cache after a change.
    Caches {
        /// The prefix of its keys.
        prefix: Bytes,
        /// Its revision.
        revision: i64,
        /// Its keys, in order.
        kvs: Vec<KeyValue>,
    },
    /// A member has answered a DNS query.
    Resolves {
        /// The member.
        member: u64,
        /// The name of the service.
        service: String,
        /// Time since the query was sent, nanoseconds.
        took_ns: u64,
        /// `HOST:PORT` of each instance, sorted.
        addresses: Vec<String>,
    },
    /// A member has answered a query of Consul's API for the passing instances.
    Lists {
        /// The member.
        member: u64,
        /// The name of the service.
        service: String,
        /// Whether the reader has accepted an outdated answer.
        is_stale: bool,
        /// The index of the reader's previous answer, or 0.
        known: i64,
        /// The index of this one.
        index: i64,
        /// Time since the query was sent, nanoseconds.
        took_ns: u64,
        /// `HOST:PORT` of each instance, sorted.
        addresses: Vec<String>,
    },
}

impl NodeEvent {
    /// Whether a fault begins with it.
    pub fn is_fault(&self) -> bool {
        match self {
            Self::Crashes | Self::IsPaused | Self::IsCutOff | Self::LosesResponses => true,
            Self::Clock { rate_ppm, wall_ms } => (*rate_ppm, *wall_ms) != (0, 0),
            _ => false,
        }
    }
}

impl History {
    /// The events of all nodes, each with the index of its record and the name of its node.
    pub fn node_events(&self) -> impl Iterator<Item = (usize, &str, &NodeEvent)> {
        self.records()
            .iter()
            .enumerate()
            .filter_map(|(at, record)| match &record.what {
                What::Node { node, event } => Some((at, node.as_str(), event)),
                _ => None,
            })
    }

    /// Whether programs ran. Their requests are not recorded, so a write or a lease may have no known cause.
    pub fn has_programs(&self) -> bool {
        self.node_events().next().is_some()
    }

    /// If programs ran, returns the keys that they leave alone: those of the recorded puts.
    pub fn keys_beside_programs(&self) -> Option<BTreeSet<&Bytes>> {
        let keys = self
            .records()
            .iter()
            .filter_map(|record| match &record.what {
                What::Invoke {
                    request: Request::Put(put),
                    ..
                } => Some(&put.key),
                _ => None,
            });
        self.has_programs().then(|| keys.collect())
    }
}
