//! When a revision was written, and by whom. Stamps are replicated, but no command depends on them.

use crate::{
    auth::Author,
    codec::{DecodeError, wire::Reader},
    command::{Command, Entry},
    kv::KeyRange,
    store::stamps::{Decoder, Encoder, Stamps},
    view::View,
};

/// Maximum number of stamps in a block of [`View::stamp_blocks`].
const BLOCK_STAMPS: usize = 4096;

/// A time that is at most this much before that of an earlier revision is no step of the clock. Entries that
/// are proposed at once may reach the log in either order.
const CLOCK_JITTER_MS: u64 = 250;

/// Maximum number of revisions in [`RevisionAt::Ambiguous`].
const CANDIDATES_MAX: usize = 10;

/// The time and the author of a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp<'a> {
    /// The wall clock of the leader, in milliseconds since 1970. It may go backwards.
    pub wall_ms: u64,
    /// Who has caused the change.
    pub actor: Actor<'a>,
}

/// The cause of a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Actor<'a> {
    /// A client, while authentication was off.
    Anonymous,
    /// The user with this name.
    User(&'a str),
    /// Leases have expired.
    Expiry,
}

impl<'a> Actor<'a> {
    /// Returns the cause of the changes that an entry makes.
    pub fn of(entry: &'a Entry) -> Self {
        match (&entry.command, &entry.author) {
            (Command::LeaseExpire { .. }, _) => Self::Expiry,
            (_, Author::User { name, .. }) => Self::User(name),
            (_, Author::Anonymous | Author::Member) => Self::Anonymous,
        }
    }
}

/// The revision that was current at a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RevisionAt {
    /// This one.
    Known(i64),
    /// The time is before the oldest readable revision, or before those that have a stamp.
    Unknown,
    /// The clock has shown this time more than once, or revisions around it have no stamp.
    Ambiguous {
        /// The first readable revisions that may be meant, in ascending order.
        candidates: Vec<i64>,
        /// Whether there may be further ones.
        has_others: bool,
    },
}

impl View {
    /// Returns the stamp of a revision that is readable, or is that of a readable version of a key. Revisions
    /// that were imported, or written before release 0.2.0, have none.
    pub fn stamp(&self, revision: i64) -> Option<Stamp<'_>> {
        self.store.stamps.get(revision)
    }

    /// Finds the revision that was current at a time. Reads the stamps of all readable revisions.
    pub fn revision_at(&self, wall_ms: u64) -> RevisionAt {
        let oldest = self.compact_revision().max(1);
        // The last revision seen, unless it is later than the requested time. Revision 1 is the empty store.
        let mut reached = (oldest == 1).then_some(1);
        let (mut candidates, mut has_unreadable, mut clock_ms) = (Vec::new(), false, 0_u64);
        let mut stamps = self.store.stamps.from(oldest).peekable();
        match stamps.peek() {
            Some((2, _)) if oldest == 1 => {}
            Some((_, first)) => (reached, has_unreadable) = (None, first.wall_ms > wall_ms),
            None if self.revision() == 1 => {}
            None => return RevisionAt::Unknown,
        }
        let mut settled = 0;
        for (revision, stamp) in stamps {
            if !(clock_ms.saturating_sub(CLOCK_JITTER_MS)..clock_ms).contains(&stamp.wall_ms) {
                clock_ms = stamp.wall_ms;
            }
            if clock_ms <= wall_ms {
                (reached, settled) = (Some(revision), candidates.len());
            } else if stamp.wall_ms == wall_ms {
                // It was overtaken, but its own time must not select a state before it.
                candidates.truncate(settled);
                reached = Some(revision);
            } else if let Some(last) = reached.take()
                && candidates.len() < CANDIDATES_MAX
            {
                candidates.extend([last, revision - 1]);
                candidates.dedup();
            }
        }
        candidates.extend(reached.into_iter().flat_map(|last| [last, self.revision()]));
        candidates.dedup();
        let has_others = has_unreadable || candidates.len() >= CANDIDATES_MAX;
        candidates.truncate(CANDIDATES_MAX);
        match candidates[..] {
            [] => RevisionAt::Unknown,
            [revision] if !has_others => RevisionAt::Known(revision),
            _ => RevisionAt::Ambiguous {
                candidates,
                has_others,
            },
        }
    }

    /// Returns the oldest readable revision at which the keys of a range were as at `revision`. Visits all of
    /// these keys.
    pub fn unchanged_since(&self, range: &KeyRange, revision: i64) -> i64 {
        let histories = self.store.histories(range);
        let changes = histories.filter_map(|history| Some(history.at(revision)?.at().main));
        changes.fold(self.compact_revision().max(1), i64::max)
    }

    /// Encodes the stamps of the revisions after `revision`, for [`Import::add_stamps`](crate::Import::add_stamps).
    /// Returns each block with its first revision. May read all keys.
    pub fn stamp_blocks(&self, revision: i64) -> Vec<(i64, Vec<u8>)> {
        let logical;
        let table = match revision < self.compact_revision() {
            true => {
                logical = self.store.logical_stamps();
                &logical
            }
            false => &self.store.stamps,
        };
        let (mut stamps, mut blocks) = (table.from(revision + 1).peekable(), Vec::new());
        while let Some(&(first, _)) = stamps.peek() {
            let (mut encoder, mut block) = (Encoder::default(), Vec::new());
            for (revision, stamp) in stamps.by_ref().take(BLOCK_STAMPS) {
                encoder.encode(revision, stamp, &mut block);
            }
            blocks.push((first, block));
        }
        blocks
    }
}

/// Appends those stamps of a block that are newer than all in the table.
pub(crate) fn add_block(table: &mut Stamps, block: &[u8]) -> Result<(), DecodeError> {
    let (mut decoder, mut reader) = (Decoder::default(), Reader::new(block));
    while !reader.is_empty() {
        let (revision, stamp) = decoder.decode(&mut reader)?;
        if revision > table.last() {
            table.push(revision, stamp, 1);
        }
    }
    Ok(())
}
