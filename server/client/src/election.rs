//! The election of one of several processes.

use std::time::Duration;

use bytes::Bytes;
use quorate_proto::{
    etcdserverpb::{Compare, range_request::SortOrder},
    mvccpb::KeyValue,
};
use tonic::Status;

use crate::{
    Cache, Client,
    queue::{Place, Queue},
    txn,
};

/// Candidates lead in the order of their campaigns. It is the same election as `etcdctl elect NAME`, and owns
/// all keys below `NAME/`. Like the holder of a [`Mutex`](crate::Mutex), a leader must fence its writes.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let cluster = quorate_server::local::LocalCluster::start(1).await?;
/// # let client = cluster.client();
/// # use std::time::Duration;
/// let election = client.election("scheduler", Duration::from_secs(10));
/// let leadership = election.campaign("10.0.0.7").await?;
/// assert!(leadership.proclaim("10.0.0.8").await?);
/// assert_eq!(election.leader().await?.unwrap().value, "10.0.0.8");
///
/// let mut observer = election.observe().await?;
/// assert_eq!(observer.leader().unwrap().token, leadership.token());
/// leadership.resign().await?;
/// assert_eq!(observer.changed().await?, None);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Election(Queue);

/// An election that was won. Dropping it resigns in the background.
#[derive(Debug)]
#[must_use = "dropping it resigns"]
pub struct Leadership(Place);

/// The leader of an election.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Leader {
    /// What it has last proclaimed, or else the value of its campaign.
    pub value: Bytes,
    /// See [`Leadership::token`].
    pub token: i64,
}

/// Follows the leader of an election.
pub struct LeaderObserver(Cache);

impl Client {
    /// Returns the election with this name. A leader that dies or is cut off is replaced after `ttl`.
    pub fn election(&self, name: impl AsRef<[u8]>, ttl: Duration) -> Election {
        Election(Queue::new(self, name.as_ref(), ttl))
    }
}

impl Election {
    /// Waits until this candidate leads, also while the cluster is unavailable. Dropping the future withdraws
    /// it.
    ///
    /// # Errors
    /// The cluster has refused a request, for example for lack of a permission or of space.
    pub async fn campaign(&self, value: impl AsRef<[u8]>) -> Result<Leadership, Status> {
        self.0.wait_for_turn(value.as_ref()).await.map(Leadership)
    }

    /// Returns the current leader, or `None` if there is no candidate.
    ///
    /// # Errors
    /// See [`Client::call`].
    pub async fn leader(&self) -> Result<Option<Leader>, Status> {
        let response = self.0.client.call(self.0.by_age(SortOrder::Ascend)).await?;
        Ok(response.kvs.first().map(Leader::of))
    }

    /// Begins to follow the leader.
    ///
    /// # Errors
    /// See [`Client::cache`].
    pub async fn observe(&self) -> Result<LeaderObserver, Status> {
        self.0
            .client
            .cache(&self.0.prefix)
            .await
            .map(LeaderObserver)
    }
}

impl Leadership {
    /// The fencing token: each later leader has a greater one.
    pub fn token(&self) -> i64 {
        self.0.revision
    }

    /// A condition for [`Client::txn`] that holds as long as this candidate leads.
    pub fn is_held(&self) -> Compare {
        self.0.exists()
    }

    /// Replaces the leader's value. Returns false if this candidate does not lead any more.
    ///
    /// # Errors
    /// See [`Client::txn`].
    pub async fn proclaim(&self, value: impl AsRef<[u8]>) -> Result<bool, Status> {
        let put = txn::put_with_lease(&self.0.key, value, self.0.session.lease());
        Ok(self.0.client.txn([self.is_held()], [put]).await?.succeeded)
    }

    /// Waits until the leadership is lost, or cannot be confirmed any more.
    pub async fn lost(&self) {
        self.0.lost().await;
    }

    /// Lets the next candidate lead.
    ///
    /// # Errors
    /// The cluster has not confirmed this. The leadership then ends after its time to live.
    pub async fn resign(self) -> Result<(), Status> {
        self.0.session.close().await
    }
}

impl Leader {
    fn of(kv: &KeyValue) -> Self {
        Self {
            value: kv.value.clone(),
            token: kv.create_revision,
        }
    }
}

impl LeaderObserver {
    /// The leader when the observer was created, or when [`Self::changed`] last returned.
    pub fn leader(&self) -> Option<Leader> {
        self.0
            .iter()
            .min_by_key(|kv| kv.create_revision)
            .map(Leader::of)
    }

    /// Waits until the leader or its value has changed, and returns it. Those in between may be skipped.
    /// Dropping the future loses nothing.
    ///
    /// # Errors
    /// See [`Cache::changed`].
    pub async fn changed(&mut self) -> Result<Option<Leader>, Status> {
        let before = self.leader();
        while self.leader() == before {
            self.0.changed().await?;
        }
        Ok(self.leader())
    }
}
