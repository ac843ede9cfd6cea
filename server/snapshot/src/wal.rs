//! Reads the write-ahead log of etcd (docs/etcd/snapshot.md §7.1).

use bytes::Bytes;
use prost::Message;

/// Size of the length before each record. Records are padded to a multiple of it.
const LENGTH_BYTES: usize = 8;

/// The highest byte of a length describes the padding.
const LENGTH_MASK: u64 = u64::MAX >> 8;

/// What a disk writes completely or not at all.
const SECTOR_BYTES: usize = 512;

/// Types of records.
const ENTRY: i64 = 2;
pub(crate) const CRC: i64 = 4;
const SNAPSHOT: i64 = 5;

#[derive(Message)]
pub(crate) struct Record {
    #[prost(int64, tag = "1")]
    pub(crate) kind: i64,
    #[prost(uint32, tag = "2")]
    pub(crate) crc: u32,
    #[prost(bytes = "bytes", tag = "3")]
    pub(crate) data: Bytes,
}

#[derive(Message)]
struct SnapshotRecord {
    #[prost(uint64, tag = "1")]
    index: u64,
    #[prost(uint64, tag = "2")]
    term: u64,
}

/// An entry of etcd's Raft log.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct WalEntry {
    /// Whether the entry changes the members.
    #[prost(bool, tag = "1")]
    pub is_member_change: bool,
    /// Term of the leader that appended it.
    #[prost(uint64, tag = "2")]
    pub term: u64,
    /// Log index.
    #[prost(uint64, tag = "3")]
    pub index: u64,
    /// The encoded request; empty in the first entry of a leader.
    #[prost(bytes = "bytes", tag = "4")]
    pub data: Bytes,
}

/// Why the log cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WalError {
    /// The record at this offset is invalid, and not because its write was interrupted.
    #[error(
        "walpb: crc mismatch at offset {0}; the file is damaged, or the one before it is missing"
    )]
    Damaged(usize),
    /// The entry with this index is neither in the log nor in the database.
    #[error("entry {0} is missing in the write-ahead log")]
    Missing(u64),
}

/// The end of a log.
#[derive(Debug)]
pub struct Wal {
    /// Entries up to this index are not kept.
    applied_index: u64,
    /// Checksum of all data so far. Unknown at first, since etcd removes old files.
    crc: Option<u32>,
    entries: Vec<WalEntry>,
    snapshot_index: u64,
    last_term: u64,
}

impl Wal {
    /// Begins to read the log of a database that contains the entries up to `applied_index`.
    pub fn new(applied_index: u64) -> Self {
        Self {
            applied_index,
            crc: None,
            entries: Vec::new(),
            snapshot_index: 0,
            last_term: 0,
        }
    }

    /// Reads the next file. The last one may end with an interrupted write.
    ///
    /// # Errors
    /// [`WalError::Damaged`].
    pub fn read(&mut self, file: &[u8], is_last: bool) -> Result<(), WalError> {
        let mut offset = 0;
        while let Some((length, rest)) = file.get(offset..).and_then(<[u8]>::split_first_chunk) {
            let length = (u64::from_le_bytes(*length) & LENGTH_MASK) as usize;
            if length == 0 {
                break;
            }
            let (record, start) = (rest.get(..length), offset + LENGTH_BYTES);
            if record.and_then(|record| self.add(record)).is_none() {
                return match is_last && record.is_none_or(|record| is_torn(record, start)) {
                    true => Ok(()),
                    false => Err(WalError::Damaged(offset)),
                };
            }
            offset = start + length.next_multiple_of(LENGTH_BYTES);
        }
        Ok(())
    }

    /// Returns `None` if the record is invalid.
    fn add(&mut self, encoded: &[u8]) -> Option<()> {
        let Record { kind, crc, data } = Record::decode(encoded).ok()?;
        let expected = match kind {
            CRC => self.crc.unwrap_or(crc),
            _ => crc32c::crc32c_append(self.crc?, &data),
        };
        if crc != expected {
            return None;
        }
        self.crc = Some(crc);
        if kind == ENTRY {
            // An entry replaces those with the same or a higher index.
            let entry = WalEntry::decode(data).ok()?;
            let kept = self.entries.partition_point(|it| it.index < entry.index);
            self.entries.truncate(kept);
            self.last_term = entry.term;
            if entry.index > self.applied_index {
                self.entries.push(entry);
            }
        } else if kind == SNAPSHOT {
            // A snapshot from the leader replaces the entries that contradict it.
            let SnapshotRecord { index, term } = Message::decode(data).ok()?;
            self.entries
                .retain(|it| it.index <= index || it.term >= term);
            self.snapshot_index = self.snapshot_index.max(index);
            self.last_term = self.last_term.max(term);
        }
        Some(())
    }

    /// Log index of the newest snapshot that the member has taken or received.
    pub fn snapshot_index(&self) -> u64 {
        self.snapshot_index
    }

    /// Term of the last entry.
    pub fn last_term(&self) -> u64 {
        self.last_term
    }

    /// Returns all entries after `applied_index`. This includes those that are not marked as committed,
    /// because etcd acknowledges a write before it syncs this mark.
    ///
    /// # Errors
    /// [`WalError::Missing`].
    pub fn into_entries(mut self, applied_index: u64) -> Result<Vec<WalEntry>, WalError> {
        self.entries.retain(|entry| entry.index > applied_index);
        let mut last = applied_index;
        for entry in &self.entries {
            last += 1;
            if entry.index != last {
                return Err(WalError::Missing(last));
            }
        }
        match last < self.snapshot_index {
            true => Err(WalError::Missing(last + 1)),
            false => Ok(self.entries),
        }
    }
}

/// Whether a sector of the record at this offset was never written. The files are filled with zeros.
fn is_torn(record: &[u8], offset: usize) -> bool {
    let (first, rest) = record.split_at(record.len().min(SECTOR_BYTES - offset % SECTOR_BYTES));
    let mut sectors = [first].into_iter().chain(rest.chunks(SECTOR_BYTES));
    sectors.any(|sector| sector.iter().all(|byte| *byte == 0))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a file with entries of these indexes and terms.
    fn file(entries: &[(u64, u64)]) -> Vec<u8> {
        let entries = entries.iter().map(|&(index, term)| WalEntry {
            is_member_change: false,
            term,
            index,
            data: vec![1; 3 * SECTOR_BYTES].into(),
        });
        let records = entries.map(|entry| (ENTRY, entry.encode_to_vec().into()));
        let (mut file, mut crc) = (Vec::new(), 7);
        for (kind, data) in [(CRC, Bytes::new())].into_iter().chain(records) {
            crc = crc32c::crc32c_append(crc, &data);
            let record = Record { kind, crc, data }.encode_to_vec();
            file.extend((record.len() as u64).to_le_bytes());
            file.extend(record);
            file.resize(file.len().next_multiple_of(LENGTH_BYTES), 0);
        }
        file
    }

    fn read(file: &[u8], applied_index: u64) -> Result<Vec<(u64, u64)>, WalError> {
        let mut wal = Wal::new(applied_index);
        wal.read(file, true)?;
        let entries = wal.into_entries(applied_index)?.into_iter();
        Ok(entries.map(|entry| (entry.index, entry.term)).collect())
    }

    #[test]
    fn a_later_leader_replaces_entries() {
        let file = file(&[(5, 1), (6, 1), (7, 1), (8, 1), (7, 2)]);
        assert_eq!(read(&file, 5), Ok(vec![(6, 1), (7, 2)]));
        assert_eq!(read(&file, 7), Ok(vec![]));
        assert_eq!(read(&file, 3), Err(WalError::Missing(4)));
    }

    #[test]
    fn only_an_interrupted_write_is_ignored() {
        let mut file = file(&[(1, 1), (2, 1)]);
        let inside = file.len() - 2 * SECTOR_BYTES;
        assert_eq!(read(&file[..inside], 0), Ok(vec![(1, 1)]));
        file[inside] ^= 2;
        assert!(matches!(read(&file, 0), Err(WalError::Damaged(_))));
        file[inside..].fill(0);
        assert_eq!(read(&file, 0), Ok(vec![(1, 1)]));
        assert!(Wal::new(0).read(&file, false).is_err());
    }

    #[test]
    fn a_file_must_continue_the_previous_one() {
        let mut wal = Wal::new(0);
        assert_eq!(wal.read(&file(&[(1, 1)]), false), Ok(()));
        assert_eq!(wal.read(&file(&[(2, 1)]), true), Err(WalError::Damaged(0)));
    }
}
