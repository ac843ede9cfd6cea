//! Visits all valid batches of a log, and goes on after damage. Changes nothing.

use std::collections::{BTreeSet, VecDeque};

use quorate_runtime::disk::Disk;

use super::{
    batch::Link,
    segment::{FoundBatch, Scan, SegmentReader, segment_name},
};
use crate::error::StorageError;

/// What to do with a segment whose header is damaged.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DamagedHeader {
    Skip,
    /// Read it if its salt can be found.
    Guess,
}

pub(super) struct Walk<'a> {
    disk: &'a dyn Disk,
    /// The segments that were not opened yet.
    sequences: VecDeque<u64>,
    /// The salts of the intact headers, if others are guessed.
    salts: Option<BTreeSet<u64>>,
    /// The current segment, and whether its header is intact.
    reader: Option<(SegmentReader, bool)>,
    /// The link of the batch that would continue the last one.
    pub(super) link: Option<Link>,
    /// Whether anything after the last batch was damaged.
    pub(super) has_passed_damage: bool,
}

/// A valid batch.
pub(super) struct Visited {
    pub(super) sequence: u64,
    pub(super) batch: FoundBatch,
    /// Whether the batch before it was not visited.
    pub(super) follows_gap: bool,
}

impl<'a> Walk<'a> {
    /// `sequences` are those of the segments, in order.
    pub(super) async fn new(disk: &'a dyn Disk, sequences: &[u64], headers: DamagedHeader) -> Self {
        let mut salts = None;
        if headers == DamagedHeader::Guess {
            let salts: &mut BTreeSet<u64> = salts.insert(BTreeSet::new());
            for sequence in sequences {
                let opened = SegmentReader::open(disk, &segment_name(*sequence)).await;
                salts.extend(opened.map(|it| it.id.salt));
            }
        }
        Self {
            disk,
            sequences: sequences.iter().copied().collect(),
            salts,
            reader: None,
            link: None,
            has_passed_damage: false,
        }
    }

    /// # Errors
    /// Those that are no damage, such as a lack of permission.
    pub(super) async fn next(&mut self) -> Result<Option<Visited>, StorageError> {
        loop {
            let Some((reader, has_header)) = &mut self.reader else {
                let Some(sequence) = self.sequences.pop_front() else {
                    return Ok(None);
                };
                self.open(sequence).await?;
                continue;
            };
            match reader.next().await {
                Ok(Scan::Batch(batch)) => {
                    let sequence = reader.id.sequence;
                    return Ok(Some(self.visit(sequence, batch)));
                }
                Ok(Scan::End) if *has_header => {}
                Err(error) if !error.is_damage() => return Err(error),
                _ => self.has_passed_damage = true,
            }
            let last = self.link.map_or(0, |link| link.number - 1);
            if !reader.skip_to_later_batch(last).await? {
                self.reader = None;
            }
        }
    }

    fn visit(&mut self, sequence: u64, batch: FoundBatch) -> Visited {
        let expected = self.link.replace(Link {
            number: batch.link.number + 1,
            previous_crc: batch.crc,
        });
        self.has_passed_damage = false;
        Visited {
            sequence,
            follows_gap: expected != Some(batch.link),
            batch,
        }
    }

    async fn open(&mut self, sequence: u64) -> Result<(), StorageError> {
        match SegmentReader::open(self.disk, &segment_name(sequence)).await {
            Ok(reader) => self.reader = Some((reader, true)),
            Err(error) if !error.is_damage() => return Err(error),
            Err(_) => {
                self.has_passed_damage = true;
                if let Some(salts) = &self.salts {
                    let guessed = SegmentReader::guess(self.disk, sequence, salts).await?;
                    self.reader = guessed.map(|reader| (reader, false));
                }
            }
        }
        Ok(())
    }
}
