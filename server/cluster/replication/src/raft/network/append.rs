//! Streams of append requests to a follower.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use openraft::{
    LogIdOptionExt as _, OptionalSend,
    base::{BoxFuture, BoxStream},
    network::{NetStreamAppend, RPCOption},
    raft::{AppendEntriesRequest, AppendError, AppendResult},
};
use quorate_ids::{MemberId, Term};
use quorate_net::Meter;
use quorate_probe::probe;
use quorate_proto::peer;
use quorate_runtime::clock::{self, Instant};
use quorate_storage::Progress;
use tonic::Status;

use super::{Link, Network, RpcError, lent::lend, malformed, timed_out, unreachable};
use crate::{
    leadership::{Event, Report},
    peers::PeerMetrics,
    raft::{confirmations::Round, convert, types::TypeConfig, workarounds::deposing},
};

pub(super) type Append = AppendEntriesRequest<TypeConfig>;

/// How often a stream that gets no answers is examined.
const TICK: Duration = Duration::from_millis(100);

/// A request that the peer has not answered.
#[derive(Clone, Copy)]
struct Request {
    sent_at: Instant,
    term: Term,
    round: Round,
    /// The first entry that the peer may lack.
    next_index: u64,
    has_entries: bool,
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
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, AppendAnswer>, RpcError>>
    where
        S: Stream<Item = Append> + OptionalSend + Unpin + 'static,
    {
        let link = &*self;
        Box::pin(async move {
            let answers: BoxStream<'s, _> = match &link.heartbeats {
                None => Box::pin(lend(input, |input| link.open(input))),
                Some(heartbeats) => Box::pin(input.then(|it| heartbeats.send(link, it))),
            };
            Ok(answers)
        })
    }
}

impl Link {
    /// Starts to send requests. Returns their answers, in order.
    pub(super) fn open(
        &self,
        input: impl Stream<Item = Append> + Send + 'static,
    ) -> BoxStream<'static, AppendAnswer> {
        let unanswered = Unanswered::default();
        let (sent, network, metrics) = (
            unanswered.clone(),
            self.network.clone(),
            self.metrics.clone(),
        );
        let requests = input.map(move |request| {
            let term = convert::term_of_vote(&request.vote);
            let (next_index, has_entries) = (
                request.prev_log_id.next_index(),
                !request.entries.is_empty(),
            );
            let mut request = convert::append_to_wire(request);
            request.leader_durable = network
                .log_store
                .durable_in(term)
                .map(convert::log_id_to_wire);
            let note = network.machine.lock().note();
            request.majority_sync_us = convert::micros(note.majority_sync);
            request.applied = network.replica.running_hash.latest().map(Into::into);
            request.commit_stall_ms = convert::millis(note.commit_stall);
            metrics.sent(&request);
            sent.sent(Request {
                sent_at: clock::now(),
                term,
                round: network.confirmations.current(),
                next_index,
                has_entries,
            });
            request
        });
        let (peer, has_entries) = (self.peer.clone(), self.heartbeats.is_none());
        // The wait for the call has the same limits as that for any answer.
        let call = stream::once(async move {
            let answers = peer.append(requests, has_entries).await;
            probe!(AppendStreamFails if answers.is_err());
            answers
        });
        let meter = self
            .network
            .peers
            .get(self.peer_id)
            .map(|it| it.meter().clone());
        let answers = AppendAnswers {
            network: self.network.clone(),
            peer_id: self.peer_id,
            metrics: self.metrics.clone(),
            meter: meter.unwrap_or_default(),
            is_for_heartbeats: self.heartbeats.is_some(),
            answers: Box::pin(call.try_flatten()),
            unanswered,
        };
        let stream = stream::unfold(Some(answers), |answers| async move {
            let mut answers = answers?;
            let answer = answers.next().await?;
            // An error or a refusal ends the stream.
            let rest = matches!(answer, Ok(Ok(_))).then_some(answers);
            Some((answer, rest))
        });
        Box::pin(stream)
    }
}

struct AppendAnswers<A> {
    network: Arc<Network>,
    peer_id: MemberId,
    metrics: Arc<PeerMetrics>,
    /// Moves when the answer to a heartbeat says that more bytes have arrived.
    meter: Meter,
    is_for_heartbeats: bool,
    answers: A,
    unanswered: Unanswered,
}

pub(super) type AppendAnswer = Result<AppendResult<TypeConfig>, RpcError>;

impl<A: Stream<Item = Result<peer::AppendResponse, Status>> + Unpin> AppendAnswers<A> {
    /// Waits for the next answer as long as its request makes progress.
    async fn next(&mut self) -> Option<AppendAnswer> {
        let (mut bytes, mut idle) = (self.meter.bytes(), Duration::ZERO);
        loop {
            let oldest = self.unanswered.oldest();
            if oldest.is_some_and(|it| self.is_outrun(it)) {
                return Some(Err(timed_out("append")));
            }
            match clock::timeout(TICK, self.answers.next()).await {
                Ok(Some(Ok(answer))) => return Some(self.accept(answer)),
                Ok(None) => return None,
                Ok(Some(Err(status))) => {
                    self.metrics.failed();
                    return Some(Err(unreachable(&status)));
                }
                // All requests are answered, and no more will follow. openraft waits until this
                // stream ends, but an unreachable peer would never close it.
                Err(_) if self.unanswered.is_closed() && self.unanswered.oldest().is_none() => {
                    return None;
                }
                Err(_) if oldest.is_none() => {}
                Err(_) if self.meter.bytes() != bytes => {
                    probe!(TransferSlow);
                    (bytes, idle) = (self.meter.bytes(), Duration::ZERO);
                }
                Err(_) => idle += TICK,
            }
            let machine = &self.network.machine;
            if idle >= machine.lock().append_timeout(self.peer_id) {
                probe!(AppendUnanswered);
                self.metrics.failed();
                machine.record(Event::AppendTimedOut(self.peer_id));
                return Some(Err(timed_out("append")));
            }
        }
    }

    /// Whether the stream has to end, so that the log can be purged.
    fn is_outrun(&self, oldest: Request) -> bool {
        // While a snapshot is sent, requests without entries are usual, and hold nothing back unless they hang.
        let holds_log =
            !self.is_for_heartbeats && (oldest.has_entries || oldest.sent_at.elapsed() >= TICK);
        let is_outrun = holds_log && self.network.purges.is_given_up(oldest.next_index);
        if is_outrun && oldest.has_entries {
            probe!(FollowerOutrun);
            let follower = format!("{:x}", self.peer_id);
            tracing::info!(
                follower,
                "a member is slower than the writes, and gets a snapshot instead of the log"
            );
        }
        is_outrun
    }

    fn accept(&self, answer: peer::AppendResponse) -> AppendAnswer {
        let (network, peer_id) = (&self.network, self.peer_id);
        self.metrics.received(&answer);
        if let Some(before) = network.machine.lock().received_bytes(peer_id) {
            self.meter.add(answer.received_bytes.saturating_sub(before));
        }
        let report = Report {
            sync: Duration::from_micros(answer.sync_us),
            received_bytes: answer.received_bytes,
            cannot_store: answer.cannot_store,
            is_cut_off: answer.is_cut_off,
            candidacy: answer.candidacy.unwrap_or_default(),
        };
        network.machine.record(Event::Answered(peer_id, report));
        let request = self.unanswered.answered();
        if let Some(heartbeat) = request.filter(|it| !it.has_entries) {
            self.metrics
                .round_trips
                .observe_time(heartbeat.sent_at.elapsed());
        }
        let mut result = convert::appended_from_wire(answer).map_err(malformed)?;
        if let (Ok(_) | Err(AppendError::Conflict { .. }), Some(request)) = (&result, request) {
            (network.confirmations).note(peer_id, request.term, request.round);
        }
        match (&mut result, request) {
            (Ok(matched), Some(Request { term, .. })) => {
                let last = matched.as_ref().map(convert::log_position);
                network.acknowledged.note(peer_id, Progress { term, last });
            }
            (Err(AppendError::HigherVote(vote)), _) => {
                *vote = deposing(*vote, network.peers.member_id(), peer_id)
            }
            _ => {}
        }
        Ok(result)
    }
}
