//! Background tasks of a leader for leases: it takes over their deadlines from the previous leader,
//! proposes renewals and expiries, and replicates all renewals before another member takes over.

use std::{sync::Arc, time::Duration};

use quorate_core::Command;
use quorate_ids::Term;
use quorate_probe::probe;
use quorate_replication::{raft::Consensus, replica::Replica};
use quorate_runtime::clock;
use tokio::sync::Semaphore;

use crate::{Setup, proposals::LeaderLog};

/// How often the leader checks for expired leases and for renewals to replicate.
const LEASE_TICK: Duration = Duration::from_millis(100);

/// Maximum number of expiries that are proposed and not applied yet. Writes of clients wait behind them.
/// With one round at each check, up to 20,000 leases end in a second; in etcd, 1,000 do.
const EXPIRIES_PENDING_MAX: usize = 2_000;

/// How long a leader that transfers leadership or stops tries to replicate the renewals of its
/// leases. The next leader allows for missing renewals by extending leases.
const SETTLE_TIMEOUT: Duration = Duration::from_millis(500);

/// Replicates the renewals and expiries of leases while this member leads.
pub(crate) struct LeaseUpkeep {
    replica: Arc<Replica>,
    consensus: Consensus,
    log: Arc<LeaderLog>,
    /// Maximum number of leases in one command, and in one step that holds the lock of the keeper.
    batch_max: usize,
    /// Has a permit for each further expiry that may be proposed.
    expiries: Arc<Semaphore>,
}

impl LeaseUpkeep {
    pub(crate) fn new(setup: &Setup, log: Arc<LeaderLog>) -> Self {
        Self {
            replica: setup.replica.clone(),
            consensus: setup.consensus.clone(),
            log,
            batch_max: setup.options.lease_batch_max,
            expiries: Arc::new(Semaphore::new(EXPIRIES_PENDING_MAX)),
        }
    }

    /// Maintains the leases while this member leads. Runs as long as the server.
    pub(crate) async fn run(self: Arc<Self>) {
        let leases = &self.replica.leases;
        loop {
            clock::sleep(LEASE_TICK).await;
            let Some(term) = self.update_leadership().await else {
                continue;
            };
            self.propose_expiries(term).await;
            if leases.batch_due() {
                self.propose_renewals(term).await;
            }
            if leases.stamp_due(term) {
                let renewals = Vec::new();
                let command = Command::LeaseRenew { renewals };
                self.log.propose(term, &command, |_| {}).await;
            }
        }
    }

    /// Takes over the leases after this member has become leader, and clears them when it no longer
    /// is. Returns the term in which this member maintains the leases.
    async fn update_leadership(&self) -> Option<Term> {
        let leases = &self.replica.leases;
        loop {
            let Some(term) = self.consensus.status.leading_term() else {
                leases.forget();
                return None;
            };
            // Before the first entry of this term is applied, the state may lack renewals that the
            // previous leader has replicated. Before a pending raise, an expiry would use a revision again.
            if (self.replica)
                .with_state(|state| Term(state.applied_term()) != term || state.has_pending_raise())
            {
                return None;
            }
            if leases.take_over(term, self.batch_max, || self.replica.try_view()) {
                return Some(term);
            }
            // A million leases at once would delay heartbeats by most of an election timeout.
            tokio::task::yield_now().await;
        }
    }

    /// Proposes the expiry of leases whose deadline has passed. Each lease gets its own entry, and so its own
    /// revision, as in etcd: clients such as `etcdctl make-mirror` limit the size of a revision.
    async fn propose_expiries(&self, term: Term) {
        let mut room = self.expiries.available_permits();
        while room > 0 {
            let ids = self.replica.leases.expired(term, room.min(self.batch_max));
            if ids.is_empty() {
                return;
            }
            room -= ids.len();
            for id in ids {
                // Raft drops the callback, and with it the permit, when the entry is applied or lost.
                let pending = self.expiries.clone().try_acquire_owned();
                let replica = self.replica.clone();
                let refused = move |_| {
                    probe!(ExpiryRefused);
                    replica.leases.expiries_failed(term, &[id]);
                    drop(pending);
                };
                let command = Command::LeaseExpire {
                    term: term.get(),
                    ids: vec![id],
                };
                self.log.propose(term, &command, refused).await;
            }
        }
    }

    /// Proposes all renewals that are not replicated yet.
    pub(crate) async fn propose_renewals(&self, term: Term) {
        // Refused renewals are queued again. Without the check of the term, this loop would not end
        // after a loss of leadership.
        while self.consensus.status.leading_term() == Some(term)
            && let Some(batch) = self.replica.leases.renewals(term, self.batch_max)
        {
            debug_assert!(
                batch.len() <= self.batch_max,
                "other members refuse a larger batch"
            );
            let (replica, failed) = (self.replica.clone(), batch.clone());
            let refused = move |_| replica.leases.renewals_failed(term, &failed);
            let command = Command::LeaseRenew { renewals: batch };
            self.log.propose(term, &command, refused).await;
        }
    }

    /// See [`Node::flush_lease_renewals`](crate::Node::flush_lease_renewals).
    pub(crate) async fn flush_renewals(&self) {
        let Some(term) = self.consensus.status.leading_term() else {
            return;
        };
        let settle = async {
            loop {
                let renewals = self.replica.leases.close(term, self.batch_max)?;
                if renewals.is_empty() {
                    break;
                }
                probe!(LeasesSettledLate);
                let command = Command::LeaseRenew { renewals };
                self.log.apply(term, &command).await?;
            }
            let command = Command::LeaseRenewalsFlushed { term: term.get() };
            self.log.apply(term, &command).await
        };
        let has_leases = |state: &quorate_core::StateMachine| state.leases().next().is_some();
        if self.replica.with_state(has_leases)
            && !matches!(clock::timeout(SETTLE_TIMEOUT, settle).await, Ok(Some(())))
        {
            tracing::debug!(
                term = term.get(),
                "cannot replicate all renewals; leases expire later"
            );
        }
    }
}
