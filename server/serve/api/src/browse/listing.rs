//! Lists the keys and folders with a prefix. It skips over the keys in each folder, so the time does not
//! depend on their number.

use std::collections::VecDeque;

use bytes::Bytes;
use futures_util::FutureExt as _;
use quorate_core::{Error, View, kv::KeyRange};
use quorate_proto::insight::{Entry, ListRequest, ListResponse, Version};

use super::{Room, SEPARATOR, Scope, items, scope::successor, version};

/// Number of keys that are read at once. In a folder, all but the first are read in vain.
const BATCH_KEYS: usize = 25;

/// The keys of a store at one revision.
pub trait Keys {
    /// Why they cannot be read.
    type Error;

    /// Returns the first keys of a range.
    fn first(
        &self,
        range: &KeyRange,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<Version>, Self::Error>> + Send;

    /// Counts the keys of a range.
    fn count(&self, range: &KeyRange) -> impl Future<Output = Result<u64, Self::Error>> + Send;
}

/// Returns a page of the list, without a header.
///
/// # Errors
/// Those of `keys`.
pub async fn list<K: Keys>(
    keys: &K,
    scope: &Scope,
    request: &ListRequest,
) -> Result<ListResponse, K::Error> {
    let mut response = ListResponse::default();
    let (mut from, mut ahead, mut room) =
        (Some(request.from.clone()), VecDeque::new(), Room::default());
    while let Some(start) = from {
        ahead.retain(|it: &Version| it.key >= start);
        if ahead.is_empty() {
            ahead = first(keys, scope, start).await?.into();
        }
        let Some(next) = ahead.pop_front() else {
            break;
        };
        let folder = folder_of(&next.key, request.prefix.len());
        if response.entries.len() == items(request.limit) || !room.take(&next.key) {
            response.next = folder.unwrap_or(next.key);
            break;
        }
        let mut entry = Entry::default();
        if let Some(folder) = folder {
            let range = KeyRange::with_prefix(&folder);
            (entry.count, entry.folder) = (count(keys, scope, &range).await?, folder);
            from = match range {
                KeyRange::Range { end, .. } => Some(end),
                KeyRange::Key(_) | KeyRange::From(_) => None,
            };
        } else {
            from = Some(successor(&next.key));
            entry.key = Some(next);
        }
        response.entries.push(entry);
    }
    // At an old revision, counting may have to visit the keys.
    response.count = match request.from.is_empty() && response.next.is_empty() {
        true => response
            .entries
            .iter()
            .map(|entry| entry.count.max(1))
            .sum(),
        false => count(keys, scope, &KeyRange::with_prefix(&request.prefix)).await?,
    };
    Ok(response)
}

/// Returns the key up to the first separator after the prefix.
fn folder_of(key: &Bytes, prefix_bytes: usize) -> Option<Bytes> {
    let position = key
        .get(prefix_bytes..)?
        .iter()
        .position(|byte| *byte == SEPARATOR)?;
    Some(key.slice(..=prefix_bytes + position))
}

async fn first<K: Keys>(keys: &K, scope: &Scope, from: Bytes) -> Result<Vec<Version>, K::Error> {
    for range in scope.within(&KeyRange::From(from)) {
        let found = keys.first(&range, BATCH_KEYS).await?;
        if !found.is_empty() {
            return Ok(found);
        }
    }
    Ok(Vec::new())
}

async fn count<K: Keys>(keys: &K, scope: &Scope, range: &KeyRange) -> Result<u64, K::Error> {
    let mut count = 0;
    for part in scope.within(range) {
        count += keys.count(&part).await?;
    }
    Ok(count)
}

/// [`list`] for a state in this process. Blocks the thread.
///
/// # Errors
/// The revision is compacted, or in the future.
pub fn list_view(view: &View, scope: &Scope, request: &ListRequest) -> Result<ListResponse, Error> {
    let keys = Local {
        view,
        revision: request.revision,
    };
    list(&keys, scope, request)
        .now_or_never()
        .expect("a view answers at once")
}

struct Local<'a> {
    view: &'a View,
    revision: i64,
}

impl Keys for Local<'_> {
    type Error = Error;

    async fn first(&self, range: &KeyRange, limit: usize) -> Result<Vec<Version>, Error> {
        let (found, mut room) = (self.view.outlines(range, self.revision)?, Room::default());
        Ok(found
            .take(limit)
            .take_while(|it| room.take(it.key))
            .map(|it| version(self.view, it))
            .collect())
    }

    async fn count(&self, range: &KeyRange) -> Result<u64, Error> {
        Ok(self.view.count(range, self.revision)? as u64)
    }
}
