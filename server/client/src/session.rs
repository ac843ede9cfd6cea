//! A lease that is kept alive in the background.

use std::{
    fmt,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use quorate_proto::etcdserverpb::LeaseGrantRequest;
use quorate_runtime::{
    Signal,
    clock::{self, Instant},
    task,
};
use tonic::{Code, Status};

use crate::{
    Client, LeaseKeepAlive,
    retry::{PERSIST_PAUSE, is_temporary, persist},
};

/// A lease that is kept alive in the background. Its keys are deleted soon after this process ends, or
/// loses contact with the cluster. Dropping a session that is alive revokes the lease in the
/// background. The lease of one that has ended is left for [`Client::resume_session`].
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let cluster = quorate_server::local::LocalCluster::start(1).await?;
/// # let client = cluster.client();
/// # use std::time::Duration;
/// use quorate_client::txn;
///
/// let session = client.session(Duration::from_secs(10)).await?;
/// client.txn([], [txn::put_with_lease("workers/7", "ready", session.lease())]).await?;
/// session.close().await?;
/// assert_eq!(client.get("workers/7").await?, None);
/// # Ok(())
/// # }
/// ```
pub struct Session {
    client: Client,
    lease: i64,
    state: Arc<State>,
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session")
            .field("lease", &self.lease)
            .field("is_alive", &self.is_alive())
            .finish_non_exhaustive()
    }
}

struct State {
    alive_until: Mutex<Instant>,
    ended: Signal,
    dropped: Signal,
    /// Whether the lease is revoked when the session is dropped, even if it has ended.
    is_single_use: AtomicBool,
}

impl Client {
    /// Grants a lease, and keeps it alive. `ttl` is rounded up to seconds, and to the cluster's minimum.
    ///
    /// # Errors
    /// See [`Client::call`].
    pub async fn session(&self, ttl: Duration) -> Result<Session, Status> {
        let ttl = i64::try_from(ttl.as_millis().div_ceil(1000)).unwrap_or(i64::MAX);
        let asked_at = clock::now();
        let granted = self.call(LeaseGrantRequest { id: 0, ttl }).await?;
        Ok(self.keep_session(granted.id, asked_at, granted.ttl))
    }

    /// Like [`Self::session`], with an existing lease, such as that of a session that has ended during an
    /// outage. Returns `None` if the lease is gone.
    ///
    /// # Errors
    /// See [`LeaseKeepAlive::renewed`].
    pub async fn resume_session(&self, lease: i64) -> Result<Option<Session>, Status> {
        let asked_at = clock::now();
        match self.keep_alive(lease).renewed().await {
            Ok(renewed) => Ok(Some(self.keep_session(lease, asked_at, renewed.ttl))),
            Err(status) if status.code() == Code::NotFound => Ok(None),
            Err(status) => Err(status),
        }
    }

    fn keep_session(&self, lease: i64, asked_at: Instant, ttl_s: i64) -> Session {
        let ttl = Duration::from_secs(ttl_s.unsigned_abs());
        let state = Arc::new(State {
            alive_until: Mutex::new(asked_at + ttl),
            ended: Signal::new(),
            dropped: Signal::new(),
            is_single_use: AtomicBool::new(false),
        });
        let client = self.clone();
        let session = Session {
            client: client.clone(),
            lease,
            state: state.clone(),
        };
        let renewals = client.keep_granted_alive(lease, asked_at, ttl);
        task::spawn_for_request(async move {
            let renewing = state.renew(&client, renewals);
            state.dropped.unless_raised(renewing).await;
            state.dropped.raised().await;
            // If this fails, the lease expires.
            if state.is_single_use.load(Relaxed) {
                let _ = clock::timeout(ttl, persist(|| client.revoke(lease))).await;
            } else if state.is_alive() {
                let _ = client.revoke(lease).await;
            }
        });
        session
    }
}

impl Session {
    /// The ID of the lease, for `PutRequest::lease`.
    pub fn lease(&self) -> i64 {
        self.lease
    }

    /// Whether the lease was renewed in time, by this machine's clock. It can end at any moment after
    /// this call, for example while the process is paused.
    pub fn is_alive(&self) -> bool {
        self.state.is_alive()
    }

    /// Waits until the lease is gone or was not renewed in time. It is not renewed after that.
    pub async fn ended(&self) {
        self.state.ended.raised().await;
    }

    /// Revokes the lease, which deletes its keys. It is no error if the lease is gone already.
    ///
    /// # Errors
    /// See [`Client::call`]. The lease then expires.
    pub async fn close(self) -> Result<(), Status> {
        let revoked = self.client.revoke(self.lease).await;
        // Only now, so that the lease is revoked in the background if this future is dropped.
        self.state.ended.raise();
        self.state.is_single_use.store(false, Relaxed);
        revoked
    }

    /// For a lease that nobody will resume, and whose keys keep others waiting.
    pub(crate) fn single_use(self) -> Self {
        self.state.is_single_use.store(true, Relaxed);
        self
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.state.dropped.raise();
    }
}

impl State {
    fn alive_until(&self) -> MutexGuard<'_, Instant> {
        self.alive_until
            .lock()
            .expect("no holder of this lock panics")
    }

    fn is_alive(&self) -> bool {
        !self.ended.is_raised() && clock::now() < *self.alive_until()
    }

    /// As in etcd's Go client, only the end of the lease or of its time ends the session.
    async fn renew(&self, client: &Client, mut renewals: LeaseKeepAlive) {
        loop {
            match renewals.renewed().await {
                Ok(_) => {
                    let until = renewals.alive_until();
                    *self.alive_until() = until.expect("it was renewed");
                }
                Err(status) if status.code() == Code::NotFound || !self.is_alive() => break,
                Err(status) => {
                    // Another member may be less busy.
                    if is_temporary(&status) {
                        client.endpoints.leave(client.endpoint());
                    }
                    let until = *self.alive_until();
                    clock::sleep_until(until.min(clock::now() + PERSIST_PAUSE)).await;
                    if !self.is_alive() {
                        break;
                    }
                }
            }
        }
        self.ended.raise();
    }
}
