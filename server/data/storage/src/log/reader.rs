//! Reads entries from disk, for lagging followers and for replay after a restart.

use bytes::Bytes;
use quorate_runtime::disk::Disk;

use super::{
    super::error::StorageError,
    LogEntry,
    batch::decode_records,
    index::EntryRange,
    record::Record,
    segment::{Scan, SegmentReader},
};

/// Appends the entries of a range to `entries`, until the payloads of all entries exceed
/// `bytes_max`; `entries` gets at least one entry. Returns whether all entries of the range have
/// been read.
pub(super) async fn read_entry_range(
    disk: &dyn Disk,
    range: &EntryRange,
    bytes_max: usize,
    entries: &mut Vec<LogEntry>,
) -> Result<bool, StorageError> {
    let mut reader = SegmentReader::open(disk, &range.segment.name()).await?;
    if reader.id != range.segment {
        return Err(reader.file.corrupt("the header belongs to another segment"));
    }
    reader.file.offset = range.offset;
    let mut bytes: usize = entries.iter().map(|entry| entry.payload.len()).sum();
    let mut next = range.from;
    while next < range.to {
        let records = match reader.next().await? {
            Scan::Batch(found) => decode_records(found.body),
            Scan::End => Err("the segment ends before its last entry"),
            Scan::Bad(cause) => Err(cause),
        };
        for record in records.map_err(|cause| reader.file.corrupt(cause))? {
            let Record::Entry(entry) = record else {
                continue;
            };
            if entry.index != next || next == range.to {
                continue;
            }
            bytes += entry.payload.len();
            if bytes > bytes_max && !entries.is_empty() {
                return Ok(false);
            }
            // Copy the payload: a slice would keep the whole batch in memory.
            let payload = Bytes::copy_from_slice(&entry.payload);
            entries.push(LogEntry { payload, ..entry });
            next += 1;
        }
    }
    Ok(true)
}
