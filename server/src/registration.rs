//! Keeps an instance of a service registered, with Quorate or etcd. This is the part of `quorate register`
//! that also runs in the simulator.
//!
//! An instance has one of two keys, depending on its health. Both are watched, and corrected if they
//! differ from what they should be. So it does not matter whether a request with an unknown outcome has
//! taken effect, or takes effect later.

use std::{
    convert::Infallible,
    pin::pin,
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::select;
use quorate_client::{Client, Session, WatchError};
use quorate_dns::{Health, Instance};
use quorate_proto::{
    etcdserverpb::{
        Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
        WatchCreateRequest,
        compare::{CompareTarget, TargetUnion},
        request_op::Request,
        response_op::Response,
    },
    mvccpb::KeyValue,
};
use quorate_runtime::{Changes, clock};
use tonic::{Code, Status};

/// Pause after a failed request.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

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
    /// The lease that the key last had from this process. With a new lease, the key is taken over from any
    /// other one, such as that of a process that was killed.
    stored_lease: Option<i64>,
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
            stored_lease: None,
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
                    select(
                        pin!(cell.other_than(Some(&health))),
                        pin!(self.disturbed(revision)),
                    )
                    .await;
                }
                Err(status) if self.stored_lease.is_none() && is_refusal(&status) => {
                    return Err(status);
                }
                Err(status) => {
                    report(Progress::Delayed(status.message().to_owned()));
                    // A cluster that refuses puts still renews leases, which would keep a failing instance in DNS.
                    let is_refused =
                        is_refusal(&status) || status.code() == Code::ResourceExhausted;
                    if status.code() == Code::NotFound || (is_refused && health != Health::Passing)
                    {
                        self.session = None;
                    }
                    clock::sleep(RETRY_PAUSE).await;
                }
            }
        }
    }

    /// Removes the instance.
    ///
    /// # Errors
    /// The cluster has not confirmed this. The instance then disappears when its lease expires.
    pub async fn end(self) -> Result<(), Status> {
        let current = self.session.as_ref().map(Session::lease);
        if let Some(session) = self.session {
            session.close().await?;
        }
        match self.stored_lease.filter(|it| Some(*it) != current) {
            Some(earlier) => self.client.revoke(earlier).await,
            None => Ok(()),
        }
    }

    /// Corrects the keys. Returns their state and its revision, or `None` if they have changed meanwhile.
    async fn reconcile(&mut self, health: &Health) -> Result<Option<(Progress, i64)>, Status> {
        let lease = self.lease().await?;
        let (found, revision) = self.read().await?;
        if self.stored_lease == Some(lease)
            && found
                .iter()
                .flatten()
                .any(|kv| ![lease, 0].contains(&kv.lease))
        {
            return Ok(Some((Progress::Replaced, revision)));
        }
        let (wanted, unwanted) = match health {
            Health::Passing => (0, 1),
            Health::Failing(_) => (1, 0),
        };
        let put = PutRequest {
            key: self.keys[wanted].clone(),
            value: self.instance.encode(health).into(),
            lease,
            ..Default::default()
        };
        let is_stored = found[wanted]
            .as_ref()
            .is_some_and(|kv| kv.value == put.value && kv.lease == lease);
        let revision = if is_stored && found[unwanted].is_none() {
            revision
        } else {
            let delete = DeleteRangeRequest {
                key: self.keys[unwanted].clone(),
                ..Default::default()
            };
            let request = TxnRequest {
                compare: self
                    .keys
                    .iter()
                    .zip(&found)
                    .map(|(key, kv)| is_unchanged(key, kv.as_ref()))
                    .collect(),
                success: [
                    Request::RequestPut(put),
                    Request::RequestDeleteRange(delete),
                ]
                .map(operation)
                .into(),
                failure: Vec::new(),
            };
            let response = self.client.call(request).await?;
            if !response.succeeded {
                return Ok(None);
            }
            response.header.unwrap_or_default().revision
        };
        self.stored_lease = Some(lease);
        Ok(Some((Progress::Stored(health.clone()), revision)))
    }

    /// A lease that was not renewed in time is not revoked: it may still exist, and then keeps the instance
    /// in DNS until the key has the next one.
    async fn lease(&mut self) -> Result<i64, Status> {
        if let Some(session) = &self.session {
            if session.is_alive() {
                return Ok(session.lease());
            }
            self.session = None;
        }
        Ok(self
            .session
            .insert(self.client.session(self.ttl).await?)
            .lease())
    }

    async fn read(&self) -> Result<([Option<KeyValue>; 2], i64), Status> {
        let get = |key| {
            operation(Request::RequestRange(RangeRequest {
                key,
                ..Default::default()
            }))
        };
        let success = self.keys.clone().map(get).into();
        let response = self
            .client
            .call(TxnRequest {
                success,
                ..Default::default()
            })
            .await?;
        let mut kvs = response.responses.into_iter().map(|it| match it.response {
            Some(Response::ResponseRange(mut range)) => range.kvs.pop(),
            _ => None,
        });
        let found = [kvs.next().flatten(), kvs.next().flatten()];
        Ok((found, response.header.unwrap_or_default().revision))
    }

    /// Waits until the session ends, or a key may have changed after this revision.
    async fn disturbed(&self, revision: i64) {
        let Some(session) = &self.session else { return };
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
            () = session.ended() => {}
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

fn operation(request: Request) -> RequestOp {
    RequestOp {
        request: Some(request),
    }
}

fn is_unchanged(key: &Bytes, found: Option<&KeyValue>) -> Compare {
    Compare {
        key: key.clone(),
        target: CompareTarget::Mod.into(),
        target_union: Some(TargetUnion::ModRevision(
            found.map_or(0, |kv| kv.mod_revision),
        )),
        ..Default::default()
    }
}
