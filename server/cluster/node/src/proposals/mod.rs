//! Proposes commands and waits for their outcomes.

mod attempt;
pub(crate) mod deletions;
mod forward;
mod heavy_commands;
pub(crate) mod kept_values;
mod leader_log;
mod turns;
mod value_reads;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use quorate_auth::audit::Client;
use quorate_core::{
    Command, Error, Response, auth::Author, codec::encode_command, quota::QuotaError,
};
use quorate_ids::{MemberId, Term};
use quorate_probe::{ProposalStep, probe};
use quorate_proto::{insight::Flow, peer};
use quorate_replication::{
    leadership::Leadership,
    raft::Consensus,
    replica::{Lost, Outcome, Replica},
};
use quorate_runtime::{Signal, backoff::Backoff, clock, stages, turns::ConnectionId};

pub use self::value_reads::within_value_limit;
use self::{
    attempt::Attempt,
    forward::Forwarder,
    turns::{Turns, Write},
};
pub(super) use self::{
    heavy_commands::HeavyCommands, leader_log::LeaderLog, value_reads::check_values,
};
use super::{NodeError, NodeMetrics, Setup};
use crate::slow_requests::APPLYING;

/// What etcd counts against `--max-request-bytes` in addition to an encoded command. With it, a put
/// of a large value is refused at the same size as in etcd.
const ENVELOPE_BYTES: usize = 15;

/// Commands up to this size are encoded with one allocation.
const COMMAND_BYTES_USUAL: usize = 512;

/// Maximum number of proposals of one member that wait for a turn or to be applied. etcd limits the gap
/// between the committed and the applied index to the same number instead.
pub(super) const PROPOSALS_MAX: usize = 5000;

/// Pause before a proposal is sent again to a leader that was unreachable or refused it. A new
/// leader is tried as soon as it is known. Without this pause, waiting requests would keep the
/// members busy during an election. It begins short and doubles, because a new leader refuses
/// proposals only until a majority has answered it.
const SAME_LEADER_PAUSE_MIN: Duration = Duration::from_millis(10);
const SAME_LEADER_PAUSE_MAX: Duration = Duration::from_millis(100);

/// The request of a client for which a command is proposed.
#[derive(Default)]
pub(super) struct Asked {
    /// For the audit log.
    pub(super) client: Option<Arc<Client>>,
    /// See [`kept_values::bytes`].
    pub(super) kept_bytes: usize,
    /// The connection whose turn the command needs, and how many keys it may visit. A heavy command needs
    /// none, because all others wait for it. Nor does the cleanup after a cancelled request.
    pub(super) turn: Option<(ConnectionId, usize)>,
}

impl Asked {
    /// Returns `None` if the command needs no turn.
    fn write<'a>(&self, author: &'a Author, encoded_bytes: usize) -> Option<Write<'a>> {
        let (connection, keys) = self.turn?;
        let user = match author {
            Author::Anonymous => None,
            Author::User { name, .. } => Some(name.as_str()),
            _ => return None,
        };
        Some(Write {
            user,
            connection,
            cost: turns::cost(encoded_bytes + self.kept_bytes, keys),
        })
    }
}

/// Proposes the commands of clients and of this member, to the leader or as the leader.
pub(super) struct Proposer {
    replica: Arc<Replica>,
    consensus: Consensus,
    log: Arc<LeaderLog>,
    forwarder: Forwarder,
    turns: Arc<Turns<Attempt>>,
    max_request_bytes: usize,
    request_timeout: Duration,
    stopping: Signal,
    metrics: Arc<NodeMetrics>,
}

impl Proposer {
    pub(super) fn new(setup: &Setup, log: Arc<LeaderLog>) -> Self {
        Self {
            replica: setup.replica.clone(),
            consensus: setup.consensus.clone(),
            log,
            forwarder: Forwarder::new(setup),
            turns: Turns::new(setup.options.log_window_max),
            max_request_bytes: setup.options.limits.max_request_bytes,
            request_timeout: setup.options.limits.request_timeout,
            stopping: setup.stopping.clone(),
            metrics: setup.metrics.clone(),
        }
    }

    /// Number of proposals that wait to be sent to a leader.
    pub(super) fn forwarded(&self) -> usize {
        self.forwarder.longest()
    }

    /// Number of writes that wait for a turn.
    pub(super) fn waiting(&self) -> usize {
        self.turns.waiting()
    }

    /// See [`Node::busiest_flows`](super::Node::busiest_flows).
    pub(super) fn busiest_flows(&self) -> Vec<Flow> {
        self.turns.busiest()
    }

    /// See [`Node::propose`](super::Node::propose).
    pub(super) async fn propose(
        &self,
        author: &Author,
        command: &Command,
    ) -> Result<(i64, Response), NodeError> {
        self.propose_for(Asked::default(), author, command).await
    }

    /// See [`Node::propose_for`](super::Node::propose_for).
    pub(super) async fn propose_for(
        &self,
        asked: Asked,
        author: &Author,
        command: &Command,
    ) -> Result<(i64, Response), NodeError> {
        if command.since().is_some() && !self.replica.with_state(|state| state.supports(command)) {
            return Err(NodeError::NotSupported);
        }
        let mut encoded = Vec::with_capacity(COMMAND_BYTES_USUAL);
        encode_command(author, command, &mut encoded);
        if encoded.len() + ENVELOPE_BYTES > self.max_request_bytes {
            return Err(NodeError::TooLarge);
        }
        let write = asked.write(author, encoded.len());
        let outcome = (self.propose_encoded(asked.client, write, encoded.into())).await;
        if !matches!(outcome, Ok(_) | Err(NodeError::TooManyRequests)) {
            self.metrics.proposals_failed.increment();
        }
        let outcome = outcome?;
        let response = outcome.result.map_err(|error| refusal(error, command))?;
        Ok((outcome.revision, response))
    }

    /// Sends a command of this member to another member that leads in `term`. It may be lost.
    pub(super) fn send_unanswered(&self, leader: MemberId, term: Term, command: &Command) {
        let mut encoded = Vec::new();
        encode_command(&Author::Member, command, &mut encoded);
        let proposal = peer::Proposal {
            request_id: self.replica.proposals.new_id(),
            command: encoded.into(),
            term: term.get(),
        };
        self.forwarder.forward(leader, proposal);
    }

    async fn propose_encoded(
        &self,
        client: Option<Arc<Client>>,
        write: Option<Write<'_>>,
        command: Bytes,
    ) -> Result<Outcome, NodeError> {
        let deadline = clock::now() + self.request_timeout;
        let mut pauses = Backoff::new(SAME_LEADER_PAUSE_MIN, SAME_LEADER_PAUSE_MAX);
        loop {
            if self.stopping.is_raised() {
                return Err(NodeError::Stopped);
            }
            if clock::now() >= deadline {
                return Err(NodeError::NotProposed);
            }
            let Leadership {
                term,
                leader: Some(leader),
            } = self.consensus.leaders.current()
            else {
                stages::begin("waiting for a leader");
                let found = self
                    .stopping
                    .unless_raised(self.consensus.leaders.wait_for_leader());
                let _ = Box::pin(clock::timeout_at(deadline, found)).await;
                continue;
            };
            // Each attempt has its own id, so that a late result of an earlier one is not mistaken
            // for its result.
            let request_id = self.replica.proposals.new_id();
            let proposal = peer::Proposal {
                request_id,
                command: command.clone(),
                term: term.get(),
            };
            let (attempt, heard) = Attempt::new(leader, proposal, deadline, client.clone());
            if let Some(proposal) = self.admit(attempt, write) {
                self.send(leader, proposal).await;
            }
            return match heard.await {
                Ok(Ok(outcome)) => {
                    stages::begin_at(APPLYING, outcome.begun);
                    Ok(outcome)
                }
                Ok(Err(Lost::NotProposed)) => {
                    probe!(ProposalOfferedAgain);
                    if quorate_probe::ENABLED {
                        let applied_term = self.replica.with_state(|state| state.applied_term());
                        quorate_probe::proposal(request_id, ProposalStep::Retried { applied_term });
                    }
                    let pause = clock::sleep(pauses.advance());
                    Box::pin(self.consensus.leaders.while_led_by(leader, pause)).await;
                    continue;
                }
                Ok(Err(Lost::Superseded)) => {
                    probe!(ProposalSuperseded);
                    Box::pin(self.wait_for_term_after(term, deadline)).await;
                    continue;
                }
                Ok(Err(Lost::Unknown)) => {
                    probe!(ProposalUnknown);
                    Err(NodeError::LeaderFailed)
                }
                Ok(Err(Lost::Overloaded)) => Err(NodeError::TooManyRequests),
                Ok(Err(Lost::Overdue)) => Err(NodeError::Timeout),
                Err(_) => Err(NodeError::Stopped),
            };
        }
    }

    /// Waits until `consensus.leaders` shows a term after `term`, the deadline passes, or the member stops.
    ///
    /// The state machine can apply an entry of a new term while `consensus.leaders` still shows the old term. A
    /// proposal for the old term then fails immediately. Without this wait, the retry loop would never yield to the
    /// task that updates `consensus.leaders`.
    async fn wait_for_term_after(&self, term: Term, deadline: clock::Instant) {
        let published = self.consensus.leaders.until(|now| now.term > term);
        let _ = clock::timeout_at(deadline, self.stopping.unless_raised(published)).await;
    }
}

/// Adds the name of a full prefix, which the state machine's error lacks.
fn refusal(error: Error, command: &Command) -> NodeError {
    match error {
        Error::Quota(QuotaError::Full(full)) if let Some(prefix) = full.within(command) => {
            NodeError::PrefixFull(prefix.into())
        }
        error => error.into(),
    }
}
