//! Keeps track of the values that need a repair, and names them.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::values::Reference;
use quorate_probe::probe;

use super::Values;

/// A value that has been damaged for this long is unlikely to be repaired without an operator.
const LASTING: Duration = Duration::from_secs(5);

/// Messages contain this much of a key.
const KEY_BYTES_SHOWN: usize = 256;

/// Repairs wait while the unwritten values exceed this percentage of a full file, so that they do not delay
/// new entries. Those that a reader waits for have a higher limit.
const REPAIR_PERCENT_MAX: u64 = 200;
const WANTED_PERCENT_MAX: u64 = 400;

/// Much is missing if at least this many values are, and this part (1/100) of all.
const MUCH_VALUES_MIN: usize = 16;
const MUCH_DIVISOR: usize = 100;

/// A value that cannot be read. Its text names the key, so only callers who may read that must see it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{} is damaged", self.name())]
pub struct Unreadable {
    /// The revision of its put.
    pub revision: i64,
    /// Its key, if a state in memory has this version.
    pub key: Option<Bytes>,
    /// Whether repairs have failed for a while.
    pub is_lasting: bool,
}

impl Unreadable {
    /// Its key and revision, as a part of a sentence.
    pub fn name(&self) -> String {
        let key = self.key.as_ref().map(|key| {
            let (shown, rest) = key.split_at(key.len().min(KEY_BYTES_SHOWN));
            let more = if rest.is_empty() { "" } else { "..." };
            format!("of \"{}{more}\" ", shown.escape_ascii())
        });
        let (key, revision) = (key.unwrap_or_default(), self.revision);
        format!("the value {key}at revision {revision}")
    }
}

impl Values {
    /// Describes a value that was not read.
    pub fn unreadable(&self, reference: Reference) -> Unreadable {
        let catalog = self.catalog();
        let since = catalog.damaged_since(reference);
        Unreadable {
            revision: reference.id.main,
            key: catalog.key_of(reference).map(Bytes::copy_from_slice),
            is_lasting: since.is_some_and(|since| since.elapsed() >= LASTING),
        }
    }

    /// Adds a value that is missing or damaged. Returns `false`, and ignores it, unless it matches.
    #[must_use]
    pub fn supply(&self, reference: Reference, value: Bytes) -> bool {
        let is_intact = reference.matches(&value);
        if is_intact && self.change().supply(reference, value) {
            probe!(ValueRepaired);
        }
        is_intact
    }

    /// Treats missing values like damaged ones, so that they are repaired.
    pub fn note_missing(&self, missing: &[Reference]) {
        let mut catalog = self.change();
        for reference in missing {
            catalog.note_missing(*reference);
        }
        self.0.damage.announce();
    }

    /// Waits until a value needs a repair.
    pub async fn until_damaged(&self) {
        self.0.damage.until(|| self.damaged().next()).await;
    }

    /// Iterates over the values that need a repair, in order.
    pub fn damaged(&self) -> impl Iterator<Item = Reference> {
        let mut after = None;
        std::iter::from_fn(move || {
            after = Some(self.catalog().next_damaged(after)?);
            after
        })
    }

    /// Whether a value waits for its repair.
    pub fn is_damaged(&self, reference: Reference) -> bool {
        self.catalog().is_damaged(reference)
    }

    /// Whether so many values wait for their repair that clients should use another member.
    pub fn lacks_much(&self) -> bool {
        let catalog = self.catalog();
        let damaged = catalog.usage().damaged;
        damaged >= MUCH_VALUES_MIN && damaged >= catalog.count() / MUCH_DIVISOR
    }

    /// Asks for these values to be repaired before others.
    pub(super) fn want(&self, references: impl IntoIterator<Item = Reference>) {
        let mut catalog = self.change();
        references.into_iter().for_each(|it| catalog.want(it));
        self.0.damage.announce();
    }

    /// Waits until a reader waits for a damaged value.
    pub async fn until_wanted(&self) {
        let is_wanted = || self.catalog().has_wanted().then_some(());
        self.0.damage.until(is_wanted).await;
    }

    /// Returns the damaged values that readers have asked for since the last call, if there is memory for them.
    pub fn take_wanted(&self) -> Vec<Reference> {
        match self.lags(WANTED_PERCENT_MAX) {
            true => Vec::new(),
            false => self.change().take_wanted(),
        }
    }

    /// Whether there is memory for the repair of other values.
    pub fn has_room_for_repairs(&self) -> bool {
        !self.lags(REPAIR_PERCENT_MAX)
    }
}
