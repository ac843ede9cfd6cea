//! Compares the keys of all members, and raises the CORRUPT alarm if they differ.
//!
//! Members that have applied the same log have the same keys. A difference means that one of them
//! has a fault in its memory, on its disk or in its software.

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use quorate_core::{
    Command, StateMachine,
    alarm::{Alarm, AlarmAction, AlarmKind},
    auth::Author,
    members::majority,
    response::HashKv,
};
use quorate_ids::MemberId;
use quorate_proto::peer::HashKvRequest;
use quorate_replication::{peers::Peers, raft::Consensus, replica::Replica};
use quorate_runtime::{Signal, clock, task};

use crate::{Node, NodeError, Setup, proposals::Proposer, reads::Reads};

/// How long a member waits for the hash of another one. Computing it takes about a second for a
/// million keys.
const HASH_TIMEOUT: Duration = Duration::from_secs(60);

/// Stands for the whole cluster in an alarm, if it is unknown which members are wrong.
pub(super) const ALL_MEMBERS: MemberId = MemberId(0);

/// Compares the keys of the members.
pub(crate) struct CorruptionCheck {
    replica: Arc<Replica>,
    consensus: Consensus,
    peers: Arc<Peers>,
    proposer: Arc<Proposer>,
    reads: Arc<Reads>,
    stopping: Signal,
}

impl CorruptionCheck {
    /// Starts the regular comparison, if it is enabled.
    pub(crate) fn start(setup: &Setup, proposer: Arc<Proposer>, reads: Arc<Reads>) -> Arc<Self> {
        let check = Arc::new(Self {
            replica: setup.replica.clone(),
            consensus: setup.consensus.clone(),
            peers: setup.peers.clone(),
            proposer,
            reads,
            stopping: setup.stopping.clone(),
        });
        if let Some(interval) = setup.options.corruption_check_interval {
            task::spawn(check.clone().run(interval));
        }
        check
    }

    /// Compares all members regularly, while this one leads.
    async fn run(self: Arc<Self>, interval: Duration) {
        while !self.stopping.is_raised() {
            clock::sleep(interval).await;
            if self.consensus.status.leading_term().is_some() {
                self.compare_all().await;
            }
        }
    }

    /// Compares all members, and raises the alarm for those that differ from the majority.
    async fn compare_all(&self) {
        let Ok(hashes) = self.hashes().await else {
            return;
        };
        let member_count = self.peers.ids().len();
        for member_id in corrupt_members(&hashes, member_count) {
            self.raise_alarm(member_id, "the keys of the members differ")
                .await;
        }
    }

    /// Returns a member whose keys differ from those of this one.
    pub(crate) async fn find_difference(&self) -> Result<Option<MemberId>, NodeError> {
        let hashes = self.hashes().await?;
        let own = hashes.first().map(|(_, hash)| *hash);
        let other = hashes.iter().find(|(_, hash)| Some(*hash) != own);
        Ok(other.map(|(member_id, _)| *member_id))
    }

    /// Returns the hash of this member's keys, followed by those of the other members at the same
    /// revision. Omits members that do not answer, or have compacted up to another revision.
    async fn hashes(&self) -> Result<Vec<(MemberId, u32)>, NodeError> {
        let own_id = self.consensus.member_id();
        let own = self.hash(0).await?;
        let request = HashKvRequest {
            revision: own.revision,
        };
        let ask = |id: MemberId| async move {
            let mut rpc = self.peers.get(id)?.rpc();
            let answer = clock::timeout(HASH_TIMEOUT, rpc.hash_kv(request)).await;
            let other = answer.ok()?.ok()?.into_inner();
            let is_comparable = other.compact_revision == own.compact_revision;
            is_comparable.then_some((id, other.hash))
        };
        let others = self.peers.ids().into_iter().filter(|id| *id != own_id);
        let others = join_all(others.map(ask)).await;
        Ok([(own_id, own.hash)]
            .into_iter()
            .chain(others.into_iter().flatten())
            .collect())
    }

    /// Computes the hash of this member's keys at a revision that any member has acknowledged. 0 means
    /// the newest one. A member that still lacks the revision after a barrier has other data than the
    /// caller. It answers with the hash of what it has, because the caller would ignore an error.
    pub(crate) async fn hash(&self, revision: i64) -> Result<HashKv, NodeError> {
        self.reads.barrier().await?;
        let view = self.replica.view().await;
        let revision = revision.min(view.revision());
        let hash = task::run_blocking(move || view.hash_kv(revision)).await;
        Ok(hash?)
    }

    /// Logs the problem and raises the alarm, unless it is raised already.
    pub(super) async fn raise_alarm(&self, member_id: MemberId, problem: &str) {
        let alarm = Alarm {
            kind: AlarmKind::Corrupt,
            member_id: member_id.get(),
        };
        let is_raised = |state: &StateMachine| state.alarms().any(|raised| raised == alarm);
        if self.replica.with_state(is_raised) {
            return;
        }
        let member = format!("{member_id:x}");
        tracing::error!(
            code = "hash-mismatch",
            member,
            "found hash mismatch: {problem}"
        );
        let action = AlarmAction::Activate;
        let command = Command::Alarm { action, alarm };
        match self.proposer.propose(&Author::Member, &command).await {
            Ok(_) => tracing::error!(
                code = "corrupt-alarm",
                "CORRUPT alarm raised: writes are refused"
            ),
            Err(error) => tracing::error!(
                code = "corrupt-alarm",
                %error,
                "cannot raise the CORRUPT alarm"
            ),
        }
    }
}

impl Node {
    /// Returns a member whose keys differ from those of this one. Omits members that do not answer.
    ///
    /// # Errors
    /// See [`Node::read_barrier`].
    pub async fn find_difference(&self) -> Result<Option<MemberId>, NodeError> {
        self.corruption_check.find_difference().await
    }
}

/// Returns the members whose hashes differ from that of the majority of all members. If there is no
/// such majority, it is unknown which ones are wrong.
fn corrupt_members(hashes: &[(MemberId, u32)], member_count: usize) -> Vec<MemberId> {
    let count = |hash| hashes.iter().filter(|(_, other)| *other == hash).count();
    if hashes.iter().all(|(_, hash)| count(*hash) == hashes.len()) {
        return Vec::new();
    }
    let mut all = hashes.iter();
    let Some((_, right)) = all.find(|(_, hash)| count(*hash) >= majority(member_count)) else {
        return vec![ALL_MEMBERS];
    };
    let wrong = hashes.iter().filter(|(_, hash)| hash != right);
    wrong.map(|(member_id, _)| *member_id).collect()
}

#[cfg(test)]
mod tests;
