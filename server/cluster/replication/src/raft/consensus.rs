//! The interface of Raft for the rest of the server.

use std::{
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};

use openraft::{
    async_runtime::watch::WatchReceiver as _, errors::ClientWriteError, raft::ClientWriteResult,
};
use quorate_core::{command::Proposal, probe, probe::ProposalStep};
use quorate_ids::{Index, MemberId, Term};
use quorate_runtime::{BoxFuture, task};
use quorate_storage::{Acknowledgements, Checkpoint, Checkpoints, Progress, Storage};

use super::{
    applier::{Applier, Failure, Raft},
    config::{ConsensusOptions, config},
    contact::LeaderContact,
    convert,
    disks::Disks,
    divergence::Verdict,
    election::ElectionTimer,
    failover::Failover,
    founding, heartbeat,
    leadership::{LeaderWatch, Leadership},
    log_store::LogStore,
    network::Network,
    priorities::Priorities,
    progress::Acknowledged,
    purge::Purges,
    reach::Reach,
    retries::Retries,
    service::RaftService,
    snapshot::send::Transfers,
    stalls::{StallWatch, stall_limit},
    traffic::{Tap, TracedService},
    types::{Callback, EncodedProposal, TypeConfig},
};
use crate::{peers::Peers, replica::Replica, values::repair};

/// Handle of the running Raft instance.
#[derive(Clone)]
pub struct Consensus {
    pub(super) raft: Raft,
    member_id: MemberId,
    election_timeout: Duration,
    /// See [`ConsensusOptions::catchup_entries`].
    pub(super) catchup_entries: u64,
    pub(super) service: RaftService,
    traced_service: TracedService,
    pub(super) checkpoints: Checkpoints,
    pub(super) purges: Purges,
    pub(super) retries: Retries,
    applier_failure: Failure,
    pub(super) leaders: LeaderWatch,
    pub(super) log_store: LogStore,
    pub(super) disks: Disks,
    pub(super) reach: Reach,
    pub(super) priorities: Priorities,
    pub(super) verdict: Verdict,
    pub(super) tap: Tap,
    /// The last term in which this member has started to transfer its leadership.
    pub(super) transferred_term: Arc<AtomicU64>,
}

/// Why a proposal was not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotAccepted {
    /// This member is not the leader. The proposal is in no log.
    NotLeader,
    /// The entry was in this leader's log when the leader was replaced. Another leader may still
    /// commit it.
    UnknownOutcome,
}

impl Consensus {
    /// Starts Raft with the recovered data. `replica` must have been restored from the newest
    /// checkpoint; later entries are replayed before this returns or soon after. `tap` observes
    /// messages.
    ///
    /// # Errors
    /// The log or the checkpoint is inconsistent, or openraft refuses its configuration. If the member
    /// has diverged, the error contains the [`Divergence`](super::Divergence).
    pub fn start(
        options: ConsensusOptions,
        storage: &Storage,
        replica: Arc<Replica>,
        peers: Arc<Peers>,
        tap: Tap,
    ) -> BoxFuture<'_, std::io::Result<Self>> {
        Box::pin(async move {
            let member_id = options.member_id;
            let config = Arc::new(config(&options)?);
            let mut log_store = LogStore::new(storage)?;
            log_store.align_votes(storage).await?;
            let is_founder = founding::begin(&mut log_store, &options).await?;
            // The replay may need a repair already.
            task::spawn(repair::run(storage.values.clone(), peers.clone()));
            let applier = Applier::new(replica.clone(), &peers, &log_store, storage, &options);
            let applier = applier.await?.replay().await?;
            let (snapshots, verdict) = (applier.snapshots.clone(), applier.verdict.clone());
            let network = Network {
                peers: peers.clone(),
                replica,
                disks: Disks::default(),
                reach: Reach::default(),
                priorities: Priorities::new(&options),
                acknowledged: Acknowledged::shown_by(log_store.saved_vote()),
                log_store: log_store.clone(),
                transfers: Transfers::new(storage.state_files()),
                tap,
                purges: Purges::default(),
                retries: Retries::new(stall_limit(options.election_timeout)),
                stalls: StallWatch::default(),
            };
            let applier_failure = applier.failure.clone();
            let raft = Raft::new(member_id, config, network.clone(), log_store, applier);
            let raft = raft.await.map_err(std::io::Error::other)?;
            // No follower starts an election earlier than this.
            let contact = LeaderContact::new(options.election_timeout);
            let leaders = LeaderWatch::new(member_id, &raft, contact.clone());
            let service =
                RaftService::new(raft.clone(), network.clone(), snapshots, contact, verdict);
            let (tap, metrics) = (network.tap, peers.metrics().clone());
            let consensus = Self {
                member_id,
                election_timeout: options.election_timeout,
                catchup_entries: options.catchup_entries,
                traced_service: TracedService::new(service.clone(), tap.clone(), metrics),
                verdict: service.verdict.clone(),
                service,
                checkpoints: storage.checkpoints.clone(),
                applier_failure,
                leaders,
                log_store: network.log_store,
                disks: network.disks,
                purges: network.purges,
                retries: network.retries,
                reach: network.reach,
                priorities: network.priorities,
                tap,
                raft,
                transferred_term: Arc::default(),
            };
            consensus.forget_leader().await;
            consensus.spawn_tasks(options.heartbeat_interval, peers.clone());
            if is_founder && !consensus.skips_first_election(&peers) {
                let _ = consensus.raft.trigger().elect(false).await;
            }
            Ok(consensus)
        })
    }

    /// Starts the tasks that run until Raft stops.
    fn spawn_tasks(&self, heartbeat_interval: Duration, peers: Arc<Peers>) {
        task::spawn(self.leaders.clone().run());
        task::spawn(heartbeat::send(self.clone(), heartbeat_interval));
        task::spawn(ElectionTimer::new(self.clone(), peers.clone()).run());
        task::spawn(self.clone().compare_disks());
        task::spawn(self.clone().check_quorum());
        task::spawn(self.clone().watch_stalls(peers.inflow().clone()));
        task::spawn(self.clone().try_leader(peers.clone()));
        let failover = Failover {
            consensus: self.clone(),
            contact: self.service.contact.clone(),
            peers,
        };
        task::spawn(failover.run());
    }

    /// Id of this member.
    pub fn member_id(&self) -> MemberId {
        self.member_id
    }

    /// The configured election timeout.
    pub fn election_timeout(&self) -> Duration {
        self.election_timeout
    }

    /// Handles Raft calls from other members.
    pub fn service(&self) -> &TracedService {
        &self.traced_service
    }

    /// Returns the current term and its leader. A leader counts as lost if it had no contact with
    /// this member, or with a majority if this member leads, for so long that an election is due, or if
    /// its process is gone.
    pub fn leadership(&self) -> Leadership {
        self.leaders.leadership()
    }

    /// Whether a leader has sent a message within the last election timeout. It may be gone or replaced.
    pub fn has_just_heard_leader(&self) -> bool {
        self.service.contact.is_recent()
    }

    /// Number of times that this member has seen a new leader, or the same one again after it was
    /// lost.
    pub fn leader_changes(&self) -> u64 {
        self.leaders.seen.get()
    }

    /// How long ago the latest of these changes were, newest first. The first leader does not count.
    pub fn election_ages(&self) -> Vec<Duration> {
        self.leaders.election_ages()
    }

    /// Waits until there is a leader.
    pub async fn wait_for_leader(&self) {
        self.leaders.until(|now| now.leader.is_some()).await;
    }

    /// Waits until the leadership differs from `known`, and returns it.
    pub async fn next_leadership(&self, known: Leadership) -> Leadership {
        self.leaders.until(|now| now != known).await
    }

    /// Waits until this member has this leader.
    pub async fn wait_until_led_by(&self, leader: MemberId) {
        self.leaders.until(|now| now.leader == Some(leader)).await;
    }

    /// Waits for an answer from `leader`. Returns `None` as soon as `leader` is no longer the
    /// current leader, so that the next one can be asked without waiting for a timeout.
    pub async fn while_led_by<T>(
        &self,
        leader: MemberId,
        answer: impl Future<Output = T>,
    ) -> Option<T> {
        tokio::select! {
            biased;
            answer = answer => Some(answer),
            _ = self.leaders.until(|now| now.leader != Some(leader)) => None,
        }
    }

    /// Returns the term in which this member leads.
    pub fn leading_term(&self) -> Option<Term> {
        self.leaders.leading_term()
    }

    /// Returns the term in which this member leads, if it is the only voter. It needs no
    /// confirmation, because no other member can become leader unless this one adds it to the
    /// cluster.
    pub fn sole_voter_term(&self) -> Option<Term> {
        self.leaders.sole_voter_term()
    }

    /// Returns the term in which this member leads, if there is no other member, not even a learner.
    /// Also returns the log index of the last change of the members. Earlier entries may have been
    /// applied by members that were removed.
    pub fn sole_member_term(&self) -> Option<(Term, Index)> {
        self.leaders.sole_member_term()
    }

    /// Starts an election at once if this member is the only voter, since no other leader can
    /// exist. Call this after startup.
    pub fn elect_if_sole_voter(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if self.leaders.is_alone() && self.leading_term().is_none() {
                self.elect().await;
            }
        })
    }

    /// Starts an election without waiting for the election timeout.
    pub fn elect(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let _ = self.raft.trigger().elect(false).await;
        })
    }

    /// Returns the highest log index that is known to be committed.
    pub fn committed_index(&self) -> Index {
        let metrics = self.leaders.data_metrics.borrow_watched();
        metrics
            .local_committed
            .as_ref()
            .map_or(Index(0), convert::entry_index)
    }

    /// Appends a proposal to the log if this member leads in `term`. There is no notification of
    /// success; the entry is applied like any other. `refused` is called if the entry will not, or
    /// may not, be committed. `wall_ms` is from [`Replica::wall_ms`].
    pub async fn propose(
        &self,
        proposal: &Proposal,
        wall_ms: Option<u64>,
        term: Term,
        refused: impl FnOnce(NotAccepted) + Send + 'static,
    ) {
        if self.leaders.is_stopped() {
            return refused(NotAccepted::NotLeader);
        }
        let request_id = proposal.request_id;
        probe::proposal(request_id, ProposalStep::Appending { term: term.get() });
        let responder = Callback::new(move |result: ClientWriteResult<TypeConfig>| match result {
            Ok(_) => {}
            Err(ClientWriteError::ForwardToLeader(_)) => {
                probe::proposal(request_id, ProposalStep::NotAppended { term: term.get() });
                refused(NotAccepted::NotLeader);
            }
            Err(_) => refused(NotAccepted::UnknownOutcome),
        });
        let write = self
            .raft
            .write(EncodedProposal(proposal.encode_at(wall_ms)))
            .responder(responder)
            .with_leader(convert::log_id(term, 0).leader_id);
        // An error means that Raft has stopped. The responder is dropped, and the request ends when
        // the server stops.
        let _ = write.await;
    }

    /// Starts writing a checkpoint in the background.
    pub fn checkpoint(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let _ = self.raft.trigger().snapshot().await;
        })
    }

    /// Whether one of the kept checkpoints is being sent to another member, or was until recently. Nothing is held
    /// back for an older one, or on a full disk.
    pub fn is_sending_checkpoint(&self) -> bool {
        self.service.transfers.going_on() >= Some(self.oldest_checkpoint_in_use())
            && !self.checkpoints.space().is_out()
    }

    /// Returns the oldest checkpoint that is kept.
    pub fn oldest_checkpoint(&self) -> Option<Checkpoint> {
        self.checkpoints.oldest()
    }

    /// Returns the log index of that checkpoint; [`Index::MAX`] if there is none.
    pub fn oldest_checkpoint_in_use(&self) -> Index {
        self.oldest_checkpoint()
            .map_or(Index::MAX, |it| it.position.entry_index())
    }

    /// Removes the older checkpoint if the newer one has all applied entries, so that there cannot be
    /// a further one.
    pub fn retire_older_checkpoint(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let applied = self.leaders.data_metrics.borrow_watched().last_applied;
            let latest = self.checkpoints.latest().map(|it| it.position);
            if latest == applied.as_ref().map(convert::log_position) {
                self.checkpoints.retire_older().await;
            }
        })
    }

    /// Whether a checkpoint that another member needs was found damaged, or in an older format, since the
    /// last call.
    pub fn take_damaged_checkpoint(&self) -> bool {
        self.service.transfers.take_damaged()
    }

    /// Removes the partial file of an interrupted snapshot transfer once later entries are
    /// committed.
    pub fn remove_partial_snapshot(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let committed = self.committed_index();
            self.service.snapshots.forget_up_to(committed.get()).await;
        })
    }

    /// Returns the error that has stopped Raft, if any.
    pub fn failure(&self) -> Option<String> {
        let reported = self.leaders.failure()?;
        Some(self.applier_failure.explain(reported))
    }

    /// Returns the progress of this member. It is never less than what this member has
    /// acknowledged, unless its data directory was reset to an earlier state.
    pub fn progress(&self) -> Progress {
        self.log_store.progress()
    }

    /// Returns the progress of a member with the data in `storage`.
    ///
    /// # Errors
    /// The saved vote cannot be read.
    pub fn stored_progress(storage: &Storage) -> std::io::Result<Progress> {
        LogStore::new(storage).map(|log_store| log_store.progress())
    }

    /// Whether the copy of the vote is newer than the one in the log. The log is written first, so it has
    /// then lost its end.
    pub fn has_lost_vote(storage: &Storage) -> bool {
        let lost = LogStore::new(storage).and_then(|log_store| log_store.lost_vote(storage));
        matches!(lost, Ok(Some(_)))
    }

    /// Returns the progress that another member has acknowledged to this one.
    pub fn acknowledged_by(&self, member_id: MemberId) -> Progress {
        self.service.acknowledged.by(member_id)
    }

    /// Returns the progress that all other members have acknowledged to this one.
    pub fn acknowledged(&self) -> Acknowledgements {
        self.service.acknowledged.all()
    }

    /// Adds the progress that others have acknowledged to earlier processes of this member.
    pub fn recall(&self, acknowledged: &Acknowledgements) {
        for (&member_id, &progress) in acknowledged {
            self.service.acknowledged.note(member_id, progress);
        }
    }

    /// Whether this member has ever had a leader or been one. If not, its log contains at most the
    /// initial entry of a founding member.
    pub fn has_had_leader(&self) -> bool {
        let last = self.log_store.progress().last;
        last.is_some_and(|last| last.index > 0)
    }

    /// Stops Raft. The log remains as it is.
    pub fn shutdown(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let Err(error) = self.raft.shutdown().await {
                tracing::error!(
                    code = "raft-failed",
                    member = self.member_id.get(),
                    %error,
                    "Raft did not stop cleanly"
                );
            }
        })
    }
}
