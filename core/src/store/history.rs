//! The history of a key: its versions since the last compaction, oldest first.

use std::mem;

use imbl::Vector;
use triomphe::Arc;

use super::record::{Record, Revision};

/// Maximum number of versions stored in a `Vec`, which is copied as a whole when it is modified
/// while a view shares it. More versions are stored in a tree, of which only the modified nodes are
/// copied.
const FEW_VERSIONS_MAX: usize = 64;

/// The versions of a key in ascending order of revisions. Cloning is O(1).
#[derive(Clone, Debug)]
pub(crate) struct History {
    newest: Record,
    older: Older,
}

/// All versions but the newest. Most keys have few, and need no allocation here.
#[derive(Clone, Debug)]
enum Older {
    None,
    One(Record),
    Few(Arc<Vec<Record>>),
    Many(Arc<Vector<Record>>),
}

impl Older {
    fn push(&mut self, version: Record) {
        match self {
            Self::None => *self = Self::One(version),
            Self::One(one) => *self = Self::Few(Arc::new(vec![one.clone(), version])),
            Self::Few(few) if few.len() < FEW_VERSIONS_MAX => Arc::make_mut(few).push(version),
            Self::Few(few) => {
                let many = Arc::make_mut(few).drain(..).chain([version]).collect();
                *self = Self::Many(Arc::new(many));
            }
            Self::Many(many) => Arc::make_mut(many).push_back(version),
        }
    }
}

impl History {
    pub(crate) fn new(first: Record) -> Self {
        Self {
            newest: first,
            older: Older::None,
        }
    }

    /// Appends a version, which must be newer than all others.
    pub(crate) fn push(&mut self, version: Record) {
        assert!(self.newest.at() < version.at(), "a key's versions ascend");
        self.older.push(mem::replace(&mut self.newest, version));
    }

    /// Removes the oldest `count` versions, which must not be all.
    pub(crate) fn drop_oldest(&mut self, count: usize) {
        assert!(count < self.len(), "a history is never empty");
        let kept = count..self.len() - 1;
        match &mut self.older {
            // Only half the limit, so that a key near the limit is not converted on each put.
            Older::Many(many) if kept.len() > FEW_VERSIONS_MAX / 2 => {
                let many = Arc::make_mut(many);
                *many = many.split_off(count);
            }
            _ => {
                let mut older = Older::None;
                kept.for_each(|position| older.push(self.get(position).clone()));
                self.older = older;
            }
        }
    }

    pub(crate) fn len(&self) -> usize {
        1 + match &self.older {
            Older::None => 0,
            Older::One(_) => 1,
            Older::Few(few) => few.len(),
            Older::Many(many) => many.len(),
        }
    }

    /// Returns the version at a position, which must be less than [`Self::len`].
    pub(crate) fn get(&self, position: usize) -> &Record {
        assert!(position < self.len(), "positions are below the length");
        let older = match &self.older {
            Older::None => None,
            Older::One(one) => (position == 0).then_some(one),
            Older::Few(few) => few.get(position),
            Older::Many(many) => many.get(position),
        };
        older.unwrap_or(&self.newest)
    }

    /// Iterates over the versions from a position on.
    pub(crate) fn from(&self, position: usize) -> impl Iterator<Item = &Record> {
        (position..self.len()).map(|position| self.get(position))
    }

    pub(crate) fn newest(&self) -> &Record {
        &self.newest
    }

    /// Whether the key exists after its newest version.
    pub(crate) fn is_live(&self) -> bool {
        !self.newest.is_tombstone()
    }

    /// Returns the version of the key at main revision `main`, if it existed then.
    pub(crate) fn live_at(&self, main: i64) -> Option<&Record> {
        self.at(main).filter(|version| !version.is_tombstone())
    }

    /// Returns the newest version at main revision `main`, which may be a tombstone.
    pub(crate) fn at(&self, main: i64) -> Option<&Record> {
        let newest = self.newest();
        if newest.at().main <= main {
            return Some(newest);
        }
        let newer = self.count_before(Revision {
            main: main.saturating_add(1),
            sub: 0,
        });
        newer.checked_sub(1).map(|position| self.get(position))
    }

    /// Iterates over the versions that one main revision has written.
    pub(crate) fn written_in(&self, main: i64) -> impl Iterator<Item = &Record> {
        let versions = self.from(self.position_of(main));
        versions.take_while(move |version| version.at().main == main)
    }

    /// Returns the version that was created by the change `at`.
    pub(crate) fn find(&self, at: Revision) -> Option<&Record> {
        let position = self.count_before(at);
        (position < self.len())
            .then(|| self.get(position))
            .filter(|version| version.at() == at)
    }

    /// Returns the position of the oldest version that is still visible after a compaction to
    /// `compact_revision`, or [`Self::len`] if none is.
    ///
    /// Visible are all versions that a read or a watch at or after the compact revision can return:
    /// all versions at or after the compact revision and, if the key did not change in that
    /// revision, the one before, unless it is a tombstone. Replicas may store more versions than
    /// that but must never return them.
    pub(crate) fn logical_start(&self, compact_revision: i64) -> usize {
        let at_or_above = self.position_of(compact_revision);
        let changed_there =
            at_or_above < self.len() && self.get(at_or_above).at().main == compact_revision;
        match at_or_above.checked_sub(1) {
            Some(before) if !changed_there && !self.get(before).is_tombstone() => before,
            _ => at_or_above,
        }
    }

    /// Returns the position of the first version at or after main revision `main`, or [`Self::len`].
    pub(crate) fn position_of(&self, main: i64) -> usize {
        self.count_before(Revision { main, sub: 0 })
    }

    /// Returns the number of versions before `at`.
    fn count_before(&self, at: Revision) -> usize {
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = low + (high - low) / 2;
            if self.get(middle).at() < at {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }

    /// Checks the invariants of a history: all versions have the same key and ascending revisions,
    /// and their create revisions and version numbers are consistent. The predecessors of the
    /// oldest version may be compacted.
    pub(crate) fn validate(&self) {
        for position in 0..self.len() {
            let version = self.get(position);
            assert_eq!(version.key(), self.newest.key());
            if let Some(generation) = version.generation() {
                let main = version.at().main;
                assert!(generation.version >= 1);
                assert!(generation.create_revision <= main);
                assert_eq!(generation.version == 1, generation.create_revision == main);
            }
            if position > 0 {
                validate_step(self.get(position - 1), version);
            }
        }
    }
}

/// Checks two successive versions.
fn validate_step(before: &Record, version: &Record) {
    assert!(before.at() < version.at());
    match (before.generation(), version.generation()) {
        (Some(before), Some(generation)) => {
            assert_eq!(generation.version, before.version + 1);
            assert_eq!(generation.create_revision, before.create_revision);
        }
        (None, Some(generation)) => assert_eq!(generation.version, 1),
        (Some(_), None) => {}
        (None, None) => panic!("two tombstones in a row"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::record::Generation;

    /// Creates versions from words such as `2.0` (put) and `5.1x` (tombstone).
    fn versions(text: &str) -> Vec<Record> {
        let mut versions: Vec<Record> = Vec::new();
        for word in text.split_whitespace() {
            let (place, tombstone) = match word.strip_suffix('x') {
                Some(place) => (place, true),
                None => (word, false),
            };
            let (main, sub) = place.split_once('.').unwrap();
            let at = Revision {
                main: main.parse().unwrap(),
                sub: sub.parse().unwrap(),
            };
            let previous = versions.last().and_then(Record::generation);
            let generation = Generation {
                create_revision: previous.map_or(at.main, |previous| previous.create_revision),
                version: previous.map_or(1, |previous| previous.version + 1),
            };
            versions.push(match tombstone {
                true => Record::tombstone(at, b"k"),
                false => Record::put(at, generation, None, b"k", place.as_bytes()),
            });
        }
        versions
    }

    fn history(text: &str) -> History {
        let mut versions = versions(text).into_iter();
        let mut history = History::new(versions.next().unwrap());
        versions.for_each(|version| history.push(version));
        history
    }

    fn show(history: &History, from: usize) -> String {
        history.validate();
        let words: Vec<String> = (from..history.len())
            .map(|position| {
                let version = history.get(position);
                let mark = if version.is_tombstone() { "x" } else { "" };
                format!("{}.{}{mark}", version.at().main, version.at().sub)
            })
            .collect();
        words.join(" ")
    }

    #[test]
    fn a_read_returns_the_newest_version_at_its_revision() {
        let history = history("3.0 5.2 7.0x 7.1 9.0x");
        let at = |main| {
            let version = history.at(main);
            version.map(|version| (version.at().main, version.at().sub))
        };
        assert_eq!(at(2), None);
        assert_eq!(at(3), Some((3, 0)));
        assert_eq!(at(6), Some((5, 2)));
        assert_eq!(at(7), Some((7, 1)));
        assert_eq!(at(8), Some((7, 1)));
        assert!(history.at(i64::MAX).unwrap().is_tombstone());
        assert!(history.find(Revision { main: 7, sub: 0 }).is_some());
        assert!(history.find(Revision { main: 7, sub: 2 }).is_none());
        assert!(history.find(Revision { main: 10, sub: 0 }).is_none());
    }

    #[test]
    fn compaction_keeps_visible_versions() {
        let check = |text: &str, compact_revision, expected: &str| {
            let history = history(text);
            let start = history.logical_start(compact_revision);
            assert_eq!(
                show(&history, start),
                expected,
                "{text} compacted to {compact_revision}"
            );
        };
        check("3.0 5.0 7.0", -1, "3.0 5.0 7.0");
        check("3.0 5.0 7.0", 4, "3.0 5.0 7.0");
        check("3.0 5.0 7.0", 5, "5.0 7.0");
        check("3.0 5.0 7.0", 6, "5.0 7.0");
        check("3.0 5.0 7.0", 9, "7.0");
        check("3.0 5.0x 7.0", 5, "5.0x 7.0");
        check("3.0 5.0x 7.0", 6, "7.0");
        check("3.0 5.0x", 5, "5.0x");
        check("3.0 5.0x", 6, "");
        check("3.0 5.0x 5.1 7.0", 5, "5.0x 5.1 7.0");
        check("3.0 5.0x 5.1 7.0", 6, "5.1 7.0");
    }

    #[test]
    fn a_history_grows_and_shrinks_across_all_representations() {
        let words: Vec<String> = (2..102).map(|main| format!("{main}.0")).collect();
        for length in 1..words.len() {
            let text = words[..length].join(" ");
            assert_eq!(show(&history(&text), 0), text);
        }
        let mut history = history(&words.join(" "));
        let shared = history.clone();
        for first in [9, 16, 23, 60, 80, 87, 100, 101] {
            let count = history.from(0).position(|it| it.at().main == first);
            history.drop_oldest(count.unwrap());
            assert_eq!(show(&history, 0), words[first as usize - 2..].join(" "));
        }
        assert!(matches!(history.older, Older::None));
        assert_eq!(
            show(&shared, 0),
            words.join(" "),
            "a shared copy does not change"
        );
    }
}
