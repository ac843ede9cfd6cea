//! Finds out who is wrong when the running hashes of two members differ.
//!
//! The leader sends its hash with its append requests. A member that finds a difference asks all voters for
//! theirs, and each one that differs does the same in turn. So every member judges only itself.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use quorate_core::members::majority;
use quorate_ids::MemberId;
use quorate_probe::probe;
use quorate_proto::peer;
use quorate_replication::{
    peers::Peers,
    raft::{Consensus, Divergence},
    replica::{HashMark, Replica},
};
use quorate_runtime::{clock, task};

use super::{CorruptionCheck, corruption::ALL_MEMBERS};
use crate::Setup;

/// How long a member that is asked waits until it has applied the entry, and how long the caller waits.
const APPLY_TIMEOUT: Duration = Duration::from_millis(400);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// Pause after each round of questions.
const PAUSE: Duration = Duration::from_millis(200);

/// The alarm is raised after this many rounds in a row without a majority. A member may be about to
/// answer.
const UNDECIDED_ROUNDS_MAX: u32 = 3;

const NO_MAJORITY: &str = "the running hashes of the members differ, and none has a majority; start the \
    members that are missing; if all run, compare their data, stop them, and start the one whose data \
    counts with --force-new-cluster; then run `etcdctl alarm disarm`";

/// Compares the running hash of this member with those of the voters.
pub(crate) struct Comparison {
    replica: Arc<Replica>,
    consensus: Consensus,
    peers: Arc<Peers>,
}

/// What the hashes of the voters say about that of this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    /// A majority has it.
    Right,
    /// A majority has this other one.
    Wrong(u32),
    /// There are different ones, and none has a majority.
    Undecided,
    /// No voter has given another one.
    Unknown,
}

impl Comparison {
    pub(crate) fn start(setup: &Setup, check: Arc<CorruptionCheck>) -> Arc<Self> {
        let comparison = Arc::new(Self {
            replica: setup.replica.clone(),
            consensus: setup.consensus.clone(),
            peers: setup.peers.clone(),
        });
        let (running, stopping) = (comparison.clone(), setup.stopping.clone());
        task::spawn(async move {
            tokio::select! {
                biased;
                () = stopping.raised() => {}
                () = running.run(&check) => {}
            }
        });
        comparison
    }

    /// Runs until this member is found to be wrong.
    async fn run(&self, check: &CorruptionCheck) {
        let mut undecided = 0;
        loop {
            let own = self.replica.running_hash.disputed().await;
            match self.ask_voters(own).await {
                Verdict::Wrong(majority) => {
                    probe!(HashOutvoted);
                    return self
                        .consensus
                        .verdict
                        .reach(Divergence::Hash { own, majority });
                }
                Verdict::Undecided => undecided += 1,
                Verdict::Right => undecided = 0,
                Verdict::Unknown => {}
            }
            if undecided >= UNDECIDED_ROUNDS_MAX {
                undecided = 0;
                check.raise_alarm(ALL_MEMBERS, NO_MAJORITY).await;
            }
            clock::sleep(PAUSE).await;
        }
    }

    /// Returns as soon as a majority agrees. The other calls go on, so that a wrong member learns of it.
    async fn ask_voters(&self, own: HashMark) -> Verdict {
        let voters: Vec<MemberId> = self
            .replica
            .with_state(|state| state.members().voters().map(MemberId).collect());
        let (own_id, mut hashes) = (self.consensus.member_id(), Vec::new());
        hashes.extend(voters.contains(&own_id).then_some(own.hash));
        let others = voters.iter().filter(|id| **id != own_id);
        let mut answers: FuturesUnordered<_> = others
            .filter_map(|id| self.peers.get(*id))
            .map(|voter| {
                task::spawn(async move {
                    let mut rpc = voter.rpc();
                    let answer = rpc.running_hash(peer::HashMark::from(own));
                    let answer = clock::timeout(ANSWER_TIMEOUT, answer).await;
                    answer.ok()?.ok()?.into_inner().hash
                })
            })
            .collect();
        let mut verdict = judge(own.hash, &hashes, voters.len());
        while matches!(verdict, Verdict::Undecided | Verdict::Unknown)
            && let Some(answer) = answers.next().await
        {
            hashes.extend(answer.ok().flatten());
            verdict = judge(own.hash, &hashes, voters.len());
        }
        verdict
    }

    /// Returns the hash of this member at the index of the caller's mark, and compares the two.
    pub(crate) async fn answer(&self, other: HashMark) -> Option<u32> {
        let reached = self.replica.applied_index.reached(other.index);
        let _ = clock::timeout(APPLY_TIMEOUT, reached).await;
        let hashes = &self.replica.running_hash;
        hashes.compare(other);
        hashes.at(other.index).map(|own| own.hash)
    }
}

fn judge(own: u32, hashes: &[u32], voters: usize) -> Verdict {
    let mut counts = BTreeMap::new();
    for hash in hashes {
        *counts.entry(*hash).or_insert(0) += 1;
    }
    match counts.iter().find(|(_, count)| **count >= majority(voters)) {
        Some((hash, _)) if *hash == own => Verdict::Right,
        Some((hash, _)) => Verdict::Wrong(*hash),
        None if counts.len() > 1 => Verdict::Undecided,
        None => Verdict::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_majority_of_all_voters_decides() {
        assert_eq!(judge(1, &[1, 2, 1], 3), Verdict::Right);
        assert_eq!(judge(1, &[1, 2, 2], 3), Verdict::Wrong(2));
        assert_eq!(judge(1, &[2], 1), Verdict::Wrong(2), "a learner");
        assert_eq!(judge(1, &[1, 2], 3), Verdict::Undecided);
        assert_eq!(judge(1, &[1, 2, 2, 1], 4), Verdict::Undecided);
        assert_eq!(judge(1, &[1, 2, 3], 3), Verdict::Undecided);
        assert_eq!(judge(1, &[1], 3), Verdict::Unknown);
        assert_eq!(judge(1, &[2], 3), Verdict::Unknown, "a learner");
    }
}
