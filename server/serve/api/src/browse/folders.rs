//! Which folders are largest, and which change most.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BinaryHeap},
};

use bytes::Bytes;
use quorate_core::View;
use quorate_core::kv::KeyRange;
use quorate_node::quotas_to_wire;
use quorate_proto::insight::{Busy, Size, SizesResponse};

use super::{Room, SEPARATOR};

/// Number of levels below the prefix that are distinguished. With two, Kubernetes' keys are grouped by kind.
const LEVELS: usize = 2;

/// Number of the newest changes from which the busiest folders are determined.
const CHANGES_COUNTED: usize = 10_000;

/// Returns the folder for which a key counts. A separator at the start of a key is no level.
fn group(key: &[u8], prefix_bytes: usize) -> &[u8] {
    let rest = key.iter().enumerate().skip(prefix_bytes.max(1));
    let ends = rest.filter(|(_, byte)| **byte == SEPARATOR).take(LEVELS);
    &key[..ends
        .last()
        .map_or(prefix_bytes, |(position, _)| position + 1)]
}

/// Compares by the whole size.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Usage {
    all_bytes: u64,
    current_bytes: u64,
    keys: u64,
}

impl Usage {
    fn add(&mut self, other: Self) {
        self.all_bytes += other.all_bytes;
        self.current_bytes += other.current_bytes;
        self.keys += other.keys;
    }

    fn of(self, prefix: &[u8]) -> Size {
        Size {
            prefix: Bytes::copy_from_slice(prefix),
            keys: self.keys,
            bytes: self.current_bytes,
            history_bytes: self.all_bytes - self.current_bytes,
        }
    }
}

/// Returns the largest folders below a prefix, without a header. Reads all of its keys, but needs memory
/// only for the result.
pub fn sizes(view: &View, prefix: &[u8], limit: usize) -> SizesResponse {
    let (mut largest, mut total) = (BinaryHeap::new(), Usage::default());
    let mut close = |(folder, usage)| {
        largest.push((Reverse(usage), folder));
        if largest.len() > limit {
            largest.pop();
        }
    };
    // The keys of a folder come before and after those of its subfolders.
    let mut open: Vec<(&[u8], Usage)> = Vec::new();
    for mut versions in view.histories(&KeyRange::with_prefix(prefix)) {
        let Some(newest) = versions.next() else {
            continue;
        };
        let keys = u64::from(!newest.is_deletion());
        let usage = Usage {
            all_bytes: newest.size_bytes() + versions.map(|it| it.size_bytes()).sum::<u64>(),
            current_bytes: keys * newest.size_bytes(),
            keys,
        };
        total.add(usage);
        let folder = group(newest.key, prefix.len());
        while let Some(ended) = open.pop_if(|(it, _)| !folder.starts_with(it)) {
            close(ended);
        }
        match open.last_mut() {
            Some((it, sum)) if it.len() == folder.len() => sum.add(usage),
            _ => open.push((folder, usage)),
        }
    }
    open.into_iter().for_each(close);
    let (largest, mut room) = (largest.into_sorted_vec().into_iter(), Room::default());
    let fitting = largest.take_while(|(_, folder)| room.take(folder));
    let mut quotas = quotas_to_wire(view);
    quotas.retain(|it| it.prefix.starts_with(prefix) || prefix.starts_with(&it.prefix));
    SizesResponse {
        header: None,
        quotas,
        folders: fitting
            .map(|(Reverse(usage), folder)| usage.of(folder))
            .collect(),
        total: Some(total.of(prefix)),
        other_bytes: match prefix.is_empty() {
            true => view.size_bytes().saturating_sub(total.all_bytes),
            false => 0,
        },
    }
}

/// Returns how many of the newest changes have the prefix, and the folders with most of them.
pub fn busiest(view: &View, prefix: &[u8], limit: usize) -> (u64, Vec<Busy>) {
    let mut counts = BTreeMap::<&[u8], u64>::new();
    let newest = view.newest_changes().take(CHANGES_COUNTED);
    for change in newest.filter(|it| it.key.starts_with(prefix)) {
        *counts.entry(group(change.key, prefix.len())).or_default() += 1;
    }
    let (all, mut room) = (counts.values().sum(), Room::default());
    let mut counts: Vec<_> = counts.into_iter().collect();
    counts.sort_by_key(|(_, changes)| Reverse(*changes));
    let fitting = counts
        .into_iter()
        .take(limit)
        .take_while(|(folder, _)| room.take(folder));
    let busy = |(folder, changes)| Busy {
        prefix: Bytes::copy_from_slice(folder),
        changes,
    };
    (all, fitting.map(busy).collect())
}
