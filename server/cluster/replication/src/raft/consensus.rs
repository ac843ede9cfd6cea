//! The interface of Raft for the rest of the server.

use std::{io, sync::Arc, time::Duration};

use openraft::{errors::ClientWriteError, raft::ClientWriteResult};
use quorate_core::command::Proposal;
use quorate_ids::{MemberId, Term};
use quorate_probe::ProposalStep;
use quorate_runtime::{BoxFuture, task};
use quorate_storage::Storage;

use super::{
    applier::{Applier, Raft},
    checkpointing::Checkpointing,
    config::{ConsensusOptions, config},
    convert,
    divergence::Verdict,
    driver::Driver,
    founding,
    leaders::Leaders,
    log_store::LogStore,
    members::MemberChanges,
    network::{LinkFactory, Network},
    progress::Acknowledged,
    read_index::ReadIndexes,
    service::RaftService,
    state::{self, RaftState},
    status::RaftStatus,
    traffic::{Auditor, Tap, TracedService},
    types::{Callback, EncodedProposal, TypeConfig},
    workarounds,
};
use crate::{leadership::DiskTrouble, peers::Peers, replica::Replica, values::repair};

/// Handle of the running Raft instance. It takes proposals, and has one part for each other job.
#[derive(Clone)]
pub struct Consensus {
    /// The role, the members and the positions of Raft.
    pub status: RaftStatus,
    /// Who leads, and who should.
    pub leaders: Leaders,
    /// What must be applied before a linearizable read.
    pub reads: ReadIndexes,
    /// Lets the simulator check those reads.
    pub auditor: Auditor,
    /// Changes of the members.
    pub members: MemberChanges,
    /// Checkpoints, and purges of the log.
    pub checkpoints: Checkpointing,
    /// The vote and the log of this member.
    pub log: LogStore,
    /// The progress that other members have acknowledged to this one.
    pub acknowledged: Acknowledged,
    /// Whether this member has diverged from its cluster.
    pub verdict: Verdict,
    /// Handles Raft calls from other members.
    pub service: TracedService,
    raft: Raft,
    election_timeout: Duration,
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
    ) -> BoxFuture<'_, io::Result<Self>> {
        Box::pin(async move {
            let (member_id, config) = (options.member_id, Arc::new(config(&options)?));
            let mut log = LogStore::new(storage)?;
            log.align_votes(storage).await?;
            let is_founder = founding::begin(&mut log, &options).await?;
            // The replay may need a repair already.
            task::spawn(repair::run(storage.values.clone(), peers.clone()));
            let applier = Applier::new(replica.clone(), &peers, &log, storage, &options);
            let applier = applier.await?.replay().await?;
            let (snapshots, verdict) = (applier.snapshots.clone(), applier.verdict.clone());
            let applier_failure = applier.failure.clone();
            let network = Network::new(&options, storage, log.clone(), replica, peers, tap);
            let raft = Raft::new(
                member_id,
                config,
                LinkFactory(network.clone()),
                log,
                applier,
            );
            let raft = raft.await.map_err(io::Error::other)?;
            let driver = Driver {
                status: RaftStatus::new(member_id, &raft, applier_failure),
                raft,
                network,
                snapshots,
                verdict,
            };
            let consensus = Self::new(&options, &driver);
            if let Some(saved) = consensus.log.saved_vote() {
                workarounds::forget_leader(&consensus.raft, saved).await;
            }
            if is_founder && !driver.facts().skips_first_election() {
                consensus.leaders.elect().await;
            }
            driver.spawn();
            Ok(consensus)
        })
    }

    fn new(options: &ConsensusOptions, driver: &Driver) -> Self {
        let (raft, status, network) = (&driver.raft, &driver.status, &driver.network);
        let service = RaftService {
            raft: raft.clone(),
            network: network.clone(),
            snapshots: driver.snapshots.clone(),
            verdict: driver.verdict.clone(),
        };
        let auditor = Auditor::new(&network.tap, status.clone());
        Self {
            leaders: Leaders {
                shared: network.machine.clone(),
                raft: raft.clone(),
                raft_status: status.clone(),
            },
            reads: ReadIndexes {
                raft: raft.clone(),
                status: status.clone(),
                network: network.clone(),
                auditor: auditor.clone(),
            },
            auditor,
            members: MemberChanges {
                raft: raft.clone(),
                status: status.clone(),
            },
            checkpoints: Checkpointing {
                raft: raft.clone(),
                status: status.clone(),
                network: network.clone(),
                snapshots: driver.snapshots.clone(),
                catchup_entries: options.catchup_entries,
            },
            log: network.log_store.clone(),
            acknowledged: network.acknowledged.clone(),
            verdict: driver.verdict.clone(),
            service: TracedService::new(service),
            status: status.clone(),
            raft: raft.clone(),
            election_timeout: options.election_timeout,
        }
    }

    /// Id of this member.
    pub fn member_id(&self) -> MemberId {
        self.status.member_id
    }

    /// The configured election timeout.
    pub fn election_timeout(&self) -> Duration {
        self.election_timeout
    }

    /// Returns what is wrong with the disk of this member, if anything. A stall ends with the write.
    pub fn disk_trouble(&self) -> Option<DiskTrouble> {
        DiskTrouble::of(
            self.log.pace().waiting(),
            self.leaders.status().disk_slowness,
        )
    }

    /// How long this member or a majority needs for a sync of the log, whichever is slower.
    pub fn sync_time(&self) -> Duration {
        self.leaders.status().sync
    }

    /// Appends a proposal to the log if this member leads in `term`. There is no notification of
    /// success; the entry is applied like any other. `refused` is called if the entry will not, or
    /// may not, be committed.
    pub async fn propose(
        &self,
        proposal: &Proposal,
        term: Term,
        refused: impl FnOnce(NotAccepted) + Send + 'static,
    ) {
        if self.status.is_stopped() {
            return refused(NotAccepted::NotLeader);
        }
        let request_id = proposal.request_id;
        quorate_probe::proposal(request_id, ProposalStep::Appending { term: term.get() });
        let responder = Callback::new(move |result: ClientWriteResult<TypeConfig>| match result {
            Ok(_) => {}
            Err(ClientWriteError::ForwardToLeader(_)) => {
                quorate_probe::proposal(request_id, ProposalStep::NotAppended { term: term.get() });
                refused(NotAccepted::NotLeader);
            }
            Err(_) => refused(NotAccepted::UnknownOutcome),
        });
        let write = self
            .raft
            .write(EncodedProposal(
                proposal.encode_at(Some(quorate_runtime::clock::wall_ms())),
            ))
            .responder(responder)
            .with_leader(convert::log_id(term, 0).leader_id);
        // An error means that Raft has stopped. The responder is dropped, and the request ends when
        // the server stops.
        let _ = write.await;
    }

    /// Returns the current state of Raft, or `None` if Raft has stopped.
    pub fn state(&self) -> BoxFuture<'_, Option<RaftState>> {
        Box::pin(state::of(&self.raft, &self.status, &self.log))
    }

    /// Stops Raft. The log remains as it is.
    pub fn shutdown(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let Err(error) = self.raft.shutdown().await {
                tracing::error!(
                    code = "raft-failed",
                    member = self.member_id().get(),
                    %error,
                    "Raft did not stop cleanly"
                );
            }
        })
    }
}
