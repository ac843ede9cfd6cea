//! The last entries of the log, kept in memory for replication and apply.

use std::collections::VecDeque;

use super::LogEntry;

/// Consecutive entries up to the end of the log, each with the ticket of its append operation.
/// Entries that are not durable yet are never evicted.
#[derive(Debug, Default)]
pub(super) struct EntryCache {
    entries: VecDeque<(LogEntry, u64)>,
    bytes: usize,
    /// The durable ticket at the last call of [`Self::evict_old`].
    old_ticket: u64,
}

/// Memory per entry in addition to its payload.
const ENTRY_OVERHEAD_BYTES: usize = size_of::<(LogEntry, u64)>();

/// Memory used by an entry.
pub(super) fn entry_bytes(entry: &LogEntry) -> usize {
    entry.payload.len() + ENTRY_OVERHEAD_BYTES
}

impl EntryCache {
    pub(super) fn push(&mut self, entry: LogEntry, ticket: u64) {
        debug_assert!(
            self.entries
                .back()
                .is_none_or(|(last, _)| last.index + 1 == entry.index)
        );
        self.bytes += entry_bytes(&entry);
        self.entries.push_back((entry, ticket));
    }

    /// Removes the entries from index `from` on.
    pub(super) fn truncate(&mut self, from: u64) {
        while let Some((entry, _)) = self.entries.pop_back_if(|(entry, _)| entry.index >= from) {
            self.bytes -= entry_bytes(&entry);
        }
    }

    /// Removes the entries up to index `last`.
    pub(super) fn purge(&mut self, last: u64) {
        while let Some((entry, _)) = self.entries.pop_front_if(|(entry, _)| entry.index <= last) {
            self.bytes -= entry_bytes(&entry);
        }
    }

    /// Removes the oldest entries until at most `bytes_max` are used. The last entry and entries
    /// with a ticket above `durable_ticket` are kept.
    pub(super) fn evict(&mut self, bytes_max: usize, durable_ticket: u64) {
        while self.bytes > bytes_max
            && self.entries.len() > 1
            && let Some((entry, _)) = self
                .entries
                .pop_front_if(|(_, ticket)| *ticket <= durable_ticket)
        {
            self.bytes -= entry_bytes(&entry);
        }
    }

    /// Removes the entries that were already durable at the previous call, except for the last entry.
    pub(super) fn evict_old(&mut self, durable_ticket: u64) {
        self.evict(0, self.old_ticket);
        self.old_ticket = durable_ticket;
    }

    /// Index of the first cached entry.
    pub(super) fn first_index(&self) -> Option<u64> {
        self.entries.front().map(|(entry, _)| entry.index)
    }

    pub(super) fn last(&self) -> Option<&LogEntry> {
        self.entries.back().map(|(entry, _)| entry)
    }

    /// Returns the cached entries in `from..to` with up to `bytes_max` bytes of payload, but at
    /// least one entry.
    pub(super) fn read(&self, from: u64, to: u64, bytes_max: usize) -> Vec<LogEntry> {
        let Some(first) = self.first_index() else {
            return Vec::new();
        };
        let place = |index: u64| (index.saturating_sub(first) as usize).min(self.entries.len());
        let mut found = Vec::new();
        let mut bytes = 0;
        for (entry, _) in self.entries.range(place(from)..place(to).max(place(from))) {
            bytes += entry.payload.len();
            if bytes > bytes_max && !found.is_empty() {
                break;
            }
            found.push(entry.clone());
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn cache(indexes: std::ops::Range<u64>) -> EntryCache {
        let mut cache = EntryCache::default();
        for index in indexes {
            let payload = Bytes::from(vec![0; 10]);
            cache.push(
                LogEntry {
                    term: 1,
                    index,
                    payload,
                },
                index,
            );
        }
        cache
    }

    fn indexes(entries: &[LogEntry]) -> Vec<u64> {
        entries.iter().map(|entry| entry.index).collect()
    }

    #[test]
    fn reads_are_limited_by_range_and_bytes() {
        let cache = cache(5..9);
        assert_eq!(indexes(&cache.read(0, 7, 1000)), [5, 6]);
        assert_eq!(indexes(&cache.read(6, 99, 20)), [6, 7]);
        assert_eq!(indexes(&cache.read(6, 99, 0)), [6], "at least one");
        assert!(cache.read(7, 6, 1000).is_empty());
        assert!(cache.read(9, 12, 1000).is_empty());
    }

    #[test]
    fn keeps_entries_that_are_not_durable() {
        let mut cache = cache(0..6);
        cache.evict(0, 2);
        assert_eq!(cache.first_index(), Some(3));
        cache.evict(0, 99);
        assert_eq!(cache.first_index(), Some(5), "the last entry stays");
        cache.truncate(0);
        assert_eq!((cache.first_index(), cache.bytes), (None, 0));
    }

    #[test]
    fn purge_and_truncate_remove_entries_at_both_ends() {
        let mut cache = cache(0..6);
        cache.purge(1);
        cache.truncate(5);
        assert_eq!(indexes(&cache.read(0, 9, 1000)), [2, 3, 4]);
        assert_eq!(cache.last().map(|entry| entry.index), Some(4));
    }

    #[test]
    fn entries_are_old_one_call_after_they_became_durable() {
        let mut cache = cache(1..10);
        let firsts = [4, 9, 9].map(|durable_ticket| {
            cache.evict_old(durable_ticket);
            cache.first_index()
        });
        assert_eq!(firsts, [1, 5, 9].map(Some));
    }
}
