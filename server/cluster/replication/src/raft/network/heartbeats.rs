//! Heartbeats to one follower.
//!
//! openraft sends the next heartbeat only when the call for the previous one has returned, and it stops accepting
//! proposals when the last answered heartbeat is older than an election timeout. On a long link, that would happen
//! between two answers. So a call waits only briefly here, and several heartbeats can be in flight on one stream. An
//! answer that arrives late is returned as the answer to the current heartbeat.
//!
//! For openraft, an answer therefore shows only that there is contact. What confirms a read is counted apart, in
//! [`Confirmations`](crate::raft::confirmations::Confirmations).

use std::{
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use futures_util::{StreamExt as _, stream};
use openraft::{
    base::BoxStream,
    errors::{RPCError, Unreachable},
    raft::AppendError,
};
use quorate_runtime::clock::{self, Instant};
use tokio::sync::mpsc;

use super::{
    Link,
    append::{Append, AppendAnswer},
    timed_out,
};

/// How long a stream is used if all of its heartbeats are answered. Only a new stream goes to a changed URL, and is
/// refused if this member was removed.
const STREAM_LIFETIME: Duration = Duration::from_secs(1);

/// A stream without any answer is replaced after this many election timeouts.
const SILENCE_ELECTIONS: u32 = 2;

/// How long a heartbeat waits for its answer before the next one may be sent, in election timeouts.
const WAIT_ELECTIONS: f64 = 0.1;

/// Keeps a stream open between heartbeats. openraft asks for a new one each time, which would cost
/// more than the heartbeat itself, and linearizable reads cause thousands per second.
#[derive(Default)]
pub(super) struct Heartbeats(Mutex<Option<HeartbeatStream>>);

struct HeartbeatStream {
    requests: mpsc::UnboundedSender<Append>,
    answers: BoxStream<'static, AppendAnswer>,
    unanswered: usize,
    opened_at: Instant,
    /// When the last answer has arrived, or the stream was opened.
    answered_at: Instant,
}

impl Heartbeats {
    fn stream(&self) -> MutexGuard<'_, Option<HeartbeatStream>> {
        self.0.lock().expect("no holder of this lock panics")
    }

    /// Sends a heartbeat, and returns the newest answer that has arrived since the last call.
    pub(super) async fn send(&self, link: &Link, heartbeat: Append) -> AppendAnswer {
        let election_timeout = link.network.election_timeout;
        let can_conflict = heartbeat.prev_log_id.is_some();
        let kept = self.stream().take();
        let kept = kept.filter(|it| it.is_usable(election_timeout));
        let mut stream = kept.unwrap_or_else(|| HeartbeatStream::open(link));
        // If the stream has ended, so do its answers.
        let _ = stream.requests.send(heartbeat);
        stream.unanswered += 1;
        let mut newest = None;
        let wait = election_timeout.mul_f64(WAIT_ELECTIONS);
        let has_ended = clock::timeout(wait, stream.receive(&mut newest)).await == Ok(false);
        if !has_ended {
            *self.stream() = Some(stream);
        }
        match newest {
            // The conflict concerns an earlier heartbeat. openraft would panic, because this one names no entry.
            Some(Ok(Err(AppendError::Conflict { .. }))) if !can_conflict => {
                Err(timed_out("heartbeat"))
            }
            Some(answer) => answer,
            None => Err(timed_out("heartbeat")),
        }
    }
}

impl HeartbeatStream {
    fn open(link: &Link) -> Self {
        let (requests, mut queued) = mpsc::unbounded_channel();
        let now = clock::now();
        Self {
            requests,
            answers: link.open(stream::poll_fn(move |cx| queued.poll_recv(cx))),
            unanswered: 0,
            opened_at: now,
            answered_at: now,
        }
    }

    fn is_usable(&self, election_timeout: Duration) -> bool {
        let is_young = match self.unanswered {
            0 => self.opened_at.elapsed() < STREAM_LIFETIME,
            _ => self.answered_at.elapsed() < SILENCE_ELECTIONS * election_timeout,
        };
        is_young && !self.requests.is_closed()
    }

    /// Puts each answer into `newest`. Returns `true` when all heartbeats are accepted, and `false` when an error or a
    /// refusal ends the stream. No answer is lost if this is cancelled.
    async fn receive(&mut self, newest: &mut Option<AppendAnswer>) -> bool {
        let ended = || RPCError::Unreachable(Unreachable::from_string("the stream has ended"));
        while self.unanswered > 0 {
            let answer = self.answers.next().await.unwrap_or_else(|| Err(ended()));
            if !matches!(newest.insert(answer), Ok(Ok(_))) {
                return false;
            }
            self.unanswered -= 1;
            self.answered_at = clock::now();
        }
        true
    }
}
