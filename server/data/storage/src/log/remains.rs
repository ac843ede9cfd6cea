//! What can still be read of damaged logs, and which of it continues a state.

use std::{collections::BTreeMap, ops::RangeInclusive};

use bytes::Bytes;
use quorate_runtime::disk::Disk;

use super::{
    LogEntry, LogPosition,
    batch::decode_records,
    record::Record,
    segment::segment_sequence,
    synced,
    walk::{DamagedHeader, Walk},
};
use crate::error::{Context as _, StorageError};

/// The readable entries of one or more members with the same lineage.
#[derive(Debug, Default)]
pub struct Remains {
    /// The entries of each run have followed each other in one log.
    runs: Vec<Vec<LogEntry>>,
    /// For each term, the highest index that is known to be committed.
    committed: BTreeMap<u64, u64>,
    /// The last entry that is known to have been in a log.
    last: Option<LogPosition>,
}

/// An entry that is known to be committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedEntry {
    /// Its term and index.
    pub position: LogPosition,
    /// `None` if the entry is purged or damaged.
    pub payload: Option<Bytes>,
}

impl From<&LogEntry> for CommittedEntry {
    fn from(entry: &LogEntry) -> Self {
        Self {
            position: entry.position(),
            payload: Some(entry.payload.clone()),
        }
    }
}

impl From<LogPosition> for CommittedEntry {
    fn from(position: LogPosition) -> Self {
        Self {
            position,
            payload: None,
        }
    }
}

impl Remains {
    /// Reads a log, except for the entries before `first_index`. Also returns whether its end is lost, so that
    /// it may have had further entries. Blocks the thread, and may remove a damaged file `synced`.
    ///
    /// # Errors
    /// Those that are no damage.
    pub async fn read(disk: &dyn Disk, first_index: u64) -> Result<(Self, bool), StorageError> {
        let names = disk.list().await.context("list", &disk.path(""))?;
        let sequences: Vec<u64> = names.iter().filter_map(|it| segment_sequence(it)).collect();
        let mut walk = Walk::new(disk, &sequences, DamagedHeader::Guess).await;
        let (mut remains, mut is_end_known) = (Self::default(), false);
        while let Some(visited) = walk.next().await? {
            if visited.follows_gap {
                remains.runs.push(Vec::new());
                is_end_known = false;
            }
            for record in decode_records(visited.batch.body).unwrap_or_default() {
                is_end_known |= matches!(record, Record::Entry(_) | Record::State(_));
                remains.follow(record, first_index);
            }
        }
        let acknowledged = synced::recover(disk).await?;
        let is_behind = walk.link.is_none_or(|next| next.number <= acknowledged);
        let has_lost_end = !is_end_known || is_behind || walk.has_passed_damage;
        Ok((remains, has_lost_end))
    }

    fn follow(&mut self, record: Record, first_index: u64) {
        match record {
            Record::Entry(entry) => self.append(entry, first_index),
            Record::Truncate { from } => self.truncate(from),
            Record::Committed(position) | Record::Purge(position) => self.note_committed(position),
            Record::State(state) => {
                let known = state.committed.into_iter().chain(state.purged);
                known.for_each(|position| self.note_committed(position));
                if let Some(index) = state.next_index.and_then(|next| next.checked_sub(1)) {
                    self.truncate(index + 1);
                    // If the entry is lost, its term may be higher.
                    let term = self.last.map_or(0, |last| last.term);
                    self.last = Some(LogPosition { term, index });
                }
            }
            Record::Vote(_) => {}
        }
    }

    fn append(&mut self, entry: LogEntry, first_index: u64) {
        let previous = self.runs.last().and_then(|run| run.last());
        if previous.is_none_or(|it| it.index + 1 != entry.index) {
            // The record of a truncation may be lost.
            self.truncate(entry.index);
            self.runs.retain(|run| !run.is_empty());
            self.runs.push(Vec::new());
        }
        self.last = Some(entry.position());
        if let Some(run) = self.runs.last_mut().filter(|_| entry.index >= first_index) {
            run.push(entry);
        }
    }

    fn truncate(&mut self, from: u64) {
        for run in &mut self.runs {
            run.truncate(run.partition_point(|entry| entry.index < from));
        }
        if self.last.is_some_and(|last| last.index >= from) {
            let kept = self.runs.iter().filter_map(|run| run.last());
            self.last = kept.map(LogEntry::position).max();
        }
    }

    /// Records that an entry is committed, for example because a checkpoint ends with it.
    pub fn note_committed(&mut self, position: LogPosition) {
        let index = self.committed.entry(position.term).or_default();
        *index = position.index.max(*index);
    }

    /// The last entry that is known to be committed.
    pub(crate) fn last_committed(&self) -> Option<LogPosition> {
        let (&term, &index) = self.committed.last_key_value()?;
        Some(LogPosition { term, index })
    }

    /// Returns an entry, if it could be read.
    pub(crate) fn entry(&self, position: LogPosition) -> Option<&LogEntry> {
        let mut entries = self.runs.iter().flatten();
        entries.find(|it| it.position() == position)
    }

    /// Adds the remains of another log.
    pub fn merge(&mut self, other: Self) {
        self.last = self.last.max(other.last);
        self.runs.extend(other.runs);
        for (term, index) in other.committed {
            self.note_committed(LogPosition { term, index });
        }
    }

    /// Whether the two logs have different histories. A majority that was set back commits other entries
    /// in the place of those that it has lost, possibly in the same term.
    pub fn contradicts(&self, other: &Self) -> bool {
        self.has_other_terms(other) || self.has_other_payloads(other)
    }

    /// Whether this log shows that it continues the other one: it has the last entry that the other one knows to be
    /// committed. The two must not [contradict](Self::contradicts) each other.
    pub fn continues(&self, other: &Self) -> bool {
        let Some(last) = other.last_committed().filter(|it| it.index > 0) else {
            return true;
        };
        self.committed_ranges()
            .get(&last.term)
            .is_some_and(|it| it.contains(&last.index))
            || self.entry(last).is_some()
    }

    /// The last entry that is known to have existed.
    pub fn last(&self) -> Option<LogPosition> {
        self.last.max(self.last_committed())
    }

    /// Returns the next entries to apply after the entry `reached`. The slice is empty if there are none.
    ///
    /// Committed entries come first, from whichever log has them. Then come those of the most advanced log,
    /// unless a later leader may have replaced them. That cannot happen if the state `has_one_voter`.
    pub fn after(&self, reached: Option<LogPosition>, has_one_voter: bool) -> &[LogEntry] {
        let next = reached.map_or(0, |it| it.index + 1);
        let split = self.runs.iter().filter_map(|run| {
            let (before, rest) = run.split_at(run.partition_point(|entry| entry.index < next));
            let (before, first) = (before.last(), rest.first()?);
            let joins = match before {
                Some(before) => Some(before.position()) == reached,
                None => reached.is_none_or(|it| it.term <= first.term),
            };
            (first.index == next && joins).then_some((before, rest))
        });
        let marks = self.committed_with_predecessors();
        let is_committed = |it: &LogEntry| marks.get(&it.term) >= Some(&it.index);
        let committed = (split.clone())
            .find_map(|(_, rest)| rest.iter().rposition(is_committed).map(|at| &rest[..=at]));
        let last = |rest: &[LogEntry]| rest.last().map(LogEntry::position);
        let is_current =
            |rest: &[LogEntry]| last(rest).map(|it| it.term) >= self.last().map(|it| it.term);
        let joining = split.filter(|(before, rest)| {
            before.is_some() || has_one_voter || reached.is_none_or(|it| it.term == rest[0].term)
        });
        let newest = joining.map(|(_, rest)| rest).max_by_key(|rest| last(rest));
        let uncommitted = newest.filter(|rest| has_one_voter || is_current(rest));
        committed.or(uncommitted).unwrap_or_default()
    }

    /// Whether the two logs have committed entries whose terms cannot occur in one log.
    fn has_other_terms(&self, other: &Self) -> bool {
        let (own, others) = (self.committed_ranges(), other.committed_ranges());
        own.iter().any(|(term, range)| {
            others.iter().any(|(other_term, other)| {
                other_term < term && other.end() >= range.start()
                    || other_term > term && other.start() <= range.end()
            })
        })
    }

    /// Whether the two logs have different entries with the same term and index. Index 0 is skipped, because
    /// each founding member writes that entry itself, and its encoding depends on the release.
    fn has_other_payloads(&self, other: &Self) -> bool {
        let differs = |own: &LogEntry, run: &[LogEntry]| {
            let found = run.binary_search_by_key(&own.index, |it| it.index);
            found.is_ok_and(|at| run[at].term == own.term && run[at].payload != own.payload)
        };
        let mut entries = self.runs.iter().flatten().filter(|it| it.index > 0);
        entries.any(|own| other.runs.iter().any(|run| differs(own, run)))
    }

    /// For each term, the indexes that are known to be committed in it.
    fn committed_ranges(&self) -> BTreeMap<u64, RangeInclusive<u64>> {
        let marks = self.committed_with_predecessors().into_iter();
        let mut ranges: BTreeMap<_, _> = marks.map(|(term, last)| (term, last..=last)).collect();
        for entry in self.runs.iter().flatten() {
            if let Some(range) = ranges.get_mut(&entry.term) {
                *range = entry.index.min(*range.start())..=*range.end();
            }
        }
        ranges
    }

    /// Completes `committed`: whatever precedes a committed entry in a log is committed, too.
    fn committed_with_predecessors(&self) -> BTreeMap<u64, u64> {
        let mut marks = self.committed.clone();
        let mut runs: Vec<&Vec<LogEntry>> = self.runs.iter().collect();
        runs.sort_by_key(|run| run.first().map(|entry| entry.index));
        for run in runs.into_iter().rev() {
            let last = (run.iter()).rposition(|it| marks.get(&it.term) >= Some(&it.index));
            for entry in &run[..last.unwrap_or(0)] {
                let index = marks.entry(entry.term).or_default();
                *index = entry.index.max(*index);
            }
        }
        marks
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(term: u64, index: u64) -> LogPosition {
        LogPosition { term, index }
    }

    /// Each run has its first index, and the terms of its entries.
    fn remains(runs: &[(u64, &[u64])], committed: LogPosition) -> Remains {
        let mut all = Remains::default();
        for (first, terms) in runs {
            let mut one = Remains::default();
            for (index, &term) in (*first..).zip(*terms) {
                let payload = Bytes::new();
                let entry = LogEntry {
                    index,
                    term,
                    payload,
                };
                one.append(entry, 0);
            }
            all.merge(one);
        }
        all.note_committed(committed);
        all
    }

    fn reach(remains: &Remains, has_one_voter: bool) -> Option<LogPosition> {
        let mut reached = None;
        while let Some(last) = remains.after(reached, has_one_voter).last() {
            reached = Some(last.position());
        }
        reached
    }

    #[test]
    fn logs_fill_the_gaps_of_each_other() {
        let runs: [(u64, &[u64]); 3] = [(0, &[1, 2]), (3, &[2, 3, 3]), (1, &[2, 2])];
        assert_eq!(reach(&remains(&runs, at(3, 4)), false), Some(at(3, 5)));
        assert_eq!(reach(&remains(&runs[..2], at(2, 3)), false), Some(at(2, 1)));
    }

    #[test]
    fn entries_that_a_later_leader_may_have_replaced_are_not_used() {
        let runs: [(u64, &[u64]); 2] = [(0, &[1, 2, 2, 2]), (5, &[3])];
        assert_eq!(reach(&remains(&runs, at(2, 1)), false), Some(at(2, 1)));
        assert_eq!(reach(&remains(&runs, at(2, 1)), true), Some(at(2, 3)));
        assert_eq!(reach(&remains(&runs[..1], at(2, 1)), false), Some(at(2, 3)));
    }

    #[test]
    fn logs_contradict_each_other_only_in_committed_entries() {
        let later = remains(&[(0, &[1, 2, 3, 3, 3])], at(3, 4));
        let earlier = |committed| remains(&[(0, &[1, 2, 2, 2])], at(2, committed));
        for (committed, expected) in [(1, false), (2, true), (3, true)] {
            assert_eq!(later.contradicts(&earlier(committed)), expected);
            assert_eq!(earlier(committed).contradicts(&later), expected);
        }
        assert!(!later.contradicts(&later));
        let checkpoint = |position| remains(&[], position);
        assert!(checkpoint(at(3, 3)).contradicts(&earlier(3)));
        assert!(!checkpoint(at(3, 4)).contradicts(&earlier(3)));
    }

    #[test]
    fn different_entries_of_one_term_contradict_each_other() {
        let log = || remains(&[(0, &[1, 2, 2, 2])], at(2, 1));
        for (index, expected) in [(0, false), (1, true), (3, true)] {
            let mut other = log();
            other.runs[0][index].payload = Bytes::from_static(b"other");
            assert_eq!(log().contradicts(&other), expected, "{index}");
        }
        let mut replaced = remains(&[(0, &[1, 2, 3])], at(2, 1));
        replaced.runs[0][2].payload = Bytes::from_static(b"other");
        assert!(!log().contradicts(&replaced));
    }

    #[test]
    fn committed_entries_of_another_history_do_not_continue_a_state() {
        let other = remains(&[(1, &[2, 2, 2])], at(2, 3));
        assert_eq!(other.after(Some(at(2, 1)), false).len(), 2);
        for reached in [at(3, 0), at(3, 1), at(1, 1)] {
            assert!(other.after(Some(reached), false).is_empty(), "{reached:?}");
        }
    }
}
