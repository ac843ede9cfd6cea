//! What the machine tells the operator. The driver writes it outside the lock of the machine, which Raft needs.

use std::time::Duration;

use quorate_ids::{MemberId, Term};

use super::DiskTrouble;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Notice {
    LeaderGone(Term),
    LeaderUnreachable(MemberId),
    MajoritySilent(Term),
    TransferImpossible(Term),
    DiskSlow(DiskTrouble),
    DiskRecovered,
    SlownessFollowsLeader(Duration),
    SuccessorAwaited(MemberId, Duration),
}

impl Notice {
    pub(crate) fn log(&self) {
        match self {
            Self::LeaderGone(term) => tracing::info!(
                term = term.get(),
                "the process of the leader is gone; starting an election"
            ),
            Self::LeaderUnreachable(id) => tracing::warn!(
                code = "leader-unreachable",
                leader = format!("{id:x}"),
                "the peer port of the leader cannot be reached, although its messages arrive, so \
                 writes and linearizable reads fail here; check its peer URL, and any proxy or \
                 firewall in front of it"
            ),
            Self::MajoritySilent(term) => tracing::info!(
                term = term.get(),
                "a majority does not answer; giving up the leadership"
            ),
            Self::TransferImpossible(term) => tracing::info!(
                term = term.get(),
                "no voter is left to take over; starting an election"
            ),
            Self::DiskSlow(trouble) => tracing::warn!(
                code = "disk-slow",
                %trouble,
                "the disk is much slower than those of the other members, so this member avoids \
                 leadership; check the disk, what else uses it, and the CPU limit of this member"
            ),
            Self::DiskRecovered => tracing::info!("the disk no longer counts as slow"),
            Self::SlownessFollowsLeader(sync) => tracing::warn!(
                code = "every-leader-slow",
                sync_ms = sync.as_millis(),
                "this leader syncs about as slowly as the one that has handed over to it, so another \
                 hand-over would not help; the usual cause is a CPU limit that the leader reaches, so \
                 raise the limit or lower the load"
            ),
            Self::SuccessorAwaited(id, wait) => tracing::info!(
                successor = format!("{id:x}"),
                in_s = wait.as_secs(),
                "a member with a higher priority will take over if it stays healthy"
            ),
        }
    }
}
