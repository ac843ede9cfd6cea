//! Counts the keys of new [quotas](quorate_core::quota), and as the leader marks the prefixes that are
//! full or have room again.

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use quorate_core::{Command, View, escape, quota::QuotaChange};
use quorate_ids::Term;
use quorate_proto::insight::Quota;
use quorate_replication::{raft::Consensus, replica::Replica};
use quorate_runtime::{Signal, clock};

use crate::{Setup, proposals::LeaderLog};

/// Pause between two checks of the leader. What is written in this time can exceed a limit.
const CHECK_PAUSE: Duration = Duration::from_millis(20);

/// The same on a follower, or without quotas.
const IDLE_PAUSE: Duration = Duration::from_millis(200);

/// Pause between two steps of counting.
const COUNT_PAUSE: Duration = Duration::from_millis(1);

/// A step counts this many versions for each key in a step of a compaction, which takes as long.
const COUNTED_PER_COMPACTED: usize = 32;

pub(crate) struct PrefixQuotas {
    replica: Arc<Replica>,
    consensus: Consensus,
    log: Arc<LeaderLog>,
    step_versions: usize,
    stopping: Signal,
}

/// Returns the quotas with their sizes on this member.
pub fn quotas_to_wire(state: &View) -> Vec<Quota> {
    let quotas = state.quotas().map(|(quota, usage)| Quota {
        prefix: quota.prefix.clone(),
        limit_bytes: quota.limit_bytes,
        used_bytes: usage.bytes,
        is_full: quota.is_full,
        is_counting: !usage.is_complete,
    });
    quotas.collect()
}

impl PrefixQuotas {
    pub(crate) fn new(setup: &Setup, log: Arc<LeaderLog>) -> Self {
        Self {
            replica: setup.replica.clone(),
            consensus: setup.consensus.clone(),
            log,
            step_versions: (setup.options.compact_step_keys).saturating_mul(COUNTED_PER_COMPACTED),
            stopping: setup.stopping.clone(),
        }
    }

    /// Whether the state has a quota.
    pub(crate) fn exist(&self) -> bool {
        (self.replica).with_state(|state| state.quotas().next().is_some())
    }

    /// Runs until the server stops.
    pub(crate) async fn run(self) {
        while !self.stopping.is_raised() {
            let is_counting = self.replica.count_step(self.step_versions);
            let term = self.consensus.status.leading_term();
            if let Some(term) = term {
                self.mark(term).await;
            }
            let pause = match term {
                _ if is_counting => COUNT_PAUSE,
                Some(_) if self.exist() => CHECK_PAUSE,
                _ => IDLE_PAUSE,
            };
            clock::sleep(pause).await;
        }
    }

    async fn mark(&self, term: Term) {
        let marks: Vec<QuotaChange> = self.replica.with_state(|state| {
            // A new leader may not have applied the latest marks yet.
            let quotas = state
                .quotas()
                .filter(|_| state.applied_term() == term.get());
            quotas
                .filter_map(|(it, usage)| it.due_mark(usage))
                .collect()
        });
        join_all(marks.into_iter().map(|mark| self.log_mark(term, mark))).await;
    }

    async fn log_mark(&self, term: Term, mark: QuotaChange) {
        let command = Command::Quota(mark);
        let is_applied = self.log.apply(term, &command).await.is_some();
        let (true, Command::Quota(QuotaChange::Mark(quota))) = (is_applied, command) else {
            return;
        };
        let prefix = &*escape(&quota.prefix);
        match quota.is_full {
            true => tracing::warn!(
                code = "prefix-full",
                prefix,
                limit_bytes = quota.limit_bytes,
                "a prefix has reached its quota, so puts there are refused; raise it with `quorate quota set`, or \
                 delete keys and compact, after which no earlier change can be undone"
            ),
            false => tracing::info!(prefix, "a prefix has room again"),
        }
    }
}
