//! Keeps the catalog equal to the keys of this member: reads them, and then applies their events.

use std::sync::Arc;

use quorate_core::{
    View,
    kv::{Event, KeyValue},
};
use quorate_dns::Catalog;
use quorate_runtime::clock;
use quorate_storage::Unreadable;

use super::{NameServer, Warnings};
use crate::keys::{self, RETRY_PAUSE};

/// How much of a malformed key, and of the reason, is logged.
const LOGGED_CHARS_MAX: usize = 300;

impl NameServer {
    pub(super) async fn mirror(self: Arc<Self>) {
        self.freshness.caught_up().await;
        while !self.node.is_stopping() {
            if self.follow().await.is_err() {
                self.state().is_complete = false;
                clock::sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Returns when events were compacted before they were read, as after a snapshot from the leader.
    async fn follow(&self) -> Result<(), Unreadable> {
        let (view, watch) = (self.node.view().await, self.node.watch());
        for prefix in self.config.settings.prefixes() {
            watch.create(keys::changes(prefix, view.revision()));
        }
        self.replace_catalog(view).await?;
        while let Some(mut response) = watch.next().await {
            if response.canceled {
                return Ok(());
            }
            keys::load_all(&self.node, &mut response.events).await?;
            self.apply(&response.events);
        }
        // The member stops.
        std::future::pending().await
    }

    async fn replace_catalog(&self, view: View) -> Result<(), Unreadable> {
        let mut catalog = Catalog::new(self.config.settings.clone());
        for prefix in self.config.settings.prefixes() {
            for page in keys::pages(&view, prefix, view.revision()) {
                for mut kv in page {
                    keys::load(&self.node, &mut kv).await?;
                    put(&mut catalog, &kv, &mut self.state().malformed);
                }
                tokio::task::yield_now().await;
            }
        }
        catalog.advance(view.revision());
        let mut state = self.state();
        (state.catalog, state.is_complete) = (catalog, true);
        Ok(())
    }

    /// No query sees a part of a transaction.
    fn apply(&self, events: &[Event]) {
        let state = &mut *self.state();
        for event in events {
            match event {
                Event::Put { kv, .. } => put(&mut state.catalog, kv, &mut state.malformed),
                Event::Delete { key, .. } => state.catalog.delete(key),
            }
            state.catalog.advance(event.mod_revision());
        }
    }
}

fn put(catalog: &mut Catalog, kv: &KeyValue, warnings: &mut Warnings) {
    if let Err(reason) = catalog.put(&kv.key, keys::value(kv))
        && warnings.allow()
    {
        let short = |text: String| format!("{text:.LOGGED_CHARS_MAX$}");
        tracing::warn!(
            code = "dns-key-malformed",
            key = short(kv.key.escape_ascii().to_string()),
            reason = short(reason.to_string()),
            "DNS skips a malformed key; correct or delete it"
        );
    }
}
