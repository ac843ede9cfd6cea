//! Streams of append requests to a follower.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use futures_util::{Stream, StreamExt as _, stream};
use openraft::{
    OptionalSend,
    base::{BoxFuture, BoxStream},
    errors::{RPCError, Unreachable},
    network::{NetStreamAppend, RPCOption},
    raft::{AppendEntriesRequest, AppendError, AppendResult},
};
use quorate_core::probe;
use quorate_ids::{MemberId, Term};
use quorate_proto::peer;
use quorate_runtime::clock::{self, Instant};
use quorate_storage::Progress;
use tokio::sync::mpsc;
use tonic::Status;

use super::{Link, RpcError, malformed, timed_out, unreachable, within};
use crate::{
    peers::PeerMetrics,
    raft::{
        convert, disks::Disks, priorities::Priorities, progress::Acknowledged, reach::Reach,
        types::TypeConfig,
    },
};

type Append = AppendEntriesRequest<TypeConfig>;

/// How long a stream is used for heartbeats. Only a new one goes to a changed URL, and is refused if
/// this member was removed.
const HEARTBEAT_STREAM_LIFETIME: Duration = Duration::from_secs(1);

/// A request gets the usual time once more for each part of this size. Flow control lets only one part
/// pass in a round trip, and a request that fails is sent again whole.
const PATIENCE_BYTES: usize = 1 << 20;

/// Keeps a stream open between heartbeats. openraft asks for a new one each time, which would cost
/// more than the heartbeat itself, and linearizable reads cause thousands per second.
#[derive(Default)]
pub(super) struct Heartbeats(Mutex<Option<HeartbeatStream>>);

struct HeartbeatStream {
    requests: mpsc::UnboundedSender<Append>,
    answers: BoxStream<'static, AppendAnswer>,
    opened: Instant,
}

impl HeartbeatStream {
    async fn open(link: &Link, first: Append) -> Result<Self, RpcError> {
        let (requests, mut later) = mpsc::unbounded_channel();
        let later = stream::poll_fn(move |cx| later.poll_recv(cx));
        let answers = link.open(stream::iter([first]).chain(later)).await?;
        Ok(Self {
            requests,
            answers,
            opened: clock::now(),
        })
    }

    fn is_usable(&self) -> bool {
        !self.requests.is_closed() && self.opened.elapsed() < HEARTBEAT_STREAM_LIFETIME
    }
}

impl Heartbeats {
    /// The stream, if all its requests have been answered.
    fn idle(&self) -> MutexGuard<'_, Option<HeartbeatStream>> {
        self.0.lock().expect("no holder of this lock panics")
    }

    /// If this is cancelled, the stream is dropped. Otherwise, a late answer would count for the next
    /// heartbeat.
    async fn send(&self, link: &Link, heartbeat: Append) -> AppendAnswer {
        let idle = self.idle().take().filter(HeartbeatStream::is_usable);
        let mut stream = match idle {
            Some(stream) => {
                // If the stream has ended, so do its answers.
                let _ = stream.requests.send(heartbeat);
                stream
            }
            None => HeartbeatStream::open(link, heartbeat).await?,
        };
        let ended = || RPCError::Unreachable(Unreachable::from_string("the stream has ended"));
        let answer = stream.answers.next().await.ok_or_else(ended)??;
        if answer.is_ok() {
            *self.idle() = Some(stream);
        }
        Ok(answer)
    }
}

/// A request that the peer has not answered.
#[derive(Clone, Copy)]
struct Request {
    sent_at: Instant,
    term: Term,
    is_heartbeat: bool,
    bytes: usize,
}

impl Request {
    fn is_overdue(&self, patience: Duration) -> bool {
        let parts = u32::try_from(1 + self.bytes / PATIENCE_BYTES).unwrap_or(u32::MAX);
        self.sent_at.elapsed() >= patience.saturating_mul(parts)
    }
}

/// The unanswered requests of a stream, oldest first. openraft does not limit the time to wait for an
/// answer: a peer that does not respond would block replication forever.
#[derive(Clone, Default)]
struct Unanswered(Arc<Mutex<VecDeque<Request>>>);

impl Unanswered {
    fn lock(&self) -> MutexGuard<'_, VecDeque<Request>> {
        self.0.lock().expect("no holder of this lock panics")
    }

    fn sent(&self, request: Request) {
        self.lock().push_back(request);
    }

    /// Removes the oldest request and returns it.
    fn answered(&self) -> Option<Request> {
        self.lock().pop_front()
    }

    /// Whether the stream of requests, which has the other handle, is gone.
    fn is_closed(&self) -> bool {
        Arc::strong_count(&self.0) == 1
    }

    fn oldest(&self) -> Option<Request> {
        self.lock().front().copied()
    }
}

impl NetStreamAppend<TypeConfig> for Link {
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, AppendAnswer>, RpcError>>
    where
        S: Stream<Item = Append> + OptionalSend + Unpin + 'static,
    {
        let link = &*self;
        Box::pin(async move {
            let answers: BoxStream<'s, _> = match &link.heartbeats {
                None => link.open(input).await?,
                Some(heartbeats) => {
                    // openraft sends no further heartbeat until this one has ended.
                    let limit = option.hard_ttl();
                    Box::pin(input.then(move |request| async move {
                        let answer = clock::timeout(limit, heartbeats.send(link, request)).await;
                        answer.unwrap_or_else(|_| Err(timed_out("heartbeat")))
                    }))
                }
            };
            Ok(answers)
        })
    }
}

impl Link {
    /// Starts to send requests. Returns their answers, in order.
    fn open(
        &self,
        input: impl Stream<Item = Append> + Send + 'static,
    ) -> BoxFuture<'_, Result<BoxStream<'static, AppendAnswer>, RpcError>> {
        let patience = self.append_patience;
        let unanswered = Unanswered::default();
        let sent = unanswered.clone();
        let (log_store, metrics) = (self.log_store.clone(), self.metrics.clone());
        let (disks, replica) = (self.disks.clone(), self.replica.clone());
        let requests = input.map(move |request| {
            let term = convert::term_of_vote(&request.vote);
            let is_heartbeat = request.entries.is_empty();
            let mut request = convert::append_to_wire(request);
            request.leader_durable = log_store.durable_in(term).map(convert::log_id_to_wire);
            request.majority_sync_us = disks.majority_us();
            request.applied = replica.running_hash.latest().map(Into::into);
            sent.sent(Request {
                sent_at: clock::now(),
                term,
                is_heartbeat,
                bytes: metrics.sent(&request),
            });
            request
        });
        Box::pin(async move {
            let answers = within(patience, "append", self.peer.append(requests)).await;
            probe!(AppendStreamFails if answers.is_err());
            let answers = self.counted(answers)?;
            let answers = AppendAnswers {
                member_id: self.member_id,
                peer_id: self.peer_id,
                metrics: self.metrics.clone(),
                acknowledged: self.acknowledged.clone(),
                disks: self.disks.clone(),
                reach: self.reach.clone(),
                priorities: self.priorities.clone(),
                answers,
                unanswered,
                patience,
            };
            let stream = stream::unfold(
                Some(answers),
                |answers| async move { answers?.next().await },
            );
            Ok(Box::pin(stream) as BoxStream<'static, _>)
        })
    }
}

struct AppendAnswers<A> {
    member_id: MemberId,
    peer_id: MemberId,
    metrics: Arc<PeerMetrics>,
    acknowledged: Acknowledged,
    disks: Disks,
    reach: Reach,
    priorities: Priorities,
    answers: A,
    unanswered: Unanswered,
    patience: Duration,
}

type AppendAnswer = Result<AppendResult<TypeConfig>, RpcError>;

impl<A: Stream<Item = Result<peer::AppendResponse, Status>> + Unpin> AppendAnswers<A> {
    /// Returns the next answer and the rest of the stream. An error or a refusal ends the stream.
    async fn next(mut self) -> Option<(AppendAnswer, Option<Self>)> {
        loop {
            match clock::timeout(self.patience, self.answers.next()).await {
                Ok(Some(Ok(answer))) => {
                    self.metrics.received(&answer);
                    self.disks.report(self.peer_id, answer.sync_us);
                    self.reach.answered(self.peer_id, answer.is_cut_off);
                    self.priorities.report(self.peer_id, answer.candidacy);
                    let request = self.unanswered.answered();
                    if let Some(heartbeat) = request.filter(|request| request.is_heartbeat) {
                        let round_trip = heartbeat.sent_at.elapsed();
                        self.metrics.round_trips.observe_time(round_trip);
                    }
                    let answer = convert::appended_from_wire(answer);
                    return Some(match answer {
                        Ok(Ok(matched)) => {
                            if let Some(Request { term, .. }) = request {
                                let last = matched.as_ref().map(convert::log_position);
                                let progress = Progress { term, last };
                                self.acknowledged.note(self.peer_id, progress);
                            }
                            (Ok(Ok(matched)), Some(self))
                        }
                        Ok(Err(AppendError::HigherVote(vote))) => {
                            let vote = super::deposing(vote, self.member_id, self.peer_id);
                            (Ok(Err(AppendError::HigherVote(vote))), None)
                        }
                        Ok(Err(refused)) => (Ok(Err(refused)), None),
                        Err(error) => (Err(malformed(error)), None),
                    });
                }
                Ok(None) => return None,
                Ok(Some(Err(status))) => {
                    self.metrics.failed();
                    return Some((Err(unreachable(&status)), None));
                }
                Err(_) => match self.unanswered.oldest() {
                    Some(request) if request.is_overdue(self.patience) => {
                        probe!(AppendUnanswered);
                        self.metrics.failed();
                        return Some((Err(timed_out("append")), None));
                    }
                    // All requests are answered, and no more will follow. openraft waits until this
                    // stream ends, but an unreachable peer would never close it.
                    None if self.unanswered.is_closed() => return None,
                    _ => {}
                },
            }
        }
    }
}
