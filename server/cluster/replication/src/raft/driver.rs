//! The task that drives the [leadership machine](crate::leadership): it passes in facts and the time, carries out the
//! actions, and publishes the status.

use std::sync::Arc;

use futures_util::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_runtime::{BoxFuture, clock, task};

use super::{
    applier::Raft,
    convert,
    divergence::Verdict,
    network::Network,
    probes,
    snapshot::receive::Receiver,
    status::{RaftStatus, led_term},
    types::Vote,
    workarounds,
};
use crate::leadership::{
    Action, DiskFacts, Event, Facts, Leader, Leadership, ProbeResult, Replication,
};

pub(super) struct Driver {
    pub(super) raft: Raft,
    pub(super) status: RaftStatus,
    pub(super) network: Arc<Network>,
    pub(super) snapshots: Receiver,
    pub(super) verdict: Verdict,
}

/// The actions that have not ended. They run side by side, so a heartbeat waits neither for a probe nor for a vote.
#[derive(Default)]
struct Running {
    actions: Vec<Action>,
    futures: FuturesUnordered<BoxFuture<'static, (Action, Option<ProbeResult>)>>,
}

impl Driver {
    /// Publishes the first status, and starts the task.
    pub(super) fn spawn(self) {
        let mut running = Running::default();
        self.step(None, &mut running);
        task::spawn(self.run(running));
    }

    /// Runs until Raft stops.
    async fn run(mut self, mut running: Running) {
        let shared = self.network.machine.clone();
        while !self.status.is_stopped() {
            let mut result = None;
            let (deadline, awaits_progress) = {
                let machine = shared.lock();
                (machine.next_deadline(), machine.awaits_progress())
            };
            let is_settled = self.is_settled_follower();
            tokio::select! {
                biased;
                Some((action, ended)) = running.futures.next() => {
                    running.actions.retain(|it| *it != action);
                    result = ended;
                }
                changed = self.status.server.changed(), if !is_settled => {
                    if changed.is_err() {
                        break;
                    }
                }
                () = self.network.log_store.voting().begun() => {}
                () = shared.wake.notified() => {}
                _ = self.status.data.changed(), if awaits_progress => {}
                () = clock::sleep_until(deadline) => {}
            }
            self.step(result, &mut running);
        }
        let mut last = shared.lock().status();
        last.leadership.leader = None;
        shared.publish(last);
    }

    /// On a follower, Raft's report of its role changes with each write, so the driver does not watch it. A new term or
    /// leader begins with the save of a vote, which wakes the driver.
    fn is_settled_follower(&self) -> bool {
        let log = &self.network.log_store;
        let is_voting = log.voting().get().pending > 0;
        let published = self.network.machine.status().leadership;
        let follows = |vote: Vote| {
            let leader = Some(vote.leader_id.voted_for).filter(|id| *id != self.status.member_id);
            let term = convert::term_of_vote(&vote);
            vote.committed && leader.is_some() && published == Leadership { term, leader }
        };
        !is_voting && log.saved_vote().is_some_and(follows)
    }

    fn step(&self, result: Option<ProbeResult>, running: &mut Running) {
        let observed = Event::Observed(Box::new(self.facts()));
        let events = [Some(observed), result.map(Event::Probed), Some(Event::Tick)];
        let mut machine = self.network.machine.lock();
        let events = events.into_iter().flatten();
        let actions = events.flat_map(|event| machine.handle(clock::now(), event));
        let (actions, status) = (actions.collect::<Vec<_>>(), machine.status());
        drop(machine);
        self.network.machine.publish(status);
        for action in actions {
            self.start(action, running);
        }
    }

    /// Starts an action, unless the same one still runs, as it does while Raft waits for the disk. Calls to Raft fail
    /// only if it has stopped.
    fn start(&self, action: Action, running: &mut Running) {
        if running.actions.contains(&action) {
            return;
        }
        let (raft, network, started) = (self.raft.clone(), self.network.clone(), action.clone());
        let future = async move {
            match action {
                Action::Heartbeat => drop(raft.trigger().heartbeat().await),
                Action::Campaign => drop(raft.trigger().elect(true).await),
                Action::CampaignEarly(leader) => {
                    workarounds::campaign_despite(&raft, leader, network.peers.member_id()).await;
                }
                Action::Resign(term) => workarounds::resign(&raft, term).await,
                Action::Transfer(hand_over) => network.machine.offer(hand_over),
                Action::Log(notice) => notice.log(),
                Action::Probe(probe) => return Some(probes::ask(&network, probe).await),
            }
            None
        };
        running.actions.push(started.clone());
        (running.futures).push(future.map(|result| (started, result)).boxed());
    }

    pub(super) fn facts(&self) -> Facts {
        let (status, log, peers) = (&self.status, &self.network.log_store, &self.network.peers);
        let (vote, leader, leads) = {
            let metrics = status.server.borrow_watched();
            (
                metrics.vote,
                metrics.current_leader,
                led_term(&metrics).is_some(),
            )
        };
        let (term, id) = (convert::term_of_vote(&vote), vote.leader_id.voted_for);
        let (saved, own_id, now) = (log.saved_vote(), peers.member_id(), clock::now());
        let (voters, silences) = (status.voters(), status.silences());
        let members = voters.iter().chain(silences.keys()).filter(|_| leads);
        let replication = members.map(|id| {
            let silence = silences.get(id);
            let replication = Replication {
                stored: status.replicated(*id),
                acknowledged_at: silence.map(|silence| now - *silence),
                failed_at: silence.and_then(|_| peers.metrics().of(*id).failed_at()),
            };
            (*id, replication)
        });
        Facts {
            term,
            leader,
            followed: (vote.committed && id != own_id).then_some(Leader { term, id }),
            leads,
            replication: replication.collect(),
            voters,
            saved_term: log.saved_term(),
            is_candidate: saved.is_some_and(|it| !it.committed && it.leader_id.voted_for == own_id),
            votes: log.voting().get(),
            last: log.progress().last,
            committed: status.committed_index(),
            applied: self.network.replica.applied_index.get(),
            is_computing: self.network.replica.is_computing(),
            quorum_acknowledged_at: status.quorum_silence().map(|silence| now - silence),
            has_had_leader: log.has_had_leader(),
            has_diverged: self.verdict.is_reached(),
            awaits_first_call: peers.awaits_first_call(),
            inflow_bytes: peers.inflow().bytes(),
            disk: DiskFacts {
                sync: log.pace().sync_time(DiskFacts::INTERVAL),
                waiting: log.pace().waiting(),
                slowest: log.pace().slowest(),
                is_full: log.checkpoints.space().is_out(),
                failed_snapshots: self.snapshots.failures(),
            },
        }
    }
}
