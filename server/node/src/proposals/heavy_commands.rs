//! Limits how many commands that take long to apply are in the log at a time. Otherwise, a client with
//! many of them could delay all other writes for as long as they take together.

use std::{sync::Arc, time::Duration};

use quorate_core::{Command, kv::KeyRange};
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

    /// If the command is heavy, waits until no other one is in progress. The result must be held until
    /// the command is applied.
    ///
    /// # Errors
    /// [`NodeError::TooManyRequests`] after the request timeout.
    pub(crate) async fn turn(
        &self,
        command: &Command,
    ) -> Result<Option<OwnedSemaphorePermit>, NodeError> {
        let may_be_heavy = match command {
            Command::DeleteRange(request) => !matches!(request.range, KeyRange::Key(_)),
            Command::Txn(request) => !request.has_only_keys(),
            Command::BoundedTxn { .. } | Command::LeaseRevoke { .. } => true,
            _ => false,
        };
        if !may_be_heavy || !self.replica.view().is_expensive(command, LIGHT_KEYS_MAX) {
            return Ok(None);
        }
        let turn = Box::pin(clock::timeout(
            self.request_timeout,
            self.turn.clone().acquire_owned(),
        ));
        match turn.await {
            Ok(turn) => Ok(turn.ok()),
            Err(_) => Err(NodeError::TooManyRequests),
        }
    }
}
