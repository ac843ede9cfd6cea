//! Forwards proposals from a follower to the leader, on one long-lived stream for each peer.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
};

use futures_util::stream;
use quorate_proto::peer::{Proposal, ProposalRefused};
use quorate_replication::{
    peers::{PeerClient, Peers},
    replica::{Lost, Replica},
};
use quorate_runtime::task;
use tokio::sync::mpsc;

use super::Setup;

/// Maximum number of proposals that wait to be sent to one peer.
pub(super) const FORWARD_QUEUE_MAX: usize = 4096;

/// The open streams.
pub(super) struct Forwarder {
    replica: Arc<Replica>,
    peers: Arc<Peers>,
    /// The queue of each stream, by leader.
    queues: Mutex<BTreeMap<u64, mpsc::Sender<Proposal>>>,
}

impl Forwarder {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            replica: setup.replica.clone(),
            peers: setup.peers.clone(),
            queues: Mutex::default(),
        }
    }

    /// Length of the longest queue.
    pub(super) fn longest(&self) -> usize {
        let queues = lock(&self.queues);
        let waiting = queues
            .values()
            .map(|queue| queue.max_capacity() - queue.capacity());
        waiting.max().unwrap_or(0)
    }

    /// Queues a proposal for `leader`. Its request is answered when this member applies the entry,
    /// or ends here if the proposal is refused.
    pub(super) fn forward(&self, leader: u64, proposal: Proposal) {
        debug_assert_ne!(
            leader,
            self.peers.member_id(),
            "a leader appends its own proposals"
        );
        let request_id = proposal.request_id;
        let lost = match self.queue(leader).try_send(proposal) {
            Ok(()) => return,
            Err(mpsc::error::TrySendError::Full(_)) => Lost::Overloaded,
            Err(mpsc::error::TrySendError::Closed(_)) => Lost::NotProposed,
        };
        self.replica.proposals.lost(request_id, lost);
    }

    fn queue(&self, leader: u64) -> mpsc::Sender<Proposal> {
        let mut queues = lock(&self.queues);
        match queues.get(&leader) {
            Some(queue) if !queue.is_closed() => queue.clone(),
            _ => {
                let (sender, receiver) = mpsc::channel(FORWARD_QUEUE_MAX);
                queues.insert(leader, sender.clone());
                let peer = self.peers.get(leader);
                task::spawn(run_stream(self.replica.clone(), leader, peer, receiver));
                sender
            }
        }
    }
}

/// Runs one stream until it breaks. Proposals that were sent may be in the leader's log, so their
/// requests continue to wait. The others are reported as not proposed.
async fn run_stream(
    replica: Arc<Replica>,
    leader: u64,
    peer: Option<PeerClient>,
    receiver: mpsc::Receiver<Proposal>,
) {
    // Shared with the request stream, which the transport may keep for a while after the call has
    // ended: closing the queue ends that stream too.
    let queue = Arc::new(Mutex::new(receiver));
    if let Some(peer) = peer {
        let taken = queue.clone();
        let requests = stream::poll_fn(move |cx| lock(&taken).poll_recv(cx));
        match peer.rpc().propose(requests).await {
            Ok(refusals) => receive_refusals(&replica, refusals.into_inner()).await,
            Err(status) => tracing::debug!(leader, %status, "cannot forward proposals"),
        }
    }
    let mut queue = lock(&queue);
    queue.close();
    while let Ok(proposal) = queue.try_recv() {
        let request_id = proposal.request_id;
        replica.proposals.lost(request_id, Lost::NotProposed);
    }
}

async fn receive_refusals(replica: &Replica, mut refusals: tonic::Streaming<ProposalRefused>) {
    while let Ok(Some(ProposalRefused { request_id })) = refusals.message().await {
        replica.proposals.lost(request_id, Lost::NotProposed);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder of this lock panics")
}
