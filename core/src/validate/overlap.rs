//! Detects transactions that could write a key twice (docs/etcd/api.md §5.6).
//!
//! The rules are those of etcd, including their inconsistencies, because clients can observe which
//! transactions are rejected:
//!
//! * A put conflicts with a put of the same key and with a delete that covers the key, on the same
//!   level, in a nested transaction or in an enclosing one. Deletes may overlap.
//! * The two branches of a transaction do not conflict with each other, since only one of them
//!   runs.
//! * Among sibling transactions, a put conflicts only with the deletes of *earlier* siblings.
//! * A delete without an upper bound conflicts with nothing (corner case 40): etcd compares its
//!   range end `"\0"` as a key and considers the range empty.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    error::Error,
    kv::KeyRange,
    request::{Op, TxnRequest},
};

/// Checks both branches of the outermost transaction.
pub(super) fn check(request: &TxnRequest) -> Result<(), Error> {
    Writes::of(&request.success)?;
    Writes::of(&request.failure)?;
    Ok(())
}

/// The keys that a list of operations could write.
#[derive(Default)]
struct Writes<'a> {
    puts: BTreeSet<&'a [u8]>,
    deletes: Deletes<'a>,
}

impl<'a> Writes<'a> {
    fn of(ops: &'a [Op]) -> Result<Self, Error> {
        let mut writes = Self::default();
        for op in ops {
            if let Op::DeleteRange(request) = op {
                writes.deletes.add(&request.range);
            }
        }
        for op in ops {
            if let Op::Txn(nested) = op {
                writes.add_nested(nested)?;
            }
        }
        let mut own = Vec::new();
        for op in ops {
            if let Op::Put(request) = op {
                writes.check_put(&request.key)?;
                own.push(&request.key[..]);
            }
        }
        // Building a set at once needs far fewer comparisons than inserting each key.
        let expected = writes.puts.len() + own.len();
        writes.puts.append(&mut BTreeSet::from_iter(own));
        if writes.puts.len() < expected {
            return Err(Error::DuplicateKey);
        }
        Ok(writes)
    }

    fn add_nested(&mut self, nested: &'a TxnRequest) -> Result<(), Error> {
        let success = Self::of(&nested.success)?;
        let failure = Self::of(&nested.failure)?;
        for key in success.puts.union(&failure.puts) {
            self.check_put(key)?;
        }
        for branch in [success, failure] {
            self.puts.extend(branch.puts);
            self.deletes.merge(branch.deletes);
        }
        Ok(())
    }

    fn check_put(&self, key: &[u8]) -> Result<(), Error> {
        if self.puts.contains(key) || self.deletes.contains(key) {
            return Err(Error::DuplicateKey);
        }
        Ok(())
    }
}

/// A union of deleted ranges: single keys, and disjoint intervals as a map from start to end.
#[derive(Default)]
struct Deletes<'a> {
    keys: BTreeSet<&'a [u8]>,
    intervals: BTreeMap<&'a [u8], &'a [u8]>,
}

impl<'a> Deletes<'a> {
    fn add(&mut self, range: &'a KeyRange) {
        match range {
            KeyRange::Key(key) => {
                self.keys.insert(key);
            }
            KeyRange::Range { start, end } => self.add_interval(start, end),
            KeyRange::From(_) => {}
        }
    }

    fn add_interval(&mut self, start: &'a [u8], end: &'a [u8]) {
        if start >= end {
            return;
        }
        let (mut start, mut end) = (start, end);
        // Merge with all intervals that overlap or touch this one.
        while let Some((&other_start, &other_end)) = self.intervals.range(..=end).next_back() {
            if other_end < start {
                break;
            }
            self.intervals.remove(other_start);
            start = start.min(other_start);
            end = end.max(other_end);
        }
        self.intervals.insert(start, end);
    }

    fn merge(&mut self, other: Self) {
        self.keys.extend(other.keys);
        for (start, end) in other.intervals {
            self.add_interval(start, end);
        }
    }

    fn contains(&self, key: &[u8]) -> bool {
        let around = self.intervals.range(..=key).next_back();
        self.keys.contains(key) || around.is_some_and(|(_, &end)| key < end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merges_overlapping_and_adjacent_intervals() {
        let mut deletes = Deletes::default();
        for (start, end) in [("c", "e"), ("k", "m"), ("m", "n"), ("z", "a"), ("a", "b")] {
            deletes.add_interval(start.as_bytes(), end.as_bytes());
        }
        assert_eq!(deletes.intervals.len(), 3);
        let covered: String = ('a'..='z')
            .filter(|c| deletes.contains(c.to_string().as_bytes()))
            .collect();
        assert_eq!(covered, "acdklm");
        deletes.add_interval(b"b", b"l");
        assert_eq!(deletes.intervals.len(), 1);
        assert!(deletes.contains(b"m\xff") && !deletes.contains(b"n"));
    }
}
