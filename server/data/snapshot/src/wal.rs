//! Reads the write-ahead log of etcd (docs/etcd/snapshot.md §7.1).

use bytes::Bytes;
use prost::Message;
use quorate_proto::etcd_log::V2Request;

mod write;

pub use write::WalWriter;

/// Size of the length before each record. Records are padded to a multiple of it.
const LENGTH_BYTES: usize = 8;

/// The highest byte of a length describes the padding.
const LENGTH_MASK: u64 = u64::MAX >> 8;

/// What a disk writes completely or not at all.
const SECTOR_BYTES: usize = 512;

/// Types of records.
const METADATA: i64 = 1;
const ENTRY: i64 = 2;
const STATE: i64 = 3;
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

/// The keys of clients of the v2 API have this prefix.
const V2_KEYS: &[u8] = b"/1/";

/// The member that has written a log.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct WalOwner {
    /// Its ID.
    #[prost(uint64, tag = "1")]
    pub member_id: u64,
    /// The ID of its cluster.
    #[prost(uint64, tag = "2")]
    pub cluster_id: u64,
}

/// The term and the commit index of a member.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct WalState {
    /// The term of its vote.
    #[prost(uint64, tag = "1")]
    pub term: u64,
    /// Entries up to this index are committed. Later ones may be, too.
    #[prost(uint64, tag = "3")]
    pub commit_index: u64,
}

/// The position of an entry, or of the last one in a snapshot. Ordered as in Raft's elections.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub struct WalPosition {
    /// Term of the entry.
    #[prost(uint64, tag = "2")]
    pub term: u64,
    /// Its log index.
    #[prost(uint64, tag = "1")]
    pub index: u64,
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
    /// All changes of the members, also those that are applied.
    member_changes: Vec<WalEntry>,
    /// The first known entry of each term.
    terms: Vec<WalPosition>,
    last: WalPosition,
    snapshots: Vec<WalPosition>,
    owner: WalOwner,
    state: WalState,
    /// Log index of the last request that writes a key of the v2 API, or 0.
    v2_index: u64,
}

impl Wal {
    /// Begins to read the log of a database that contains the entries up to `applied_index`.
    pub fn new(applied_index: u64) -> Self {
        Self {
            applied_index,
            crc: None,
            entries: Vec::new(),
            member_changes: Vec::new(),
            terms: Vec::new(),
            last: WalPosition::default(),
            snapshots: Vec::new(),
            owner: WalOwner::default(),
            state: WalState::default(),
            v2_index: 0,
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
        match kind {
            METADATA => self.owner = Message::decode(data).ok()?,
            ENTRY => self.add_entry(Message::decode(data).ok()?),
            STATE => self.state = Message::decode(data).ok()?,
            SNAPSHOT => self.add_snapshot(Message::decode(data).ok()?),
            _ => {}
        }
        Some(())
    }

    /// An entry replaces those with the same or a higher index.
    fn add_entry(&mut self, entry: WalEntry) {
        let (term, index) = (entry.term, entry.index);
        self.truncate(index);
        self.extend_to(WalPosition { term, index });
        if entry.is_member_change {
            self.member_changes.push(entry.clone());
        } else if writes_v2_key(&entry.data) {
            self.v2_index = index;
        }
        if index > self.applied_index {
            self.entries.push(entry);
        }
    }

    /// A snapshot from the leader replaces the whole log, unless that has its last entry.
    fn add_snapshot(&mut self, at: WalPosition) {
        // Each log begins with an empty one.
        if at.index == 0 {
            return;
        }
        self.snapshots.push(at);
        let term = self.terms.iter().rfind(|first| first.index <= at.index);
        if at.index > self.last.index || term.is_some_and(|it| it.term != at.term) {
            self.truncate(0);
            self.extend_to(at);
        }
    }

    /// Removes the entries from this index on.
    fn truncate(&mut self, index: u64) {
        for entries in [&mut self.entries, &mut self.member_changes] {
            entries.truncate(entries.partition_point(|it| it.index < index));
        }
        self.terms.retain(|first| first.index < index);
    }

    fn extend_to(&mut self, last: WalPosition) {
        if self.terms.last().is_none_or(|it| it.term != last.term) {
            self.terms.push(last);
        }
        self.last = last;
    }

    /// The member that has written the log.
    pub fn owner(&self) -> WalOwner {
        self.owner
    }

    /// The last state that it has stored.
    pub fn state(&self) -> WalState {
        self.state
    }

    /// The position of the last entry.
    pub fn last(&self) -> WalPosition {
        self.last
    }

    /// The term of the entry with this index, if the log has it.
    pub fn term_at(&self, index: u64) -> Option<u64> {
        let first = self.terms.iter().rfind(|first| first.index <= index)?;
        (index <= self.last.index).then_some(first.term)
    }

    /// The snapshots that the member has taken or received.
    pub fn snapshots(&self) -> &[WalPosition] {
        &self.snapshots
    }

    /// Log index of the newest one, or 0.
    pub fn snapshot_index(&self) -> u64 {
        self.snapshots.iter().map(|it| it.index).max().unwrap_or(0)
    }

    /// The entries after `index` that change the members.
    pub fn member_changes(&self, index: u64) -> &[WalEntry] {
        let changes = &self.member_changes;
        &changes[changes.partition_point(|it| it.index <= index)..]
    }

    /// Whether an entry after `index` writes a key of the v2 API.
    pub fn has_v2_keys(&self, index: u64) -> bool {
        self.v2_index > index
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
        match last < self.snapshot_index() {
            true => Err(WalError::Missing(last + 1)),
            false => Ok(self.entries),
        }
    }
}

fn writes_v2_key(request: &Bytes) -> bool {
    let request = V2Request::decode(request.clone()).unwrap_or_default();
    matches!(&*request.method, b"PUT" | b"POST") && request.path.starts_with(V2_KEYS)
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
        with_entries(entries).content().to_vec()
    }

    fn with_entries(entries: &[(u64, u64)]) -> WalWriter {
        let mut writer = WalWriter::new(WalOwner::default());
        for &(index, term) in entries {
            writer.entry(&WalEntry {
                is_member_change: false,
                term,
                index,
                data: vec![1; 3 * SECTOR_BYTES].into(),
            });
        }
        writer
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
    fn a_snapshot_replaces_a_log_that_lacks_its_last_entry() {
        for (snapshot, last) in [
            ((4, 1), (8, 4)),
            ((5, 2), (8, 4)),
            ((7, 4), (8, 4)),
            ((7, 3), (7, 3)),
            ((9, 3), (9, 3)),
        ] {
            let position = |(index, term)| WalPosition { term, index };
            let mut writer = with_entries(&[(5, 2), (6, 4), (7, 4), (8, 4)]);
            writer.snapshot(position(snapshot));
            let mut wal = Wal::new(0);
            wal.read(writer.content(), true).unwrap();
            assert_eq!(wal.last(), position(last), "{snapshot:?}");
            let entries = wal.into_entries(snapshot.0).unwrap();
            assert_eq!(entries.len() as u64, last.0 - snapshot.0);
        }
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
