//! Shows the keys as folders, which end with `/`. For the console, `quorate kv` and `quorate inspect`.

mod folders;
mod listing;
mod queues;
mod revisions;
mod scope;
mod search;
mod secret;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use quorate_core::{
    View,
    kv::{KeyRange, LeaseId},
    outline::Outline,
    stamp::Actor,
};
use quorate_proto::insight::{ChangesResponse, HistoryRequest, HistoryResponse, Stamp, Version};

pub use self::{
    folders::{busiest, sizes},
    listing::{Keys, list, list_view},
    scope::{Scope, TooManyRanges},
    search::Search,
    secret::is_secret,
};
pub(crate) use self::{
    queues::queues,
    revisions::{log, revision_at},
    search::{add_previews, find},
};

const SEPARATOR: u8 = b'/';

/// Number of items in a response if the request has no limit, and at most.
const ITEMS_DEFAULT: usize = 100;
const ITEMS_MAX: usize = 1000;

/// A response gets no further keys when those that it has are this long together.
pub const KEYS_BYTES_MAX: usize = 1 << 20;

/// Number of the newest changes among which those of a scope are searched.
const CHANGES_EXAMINED_MAX: usize = 50_000;

/// Returns the number of items for the limit of a request.
pub fn items(limit: u32) -> usize {
    match limit {
        0 => ITEMS_DEFAULT,
        _ => ITEMS_MAX.min(limit as usize),
    }
}

/// Limits the keys in a response to [`KEYS_BYTES_MAX`], plus one key.
#[derive(Default)]
pub struct Room {
    used_bytes: usize,
}

impl Room {
    /// Counts a key. Returns whether there was room for it.
    pub fn take(&mut self, key: &[u8]) -> bool {
        let has_room = self.used_bytes < KEYS_BYTES_MAX;
        self.used_bytes += key.len();
        has_room
    }
}

/// Returns the time and the author of a revision, if they are known.
pub fn stamp(view: &View, revision: i64) -> Option<Stamp> {
    view.stamp(revision).map(|it| Stamp {
        time_ms: it.wall_ms,
        user: match it.actor {
            Actor::User(name) => name.to_owned(),
            Actor::Anonymous | Actor::Expiry => String::new(),
        },
        is_expiry: it.actor == Actor::Expiry,
    })
}

/// Describes a version of a key, without its value.
pub fn version(view: &View, outline: Outline<'_>) -> Version {
    Version {
        key: Bytes::copy_from_slice(outline.key),
        revision: outline.revision,
        version: outline.version,
        value_bytes: (!outline.is_deletion()).then_some(outline.value_bytes as u64),
        lease: outline.lease.map_or(0, LeaseId::get),
        stamp: stamp(view, outline.revision),
        preview: None,
    }
}

/// Returns versions of a key, without a header.
pub fn history(view: &View, request: &HistoryRequest) -> HistoryResponse {
    let all = view
        .histories(&KeyRange::Key(request.key.clone()))
        .flatten();
    let is_skipped = |it: &Outline<'_>| request.before > 0 && it.revision >= request.before;
    let (mut rest, mut room) = (all.skip_while(is_skipped).peekable(), Room::default());
    let fitting = std::iter::from_fn(|| rest.next_if(|it| room.take(it.key)));
    HistoryResponse {
        header: None,
        versions: fitting
            .take(items(request.limit))
            .map(|it| version(view, it))
            .collect(),
        more: rest.peek().is_some(),
        compact_revision: view.compact_revision().max(0),
    }
}

/// Returns the newest changes in a scope, without a header.
pub fn changes(view: &View, scope: &Scope, after: i64, limit: usize) -> ChangesResponse {
    let (mut response, mut room) = (ChangesResponse::default(), Room::default());
    let mut newest = view.newest_changes().take_while(|it| it.revision > after);
    let examined = newest.by_ref().take(CHANGES_EXAMINED_MAX);
    for change in examined.filter(|it| scope.contains(it.key)) {
        response.count += 1;
        if response.changes.len() < limit && room.take(change.key) {
            response.changes.push(version(view, change));
        }
    }
    response.is_partial =
        newest.next().is_some() || after.saturating_add(1) < view.compact_revision();
    response
}
