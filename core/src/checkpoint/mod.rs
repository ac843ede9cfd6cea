//! Encoding of the replicated state as a checkpoint.
//!
//! ```text
//! checkpoint = chunk+
//! chunk      = record+
//! records    = head, compaction hash*, member*, removed member*, downgrade?,
//!              origin?, pending raise?, quota*, alarm*, auth*,
//!              leases settled?, lease*, stamp*, (key, version+)*
//! ```
//!
//! Chunks have no lengths, checksums or end mark. Whoever stores them has to return them complete,
//! undamaged and in order, as `quorate-storage` does. The oldest versions of the layout have all
//! three, which `read/frames.rs` describes.
//!
//! Compaction hashes are ordered by revision, members and leases by ID, and quotas and keys by their bytes.
//! The records of alarms, users and roles are described in `auth.rs`. Only the *logical* versions
//! of a key are written, oldest first, so the bytes do not depend on how many compacted versions a
//! replica has removed. The keys of leases and the event log are not written, because they follow
//! from the versions. Stamps are those of the logical versions, as described in `store/stamps/codec.rs`.

mod auth;
mod read;
mod write;

use std::ops::RangeInclusive;

pub use self::{
    read::{Forgotten, Import, ImportedAuth, Restore, Summarize, Summary},
    write::Checkpoint,
};

/// The version of the layout, stored in the head after the magic bytes.
const CHECKPOINT_VERSION: u8 = 5;

/// An older version that can be read. It contains only the attributes of members, and not their
/// peer URLs; see [`StateMachine::complete_members`](crate::StateMachine::complete_members).
const ATTRIBUTES_VERSION: u8 = 4;

/// The oldest versions, which can be read, too. They have the records of version 4 in frames.
/// Version 1 has no hashes of compactions, and versions 1 and 2 have no revisions of credentials.
const FRAMED_VERSIONS: RangeInclusive<u8> = 1..=3;

/// The first bytes of the head.
const MAGIC: &[u8; 8] = b"quorate\n";

/// The tags of the records. They must never change.
mod tag {
    pub(super) const HEAD: u8 = 1;
    /// Only up to version 4.
    pub(super) const MEMBER_ATTRIBUTES: u8 = 2;
    pub(super) const LEASE: u8 = 3;
    pub(super) const KEY: u8 = 4;
    pub(super) const PUT: u8 = 5;
    pub(super) const TOMBSTONE: u8 = 6;
    /// Only up to version 3.
    pub(super) const END: u8 = 7;
    pub(super) const ALARM: u8 = 8;
    pub(super) const AUTH: u8 = 9;
    pub(super) const USER: u8 = 10;
    pub(super) const USER_ROLE: u8 = 11;
    pub(super) const ROLE: u8 = 12;
    pub(super) const PERMISSION: u8 = 13;
    pub(super) const LEASES_SETTLED: u8 = 14;
    pub(super) const COMPACTION_HASH: u8 = 15;
    pub(super) const CREDENTIAL_REVISION: u8 = 16;
    pub(super) const MEMBER: u8 = 17;
    pub(super) const REMOVED_MEMBER: u8 = 18;
    pub(super) const DOWNGRADE: u8 = 19;
    /// From cluster version 3.5.3 on.
    pub(super) const ORIGIN: u8 = 20;
    /// A put with the length and the checksum of its value. From cluster version 3.5.5 on.
    pub(super) const STORED_PUT: u8 = 21;
    /// From cluster version 3.5.8 on.
    pub(super) const STAMP: u8 = 22;
    /// From cluster version 3.5.9 on.
    pub(super) const QUOTA: u8 = 23;
    /// From cluster version 3.5.10 on.
    pub(super) const PENDING_RAISE: u8 = 24;
}

/// Continues the hash of a checkpoint, which contains the whole replicated state.
pub(crate) fn hash_chunk(hash: u64, chunk: &[u8]) -> u64 {
    chunk.chunks(8).fold(hash, |hash, word| {
        let mut bytes = [0; 8];
        bytes[..word.len()].copy_from_slice(word);
        mix(hash ^ u64::from_le_bytes(bytes))
    })
}

/// Mixes the bits of a word (the finalizer of SplitMix64).
pub(crate) fn mix(mut word: u64) -> u64 {
    word = word.wrapping_add(0x9e37_79b9_7f4a_7c15);
    word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    word ^ (word >> 31)
}

#[cfg(test)]
mod tests;
