//! Keeps an instance of a service registered, with Quorate or etcd. This is the part of `quorate register`
//! that also runs in the simulator.
//!
//! An instance has one of two keys, depending on its health. They end with its ID, or with `ID@HOST` while an
//! instance on another host has the same ID. All these keys are watched, and corrected if they differ from what they
//! should be. So it does not matter whether a request with an unknown outcome has taken effect, or takes effect later.

use std::{
    convert::Infallible,
    future::pending,
    pin::pin,
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::{select, select_all};
use quorate_client::{Client, Session, WatchError, txn};
use quorate_dns::{Health, Instance};
use quorate_proto::{etcdserverpb::WatchCreateRequest, mvccpb::KeyValue};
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
    /// Another client has registered this ID for the same host. It is registered again when that one fails or is gone.
    Replaced,
    /// A request has failed with this message, and is repeated.
    Delayed(String),
}

/// Where the ID of an instance is unique.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdScope {
    /// In its service. An instance that has moved to another host takes its key over.
    Service,
    /// On its host, as in Consul.
    Host,
}

/// A place for a registration.
struct Slot {
    /// For the passing and for the failing instance.
    keys: [Bytes; 2],
    instance: Instance,
}

/// What these two keys have.
type Found<'a> = [Option<&'a KeyValue>; 2];

/// The registration of one instance.
pub struct Registration {
    client: Client,
    /// The preferred one is first.
    slots: Vec<Slot>,
    ttl: Duration,
    session: Option<Session>,
    /// The newest lease. It may still exist after its session has ended; earlier ones have no key.
    lease: Option<i64>,
    /// The time of the first write. That one takes the key from another process on its host, which may have been killed.
    stored_at: Option<clock::Instant>,
    /// Whether it may take the key of an instance on another host, which it does only once.
    may_take_over: bool,
    /// Time limit of the next transaction.
    patience: Duration,
}

impl Registration {
    /// `folders` are those of [`Prefix::folders`](quorate_dns::Prefix::folders).
    pub fn new(
        client: &Client,
        folders: [String; 2],
        (id, scope): (&str, IdScope),
        instance: Instance,
        ttl: Duration,
    ) -> Self {
        let slot = |name: &str, id| Slot {
            keys: folders.clone().map(|folder| (folder + name).into()),
            instance: Instance {
                id,
                ..instance.clone()
            },
        };
        let plain = (scope == IdScope::Service).then(|| slot(id, None));
        // An address names its host already.
        let needs_host = plain.is_none() || id != instance.address.to_string();
        let with_host =
            needs_host.then(|| slot(&format!("{id}@{}", instance.node()), Some(id.to_owned())));
        Self {
            client: client.with(|options| options.requires_leader = true),
            slots: plain.into_iter().chain(with_host).collect(),
            ttl,
            session: None,
            lease: None,
            stored_at: None,
            may_take_over: true,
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
                Err(status) if self.stored_at.is_none() && is_refusal(&status) => {
                    if status.code() != Code::PermissionDenied || self.slots.len() == 1 {
                        return Err(status);
                    }
                    // A role may have only the keys of the plain ID.
                    self.slots.pop();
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
        if status.code() == Code::NotFound || (is_refused && health.is_failing()) {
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
        let read = client
            .txn([], self.keys().map(txn::get).collect::<Vec<_>>())
            .await?;
        let found: Vec<_> = (0..self.keys().count())
            .map(|it| txn::found(&read, it))
            .collect();
        let mut revision = read.header.unwrap_or_default().revision;
        let Some(chosen) = self.choose(found.as_chunks().0, health) else {
            (self.session, self.lease) = (None, None);
            return Ok(Some((Progress::Replaced, revision)));
        };
        let lease = self.live_lease().await?;
        let slot = &self.slots[chosen];
        let (key, value) = (
            &slot.keys[usize::from(health.is_failing())],
            slot.instance.encode(health),
        );
        let present = || found.iter().flatten();
        let unwanted = present()
            .filter(|kv| kv.key != key && (kv.lease == lease || slot.keys.contains(&kv.key)));
        let mut writes: Vec<_> = unwanted.map(|kv| txn::delete(&kv.key)).collect();
        if !present().any(|kv| kv.key == key && kv.value == value && kv.lease == lease) {
            // First, so that a watcher never lacks an instance that only changes its key.
            writes.insert(0, txn::put_with_lease(key, value, lease));
        }
        if !writes.is_empty() {
            let unchanged = self
                .keys()
                .zip(&found)
                .map(|(key, kv)| txn::is_modified_at(key, kv.map_or(0, |kv| kv.mod_revision)));
            let response = client.txn(unchanged.collect::<Vec<_>>(), writes).await?;
            if !response.succeeded {
                return Ok(None);
            }
            revision = response.header.unwrap_or_default().revision;
        }
        self.stored_at.get_or_insert_with(clock::now);
        // An instance that has moved may fail at first, and takes its key over when it passes.
        self.may_take_over &= chosen > 0 && health.is_failing();
        Ok(Some((Progress::Stored(health.clone()), revision)))
    }

    fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.slots.iter().flat_map(|it| &it.keys)
    }

    /// Returns the position of the slot to use, given what each one has.
    fn choose(&self, found: &[Found<'_>], health: &Health) -> Option<usize> {
        let own = &self.slots[0].instance;
        let decode = |kv: &KeyValue| Some(Instance::decode(&kv.value, false).ok()?.0);
        let is_foreign = |kv: &KeyValue| kv.lease != 0 && Some(kv.lease) != self.lease;
        // A failing instance never displaces a passing one at another address.
        let is_protected = |[passing, _]: &Found<'_>| {
            let other = passing
                .filter(|kv| Some(kv.lease) != self.lease)
                .and_then(decode);
            health.is_failing() && other.is_some_and(|it| it.address != own.address)
        };
        let is_on_own_host =
            |kv: &&KeyValue| is_foreign(kv) && decode(kv).is_none_or(|it| it.node() == own.node());
        // On one host, the later process has the ID, until it fails and the other one passes.
        if let Some(at) = found
            .iter()
            .position(|it| it.iter().flatten().any(is_on_own_host))
        {
            let is_later = self.stored_at.is_none() && !is_protected(&found[at]);
            let is_healthier = !health.is_failing() && found[at][0].is_none();
            return (is_later || is_healthier).then_some(at);
        }
        // After that time, the key of a predecessor has expired.
        let may_take_over =
            self.may_take_over && self.stored_at.is_none_or(|it| it.elapsed() < self.ttl);
        found.iter().position(|it| {
            !is_protected(it) && (may_take_over || !it.iter().flatten().any(|kv| is_foreign(kv)))
        })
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
            _ = select_all(self.keys().map(|it| Box::pin(changed(it))).collect::<Vec<_>>()) => {}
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
