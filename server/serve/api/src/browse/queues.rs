//! Finds locks and elections. Nothing marks them, except that their keys end with the ID of their lease.

use std::{collections::BTreeMap, ops::Bound};

use bytes::Bytes;
use quorate_core::{
    View,
    kv::{KeyRange, LeaseId},
    outline::Outline,
};
use quorate_proto::insight::{Queue, QueuesResponse};

use super::{Room, SEPARATOR, Scope, version};

/// Number of leases and of their keys that are examined.
const EXAMINED_MAX: usize = 100_000;

/// Number of places that are returned for a queue.
const PLACES_MAX: usize = 10;

/// Returns the first queues that are completely in a scope, without a header.
pub(crate) fn queues(view: &View, scope: &Scope, limit: usize) -> QueuesResponse {
    // A lease without keys takes time, too.
    let mut all = view
        .lease_keys(Bound::Unbounded)
        .flat_map(|(id, keys)| std::iter::once(None).chain(keys.map(move |key| Some((id, key)))));
    let mut found = BTreeMap::<&[u8], Vec<&Bytes>>::new();
    for (id, key) in all.by_ref().take(EXAMINED_MAX).flatten() {
        if let Some(name) = name_of(key, id).filter(|_| scope.contains(key)) {
            found.entry(name).or_default().push(key);
        }
    }
    // From a part of a queue, a waiter could seem to be the holder.
    found.retain(|name, _| {
        let whole = KeyRange::with_prefix(&[name, &[SEPARATOR][..]].concat());
        scope.within(&whole) == [whole]
    });
    let (count, mut room) = (found.len() as u64, Room::default());
    let queue = |(name, keys): (&[u8], Vec<&Bytes>)| {
        let current = |key: &&Bytes| {
            view.outlines(&KeyRange::Key((*key).clone()), 0)
                .ok()?
                .next()
        };
        let mut places: Vec<Outline<'_>> = keys.iter().filter_map(current).collect();
        places.sort_by_key(|it| it.create_revision);
        let fitting = places
            .into_iter()
            .take(PLACES_MAX)
            .take_while(|it| room.take(it.key));
        let places: Vec<_> = fitting.map(|it| version(view, it)).collect();
        let (name, count) = (Bytes::copy_from_slice(name), keys.len() as u64);
        (!places.is_empty()).then_some(Queue {
            name,
            places,
            count,
            ttl: None,
        })
    };
    QueuesResponse {
        header: None,
        queues: found.into_iter().take(limit).map_while(queue).collect(),
        count,
        is_partial: all.next().is_some(),
    }
}

fn name_of(key: &[u8], lease: LeaseId) -> Option<&[u8]> {
    let position = key.iter().rposition(|byte| *byte == SEPARATOR)?;
    let id = i64::from_str_radix(str::from_utf8(&key[position + 1..]).ok()?, 16).ok()?;
    (id == lease.get()).then_some(&key[..position])
}
