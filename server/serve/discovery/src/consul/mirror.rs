//! Follows the registrations, and the deletions of the keys at `/v1/kv/`.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use quorate_config::ConsulConfig;
use quorate_consul::{Changed, Deletions, Refusal, Registry};
use quorate_core::{
    View,
    kv::Event,
    watch::{CreateRequest, NO_WATCH_ID, WatchResponse},
};
use quorate_node::Node;
use quorate_runtime::{Changes, clock};
use quorate_storage::Unreadable;
use tokio::sync::Notify;

use super::{answers::Answers, waiters::Waiters};
use crate::keys::{self, RETRY_PAUSE};

/// The mirror begins up to this many revisions in the past, so that a restart keeps the indexes of recent changes.
const REPLAYED_REVISIONS_MAX: i64 = 10_000;

/// How long a query waits for the mirror.
const LAG_MAX: Duration = Duration::from_secs(5);

/// The IDs of the two watchers.
const SERVICES: i64 = 1;
const KEYS: i64 = 2;

pub(super) struct Mirror {
    node: Arc<Node>,
    config: ConsulConfig,
    /// `None` until the registrations are read.
    copy: Mutex<Option<Mirrored>>,
    /// A query needs a later revision.
    wanted: Notify,
    advanced: Changes,
    pub(super) waiters: Waiters,
}

pub(super) struct Mirrored {
    pub(super) registry: Registry,
    pub(super) answers: Answers,
    pub(super) deletions: Deletions,
    /// All have all changes up to this revision, and maybe later ones.
    revision: i64,
}

impl Mirror {
    pub(super) fn new(node: &Arc<Node>, config: &ConsulConfig) -> Self {
        Self {
            node: node.clone(),
            config: config.clone(),
            copy: Mutex::default(),
            wanted: Notify::new(),
            advanced: Changes::default(),
            waiters: Waiters::default(),
        }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.copy().is_some()
    }

    /// Calls `read` when the copy has all changes up to this revision of the member.
    pub(super) async fn at<T>(
        &self,
        revision: i64,
        read: impl FnOnce(&mut Mirrored) -> T,
    ) -> Result<T, Refusal> {
        let deadline = clock::now() + LAG_MAX;
        while clock::now() < deadline {
            let advanced = self.advanced.next();
            match &mut *self.copy() {
                Some(copy) if copy.revision >= revision => return Ok(read(copy)),
                Some(_) => self.wanted.notify_one(),
                None => break,
            }
            // A watch that is behind reports no progress.
            let _ = clock::timeout(RETRY_PAUSE, advanced).await;
        }
        Err(Refusal::NotCaughtUp)
    }

    pub(super) async fn follow(&self) {
        let mut replayed_max = REPLAYED_REVISIONS_MAX;
        loop {
            if self.follow_until_compacted(replayed_max).await.is_err() {
                // The damaged value may be one that was replaced.
                (*self.copy(), replayed_max) = (None, 0);
                self.waiters.wake_all();
                clock::sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Returns when events were compacted before they were read, as after a snapshot from the leader.
    async fn follow_until_compacted(&self, replayed_max: i64) -> Result<(), Unreadable> {
        let (view, watch) = (self.node.view().await, self.node.watch());
        let first = (view.revision() - replayed_max).max(view.compact_revision().max(1));
        let prefixes = [Some(&self.config.services), self.config.keys.as_ref()];
        for (watch_id, prefix) in [SERVICES, KEYS].into_iter().zip(prefixes) {
            if let Some(changes) = prefix.map(|it| keys::changes(it, first)) {
                watch.create(CreateRequest {
                    watch_id,
                    ..changes
                });
            }
        }
        let copy = self.read(view, first).await?;
        *self.copy() = Some(copy);
        self.waiters.wake_all();
        loop {
            let response = tokio::select! {
                biased;
                response = watch.next() => response,
                () = self.wanted.notified() => {
                    watch.request_progress();
                    continue;
                }
            };
            match response {
                Some(response) if response.canceled => return Ok(()),
                Some(response) => self.apply(response).await?,
                // The member stops.
                None => std::future::pending().await,
            }
        }
    }

    async fn read(&self, view: View, revision: i64) -> Result<Mirrored, Unreadable> {
        let ConsulConfig {
            services,
            datacenter,
            ..
        } = &self.config;
        let mut registry = Registry::new(services.clone(), datacenter.clone(), revision);
        for page in keys::pages(&view, services, revision) {
            for mut kv in page {
                keys::load(&self.node, &mut kv).await?;
                registry.put(&kv, keys::value(&kv).ok());
            }
            tokio::task::yield_now().await;
        }
        Ok(Mirrored {
            registry,
            answers: Answers::default(),
            deletions: Deletions::new(revision),
            revision,
        })
    }

    /// No query sees a part of a transaction.
    async fn apply(&self, mut response: WatchResponse) -> Result<(), Unreadable> {
        if response.watch_id == SERVICES {
            keys::load_all(&self.node, &mut response.events).await?;
        }
        let (mut copy, mut changed) = (self.copy(), Changed::default());
        let copy = copy.as_mut().expect("it is read before its changes");
        if response.watch_id == NO_WATCH_ID && response.revision > copy.revision {
            copy.revision = response.revision;
            self.advanced.announce();
        }
        for event in &response.events {
            match (response.watch_id, &self.config.keys) {
                (KEYS, Some(prefix)) => {
                    let key = event.key().slice(prefix.as_str().len()..);
                    if let Event::Delete { mod_revision, .. } = event {
                        copy.deletions.add(&key, *mod_revision);
                    }
                    changed.keys.insert(key);
                }
                _ => changed.note(&mut copy.registry, event.key(), |registry| match event {
                    Event::Put { kv, .. } => registry.put(kv, keys::value(kv).ok()),
                    Event::Delete { key, .. } => registry.delete(key, event.mod_revision()),
                }),
            }
        }
        if !changed.services.is_empty() {
            copy.answers.forget();
        }
        if !response.events.is_empty() {
            self.waiters.wake(&changed);
        }
        Ok(())
    }

    /// A query that panics has not changed the copy.
    fn copy(&self) -> MutexGuard<'_, Option<Mirrored>> {
        self.copy.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
