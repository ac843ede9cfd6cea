//! Linearizable reads. One confirmation of leadership serves all reads that were queued before it.

mod catch_up;

use std::{
    mem,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use quorate_ids::{Index, MemberId, Term};
use quorate_probe::probe;
use quorate_proto::peer::ReadIndexRequest;
use quorate_replication::{
    peers::Peers,
    raft::{Basis, Consensus, ReadIndex},
    replica::Replica,
};
use quorate_runtime::{Signal, clock, stages};
use tokio::sync::{Notify, oneshot};

pub(super) use self::catch_up::CatchUp;
pub use self::catch_up::KnownUsers;
use super::{NodeError, NodeMetrics, RETRY_INTERVAL, Setup};

/// How often canceled reads are removed while there is no leader.
const CLEAN_INTERVAL: Duration = Duration::from_secs(1);

type Reader = oneshot::Sender<Round>;

/// Result of a round.
#[derive(Clone, Copy)]
struct Round {
    /// Index that must be applied before a linearizable read.
    index: Index,
    /// Whether this member leads, or has asked another one.
    basis: Basis,
}

/// Reads that wait for the next round.
#[derive(Default)]
struct ReadQueue {
    waiting: Mutex<Vec<Reader>>,
    arrived: Notify,
}

impl ReadQueue {
    fn waiting(&self) -> MutexGuard<'_, Vec<Reader>> {
        self.waiting.lock().expect("no holder of this lock panics")
    }

    fn join(&self) -> oneshot::Receiver<Round> {
        let (sender, receiver) = oneshot::channel();
        let mut waiting = self.waiting();
        // Canceled reads must not accumulate while a round takes long.
        if waiting.len() == waiting.capacity() {
            waiting.retain(|reader| !reader.is_closed());
            let open = waiting.len();
            waiting.reserve(open);
        }
        waiting.push(sender);
        drop(waiting);
        self.arrived.notify_one();
        receiver
    }

    fn take(&self) -> Vec<Reader> {
        let mut waiting = self.waiting();
        // Remove canceled reads, so that they do not accumulate during a long outage.
        waiting.retain(|reader| !reader.is_closed());
        mem::take(&mut *waiting)
    }

    fn put_back(&self, readers: Vec<Reader>) {
        self.waiting().extend(readers);
    }
}

/// Finds out what a member must have applied before it may answer linearizable reads.
pub(super) struct Reads {
    replica: Arc<Replica>,
    consensus: Consensus,
    peers: Arc<Peers>,
    queue: ReadQueue,
    request_timeout: Duration,
    stopping: Signal,
    metrics: Arc<NodeMetrics>,
}

impl Reads {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            replica: setup.replica.clone(),
            consensus: setup.consensus.clone(),
            peers: setup.peers.clone(),
            queue: ReadQueue::default(),
            request_timeout: setup.options.limits.request_timeout,
            stopping: setup.stopping.clone(),
            metrics: setup.metrics.clone(),
        }
    }

    /// Number of reads that wait for the next round.
    pub(super) fn waiting(&self) -> usize {
        let waiting = self.queue.waiting();
        waiting.iter().filter(|reader| !reader.is_closed()).count()
    }

    /// Returns the index that must be applied before a linearizable read that began before this
    /// call.
    pub(super) async fn index(&self) -> Result<Index, NodeError> {
        let audited = self.consensus.auditor.begin();
        let Round { index, basis } = self.next_round().await?;
        self.consensus.auditor.end(audited, basis);
        Ok(index)
    }

    /// Returns the term in which this member leads. A majority has confirmed this after the call
    /// began.
    pub(super) async fn confirm_leadership(&self) -> Option<Term> {
        let audited = self.consensus.auditor.begin();
        let basis = match self.consensus.status.sole_voter_term() {
            Some(term) => Basis::leads(term),
            None => self.next_round().await.ok()?.basis,
        };
        let Basis::Leads { term, .. } = basis else {
            return None;
        };
        self.consensus.auditor.end(audited, basis);
        Some(Term(term))
    }

    /// Waits for a round that begins after this call.
    async fn next_round(&self) -> Result<Round, NodeError> {
        let round = self.queue.join();
        // Checked after joining the queue: the queue is cleared only once when the server stops.
        if self.stopping.is_raised() {
            return Err(NodeError::Stopped);
        }
        match clock::timeout(self.request_timeout, round).await {
            Ok(Ok(round)) => Ok(round),
            Ok(Err(_)) => Err(NodeError::Stopped),
            Err(_) => {
                self.metrics.read_indexes_slow.increment();
                Err(NodeError::Timeout)
            }
        }
    }

    /// See [`Node::read_barrier`](super::Node::read_barrier).
    pub(super) async fn barrier(&self) -> Result<(), NodeError> {
        if self.is_newest() && !self.stopping.is_raised() {
            let audited = self.consensus.auditor.begin();
            self.consensus.auditor.end(audited, Basis::Alone);
            return Ok(());
        }
        let begun = clock::now();
        stages::begin_at("confirming the leader", begun);
        let index = self.index().await?;
        stages::begin("applying earlier writes");
        if self.replica.applied_index.get() < index {
            probe!(ReadWaits);
            let reached = self.replica.applied_index.reached(index);
            let reached = Box::pin(clock::timeout_at(begun + self.request_timeout, reached));
            reached.await.map_err(|_| NodeError::Timeout)?;
        }
        match self.stopping.is_raised() || self.consensus.verdict.is_reached() {
            true => Err(NodeError::Stopped),
            false => {
                debug_assert!(
                    self.replica.with_state(|state| state.applied_index()) >= index.get(),
                    "a linearizable read sees its read index"
                );
                Ok(())
            }
        }
    }

    /// Whether this member's state is certain to contain everything that was ever acknowledged,
    /// without asking other members. This is the case if it is the only member and has applied the
    /// first entry of its term, which comes after everything acknowledged before its start. If there
    /// are learners, they may apply entries and acknowledge them earlier than the leader.
    fn is_newest(&self) -> bool {
        let Some((term, members_changed)) = self.consensus.status.sole_member_term() else {
            return false;
        };
        self.replica.with_state(|state| {
            probe!(SoleMemberBehind if state.applied_term() < term.get());
            Term(state.applied_term()) == term && Index(state.applied_index()) >= members_changed
        })
    }

    /// Serves reads until the server stops, and then ends the waiting ones.
    pub(super) async fn run(self: Arc<Self>) {
        tokio::select! {
            biased;
            () = self.stopping.raised() => drop(self.queue.take()),
            () = self.serve() => {}
        }
    }

    /// Runs one round after another while reads are waiting.
    async fn serve(&self) {
        // Rounds that fail while the member starts are not counted. etcd serves no reads then.
        let mut has_started = false;
        loop {
            let readers = self.queue.take();
            if readers.is_empty() {
                self.queue.arrived.notified().await;
                continue;
            }
            probe!(ReadsShareRound if readers.len() > 1);
            match self.round().await {
                Some(round) => {
                    has_started = true;
                    for reader in readers {
                        let _ = reader.send(round);
                    }
                }
                None => {
                    probe!(ReadRoundFails);
                    self.metrics.read_indexes_failed.add(has_started.into());
                    self.queue.put_back(readers);
                    self.pause().await;
                }
            }
        }
    }

    /// Waits until another round may succeed.
    async fn pause(&self) {
        match self.consensus.leaders.current().leader {
            Some(leader) => {
                let pause = clock::sleep(RETRY_INTERVAL);
                self.consensus.leaders.while_led_by(leader, pause).await;
            }
            None => {
                let _ =
                    clock::timeout(CLEAN_INTERVAL, self.consensus.leaders.wait_for_leader()).await;
            }
        }
    }

    /// Gets one confirmation, from this member or from its leader.
    async fn round(&self) -> Option<Round> {
        let leader = self.consensus.leaders.current().leader?;
        // Raft does not answer at all while it waits for its disk.
        let answer = clock::timeout(self.request_timeout, self.ask(leader));
        let answer = self.consensus.leaders.while_led_by(leader, answer).await?;
        answer.ok()?
    }

    async fn ask(&self, leader: MemberId) -> Option<Round> {
        if leader == self.consensus.member_id() {
            let ReadIndex { term, index } = self.consensus.reads.read_index().await.ok()?;
            let basis = Basis::leads(term);
            return Some(Round { index, basis });
        }
        let mut rpc = self.peers.get(leader)?.rpc();
        let sent = self.consensus.auditor.moment();
        let request = ReadIndexRequest {
            member_id: self.consensus.member_id().get(),
            term: self.consensus.log.saved_term().get(),
        };
        let response = rpc.read_index(request).await.ok()?;
        Some(Round {
            index: Index(response.into_inner().index),
            basis: Basis::Asked { sent },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn canceled_reads_do_not_accumulate_during_a_round() {
        let queue = ReadQueue::default();
        let patient: Vec<_> = (0..10).map(|_| queue.join()).collect();
        (0..10_000).for_each(|_| drop(queue.join()));
        let queued = queue.waiting().len();
        assert!(queued <= 4 * patient.len(), "{queued}");
        assert_eq!(queue.take().len(), patient.len());
    }
}
