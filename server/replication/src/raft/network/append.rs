//! Streams of append requests to a follower.

use std::{
    collections::VecDeque,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering},
    },
    task::Poll,
    time::Duration,
};

use futures_util::{Stream, StreamExt as _, stream};
use openraft::{
    OptionalSend,
    base::{BoxFuture, BoxStream},
    errors::{RPCError, Unreachable},
    network::{NetStreamAppend, RPCOption},
    raft::{AppendEntriesRequest, StreamAppendError, StreamAppendResult},
};
use quorate_core::probe;
use quorate_ids::{MemberId, Term};
use quorate_proto::peer;
use quorate_runtime::clock::{self, Instant};
use quorate_storage::Progress;
use tokio::sync::mpsc;
use tonic::Status;

use super::{
    Link, RETRY_INTERVAL, RpcError, malformed, tether::Tether, timed_out, unreachable, within,
};
use crate::{
    peers::PeerMetrics,
    raft::{
        convert,
        disks::Disks,
        progress::Acknowledged,
        reach::Reach,
        types::TypeConfig,
        witnesses::{Round, Witnesses},
    },
};

type Append = AppendEntriesRequest<TypeConfig>;

/// How long a stream is used for heartbeats. Only a new one goes to a changed URL, and is refused if
/// this member was removed.
const HEARTBEAT_STREAM_LIFETIME: Duration = Duration::from_secs(1);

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
    round: Round,
    is_heartbeat: bool,
}

/// The unanswered requests of a stream, oldest first. openraft does not limit the time to wait for an
/// answer: a peer that does not respond would block replication forever.
#[derive(Clone, Default)]
struct Unanswered(Arc<Mutex<VecDeque<Request>>>);

impl Unanswered {
    fn lock(&self) -> MutexGuard<'_, VecDeque<Request>> {
        self.0.lock().expect("no holder of this lock panics")
    }

    fn sent(&self, request: &Append, round: Round) {
        self.lock().push_back(Request {
            sent_at: clock::now(),
            term: convert::term_of_vote(&request.vote),
            round,
            is_heartbeat: request.entries.is_empty(),
        });
    }

    /// Removes the oldest request and returns it.
    fn answered(&self) -> Option<Request> {
        self.lock().pop_front()
    }

    /// Age of the oldest request.
    fn oldest(&self) -> Option<Duration> {
        self.lock().front().map(|request| request.sent_at.elapsed())
    }
}

impl NetStreamAppend<TypeConfig> for Link {
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, AppendAnswer>, RpcError>>
    where
        S: Stream<Item = Append> + OptionalSend + Unpin + 'static,
    {
        let link = &*self;
        Box::pin(async move {
            let answers: BoxStream<'s, _> = match &link.heartbeats {
                None => link.open(link.within_term(input)).await?,
                Some(heartbeats) => Box::pin(input.then(|request| heartbeats.send(link, request))),
            };
            Ok(answers)
        })
    }
}

impl Link {
    /// Ends the requests when this member enters another term. openraft would look for the next one in
    /// the log of the new leader, which may be shorter, and fail one of its assertions.
    fn within_term<S>(&self, mut input: S) -> impl Stream<Item = Append> + use<S>
    where
        S: Stream<Item = Append> + Unpin,
    {
        let log_store = self.log_store.clone();
        let term = move || log_store.saved_vote().map(|vote| vote.leader_id.term);
        let first = term();
        stream::poll_fn(move |cx| match term() == first {
            true => input.poll_next_unpin(cx),
            false => Poll::Ready(None),
        })
    }

    /// Starts to send requests. Returns their answers, in order.
    fn open(
        &self,
        input: impl Stream<Item = Append> + Send + 'static,
    ) -> BoxFuture<'_, Result<BoxStream<'static, AppendAnswer>, RpcError>> {
        let patience = self.append_patience;
        let unanswered = Unanswered::default();
        let sent = unanswered.clone();
        let gap = Arc::new(AtomicBool::new(false));
        let found = gap.clone();
        let (tether, input) = Tether::new(input);
        let whole = input.take_while(move |request| {
            let is_purged = request.entries.iter().any(|it| it.payload.is_purged());
            let has_gap = is_purged || convert::has_gap(request);
            probe!(AppendGap if has_gap);
            found.fetch_or(has_gap, Ordering::Relaxed);
            std::future::ready(!has_gap)
        });
        let (log_store, metrics) = (self.log_store.clone(), self.metrics.clone());
        let (disks, witnesses) = (self.disks.clone(), self.witnesses.clone());
        let replica = self.replica.clone();
        let requests = whole.map(move |request| {
            let term = request.vote.leader_id.term;
            sent.sent(&request, witnesses.round());
            let mut request = convert::append_to_wire(request);
            request.leader_durable = log_store
                .durable_in(Term(term))
                .map(convert::log_id_to_wire);
            request.majority_sync_us = disks.majority_us();
            request.applied = replica.running_hash.latest().map(Into::into);
            metrics.sent(&request);
            request
        });
        Box::pin(async move {
            let answers = within(patience, "append", self.peer.append(requests)).await;
            let answers = match self.counted(answers) {
                Ok(answers) => answers,
                Err(error) => {
                    // openraft backs off only while it polls the stream of requests. A call that
                    // fails earlier would be retried without any pause while the peer is down.
                    probe!(AppendStreamFails);
                    drop(tether);
                    clock::sleep(RETRY_INTERVAL).await;
                    return Err(error);
                }
            };
            let answers = AppendAnswers {
                member_id: self.member_id,
                peer_id: self.peer_id,
                metrics: self.metrics.clone(),
                acknowledged: self.acknowledged.clone(),
                witnesses: self.witnesses.clone(),
                disks: self.disks.clone(),
                reach: self.reach.clone(),
                answers,
                unanswered,
                patience,
                gap,
                _requests: tether,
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
    witnesses: Witnesses,
    disks: Disks,
    reach: Reach,
    answers: A,
    unanswered: Unanswered,
    patience: Duration,
    /// Whether the requests ended because the next entries are purged.
    gap: Arc<AtomicBool>,
    _requests: Tether<Append>,
}

type AppendAnswer = Result<StreamAppendResult<TypeConfig>, RpcError>;

impl<A: Stream<Item = Result<peer::AppendResponse, Status>> + Unpin> AppendAnswers<A> {
    /// Returns the next answer and the rest of the stream. An error or a refusal ends the stream.
    async fn next(mut self) -> Option<(AppendAnswer, Option<Self>)> {
        loop {
            match clock::timeout(self.patience, self.answers.next()).await {
                Ok(Some(Ok(answer))) => {
                    self.metrics.received(&answer);
                    self.disks.report(self.peer_id, answer.sync_us);
                    self.reach.answered(self.peer_id, answer.is_cut_off);
                    let request = self.unanswered.answered();
                    if let Some(heartbeat) = request.filter(|request| request.is_heartbeat) {
                        let round_trip = heartbeat.sent_at.elapsed();
                        self.metrics.round_trips.observe_time(round_trip);
                    }
                    let answer = convert::appended_from_wire(answer);
                    if let (Some(request), Ok(Ok(_) | Err(StreamAppendError::Conflict(_)))) =
                        (request, &answer)
                    {
                        self.witnesses
                            .note(self.peer_id, request.term, request.round);
                    }
                    return Some(match answer {
                        Ok(Ok(matched)) => {
                            if let Some(Request { term, .. }) = request {
                                let last = matched.as_ref().map(convert::log_position);
                                let progress = Progress { term, last };
                                self.acknowledged.note(self.peer_id, progress);
                            }
                            (Ok(Ok(matched)), Some(self))
                        }
                        Ok(Err(StreamAppendError::HigherVote(vote))) => {
                            let vote = super::deposing(vote, self.member_id, self.peer_id);
                            (Ok(Err(StreamAppendError::HigherVote(vote))), None)
                        }
                        Ok(Err(refused)) => (Ok(Err(refused)), None),
                        Err(error) => (Err(malformed(error)), None),
                    });
                }
                // After an error, openraft checks the log again, and sends a snapshot.
                Ok(None) if self.gap.load(Ordering::Relaxed) => {
                    let error = Unreachable::from_string("the next entries are purged");
                    return Some((Err(RPCError::Unreachable(error)), None));
                }
                Ok(None) => return None,
                Ok(Some(Err(status))) => {
                    self.metrics.sent_failures.increment();
                    return Some((Err(unreachable(&status)), None));
                }
                Err(_) => {
                    if self
                        .unanswered
                        .oldest()
                        .is_some_and(|age| age >= self.patience)
                    {
                        probe!(AppendUnanswered);
                        self.metrics.sent_failures.increment();
                        return Some((Err(timed_out("append")), None));
                    }
                }
            }
        }
    }
}
