//! Counts the messages of Raft to and from other members.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use prost::Message;
use quorate_core::members::Members;
use quorate_ids::MemberId;
use quorate_runtime::{
    clock::{self, Instant},
    metrics::{Counter, Histogram, Operations},
};

/// Upper bound of the first bucket for round trips, and number of buckets, as in etcd.
const ROUND_TRIP_FIRST_BOUND: Duration = Duration::from_micros(100);
const ROUND_TRIP_BUCKETS: u32 = 16;

/// The same for transfers of snapshots.
const SNAPSHOT_FIRST_BOUND: Duration = Duration::from_millis(100);
const SNAPSHOT_BUCKETS: u32 = 10;

/// The messages of Raft to and from a peer.
#[derive(Debug)]
pub struct PeerMetrics {
    /// Size of the messages to the peer.
    pub sent_bytes: Counter,
    /// Size of the messages from the peer.
    pub received_bytes: Counter,
    /// Calls that the peer did not answer.
    pub sent_failures: Counter,
    failed_at: Mutex<Option<Instant>>,
    /// Times between heartbeats and their answers.
    pub round_trips: Histogram,
    /// Transfers of snapshots to the peer. Failed ones are continued later.
    pub snapshots_sent: Operations,
    /// The same from the peer.
    pub snapshots_received: Operations,
}

impl Default for PeerMetrics {
    fn default() -> Self {
        Self {
            sent_bytes: Counter::new(),
            received_bytes: Counter::new(),
            sent_failures: Counter::new(),
            failed_at: Mutex::default(),
            round_trips: Histogram::doubling_times(ROUND_TRIP_FIRST_BOUND, ROUND_TRIP_BUCKETS),
            snapshots_sent: Operations::new(SNAPSHOT_FIRST_BOUND, SNAPSHOT_BUCKETS),
            snapshots_received: Operations::new(SNAPSHOT_FIRST_BOUND, SNAPSHOT_BUCKETS),
        }
    }
}

impl PeerMetrics {
    /// When the last of [`Self::sent_failures`] happened.
    pub fn failed_at(&self) -> Option<Instant> {
        *self
            .failed_at
            .lock()
            .expect("no holder of this lock panics")
    }

    pub(crate) fn failed(&self) {
        *self
            .failed_at
            .lock()
            .expect("no holder of this lock panics") = Some(clock::now());
        self.sent_failures.increment();
    }

    /// Returns the size of the message.
    pub(crate) fn sent(&self, message: &impl Message) -> usize {
        let bytes = message.encoded_len();
        self.sent_bytes.add(bytes as u64);
        bytes
    }

    pub(crate) fn received(&self, message: &impl Message) {
        self.received_bytes.add(message.encoded_len() as u64);
    }
}

/// The metrics of all peers. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct PeersMetrics(Arc<Mutex<BTreeMap<MemberId, Arc<PeerMetrics>>>>);

impl PeersMetrics {
    /// Returns the metrics of a peer.
    pub fn of(&self, peer_id: MemberId) -> Arc<PeerMetrics> {
        self.lock().entry(peer_id).or_default().clone()
    }

    /// Returns the metrics of all peers with which this member had contact, by their ids.
    pub fn all(&self) -> BTreeMap<MemberId, Arc<PeerMetrics>> {
        self.lock().clone()
    }

    /// Drops the metrics of removed members, which would otherwise stay on the page until a restart.
    pub(super) fn forget_removed(&self, members: &Members) {
        self.lock().retain(|id, _| !members.is_removed(id.get()));
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<MemberId, Arc<PeerMetrics>>> {
        self.0.lock().expect("no holder of this lock panics")
    }
}
