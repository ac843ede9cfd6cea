//! The checksum of the key space as defined by etcd (docs/etcd/api.md §9.3, `HashKV`), for
//! comparing members with each other and with the etcd cluster that the data was imported from.
//!
//! It is a checksum of etcd's storage: each version's revision in etcd's encoding, followed by the
//! version as an encoded `mvccpb.KeyValue`.

use super::{
    Store, checksum,
    record::{Content, Record, Revision},
};
use crate::{error::Error, response::HashKv};

/// The name of the bucket in which etcd stores all versions.
const BUCKET: &[u8] = b"key";

/// Suffix of the encoded revision of a tombstone.
const TOMBSTONE_MARK: u8 = b't';

impl Store {
    /// See [`crate::View::hash_kv`].
    pub(crate) fn hash_kv(&self, revision: i64) -> Result<HashKv, Error> {
        if let Some(hash) = self.compaction_hashes.at(revision) {
            return Ok(hash);
        }
        self.check_revision(revision)?;
        Ok(self.compute_hash(match revision {
            0 => self.revision,
            revision => revision,
        }))
    }

    /// Computes the hash at a readable revision. Negative revisions are accepted, too: they have
    /// the hash of an empty key space.
    pub(super) fn compute_hash(&self, revision: i64) -> HashKv {
        let mut hash = Hash::new();
        if revision >= 0 {
            for record in self.hashed_of_compacted(revision) {
                hash.add(record);
            }
            let after = self.log.from(self.compact_revision + 1);
            for record in after.take_while(|record| record.at().main <= revision) {
                hash.add(record);
            }
        }
        HashKv {
            hash: hash.sum,
            revision,
            compact_revision: self.compact_revision,
        }
    }

    /// Returns the versions at or before the compact revision that are hashed, in order of
    /// revisions: those that are live at `revision`. If no key at all is live there, all versions
    /// that were live at the compact revision are hashed, because etcd treats an empty set of
    /// versions to keep like a missing one.
    fn hashed_of_compacted(&self, revision: i64) -> Vec<&Record> {
        let mut any_live = false;
        let live = self.live_versions(revision).inspect(|_| any_live = true);
        let old = live.filter(|record| record.at().main <= self.compact_revision);
        let mut hashed: Vec<&Record> = old.collect();
        if !any_live {
            hashed = self.live_versions(self.compact_revision).collect();
        }
        hashed.sort_unstable_by_key(|record| record.at());
        hashed
    }

    /// Iterates over the versions that are live at `revision`.
    fn live_versions(&self, revision: i64) -> impl Iterator<Item = &Record> {
        let histories = self.tree().iter();
        histories.filter_map(move |history| history.live_at(revision))
    }
}

struct Hash {
    sum: u32,
    buffer: Vec<u8>,
}

impl Hash {
    fn new() -> Self {
        Self {
            sum: crc32c::crc32c(BUCKET),
            buffer: Vec::new(),
        }
    }

    fn add(&mut self, record: &Record) {
        put_revision(record, &mut self.buffer);
        self.add_key_value(record);
        self.flush();
    }

    /// Encodes the version as protobuf, without fields that are 0 or empty. A tombstone has only its
    /// key. A stored value is not read: its checksum is enough.
    fn add_key_value(&mut self, record: &Record) {
        let out = &mut self.buffer;
        put_bytes(1, record.key(), out);
        if record.is_tombstone() {
            return;
        }
        put_number(2, record.create_revision(), out);
        put_number(3, record.at().main, out);
        put_number(4, record.version(), out);
        match record.content() {
            Content::Value(value) => put_bytes(5, value, out),
            Content::Stored(value) => {
                put_length(5, value.value_bytes(), out);
                self.flush();
                self.sum = checksum::append(self.sum, value.bytes, value.checksum);
            }
        }
        let lease = record.lease().map_or(0, |lease| lease.get());
        put_number(6, lease, &mut self.buffer);
    }

    fn flush(&mut self) {
        self.sum = crc32c::crc32c_append(self.sum, &self.buffer);
        self.buffer.clear();
    }
}

/// Encodes a revision like etcd: main and sub revision in big endian with a separator.
fn put_revision(record: &Record, out: &mut Vec<u8>) {
    let Revision { main, sub } = record.at();
    out.extend(main.to_be_bytes());
    out.push(b'_');
    out.extend(i64::from(sub).to_be_bytes());
    if record.is_tombstone() {
        out.push(TOMBSTONE_MARK);
    }
}

fn put_number(field: u8, number: i64, out: &mut Vec<u8>) {
    if number != 0 {
        out.push(field << 3);
        // Protobuf encodes negative numbers as two's complement.
        put_varint(number as u64, out);
    }
}

fn put_bytes(field: u8, bytes: &[u8], out: &mut Vec<u8>) {
    if !bytes.is_empty() {
        put_length(field, bytes.len(), out);
        out.extend_from_slice(bytes);
    }
}

fn put_length(field: u8, length: usize, out: &mut Vec<u8>) {
    out.push(field << 3 | 2);
    put_varint(length as u64, out);
}

fn put_varint(number: u64, out: &mut Vec<u8>) {
    crate::codec::wire::put_u64(out, number);
}
