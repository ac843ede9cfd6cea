//! Reads and watches the keys below a prefix, inside the member.

use std::{iter, time::Duration};

use quorate_core::kv::KeyRange;
use quorate_core::{
    View,
    kv::{Event, KeyValue},
    request::PageRequest,
    watch::CreateRequest,
};
use quorate_dns::{Malformed, Prefix, VALUE_BYTES_MAX};
use quorate_node::Node;
use quorate_storage::Unreadable;

/// Number of keys that are parsed before queries are answered again.
const PAGE_KEYS: usize = 256;

/// Pause while the member has not caught up, or a value cannot be read.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Returns the request for all changes after a revision.
pub(super) fn changes(prefix: &Prefix, revision: i64) -> CreateRequest {
    CreateRequest {
        range: KeyRange::with_prefix(prefix.as_str().as_bytes()),
        start_revision: revision + 1,
        progress_notify: false,
        no_put: false,
        no_delete: false,
        prev_kv: false,
        watch_id: 0,
        fragment: false,
    }
}

/// Returns the keys at a revision that the view has.
pub(super) fn pages<'a>(
    view: &'a View,
    prefix: &Prefix,
    revision: i64,
) -> impl Iterator<Item = Vec<KeyValue>> + use<'a> {
    let mut request = PageRequest {
        range: KeyRange::with_prefix(prefix.as_str().as_bytes()),
        revision,
        keys_only: false,
        keys_max: PAGE_KEYS,
        bytes_max: usize::MAX,
    };
    iter::from_fn(move || {
        let page = view.page(&request).expect("the view has the revision");
        request.range = request.range.behind(&page.kvs.last()?.key);
        Some(page.kvs)
    })
}

/// Reads the value from its file, unless it is too large for a registration.
pub(super) async fn load(node: &Node, kv: &mut KeyValue) -> Result<(), Unreadable> {
    match value(kv) {
        Ok(_) => node.values().load(kv).await,
        Err(_) => Ok(()),
    }
}

/// Like [`load`], for each put.
pub(super) async fn load_all(node: &Node, events: &mut [Event]) -> Result<(), Unreadable> {
    for event in events {
        if let Event::Put { kv, .. } = event {
            load(node, kv).await?;
        }
    }
    Ok(())
}

/// Returns the value after [`load`].
pub(super) fn value(kv: &KeyValue) -> Result<&[u8], Malformed> {
    match kv.value_bytes() > VALUE_BYTES_MAX {
        true => Err(Malformed::too_large()),
        false => Ok(&kv.value),
    }
}
