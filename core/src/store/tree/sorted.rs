//! The sorted items of one node of the tree.
//!
//! Keys are in other allocations, so comparing one is usually a cache miss. To avoid this, a node
//! stores the prefix that all its keys share, and the next eight bytes of each key (Graefe and
//! Larson, "B-tree Indexes and CPU Caches", 2001).

use std::{cmp::Ordering, ops::Deref};

use super::{ITEMS_MAX, ITEMS_MIN};

/// A node has up to this many items between a merge and the following split.
const CAPACITY: usize = ITEMS_MAX + ITEMS_MIN;

/// Maximum length of the stored prefix. Longer common prefixes make searches slower.
const PREFIX_BYTES_MAX: usize = 87;

/// Number of items by which a full vector grows. Doubling it would waste much memory.
const GROWTH: usize = 8;

/// Number of heads in a cache line.
const LINE_HEADS: usize = 8;

/// An item that is ordered by a key, which never changes.
pub(super) trait Keyed {
    fn key(&self) -> &[u8];
}

/// Up to [`CAPACITY`] items in ascending order of their keys.
#[derive(Clone, Debug)]
pub(super) struct Sorted<T> {
    items: Vec<T>,
    prefix_bytes: u8,
    prefix: [u8; PREFIX_BYTES_MAX],
    /// The [`head`] of each key.
    heads: [u64; CAPACITY],
}

/// The eight bytes after the prefix as a number, padded with zeros. If the heads of two keys differ,
/// they have the same order as the keys.
fn head(key: &[u8], prefix_bytes: usize) -> u64 {
    let rest = &key[prefix_bytes..];
    let last = match rest.first_chunk().or(key.last_chunk()) {
        Some(bytes) => u64::from_be_bytes(*bytes),
        None => rest
            .iter()
            .fold(0, |last, byte| last << 8 | u64::from(*byte)),
    };
    let padding_bytes = size_of::<u64>().saturating_sub(rest.len());
    last.unbounded_shl(8 * padding_bytes as u32)
}

/// Length of the common prefix.
pub(super) fn common_bytes(one: &[u8], other: &[u8]) -> usize {
    one.iter().zip(other).take_while(|(a, b)| a == b).count()
}

impl<T: Keyed> Sorted<T> {
    /// `items` must be in order.
    pub(super) fn new(items: Vec<T>) -> Self {
        let mut sorted = Self {
            items,
            prefix_bytes: 0,
            prefix: [0; PREFIX_BYTES_MAX],
            heads: [0; CAPACITY],
        };
        sorted.index();
        sorted
    }

    /// Returns the position of the item with this key, or else the position for it.
    pub(super) fn search(&self, key: &[u8]) -> Result<usize, usize> {
        let prefix = self.prefix();
        match key[..prefix.len().min(key.len())].cmp(prefix) {
            Ordering::Less => return Err(0),
            Ordering::Greater => return Err(self.len()),
            Ordering::Equal => {}
        }
        let (head, heads) = (head(key, prefix.len()), &self.heads[..self.len()]);
        // Unlike a binary search, this loads all cache lines at the same time.
        let lines = heads.as_chunks::<LINE_HEADS>().0.iter();
        let skipped = LINE_HEADS * lines.filter(|[.., last]| *last < head).count();
        let line = heads[skipped..].iter().take(LINE_HEADS);
        let less = skipped + line.filter(|other| **other < head).count();
        let equal = heads[less..].iter().take_while(|other| **other == head);
        let candidates = &self.items[less..less + equal.count()];
        match candidates.binary_search_by(|item| item.key().cmp(key)) {
            Ok(position) => Ok(less + position),
            Err(position) => Err(less + position),
        }
    }

    pub(super) fn get_mut(&mut self, position: usize) -> &mut T {
        &mut self.items[position]
    }

    pub(super) fn insert(&mut self, position: usize, item: T) {
        let len = self.len();
        let head = self.head_of(&item);
        if len == self.items.capacity() {
            self.items.reserve_exact(GROWTH);
        }
        self.items.insert(position, item);
        match head {
            Some(head) if len > 0 => {
                self.heads.copy_within(position..len, position + 1);
                self.heads[position] = head;
            }
            _ => self.index(),
        }
    }

    pub(super) fn remove(&mut self, position: usize) -> T {
        self.heads
            .copy_within(position + 1..self.items.len(), position);
        self.items.remove(position)
    }

    /// Removes the items from this position on, and returns them.
    pub(super) fn split_off(&mut self, position: usize) -> Self {
        let right = Self::new(self.items.split_off(position));
        self.items.shrink_to_fit();
        self.index();
        right
    }

    /// Adds items with greater keys than all others.
    pub(super) fn append(&mut self, mut right: Self) {
        self.items.reserve_exact(right.len());
        self.items.append(&mut right.items);
        self.index();
    }

    fn prefix(&self) -> &[u8] {
        &self.prefix[..usize::from(self.prefix_bytes)]
    }

    /// Returns `None` if the key does not begin with the prefix.
    fn head_of(&self, item: &T) -> Option<u64> {
        let (key, prefix) = (item.key(), self.prefix());
        key.starts_with(prefix).then(|| head(key, prefix.len()))
    }

    /// Computes the prefix and the heads.
    fn index(&mut self) {
        let (Some(first), Some(last)) = (self.items.first(), self.items.last()) else {
            return;
        };
        let bytes = common_bytes(first.key(), last.key()).min(PREFIX_BYTES_MAX);
        self.prefix[..bytes].copy_from_slice(&first.key()[..bytes]);
        self.prefix_bytes = bytes as u8;
        for (position, item) in self.items.iter().enumerate() {
            self.heads[position] = head(item.key(), bytes);
        }
    }

    /// Checks the order, the prefix and the heads.
    pub(super) fn validate(&self) {
        assert!(self.is_sorted_by(|one, next| one.key() < next.key()));
        for (item, stored) in self.iter().zip(self.heads) {
            assert_eq!(self.head_of(item), Some(stored));
        }
    }
}

impl<T> Deref for Sorted<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.items
    }
}
