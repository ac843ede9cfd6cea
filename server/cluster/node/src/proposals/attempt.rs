//! One attempt to get a command into the log of a leader. It is sent at once, or when its turn comes.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures_util::future::join;
use quorate_auth::audit::Client;
use quorate_ids::{MemberId, Term};
use quorate_probe::probe;
use quorate_proto::peer;
use quorate_replication::{
    leadership::Leadership,
    raft::NotAccepted,
    replica::{Lost, Requester, WaitResult},
};
use quorate_runtime::{
    clock::{self, Instant},
    stages,
};
use tokio::sync::oneshot::{self, error::RecvError};

use super::{
    PROPOSALS_MAX, Proposer,
    turns::{Admission, Turn, Write},
};

/// How often overdue requests are ended.
const OVERDUE_TICK: Duration = Duration::from_millis(200);

/// The stage of a request from its proposal until it is applied.
const CONSENSUS: &str = "consensus";

/// A proposal that has not been sent yet.
pub(super) struct Attempt {
    leader: MemberId,
    proposal: peer::Proposal,
    deadline: Instant,
    client: Option<Arc<Client>>,
    /// Shared with the request, so that the turn lasts until both have ended.
    turn: Arc<OnceLock<Turn<Self>>>,
    result: oneshot::Sender<WaitResult>,
}

impl Attempt {
    /// Also returns its result, which is an error if the member stops.
    pub(super) fn new(
        leader: MemberId,
        proposal: peer::Proposal,
        deadline: Instant,
        client: Option<Arc<Client>>,
    ) -> (Self, impl Future<Output = Result<WaitResult, RecvError>>) {
        let ((result, heard), turn) = (oneshot::channel(), Arc::new(OnceLock::new()));
        let attempt = Self {
            leader,
            proposal,
            deadline,
            client,
            turn: turn.clone(),
            result,
        };
        let heard = async move {
            let heard = heard.await;
            if let Some(turn) = turn.get() {
                if let Some(at) = turn.waited_until {
                    stages::begin_at(CONSENSUS, at);
                }
                if matches!(heard, Ok(Ok(_))) {
                    turn.note_applied();
                }
            }
            heard
        };
        (attempt, heard)
    }

    /// Ends the attempt if there is an obstacle, and returns it otherwise.
    fn unless(self, obstacle: impl Fn(&Self) -> Option<Lost>) -> Option<Self> {
        let Some(lost) = obstacle(&self) else {
            return Some(self);
        };
        self.end(lost);
        None
    }

    fn end(self, lost: Lost) {
        let _ = self.result.send(Err(lost));
    }
}

impl Proposer {
    /// Runs as long as the member.
    pub(crate) async fn run(self: Arc<Self>) {
        join(self.end_overdue(), self.send_in_turn()).await;
    }

    /// Ends overdue requests, even while Raft is blocked.
    async fn end_overdue(&self) {
        loop {
            clock::sleep(OVERDUE_TICK).await;
            let now = clock::now();
            self.replica.proposals.end_overdue(now);
            self.turns.note_sync(self.consensus.sync_time());
            let obstacle = self.obstacle();
            for attempt in self.turns.tick(now, |it| obstacle(it).is_some()) {
                attempt.unless(&obstacle);
            }
        }
    }

    /// Sends the writes that have waited. This runs on Raft's thread, so they form one batch, and their
    /// requests are not woken before they have a result.
    async fn send_in_turn(&self) {
        loop {
            self.turns.due().await;
            let obstacle = self.obstacle();
            let granted = self.turns.grant(|it| it.unless(&obstacle)).into_iter();
            // Register all before sending any, so that their deadlines hold even if Raft is blocked.
            let begun = granted.map(|(turn, it)| (it.leader, self.begin(it, Some(turn))));
            for (leader, proposal) in Vec::from_iter(begun) {
                self.send(leader, proposal).await;
            }
        }
    }

    /// Returns a function that tells why a queued attempt must not be sent any more.
    fn obstacle(&self) -> impl Fn(&Attempt) -> Option<Lost> + use<> {
        let (now, is_stopping) = (clock::now(), self.stopping.is_raised());
        let Leadership { term, leader } = self.consensus.leaders.current();
        move |it| {
            if is_stopping || leader != Some(it.leader) || term != Term(it.proposal.term) {
                return Some(Lost::NotProposed);
            }
            (it.deadline <= now || it.result.is_closed()).then_some(Lost::Overdue)
        }
    }

    /// Returns the proposal if the caller must send it now. Otherwise it is queued or refused.
    pub(super) fn admit(
        &self,
        attempt: Attempt,
        write: Option<Write<'_>>,
    ) -> Option<peer::Proposal> {
        let room = PROPOSALS_MAX.saturating_sub(self.replica.proposals.len());
        let refused = match write {
            None if room > 0 => return Some(self.begin(attempt, None)),
            None => attempt,
            Some(write) => match self.turns.ask(write, attempt, room) {
                Admission::Now(turn, attempt) => return Some(self.begin(attempt, Some(turn))),
                Admission::Queued { refused } => {
                    probe!(WriteWaits);
                    stages::begin("fair queuing");
                    refused?
                }
            },
        };
        refused.end(Lost::Overloaded);
        None
    }

    /// Registers the request under its id, and returns the proposal to send.
    fn begin(&self, attempt: Attempt, turn: Option<Turn<Attempt>>) -> peer::Proposal {
        stages::begin(CONSENSUS);
        if let Some(turn) = turn {
            attempt.turn.get_or_init(|| turn);
        }
        let requester = Requester {
            client: attempt.client,
            turn: Some(attempt.turn),
        };
        let (id, term) = (attempt.proposal.request_id, Term(attempt.proposal.term));
        (self.replica.proposals).register(id, term, attempt.deadline, requester, attempt.result);
        attempt.proposal
    }

    pub(super) async fn send(&self, leader: MemberId, proposal: peer::Proposal) {
        if leader != self.consensus.member_id() {
            probe!(ProposalForwarded);
            self.forwarder.forward(leader, proposal);
            return;
        }
        let peer::Proposal {
            request_id,
            command,
            term,
        } = proposal;
        let replica = self.replica.clone();
        let refused = move |reason| {
            // An entry that was in the log may still take effect. Applying later entries shows
            // whether it does.
            if reason == NotAccepted::NotLeader {
                replica.proposals.lost(request_id, Lost::NotProposed);
            }
        };
        let append = self.log.append(request_id, Term(term), command, refused);
        // Usually Raft accepts the proposal immediately, and no timer is set.
        if clock::timeout(self.request_timeout, append).await.is_err() {
            self.replica.proposals.lost(request_id, Lost::Overdue);
        }
    }
}
