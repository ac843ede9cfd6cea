//! Locations of entries on disk. The index is sparse, so its size does not grow with the number of
//! entries.

use std::collections::VecDeque;

use super::{record::Record, segment::SegmentId};

/// Minimum distance between two marks in a segment. A read may have to skip this many bytes.
const MARK_DISTANCE_BYTES: u64 = 64 * 1024;

/// The segments of the log, and marks for locations in them.
#[derive(Debug, Default)]
pub(super) struct LogIndex {
    segments: VecDeque<Segment>,
    /// Sorted by index and location. The entries from the index of a mark up to that of the next
    /// mark are in the batches that start at the mark's location, in the same segment. These
    /// batches may also contain entries that were truncated later. Those have greater indexes and
    /// are skipped.
    marks: VecDeque<Mark>,
    /// Whether the next batch with entries needs a mark, because its indexes are not consecutive.
    mark_next: bool,
}

#[derive(Debug)]
struct Segment {
    id: SegmentId,
    used_bytes: u64,
    /// Highest index of an entry in the segment, including truncated entries.
    index_max: Option<u64>,
}

#[derive(Debug)]
struct Mark {
    index: u64,
    sequence: u64,
    offset: u64,
}

/// Location of a batch.
#[derive(Clone, Copy, Debug)]
pub(super) struct BatchPlace {
    pub(super) segment: SegmentId,
    pub(super) offset: u64,
    /// Offset of the next batch.
    pub(super) end: u64,
}

/// A range of entries, which are in the batches from `offset` on.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct EntryRange {
    pub(super) segment: SegmentId,
    pub(super) offset: u64,
    pub(super) from: u64,
    pub(super) to: u64,
}

impl LogIndex {
    /// Adds a batch that has been written.
    pub(super) fn note(&mut self, place: BatchPlace, records: &[Record]) {
        if self
            .segments
            .back()
            .is_none_or(|last| last.id != place.segment)
        {
            let id = place.segment;
            self.segments.push_back(Segment {
                id,
                used_bytes: 0,
                index_max: None,
            });
        }
        let segment = self
            .segments
            .back_mut()
            .expect("one was added where there was none");
        segment.used_bytes = place.end;
        let mut marked = false;
        for record in records {
            match record {
                Record::Entry(entry) => {
                    segment.index_max = segment.index_max.max(Some(entry.index));
                    if !marked {
                        marked = true;
                        mark(&mut self.marks, &mut self.mark_next, place, entry.index);
                    }
                }
                Record::Truncate { from } => {
                    // Truncations come first in a batch, so there are no entries before them.
                    debug_assert!(!marked);
                    while self.marks.back().is_some_and(|mark| mark.index >= *from) {
                        self.marks.pop_back();
                    }
                    self.mark_next = true;
                }
                // Purges come first as well, and indexes may jump after them.
                Record::Purge(_) => self.mark_next = true,
                Record::State(_) | Record::Vote(_) | Record::Committed(_) => {}
            }
        }
    }

    /// Removes the oldest segments if all of their entries are purged, but never the last segment.
    /// Returns their sequence numbers.
    pub(super) fn free(&mut self, purged_index: u64) -> Vec<u64> {
        let mut freed = Vec::new();
        while self.segments.len() > 1
            && self.segments[0]
                .index_max
                .is_none_or(|max| max <= purged_index)
        {
            freed.extend(self.segments.pop_front().map(|segment| segment.id.sequence));
        }
        if let Some(first) = self.segments.front().filter(|_| !freed.is_empty()) {
            let first = first.id.sequence;
            while self.marks.front().is_some_and(|mark| mark.sequence < first) {
                self.marks.pop_front();
            }
        }
        freed
    }

    /// Returns the locations of the entries `from..to`, all of which have to be on disk.
    pub(super) fn entry_ranges(&self, from: u64, to: u64) -> Vec<EntryRange> {
        let first = self
            .marks
            .partition_point(|mark| mark.index <= from)
            .saturating_sub(1);
        let mut entry_ranges = Vec::new();
        for (place, mark) in self.marks.iter().enumerate().skip(first) {
            if mark.index >= to {
                break;
            }
            let end = self
                .marks
                .get(place + 1)
                .map_or(u64::MAX, |next| next.index);
            let segment = self.segment(mark.sequence);
            let (from, to) = (from.max(mark.index), to.min(end));
            entry_ranges.push(EntryRange {
                segment,
                offset: mark.offset,
                from,
                to,
            });
        }
        entry_ranges
    }

    /// Whether the segment is still part of the log.
    pub(super) fn holds(&self, segment: SegmentId) -> bool {
        self.segments.iter().any(|held| held.id == segment)
    }

    /// Number of bytes in use in all segments.
    pub(super) fn used_bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.used_bytes).sum()
    }

    /// Returns the highest index in the old segments after which the log has at least `bytes`.
    pub(super) fn last_before(&self, bytes: u64) -> Option<u64> {
        let (mut older, mut later_bytes) = (self.segments.iter().rev(), 0);
        older.find(|segment| {
            later_bytes += segment.used_bytes;
            later_bytes >= bytes
        })?;
        older.filter_map(|segment| segment.index_max).max()
    }

    fn segment(&self, sequence: u64) -> SegmentId {
        let place = self
            .segments
            .partition_point(|segment| segment.id.sequence < sequence);
        self.segments[place].id
    }
}

fn mark(marks: &mut VecDeque<Mark>, forced: &mut bool, place: BatchPlace, index: u64) {
    let sequence = place.segment.sequence;
    let near = marks.back().is_some_and(|last| {
        last.sequence == sequence && place.offset - last.offset < MARK_DISTANCE_BYTES
    });
    if *forced || !near {
        marks.push_back(Mark {
            index,
            sequence,
            offset: place.offset,
        });
        *forced = false;
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::{
        super::{LogEntry, LogPosition},
        *,
    };

    const FIRST: SegmentId = SegmentId {
        sequence: 1,
        salt: 0,
    };
    const SECOND: SegmentId = SegmentId {
        sequence: 2,
        salt: 0,
    };

    fn entries(indexes: std::ops::Range<u64>) -> Vec<Record> {
        let entry = |index| {
            Record::Entry(LogEntry {
                term: 1,
                index,
                payload: Bytes::new(),
            })
        };
        indexes.map(entry).collect()
    }

    fn place(segment: SegmentId, offset: u64) -> BatchPlace {
        BatchPlace {
            segment,
            offset,
            end: offset + 100,
        }
    }

    fn range(segment: SegmentId, offset: u64, from: u64, to: u64) -> EntryRange {
        EntryRange {
            segment,
            offset,
            from,
            to,
        }
    }

    #[test]
    fn nearby_batches_in_a_segment_share_a_mark() {
        let mut index = LogIndex::default();
        index.note(place(FIRST, 512), &entries(0..3));
        index.note(place(FIRST, 700), &entries(3..5));
        index.note(place(SECOND, 512), &entries(5..9));
        assert_eq!(
            index.entry_ranges(4, 7),
            [range(FIRST, 512, 4, 5), range(SECOND, 512, 5, 7)]
        );
        assert_eq!(index.used_bytes(), 800 + 612);
    }

    #[test]
    fn finds_the_segments_before_the_last_bytes() {
        let mut index = LogIndex::default();
        index.note(place(FIRST, 512), &entries(0..3));
        index.note(place(SECOND, 900), &entries(3..5));
        let found = [0, 1000, 1001, 5000].map(|bytes| index.last_before(bytes));
        assert_eq!(found, [Some(2), Some(2), None, None]);
    }

    #[test]
    fn skips_truncated_entries() {
        let mut index = LogIndex::default();
        index.note(place(FIRST, 512), &entries(0..9));
        index.note(place(FIRST, 700), &[Record::Truncate { from: 4 }]);
        index.note(place(FIRST, 800), &entries(4..6));
        assert_eq!(
            index.entry_ranges(2, 6),
            [range(FIRST, 512, 2, 4), range(FIRST, 800, 4, 6)]
        );
    }

    #[test]
    fn frees_the_oldest_segments_but_never_the_last() {
        let mut index = LogIndex::default();
        index.note(place(FIRST, 512), &entries(0..3));
        index.note(place(SECOND, 512), &entries(3..5));
        assert!(index.free(1).is_empty());
        assert_eq!(index.free(9), [1]);
        assert!(index.free(9).is_empty());
        assert!(!index.holds(FIRST) && index.holds(SECOND));
        assert_eq!(index.entry_ranges(3, 5), [range(SECOND, 512, 3, 5)]);
        let purge = Record::Purge(LogPosition { term: 1, index: 9 });
        index.note(place(SECOND, 700), &[purge]);
        index.note(place(SECOND, 800), &entries(10..11));
        assert_eq!(index.entry_ranges(10, 11), [range(SECOND, 800, 10, 11)]);
    }
}
