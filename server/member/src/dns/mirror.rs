//! Keeps the catalog equal to the keys of this member: reads them, and then applies their events.

use std::{sync::Arc, time::Duration};

use quorate_api::browse::with_prefix;
use quorate_core::{
    View,
    kv::{Event, KeyRange, KeyValue},
    request::PageRequest,
    watch::CreateRequest,
};
use quorate_dns::{Catalog, Malformed, VALUE_BYTES_MAX};
use quorate_runtime::clock;
use quorate_storage::Unreadable;

use super::{NameServer, Warnings};

/// Number of keys that are parsed before queries are answered again.
const PAGE_KEYS: usize = 256;

/// Pause while the member has not caught up, or a value cannot be read.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// How much of a malformed key, and of the reason, is logged.
const LOGGED_CHARS_MAX: usize = 300;

impl NameServer {
    pub(super) async fn mirror(self: Arc<Self>) {
        // After a start, the state is that of the last checkpoint. It may lack instances and permissions.
        while !self.is_up_to_date().await {
            clock::sleep(RETRY_PAUSE).await;
        }
        while !self.node.is_stopping() {
            if self.follow().await.is_err() {
                self.state().is_complete = false;
                clock::sleep(RETRY_PAUSE).await;
            }
        }
    }

    fn ranges(&self) -> impl Iterator<Item = KeyRange> {
        self.config
            .settings
            .prefixes()
            .map(|it| with_prefix(it.as_str().as_bytes()))
    }

    /// Returns when events were compacted before they were read, as after a snapshot from the leader.
    async fn follow(&self) -> Result<(), Unreadable> {
        let (view, watch) = (self.node.view(), self.node.watch());
        for range in self.ranges() {
            watch.create(CreateRequest {
                range,
                start_revision: view.revision() + 1,
                progress_notify: false,
                no_put: false,
                no_delete: false,
                prev_kv: false,
                watch_id: 0,
                fragment: false,
            });
        }
        self.replace_catalog(view).await?;
        while let Some(mut response) = watch.next().await {
            if response.canceled {
                return Ok(());
            }
            for event in &mut response.events {
                if let Event::Put { kv, .. } = event {
                    self.load(kv).await?;
                }
            }
            self.apply(&response.events);
        }
        // The member stops.
        std::future::pending().await
    }

    async fn replace_catalog(&self, view: View) -> Result<(), Unreadable> {
        let mut catalog = Catalog::new(self.config.settings.clone());
        for range in self.ranges() {
            let mut request = PageRequest {
                range,
                revision: 0,
                keys_only: false,
                keys_max: PAGE_KEYS,
                bytes_max: usize::MAX,
            };
            loop {
                let page = view
                    .page(&request)
                    .expect("the current revision can be read");
                let Some(last) = page.kvs.last() else { break };
                request.range = request.range.behind(&last.key);
                for mut kv in page.kvs {
                    self.load(&mut kv).await?;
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

    async fn load(&self, kv: &mut KeyValue) -> Result<(), Unreadable> {
        match is_too_large(kv) {
            true => Ok(()),
            false => self.node.values().load(kv).await,
        }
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

fn is_too_large(kv: &KeyValue) -> bool {
    kv.value_bytes() > VALUE_BYTES_MAX
}

fn put(catalog: &mut Catalog, kv: &KeyValue, warnings: &mut Warnings) {
    let value = match is_too_large(kv) {
        true => Err(Malformed::too_large()),
        false => Ok(&kv.value[..]),
    };
    if let Err(reason) = catalog.put(&kv.key, value)
        && warnings.allow()
    {
        let short = |text: String| format!("{text:.LOGGED_CHARS_MAX$}");
        tracing::warn!(
            key = short(kv.key.escape_ascii().to_string()),
            reason = short(reason.to_string()),
            "DNS skips a malformed key; correct or delete it"
        );
    }
}
