//! Decides when a member that has started may serve clients.

use std::{sync::Arc, time::Duration};

use quorate_replication::raft::Consensus;
use quorate_runtime::{Signal, clock};

use super::Reads;
use crate::{NodeError, RETRY_INTERVAL, Setup};

/// How long clients wait for a leader after startup before they are served without one. etcd 3.5
/// would let them wait longer.
const READY_TIMEOUT: Duration = Duration::from_secs(5);

/// How much a member knows about the users and permissions of its cluster when it starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KnownUsers {
    /// Its state contains all changes that are in its log.
    Applied,
    /// Its log contains changes that it has not applied yet.
    InLog,
    /// It is new, and has not caught up yet. Authentication may be enabled in the cluster, although it
    /// is not in its state. Or it was forced, and its state does not show the pending raise yet.
    NotReceived,
}

/// Whether this member has caught up with the cluster since its start.
pub(crate) struct CatchUp {
    consensus: Consensus,
    reads: Arc<Reads>,
    users: KnownUsers,
    done: Signal,
    stopping: Signal,
}

impl CatchUp {
    pub(crate) fn new(setup: &Setup, reads: Arc<Reads>, users: KnownUsers) -> Self {
        let done = Signal::new();
        if users == KnownUsers::Applied {
            done.raise();
        }
        Self {
            consensus: setup.consensus.clone(),
            reads,
            users,
            done,
            stopping: setup.stopping.clone(),
        }
    }

    /// See [`Node::is_caught_up`](crate::Node::is_caught_up).
    pub(crate) fn is_done(&self) -> bool {
        self.done.is_raised()
    }

    /// See [`Node::caught_up`](crate::Node::caught_up).
    pub(crate) async fn done(&self) -> Result<(), NodeError> {
        if !self.is_done() {
            // Boxed, because it is rare and would enlarge the future of each request.
            Box::pin(self.reads.barrier()).await?;
            self.done.raise();
        }
        Ok(())
    }

    /// See [`Node::ready`](crate::Node::ready).
    pub(crate) async fn ready(&self) {
        let found = || {
            self.stopping
                .unless_raised(self.consensus.leaders.wait_for_leader())
        };
        loop {
            match clock::timeout(READY_TIMEOUT, found()).await {
                Ok(Some(())) => {}
                Err(_) if self.users == KnownUsers::NotReceived => continue,
                Ok(None) | Err(_) => return,
            }
            if self.reads.barrier().await.is_ok() {
                self.done.raise();
                return;
            }
            clock::sleep(RETRY_INTERVAL).await;
        }
    }
}
