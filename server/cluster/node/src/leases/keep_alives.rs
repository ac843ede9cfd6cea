//! Forwards keep-alives from a follower to the leader.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use futures_util::Stream;
use quorate_core::kv::LeaseId;
use quorate_ids::MemberId;
use quorate_proto::peer::{self, KeepAliveRequest, KeepAliveResponse};
use quorate_replication::{
    peers::{PeerClient, Peers},
    replica::{LeaseAnswer, LeaseTimes},
};
use tokio::sync::oneshot;
use tonic::{Response, Status, Streaming};

use crate::leader_streams::{Call, LeaderStreams, QUEUE_MAX, lock};

/// Maximum number of keep-alives that wait for one leader. Further ones are retried after a short
/// pause.
pub(crate) const KEEP_ALIVES_MAX: usize = QUEUE_MAX;

pub(super) struct KeepAliveStreams(LeaderStreams<KeepAlives>);

impl KeepAliveStreams {
    pub(super) fn new(peers: Arc<Peers>) -> Self {
        Self(LeaderStreams::new(peers))
    }

    /// Number of waiting keep-alives on the busiest stream.
    pub(super) fn longest(&self) -> usize {
        self.0.busiest(|stream| lock(&stream.call.0).waiting.len())
    }

    /// Asks `leader` to renew a lease.
    pub(super) async fn renew(&self, leader: MemberId, id: LeaseId) -> LeaseAnswer {
        match self.ask(leader, id) {
            // There is no response if the stream breaks.
            Some(answer) => answer.await.unwrap_or(LeaseAnswer::Unavailable),
            None => LeaseAnswer::Unavailable,
        }
    }

    /// `None` if too many requests are waiting.
    fn ask(&self, leader: MemberId, id: LeaseId) -> Option<oneshot::Receiver<LeaseAnswer>> {
        let stream = self.0.to(leader, KeepAlives::default);
        let (sender, receiver) = oneshot::channel();
        let mut asked = lock(&stream.call.0);
        if asked.waiting.len() >= KEEP_ALIVES_MAX {
            return None;
        }
        asked.last_number += 1;
        let (number, lease_id) = (asked.last_number, id.get());
        stream.send(KeepAliveRequest { number, lease_id }).ok()?;
        asked.waiting.insert(number, sender);
        Some(receiver)
    }
}

/// A stream of keep-alives.
#[derive(Default)]
struct KeepAlives(Mutex<Asked>);

/// The requests on one stream that have no response yet.
#[derive(Default)]
struct Asked {
    last_number: u64,
    waiting: BTreeMap<u64, oneshot::Sender<LeaseAnswer>>,
}

impl Call for KeepAlives {
    type Request = KeepAliveRequest;
    type Response = KeepAliveResponse;

    const NAME: &str = "keep-alives";

    async fn start(
        leader: &PeerClient,
        requests: impl Stream<Item = KeepAliveRequest> + Send + 'static,
    ) -> Result<Response<Streaming<KeepAliveResponse>>, Status> {
        leader.rpc().lease_keep_alive(requests).await
    }

    fn receive(&self, KeepAliveResponse { number, answer }: KeepAliveResponse) {
        let waiting = lock(&self.0).waiting.remove(&number);
        if let Some(waiting) = waiting {
            // The caller may have given up.
            let _ = waiting.send(answer.map_or(LeaseAnswer::Unavailable, from_wire));
        }
    }

    fn end(&self, _unsent: impl Iterator<Item = KeepAliveRequest>) {
        lock(&self.0).waiting.clear();
    }
}

/// Converts the leader's answer.
pub(super) fn from_wire(response: peer::LeaseResponse) -> LeaseAnswer {
    match response.lease {
        None => LeaseAnswer::Gone,
        Some(lease) => LeaseAnswer::Alive(LeaseTimes {
            ttl_s: lease.ttl_s,
            granted_ttl_s: lease.granted_ttl_s,
        }),
    }
}
