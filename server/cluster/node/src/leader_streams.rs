//! Long-lived streams from a follower to its leader. Requests share them, because a call for each
//! would cost several times as much CPU.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
};

use futures_util::{Stream, stream};
use quorate_ids::MemberId;
use quorate_replication::peers::{PeerClient, Peers};
use quorate_runtime::task;
use tokio::sync::mpsc::{self, error::TrySendError};
use tonic::{Response, Status, Streaming};

/// Maximum number of requests that wait to be sent on one stream.
pub(super) const QUEUE_MAX: usize = 4096;

/// One call of a streaming method of the peer service.
pub(super) trait Call: Send + Sync + 'static {
    type Request: Send + 'static;
    type Response: Send;

    /// What the requests are called in the log.
    const NAME: &str;

    /// Calls the method.
    fn start(
        leader: &PeerClient,
        requests: impl Stream<Item = Self::Request> + Send + 'static,
    ) -> impl Future<Output = Result<Response<Streaming<Self::Response>>, Status>> + Send;

    /// Handles a response.
    fn receive(&self, response: Self::Response);

    /// The stream has broken and accepts no more requests. The leader has not received `unsent`.
    fn end(&self, unsent: impl Iterator<Item = Self::Request>);
}

/// The open streams of one method, by leader.
pub(super) struct LeaderStreams<C: Call> {
    peers: Arc<Peers>,
    streams: Mutex<BTreeMap<MemberId, Arc<LeaderStream<C>>>>,
}

/// The sending side of one stream.
pub(super) struct LeaderStream<C: Call> {
    pub(super) call: Arc<C>,
    queue: mpsc::Sender<C::Request>,
}

impl<C: Call> LeaderStreams<C> {
    pub(super) fn new(peers: Arc<Peers>) -> Self {
        Self {
            peers,
            streams: Mutex::default(),
        }
    }

    /// Returns the stream to `leader`. If there is none, or it has broken, opens one for `call`.
    pub(super) fn to(&self, leader: MemberId, call: impl FnOnce() -> C) -> Arc<LeaderStream<C>> {
        debug_assert_ne!(leader, self.peers.member_id(), "a leader forwards nothing");
        let mut streams = lock(&self.streams);
        if let Some(stream) = streams.get(&leader).filter(|it| !it.queue.is_closed()) {
            return stream.clone();
        }
        let (queue, receiver) = mpsc::channel(QUEUE_MAX);
        let call = Arc::new(call());
        task::spawn(run(call.clone(), leader, self.peers.get(leader), receiver));
        let stream = Arc::new(LeaderStream { call, queue });
        streams.insert(leader, stream.clone());
        stream
    }

    /// Returns the greatest `load` of a stream.
    pub(super) fn busiest(&self, load: impl Fn(&LeaderStream<C>) -> usize) -> usize {
        let streams = lock(&self.streams);
        streams.values().map(|it| load(it)).max().unwrap_or(0)
    }
}

impl<C: Call> LeaderStream<C> {
    /// Queues a request, unless the queue is full or the stream has broken.
    pub(super) fn send(&self, request: C::Request) -> Result<(), TrySendError<C::Request>> {
        self.queue.try_send(request)
    }

    /// Number of requests that wait to be sent.
    pub(super) fn queued(&self) -> usize {
        self.queue.max_capacity() - self.queue.capacity()
    }
}

/// Runs one stream until it breaks.
async fn run<C: Call>(
    call: Arc<C>,
    leader: MemberId,
    peer: Option<PeerClient>,
    receiver: mpsc::Receiver<C::Request>,
) {
    // Shared with the request stream, which the transport may keep for a while after the call has
    // ended: closing the queue ends that stream too.
    let queue = Arc::new(Mutex::new(receiver));
    if let Some(peer) = peer {
        let taken = queue.clone();
        let requests = stream::poll_fn(move |cx| lock(&taken).poll_recv(cx));
        match C::start(&peer, requests).await.map(Response::into_inner) {
            Ok(mut responses) => {
                while let Ok(Some(response)) = responses.message().await {
                    call.receive(response);
                }
            }
            Err(status) => {
                tracing::debug!(leader = leader.get(), %status, "cannot forward {}", C::NAME)
            }
        }
    }
    let mut queue = lock(&queue);
    queue.close();
    call.end(std::iter::from_fn(|| queue.try_recv().ok()));
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder of this lock panics")
}
