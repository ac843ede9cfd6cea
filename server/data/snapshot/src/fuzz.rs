//! The fuzz targets for the readers of etcd's files; see `core/fuzz`. Random changes would fail at the
//! first checksum, so the targets compute the checksums.

use std::io::Cursor;

use prost::Message as _;
use quorate_core::StateMachine;

use crate::{
    Export, Snapshot, Wal, WalEntry,
    bolt::{CHECKED_BYTES, HEADER_BYTES, PAGE_BYTES, checksum},
    wal::{CRC, Record},
};

/// Separates the pages of an input. They are filled up with zeros.
const NEXT_PAGE: &[u8] = b"PAGE";

/// Limits the time for one input.
const PAGES_MAX: usize = 32;

/// Reads a database. Returns its state, if it is valid.
///
/// # Panics
/// A state that was accepted does not survive an export.
pub fn bbolt(input: &[u8]) -> Option<StateMachine> {
    let (mut file, mut rest) = (Vec::new(), input);
    while !rest.is_empty() && file.len() < PAGES_MAX * PAGE_BYTES {
        let end = rest.windows(NEXT_PAGE.len()).position(|it| it == NEXT_PAGE);
        let (page, next) = rest.split_at(end.unwrap_or(rest.len()));
        file.extend(page);
        file.resize(file.len().next_multiple_of(PAGE_BYTES), 0);
        rest = next.strip_prefix(NEXT_PAGE).unwrap_or_default();
    }
    for page in file.chunks_mut(PAGE_BYTES).take(2) {
        let (meta, stored) = page[HEADER_BYTES..].split_at_mut(CHECKED_BYTES);
        stored[..size_of::<u64>()].copy_from_slice(&checksum(meta).to_le_bytes());
    }
    let snapshot = Snapshot::read(Cursor::new(&file)).ok()?;
    let state = snapshot.data.finish(Vec::new()).ok()?;
    let export = Export::new(&state.view()).ok()?;
    let parts = export.flat_map(|part| part.expect("all values are in memory"));
    let again = Snapshot::read(Cursor::new(parts.collect::<Vec<_>>()));
    let again = again
        .expect("an export is readable")
        .data
        .finish(Vec::new());
    let hash =
        |view: quorate_core::View| view.content_hash_with(&mut |_| unreachable!("no threshold"));
    assert_eq!(
        hash(again.expect("an export is valid").view()),
        hash(state.view())
    );
    Some(state)
}

/// Reads a log. The first eight bytes of `input` are the applied index. The rest is read as it is,
/// and as records that each consist of their type, their length and their data. Returns the entries
/// of the latter, if they are valid.
///
/// # Panics
/// The entries do not follow the applied index without a gap.
pub fn wal(input: &[u8]) -> Option<Vec<WalEntry>> {
    let (applied_index, mut rest) = input.split_first_chunk()?;
    let applied_index = u64::from_le_bytes(*applied_index);
    let read = |file: &[u8]| {
        let mut wal = Wal::new(applied_index);
        wal.read(file, true).ok()?;
        let entries = wal.into_entries(applied_index).ok()?;
        let mut indexes = (1..).zip(&entries);
        assert!(indexes.all(|(distance, entry)| entry.index == applied_index + distance));
        Some(entries)
    };
    read(rest);
    let (mut file, mut crc) = (Vec::new(), 0);
    while let [kind, length, after @ ..] = rest {
        let (data, after) = after.split_at(after.len().min(usize::from(*length)));
        let kind = i64::from(*kind);
        rest = after;
        if kind != CRC {
            crc = crc32c::crc32c_append(crc, data);
        }
        let record = Record {
            kind,
            crc,
            data: data.to_vec().into(),
        }
        .encode_to_vec();
        file.extend((record.len() as u64).to_le_bytes());
        file.extend(record);
        file.resize(file.len().next_multiple_of(size_of::<u64>()), 0);
    }
    read(&file)
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;

    /// Exactly those whose names begin with `valid` are accepted.
    fn check<T>(name: &str, target: fn(&[u8]) -> Option<T>) {
        let saved =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../proptest-regressions/fuzz");
        for file in fs::read_dir(saved.join(name)).expect("saved inputs") {
            let file = file.expect("listed");
            let is_valid = target(&fs::read(file.path()).expect("readable")).is_some();
            let name = file.file_name();
            assert_eq!(
                is_valid,
                name.to_string_lossy().starts_with("valid"),
                "{name:?}"
            );
        }
    }

    #[test]
    fn saved_inputs_pass() {
        check("bbolt", bbolt);
        check("wal", wal);
    }
}
