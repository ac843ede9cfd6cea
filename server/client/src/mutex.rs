//! A lock for several processes.

use std::time::Duration;

use quorate_proto::etcdserverpb::Compare;
use tonic::Status;

use crate::{
    Client,
    queue::{Place, Queue},
};

/// A lock for several processes, which get it in the order of their requests. It is the same lock as
/// `etcdctl lock NAME`, and owns all keys below `NAME/`.
///
/// A holder can lose the lock without knowing it, for example while it is paused. So each write must carry
/// the [token](MutexGuard::token) or the [condition](MutexGuard::is_held) of the lock.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let cluster = quorate_server::local::LocalCluster::start(1).await?;
/// # let client = cluster.client();
/// # use std::time::Duration;
/// use quorate_client::txn;
///
/// let mutex = client.mutex("locks/report", Duration::from_secs(10));
/// let guard = mutex.lock().await?;
/// assert!(mutex.try_lock().await?.is_none());
/// assert!(client.txn([guard.is_held()], [txn::put("report", "done")]).await?.succeeded);
/// let token = guard.token();
/// guard.unlock().await?;
/// assert!(mutex.lock().await?.token() > token);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Mutex(Queue);

/// A lock that was acquired. Dropping it releases the lock in the background.
#[derive(Debug)]
#[must_use = "dropping it releases the lock"]
pub struct MutexGuard(Place);

impl Client {
    /// Returns the lock with this name. A holder that dies or is cut off loses it after `ttl`.
    pub fn mutex(&self, name: impl AsRef<[u8]>, ttl: Duration) -> Mutex {
        Mutex(Queue::new(self, name.as_ref(), ttl))
    }
}

impl Mutex {
    /// Waits for the lock, also while the cluster is unavailable. Dropping the future leaves the queue.
    ///
    /// # Errors
    /// The cluster has refused a request, for example for lack of a permission or of space.
    pub async fn lock(&self) -> Result<MutexGuard, Status> {
        self.0.wait_for_turn(b"").await.map(MutexGuard)
    }

    /// Like [`Self::lock`], but returns `None` if another client holds the lock or waits for it.
    ///
    /// # Errors
    /// As for [`Self::lock`] and [`MutexGuard::unlock`].
    pub async fn try_lock(&self) -> Result<Option<MutexGuard>, Status> {
        Ok(self.0.take_turn(b"", false).await?.map(MutexGuard))
    }
}

impl MutexGuard {
    /// The fencing token: each later holder has a greater one. Send it with each request to the system that
    /// the lock protects, which must refuse a token below the greatest that it has seen.
    pub fn token(&self) -> i64 {
        self.0.revision
    }

    /// A condition for [`Client::txn`] that holds as long as this guard has the lock.
    pub fn is_held(&self) -> Compare {
        self.0.exists()
    }

    /// Waits until the lock is lost, or cannot be confirmed any more.
    pub async fn lost(&self) {
        self.0.lost().await;
    }

    /// Releases the lock.
    ///
    /// # Errors
    /// The cluster has not confirmed this. The lock is then released after its time to live.
    pub async fn unlock(self) -> Result<(), Status> {
        self.0.session.close().await
    }
}
