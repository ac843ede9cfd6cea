//! Opens the data directory, and repairs it if the log or the checkpoint that it needs is damaged
//! (compare Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018).
//!
//! The member must get back all entries that it has acknowledged, even uncommitted ones: its leader may
//! still count them. Until then it does not start Raft, so it counts for no election, commit or read.
//!
//! 1. It asks a peer to commit a new entry. That takes a leader and a majority without this member. No
//!    later leader existed before, so each entry that was acknowledged comes before the new one in
//!    this log, or can never be committed.
//! 2. It fetches a checkpoint that contains the new entry, and the values that it lacks. If the others were rolled
//!    back and lack entries that this member has committed, it stops with a divergence error instead.
//! 3. It records that it is repairing, sets the log aside, and begins a new one with the copy of its
//!    vote. A start that finds the record completes this step without the others.
//!
//! Until the third step, the member keeps all data that it can still read. Without the copy of the vote, or without a
//! majority, the start fails with their error.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::future::{join_all, select_all};
use quorate_core::StateMachine;
use quorate_ids::{Index, MemberId};
use quorate_node::Node;
use quorate_probe::probe;
use quorate_proto::peer;
use quorate_replication::{
    peers::PeerClient,
    raft::{Fetched, Fetcher, stored},
};
use quorate_runtime::{clock, task};
use quorate_storage::{
    DAMAGED_PREFIX, Log, LogOptions, OnFatal, Storage, StorageError, ValueOptions,
};
use tonic::{Code, Status};

use super::{Admission, AdmissionError, acknowledged, answers::attributes};

/// How long a member waits for a majority, in election timeouts, and at least. After a power failure,
/// the others are starting, too.
const PATIENCE_ELECTIONS: u32 = 10;
const PATIENCE_MIN: Duration = Duration::from_secs(10);

/// Time limit for the answer of a peer that commits an entry, in election timeouts.
const PREPARE_ELECTIONS: u32 = 3;

/// Pause before the next peer is asked, and the longer one after a transfer has failed.
const ASK_INTERVAL: Duration = Duration::from_millis(100);
const TRANSFER_INTERVAL: Duration = Duration::from_secs(1);

/// How often a running member compares its peers with those in its directory, and how long it waits
/// after it could not store them.
const PEERS_INTERVAL: Duration = Duration::from_millis(500);
const PEERS_RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// How a data directory is opened.
pub struct Opening {
    /// Settings of the log.
    pub log: LogOptions,
    /// Settings of the large values.
    pub values: ValueOptions,
    /// Called if the log cannot be written.
    pub on_fatal: OnFatal,
    /// Time without a leader before an election.
    pub election_timeout: Duration,
    /// Whether the operator wants to go on without the other members.
    pub is_forced: bool,
}

/// Why a data directory was not opened.
pub enum OpenError {
    /// It cannot be read or written.
    Storage(StorageError),
    /// The member must not take part with it.
    Refused(AdmissionError),
    /// The damage, and the last error of a peer.
    NotRepaired(StorageError, String),
}

impl From<StorageError> for OpenError {
    fn from(error: StorageError) -> Self {
        Self::Storage(error)
    }
}

impl Admission {
    /// Opens the data directory. Must be called after the member was admitted.
    pub async fn open(&self, opening: &Opening) -> Result<Storage, OpenError> {
        let storage = match self.open_files(opening).await {
            Ok(storage) => match self.find_lost_end(opening, &storage).await? {
                None => storage,
                Some(damage) => {
                    // The log is replaced, so its end does not matter.
                    let _ = storage.log.close().await;
                    drop(storage);
                    if !self.is_repairable(opening).await? {
                        return Err(damage.into());
                    }
                    self.repair(opening, damage).await?
                }
            },
            Err(damage) if damage.is_damage() && self.is_repairable(opening).await? => {
                self.repair(opening, damage).await?
            }
            Err(error) => return Err(error.into()),
        };
        Ok(storage)
    }

    async fn open_files(&self, opening: &Opening) -> Result<Storage, StorageError> {
        let mut directory = self.directory.lock().await;
        let (log, on_fatal) = (opening.log.clone(), opening.on_fatal.clone());
        directory.open(log, opening.values, on_fatal).await
    }

    async fn is_repairable(&self, opening: &Opening) -> Result<bool, StorageError> {
        Ok(!opening.is_forced && self.directory.lock().await.is_repairable().await?)
    }

    /// Returns clients for the peers in the identity file.
    async fn helpers(&self) -> Vec<PeerClient> {
        let directory = self.directory.lock().await;
        let urls = directory.identity().peers.values();
        urls.map(|urls| self.peers.dial("", urls)).collect()
    }

    /// Returns an error if a log that could be opened has lost its end, and records that.
    async fn find_lost_end(
        &self,
        opening: &Opening,
        storage: &Storage,
    ) -> Result<Option<StorageError>, StorageError> {
        let is_recorded = self.directory.lock().await.has_lost_end();
        let is_lost = is_recorded
            || self.is_repairable(opening).await?
                && (stored::has_lost_vote(storage)
                    || self.has_cut_acknowledged(storage, opening).await);
        if !is_lost {
            return Ok(None);
        }
        if opening.is_forced {
            tracing::warn!(
                code = "force-drops-log-end",
                "--force-new-cluster: going on without the end of the log, which may have had \
                 acknowledged writes; if anything is left of it, it is in the files named {DAMAGED_PREFIX}*"
            );
            return Ok(None);
        }
        let mut directory = self.directory.lock().await;
        directory.record_loss().await?;
        Ok(Some(directory.lost_end()))
    }

    /// After a power failure, damage to the last batch can look like an interrupted write. A peer may still
    /// have its acknowledgement.
    async fn has_cut_acknowledged(&self, storage: &Storage, opening: &Opening) -> bool {
        let (Some(_), Ok(found)) = (&storage.recovered.cut, stored::progress(storage)) else {
            return false;
        };
        let ask = |helper: PeerClient| async move {
            let mut rpc = helper.rpc();
            let answer = rpc.introduce(self.introduction.clone());
            let answer = clock::timeout(opening.election_timeout / 2, answer).await;
            Some(acknowledged(answer.ok()?.ok()?.get_ref()))
        };
        let answers = join_all(self.helpers().await.into_iter().map(ask)).await;
        // With a later term, the copy of the vote is outdated, too. The member is then refused.
        let most = answers.into_iter().flatten().max();
        most.is_some_and(|most| most.term == found.term && most > found)
    }

    async fn repair(&self, opening: &Opening, damage: StorageError) -> Result<Storage, OpenError> {
        tracing::error!(
            code = "data-damaged",
            damage = damage.to_string().split("; ").next(),
            "the data is damaged; getting it from the other members; check the disk"
        );
        let committed = self.directory.lock().await.last_committed().await?;
        let fetcher = Fetcher::new(self.state_files(opening.values).await?, committed);
        match self.fetch(&fetcher, opening.election_timeout).await {
            Ok(Fetched::Stored) => drop(fetcher),
            Ok(Fetched::Diverged(divergence)) => {
                return Err(OpenError::Refused(self.record_divergence(divergence).await));
            }
            Err(status) => {
                self.check_not_removed().map_err(OpenError::Refused)?;
                return Err(OpenError::NotRepaired(damage, status.message().to_owned()));
            }
        }
        probe!(RepairFetched);
        self.directory.lock().await.begin_repair().await?;
        let storage = self.open_files(opening).await?;
        tracing::info!("the data is repaired; files named {DAMAGED_PREFIX}* can be removed");
        Ok(storage)
    }

    /// Asks the peers in turn, until one has sent the checkpoint, or none has been able to for a while.
    async fn fetch(
        &self,
        fetcher: &Fetcher,
        election_timeout: Duration,
    ) -> Result<Fetched, Status> {
        let patience = PATIENCE_MIN.max(PATIENCE_ELECTIONS * election_timeout);
        let helpers = self.helpers().await;
        // The time for a slow name server must not use up the patience.
        if !helpers.is_empty() {
            select_all(helpers.iter().map(|it| Box::pin(it.clone().dialed()))).await;
        }
        let (mut index, mut helped_at) = (0, clock::now());
        let mut errors = BTreeMap::new();
        for (at, helper) in helpers.iter().enumerate().cycle() {
            let mut rpc = helper.rpc();
            let prepared = rpc.prepare_repair(peer::RepairRequest { index });
            let prepared = clock::timeout(PREPARE_ELECTIONS * election_timeout, prepared).await;
            let silent = |_| Err(Status::deadline_exceeded("no answer in time"));
            match prepared.unwrap_or_else(silent) {
                Ok(answer) => {
                    index = answer.get_ref().index;
                    match fetcher.fetch(helper, Index(index)).await {
                        Ok(fetched) => return Ok(fetched),
                        Err(status) if status.code() == Code::FailedPrecondition => {}
                        Err(status) => {
                            let error = status.message();
                            tracing::info!(error, "cannot get the data for the repair; retrying");
                            clock::sleep(TRANSFER_INTERVAL).await;
                        }
                    }
                    helped_at = clock::now();
                }
                Err(status) => {
                    self.peers.failed(&status);
                    errors.insert(at, helper.describe(status.message()));
                    if helped_at.elapsed() > patience || self.peers.removed().is_raised() {
                        return Err(Status::new(
                            status.code(),
                            Vec::from_iter(errors.into_values()).join("; "),
                        ));
                    }
                }
            }
            clock::sleep(ASK_INTERVAL).await;
        }
        Err(Status::not_found("no peer is known"))
    }

    /// Answers a member whose log is damaged.
    pub async fn prepare_repair(
        node: &Node,
        request: peer::RepairRequest,
    ) -> Result<peer::RepairResponse, Status> {
        let mut index = Index(request.index);
        if index == Index(0) {
            // No member has the ID 0, so this entry changes nothing. The caller's attributes may be those of a copy.
            let nobody = attributes(peer::IntroduceRequest::default());
            let committed = node.propose_attributes(nobody).await;
            committed.map_err(|error| Status::unavailable(error.to_string()))?;
            index = node.status().applied_index;
        }
        if node.status().applied_index < index {
            return Err(Status::unavailable("a member has not caught up"));
        }
        node.start_checkpoint_for(index).await;
        Ok(peer::RepairResponse { index: index.get() })
    }

    /// Stores what a repair needs, and keeps it up to date.
    pub fn keep_repairable(self: &Arc<Self>, node: &Arc<Node>, log: &Log) {
        task::spawn(self.clone().store_peers(node.clone(), log.clone()));
    }

    async fn store_peers(self: Arc<Self>, node: Arc<Node>, log: Log) {
        let mut stored = None;
        while !node.is_stopping() {
            let wanted = node.with_state(|state| peer_urls(state, node.member_id()));
            if let Some(peers) = wanted.filter(|peers| stored.as_ref() != Some(peers)) {
                let store = async {
                    log.copy_vote().await?;
                    let mut directory = self.directory.lock().await;
                    std::io::Result::Ok(directory.record_peers(peers.clone()).await?)
                };
                match store.await {
                    Ok(()) => stored = Some(peers),
                    // The log of the storage reports the problem with the disk.
                    Err(error) => {
                        tracing::debug!(%error, "cannot store what a repair needs yet");
                        clock::sleep(PEERS_RETRY_INTERVAL).await;
                    }
                }
            }
            clock::sleep(PEERS_INTERVAL).await;
        }
    }
}

/// Returns the URLs of each other member, if this member has received the list. It then has a vote to copy.
fn peer_urls(state: &StateMachine, own_id: MemberId) -> Option<BTreeMap<MemberId, Vec<String>>> {
    let others = state
        .members()
        .iter()
        .filter(|member| member.id != own_id.get());
    let urls = others.map(|member| (MemberId(member.id), member.peer_urls.clone()));
    (!state.members().is_empty()).then(|| urls.collect())
}
