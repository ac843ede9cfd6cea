//! Keeps an instance of a service registered, with Quorate or etcd. This is the part of `quorate register`
//! that also runs in the simulator.
//!
//! An instance has one of two keys, depending on its health. Both are watched, and corrected if they
//! differ from what they should be. So it does not matter whether a request with an unknown outcome has
//! taken effect, or takes effect later.

use std::{
    convert::Infallible,
    future::pending,
    pin::pin,
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::select;
use quorate_client::{Client, Session, WatchError, txn};
use quorate_dns::{Health, Instance};
use quorate_proto::etcdserverpb::WatchCreateRequest;
use quorate_runtime::{Changes, clock};
use tonic::{Code, Status};

/// Pause after a failed request.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Pause after a request that can succeed only when an operator has acted.
const REFUSAL_PAUSE: Duration = Duration::from_secs(5);

/// How long to wait for a member before trying another. It doubles with each failure, in case all are slow.
const PATIENCE_MIN: Duration = Duration::from_secs(1);

/// The latest health of an instance. It has none before its first check.
#[derive(Default)]
pub struct HealthCell {
    health: Mutex<Option<Health>>,
    changes: Changes,
}

impl HealthCell {
    /// Replaces the health.
    pub fn set(&self, health: Health) {
        *self.health() = Some(health);
        self.changes.announce();
    }

    fn health(&self) -> MutexGuard<'_, Option<Health>> {
        self.health.lock().expect("no holder of this lock panics")
    }

    async fn other_than(&self, known: Option<&Health>) -> Health {
        self.changes
            .until(|| self.health().clone().filter(|it| Some(it) != known))
            .await
    }
}

/// What has happened to a registration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The cluster has the instance with this health.
    Stored(Health),
    /// Another client has written the key. It is written again when that client is gone.
    Replaced,
    /// A request has failed with this message, and is repeated.
    Delayed(String),
}

/// The registration of one instance.
pub struct Registration {
    client: Client,
    /// For the passing and for the failing instance.
    keys: [Bytes; 2],
    instance: Instance,
    ttl: Duration,
    session: Option<Session>,
    /// The newest lease. It may still exist after its session has ended; earlier ones have no key.
    lease: Option<i64>,
    /// Only the first write takes the key from another lease, such as that of a process that was killed.
    was_stored: bool,
    /// Time limit of the next transaction.
    patience: Duration,
}

impl Registration {
    /// `folders` are those of [`Prefix::folders`](quorate_dns::Prefix::folders).
    pub fn new(
        client: &Client,
        folders: [String; 2],
        id: &str,
        instance: Instance,
        ttl: Duration,
    ) -> Self {
        Self {
            client: client.with(|options| options.requires_leader = true),
            keys: folders.map(|folder| (folder + id).into()),
            instance,
            ttl,
            session: None,
            lease: None,
            was_stored: false,
            patience: PATIENCE_MIN,
        }
    }

    /// Keeps the instance registered until the future is dropped. Calls `report` for each change.
    ///
    /// # Errors
    /// The cluster has refused the first registration, for example for lack of a permission. After that,
    /// all failed requests are repeated.
    pub async fn maintain(
        &mut self,
        cell: &HealthCell,
        mut report: impl FnMut(&Progress),
    ) -> Result<Infallible, Status> {
        let mut last = None;
        let mut report = |progress: Progress| {
            if last.as_ref() != Some(&progress) {
                report(last.insert(progress));
            }
        };
        loop {
            let health = cell.other_than(None).await;
            match self.reconcile(&health).await {
                Ok(None) => {}
                Ok(Some((progress, revision))) => {
                    report(progress);
                    self.patience = PATIENCE_MIN;
                    select(
                        pin!(cell.other_than(Some(&health))),
                        pin!(self.disturbed(revision)),
                    )
                    .await;
                }
                Err(status) if !self.was_stored && is_refusal(&status) => {
                    return Err(status);
                }
                Err(status) => {
                    report(Progress::Delayed(status.message().to_owned()));
                    let pause = self.recover(&status, &health).await;
                    let _ = clock::timeout(pause, cell.other_than(Some(&health))).await;
                }
            }
        }
    }

    /// Prepares the next attempt after an error. Returns the pause before it.
    async fn recover(&mut self, status: &Status, health: &Health) -> Duration {
        self.patience = self.patience.saturating_mul(2);
        let is_refused = is_refusal(status) || status.code() == Code::ResourceExhausted;
        // A cluster that refuses puts still renews leases, which would keep a failing instance in DNS.
        if status.code() == Code::NotFound || (is_refused && *health != Health::Passing) {
            (self.session, self.lease) = (None, None);
        }
        if is_refused {
            REFUSAL_PAUSE
        } else {
            RETRY_PAUSE
        }
    }

    /// Removes the instance. Returns whether it may have been registered.
    ///
    /// # Errors
    /// The cluster has not confirmed this. The instance then disappears when its lease expires.
    pub async fn end(self) -> Result<bool, Status> {
        match (self.session, self.lease) {
            (Some(session), _) => session.close().await?,
            (None, Some(lease)) => self.client.revoke(lease).await?,
            (None, None) => return Ok(false),
        }
        Ok(true)
    }

    /// Corrects the keys. Returns their state and its revision, or `None` if they have changed meanwhile.
    async fn reconcile(&mut self, health: &Health) -> Result<Option<(Progress, i64)>, Status> {
        let client = self
            .client
            .with(|it| it.timeout = it.timeout.min(self.patience));
        let read = client.txn([], self.keys.each_ref().map(txn::get)).await?;
        let found = [0, 1].map(|it| txn::found(&read, it));
        let revision = read.header.unwrap_or_default().revision;
        let is_foreign = |lease| lease != 0 && Some(lease) != self.lease;
        if self.was_stored && found.iter().flatten().any(|kv| is_foreign(kv.lease)) {
            (self.session, self.lease) = (None, None);
            return Ok(Some((Progress::Replaced, revision)));
        }
        let lease = self.live_lease().await?;
        let (wanted, unwanted) = match health {
            Health::Passing => (0, 1),
            Health::Failing(_) => (1, 0),
        };
        let value = self.instance.encode(health);
        let is_stored = found[wanted].is_some_and(|kv| kv.value == value && kv.lease == lease);
        let revision = if is_stored && found[unwanted].is_none() {
            revision
        } else {
            let unchanged = [0, 1].map(|it| {
                txn::is_modified_at(&self.keys[it], found[it].map_or(0, |kv| kv.mod_revision))
            });
            let writes = [
                txn::put_with_lease(&self.keys[wanted], value, lease),
                txn::delete(&self.keys[unwanted]),
            ];
            let response = client.txn(unchanged, writes).await?;
            if !response.succeeded {
                return Ok(None);
            }
            response.header.unwrap_or_default().revision
        };
        self.was_stored = true;
        Ok(Some((Progress::Stored(health.clone()), revision)))
    }

    /// Leases outlast an outage of the cluster. Resuming one needs no write, so it also works without space.
    async fn live_lease(&mut self) -> Result<i64, Status> {
        let alive = match (self.session.take().filter(Session::is_alive), self.lease) {
            (None, Some(lease)) => self.client.resume_session(lease).await?,
            (alive, _) => alive,
        };
        let session = match alive {
            Some(session) => session,
            None => self.client.session(self.ttl).await?,
        };
        Ok(*self.lease.insert(self.session.insert(session).lease()))
    }

    /// Waits until the session ends, or a key may have changed after this revision.
    async fn disturbed(&self, revision: i64) {
        let ended = async {
            match &self.session {
                Some(session) => session.ended().await,
                None => pending().await,
            }
        };
        let changed = async |key: &Bytes| {
            let request = WatchCreateRequest {
                key: key.clone(),
                start_revision: revision + 1,
                ..Default::default()
            };
            let event = async { self.client.watch(request).await?.next().await };
            if let Err(WatchError::Failed(_)) = event.await {
                clock::sleep(RETRY_PAUSE).await;
            }
        };
        tokio::select! {
            biased;
            () = ended => {}
            () = changed(&self.keys[0]) => {}
            () = changed(&self.keys[1]) => {}
        }
    }
}

fn is_refusal(status: &Status) -> bool {
    use Code::{InvalidArgument, OutOfRange, PermissionDenied, Unauthenticated, Unimplemented};
    matches!(
        status.code(),
        InvalidArgument | OutOfRange | PermissionDenied | Unauthenticated | Unimplemented
    )
}
