//! Limits how many commands that take long to apply are in the log at a time. Otherwise, a client with
//! many of them could delay all other writes for as long as they take together.

use std::{sync::Arc, time::Duration};

use quorate_core::{
    Command,
    kv::KeyRange,
    request::{Op, TxnRequest},
};
use quorate_replication::replica::Replica;
use quorate_runtime::clock;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::{NodeError, Setup};

/// Number of keys that a command may visit without being heavy: about a millisecond of work.
const LIGHT_KEYS_MAX: usize = 10_000;

/// Lets the clients of this member propose one heavy command at a time.
pub(crate) struct HeavyCommands {
    replica: Arc<Replica>,
    turn: Arc<Semaphore>,
    request_timeout: Duration,
}

impl HeavyCommands {
    pub(crate) fn new(setup: &Setup) -> Self {
        Self {
            replica: setup.replica.clone(),
            turn: Arc::new(Semaphore::new(1)),
            request_timeout: setup.options.limits.request_timeout,
        }
    }

    /// Returns how many keys a command may visit; `None` if it is heavy.
    pub(crate) fn weigh(&self, command: &Command) -> Option<usize> {
        let may_be_heavy = match command {
            Command::DeleteRange(request) => !matches!(request.range, KeyRange::Key(_)),
            Command::Txn(request) => !request.has_only_keys(),
            Command::BoundedTxn { .. } | Command::LeaseRevoke { .. } => true,
            _ => false,
        };
        match command {
            _ if may_be_heavy => self.replica.try_view()?.weight(command, LIGHT_KEYS_MAX),
            Command::Txn(request) => Some(operations(request)),
            _ => Some(1),
        }
    }

    /// Waits until no other heavy command is in progress. The result must be held until the command is
    /// applied.
    ///
    /// # Errors
    /// [`NodeError::TooManyRequests`] after the request timeout.
    pub(crate) async fn turn(&self) -> Result<OwnedSemaphorePermit, NodeError> {
        let turn = clock::timeout(self.request_timeout, self.turn.clone().acquire_owned());
        let turn = turn.await.map_err(|_| NodeError::TooManyRequests)?;
        turn.map_err(|_| NodeError::Stopped)
    }
}

/// Number of compares and operations, including those of nested transactions.
fn operations(request: &TxnRequest) -> usize {
    let ops = request.success.iter().chain(&request.failure);
    let ops = ops.map(|op| match op {
        Op::Txn(nested) => operations(nested),
        _ => 1,
    });
    request.compares.len() + ops.sum::<usize>()
}
