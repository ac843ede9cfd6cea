//! The stamps of the revisions that stored versions belong to.
//!
//! They are a sorted list in copy-on-write chunks. Each counts the versions of its revision, and is removed with
//! the last one. A slot takes 20 bytes; unused slots and the chunks themselves add less than 4.

mod codec;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, ops::Bound, sync::Arc};

use imbl::OrdMap;

pub(crate) use self::codec::{Decoder, Encoder};
use super::Store;
use crate::stamp::{Actor, Stamp};

/// The memory that is counted for a stamp, in bytes.
pub(crate) const STAMP_BYTES: u64 = 24;

/// Maximum number of slots in a chunk.
const CHUNK_SLOTS: usize = 128;

/// A chunk is packed when more than one in this many slots is unused.
const UNUSED_DIVISOR: usize = 16;

/// Numbers of actors. Those of users follow.
const ANONYMOUS: u32 = 0;
const EXPIRY: u32 = 1;
const FIRST_USER: u32 = 2;

/// Stamps by revision. Cloning is O(1).
#[derive(Clone, Debug, Default)]
pub(crate) struct Stamps {
    /// By their base: a revision that is at most their first one, and above those of the previous chunk.
    chunks: OrdMap<i64, Arc<Chunk>>,
    len: usize,
    /// The newest revision that was added, or 0.
    last: i64,
    users: Arc<Users>,
}

#[derive(Clone, Debug, Default)]
struct Chunk {
    slots: Vec<Slot>,
    unused: usize,
}

#[derive(Clone, Copy, Debug)]
#[repr(C, packed(4))]
struct Slot {
    wall_ms: u64,
    /// The revision minus the base of the chunk.
    offset: u32,
    actor: u32,
    /// Number of stored versions. 0 marks an unused slot.
    versions: u32,
}

/// The names of the users who have written since this table was built. Their numbers differ between members.
#[derive(Clone, Debug, Default)]
struct Users {
    names: Vec<Arc<str>>,
    numbers: BTreeMap<Arc<str>, u32>,
}

impl Chunk {
    fn position(&self, offset: i64) -> Option<usize> {
        let found = self
            .slots
            .binary_search_by_key(&offset, |slot| slot.offset.into());
        found.ok().filter(|at| self.slots[*at].versions > 0)
    }

    fn pack(&mut self) {
        self.slots.retain(|slot| slot.versions > 0);
        self.slots.shrink_to_fit();
        self.unused = 0;
    }
}

impl Stamps {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// The newest revision that was added, or 0.
    pub(crate) fn last(&self) -> i64 {
        self.last
    }

    pub(crate) fn memory_bytes(&self) -> u64 {
        self.len as u64 * STAMP_BYTES
    }

    pub(crate) fn get(&self, revision: i64) -> Option<Stamp<'_>> {
        let (base, chunk) = self.chunks.get_prev(&revision)?;
        Some(self.stamp(chunk.slots[chunk.position(revision - base)?]))
    }

    /// Iterates over the stamps at and after a revision.
    pub(crate) fn from(&self, first: i64) -> impl Iterator<Item = (i64, Stamp<'_>)> {
        let slots = self.slots(first);
        slots.map(|(revision, slot)| (revision, self.stamp(slot)))
    }

    fn slots(&self, first: i64) -> impl Iterator<Item = (i64, Slot)> {
        let start = self
            .chunks
            .get_prev(&first)
            .map_or(first, |(base, _)| *base);
        let all = self.chunks.range(start..).flat_map(|(base, chunk)| {
            let slots = chunk.slots.iter();
            slots.map(move |slot| (base + i64::from(slot.offset), *slot))
        });
        all.filter(move |(revision, slot)| *revision >= first && slot.versions > 0)
    }

    fn stamp(&self, slot: Slot) -> Stamp<'_> {
        let actor = match slot.actor {
            ANONYMOUS => Actor::Anonymous,
            EXPIRY => Actor::Expiry,
            user => Actor::User(&self.users.names[(user - FIRST_USER) as usize]),
        };
        let wall_ms = slot.wall_ms;
        Stamp { wall_ms, actor }
    }

    /// Adds the stamp of a revision that is above all others, and has this many versions.
    pub(crate) fn push(&mut self, revision: i64, stamp: Stamp<'_>, versions: usize) {
        assert!(revision > self.last, "stamps are added in order");
        let mut slot = Slot {
            wall_ms: stamp.wall_ms,
            offset: 0,
            actor: self.number(stamp.actor),
            versions: u32::try_from(versions).expect("a command makes < 2^32 changes"),
        };
        (self.len, self.last) = (self.len + 1, revision);
        if let Some((base, chunk)) = self.chunks.get_prev_mut(&revision)
            && chunk.slots.len() < CHUNK_SLOTS
            && let Ok(offset) = u32::try_from(revision - base)
        {
            slot.offset = offset;
            let chunk = Arc::make_mut(chunk);
            chunk.slots.reserve_exact(CHUNK_SLOTS - chunk.slots.len());
            return chunk.slots.push(slot);
        }
        let slots = vec![slot];
        self.chunks
            .insert(revision, Arc::new(Chunk { slots, unused: 0 }));
    }

    fn number(&mut self, actor: Actor<'_>) -> u32 {
        let name = match actor {
            Actor::Anonymous => return ANONYMOUS,
            Actor::Expiry => return EXPIRY,
            Actor::User(name) => name,
        };
        if let Some(number) = self.users.numbers.get(name) {
            return *number;
        }
        let (users, name) = (Arc::make_mut(&mut self.users), Arc::<str>::from(name));
        let number = FIRST_USER + u32::try_from(users.names.len()).expect("names need memory");
        users.names.push(name.clone());
        users.numbers.insert(name, number);
        number
    }

    /// Notes that a version of this revision was removed.
    pub(crate) fn release(&mut self, revision: i64) {
        let Some((&base, chunk)) = self.chunks.get_prev_mut(&revision) else {
            return;
        };
        let Some(position) = chunk.position(revision - base) else {
            return;
        };
        let chunk = Arc::make_mut(chunk);
        chunk.slots[position].versions -= 1;
        if chunk.slots[position].versions > 0 {
            return;
        }
        (self.len, chunk.unused) = (self.len - 1, chunk.unused + 1);
        if chunk.unused * UNUSED_DIVISOR <= chunk.slots.len() {
            return;
        }
        chunk.pack();
        if chunk.slots.is_empty() {
            self.chunks.remove(&base);
        } else {
            self.take_next(base);
        }
        if let Some((&previous, _)) = self.chunks.get_prev(&(base - 1)) {
            self.take_next(previous);
        }
    }

    /// Moves the slots of the next chunk to the one with this base, if they fit.
    fn take_next(&mut self, base: i64) {
        let after = (Bound::Excluded(base), Bound::Unbounded);
        let Some((&next_base, next)) = self.chunks.range(after).next() else {
            return;
        };
        if self.chunks[&base].slots.len() + next.slots.len() > CHUNK_SLOTS {
            return;
        }
        let moved = next.slots.iter().map(|slot| {
            let offset = u32::try_from(next_base - base + i64::from(slot.offset)).ok()?;
            Some(Slot { offset, ..*slot })
        });
        let Some(moved) = moved.collect::<Option<Vec<_>>>() else {
            return;
        };
        self.chunks.remove(&next_base);
        let chunk = Arc::make_mut(&mut self.chunks[&base]);
        chunk.slots.extend(moved);
        chunk.pack();
    }

    /// Returns the stamps of some versions, counted anew. `revisions` has the main revision of each version.
    pub(crate) fn of_versions(&self, mut revisions: Vec<i64>) -> Self {
        revisions.sort_unstable();
        let (mut kept, mut stamps) = (Self::default(), self.from(0).peekable());
        for versions in revisions.chunk_by(|one, other| one == other) {
            while let Some((revision, stamp)) = stamps.next_if(|(it, _)| *it <= versions[0]) {
                if revision == versions[0] {
                    kept.push(revision, stamp, versions.len());
                }
            }
        }
        kept
    }
}

impl Store {
    /// The stamps of the logical content, which are the same on all members. Reads all keys if there are
    /// compacted versions to remove.
    pub(crate) fn logical_stamps(&self) -> Stamps {
        if !self.is_compacting() || self.stamps.len == 0 {
            return self.stamps.clone();
        }
        let versions = self.contents(&[]).flat_map(|(it, start)| it.from(start));
        self.stamps
            .of_versions(versions.map(|it| it.at().main).collect())
    }

    /// Checks that each stamp counts the stored versions of its revision.
    pub(super) fn invariant_stamps(&self) {
        let versions = self.keys.iter().flat_map(|history| history.from(0));
        let expected = self
            .stamps
            .of_versions(versions.map(|it| it.at().main).collect());
        let counts = |stamps: &Stamps| -> Vec<_> {
            let slots = stamps.slots(0);
            slots.map(|(at, slot)| (at, slot.versions)).collect()
        };
        assert_eq!(counts(&self.stamps), counts(&expected));
        assert_eq!(self.stamps.len, expected.len);
    }
}
