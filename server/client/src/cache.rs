//! A copy of the keys with a prefix.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

use bytes::Bytes;
use quorate_proto::{
    etcdserverpb::{WatchCreateRequest, WatchResponse},
    mvccpb::{Event, KeyValue, event::EventType},
};
use quorate_runtime::clock;
use tonic::{Code, Status};

use crate::{
    Client, Watch, WatchError,
    kv::copy,
    prefix_range,
    retry::{PERSIST_PAUSE, is_temporary, persist},
};

/// A copy of the keys with a prefix, as they were at one [revision](Self::revision). It advances while
/// [`Self::changed`] is called in a loop, across failures of members and compactions.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let cluster = quorate_server::local::LocalCluster::start(1).await?;
/// # let client = cluster.client();
/// client.put("config/colour", "red").await?;
/// let mut cache = client.cache("config/").await?;
/// assert_eq!(cache.get("config/colour").unwrap().value, "red");
///
/// client.delete("config/colour").await?;
/// assert_eq!(cache.changed().await?, ["config/colour"]);
/// assert_eq!(cache.iter().count(), 0);
/// # Ok(())
/// # }
/// ```
pub struct Cache {
    client: Client,
    prefix: Bytes,
    kvs: BTreeMap<Bytes, KeyValue>,
    revision: i64,
    watch: Option<Watch>,
}

impl Client {
    /// Reads all keys with a prefix into a cache. Waits while the cluster is unavailable.
    ///
    /// # Errors
    /// The cluster has refused a request, for example for lack of a permission.
    pub async fn cache(&self, prefix: impl AsRef<[u8]>) -> Result<Cache, Status> {
        let mut cache = Cache {
            client: self.following_leader(),
            prefix: copy(prefix),
            kvs: BTreeMap::new(),
            revision: 0,
            watch: None,
        };
        cache.reload().await?;
        Ok(cache)
    }
}

impl Cache {
    /// Returns a key. Its name includes the prefix.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<&KeyValue> {
        self.kvs.get(key.as_ref())
    }

    /// All keys, in order.
    pub fn iter(&self) -> impl Iterator<Item = &KeyValue> {
        self.kvs.values()
    }

    /// A revision at which the cluster had exactly these keys.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Waits for changes, applies them, and returns the keys that were put or deleted, in order. If events
    /// were compacted, all keys are read again and compared. Dropping the future loses nothing.
    ///
    /// # Errors
    /// The cluster has refused a request. The next call tries again.
    pub async fn changed(&mut self) -> Result<Vec<Bytes>, Status> {
        loop {
            let changed = match self.next_response().await {
                Ok(response) => self.apply(response.events),
                Err(WatchError::Compacted(_)) => self.reload().await?,
                Err(WatchError::Failed(status)) if !is_temporary(&status) => return Err(status),
                Err(WatchError::Failed(_)) => {
                    clock::sleep(PERSIST_PAUSE).await;
                    continue;
                }
            };
            if !changed.is_empty() {
                return Ok(changed.into_iter().collect());
            }
        }
    }

    async fn next_response(&mut self) -> Result<WatchResponse, WatchError> {
        let watch = match &mut self.watch {
            Some(watch) => watch,
            none => {
                let (key, range_end) = prefix_range(&self.prefix);
                let request = WatchCreateRequest {
                    key,
                    range_end,
                    start_revision: self.revision + 1,
                    // With these, a watch of quiet keys resumes at a recent revision.
                    progress_notify: true,
                    ..Default::default()
                };
                none.insert(self.client.watch(request).await?)
            }
        };
        watch.next().await
    }

    fn apply(&mut self, events: Vec<Event>) -> BTreeSet<Bytes> {
        let mut changed = BTreeSet::new();
        for (kind, kv) in events
            .into_iter()
            .filter_map(|it| Some((it.r#type(), it.kv?)))
        {
            self.revision = kv.mod_revision;
            self.kvs.remove(&kv.key);
            changed.insert(kv.key.clone());
            if kind == EventType::Put {
                self.kvs.extend([detached(kv)]);
            }
        }
        changed
    }

    async fn reload(&mut self) -> Result<BTreeSet<Bytes>, Status> {
        let (client, prefix) = (&self.client, &self.prefix);
        let (kvs, revision) = loop {
            match persist(|| client.list(prefix, 0)).await {
                // There was a compaction between two pages.
                Err(status) if status.code() == Code::OutOfRange => {
                    clock::sleep(PERSIST_PAUSE).await
                }
                listed => break listed?,
            }
        };
        let before = mem::replace(&mut self.kvs, kvs.into_iter().map(detached).collect());
        (self.revision, self.watch) = (revision, None);
        let keys = before.keys().chain(self.kvs.keys());
        Ok(keys
            .filter(|key| before.get(*key) != self.kvs.get(*key))
            .cloned()
            .collect())
    }
}

/// Copies a pair, which would otherwise keep its whole response in memory.
fn detached(kv: KeyValue) -> (Bytes, KeyValue) {
    let (key, value) = (copy(&kv.key), copy(&kv.value));
    (key.clone(), KeyValue { key, value, ..kv })
}
