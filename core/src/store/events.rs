//! Turns stored changes into events, for watchers that catch up.

use std::{collections::BTreeMap, iter, sync::Arc};

use super::{Store, record::Record};
use crate::{
    error::Error,
    kv::{Event, KeyRange},
};

/// The events of a revision are counted only if there are more than this, because counting takes two searches.
const UNCOUNTED_EVENTS_MAX: usize = 32;

/// Ranges are busy if they have more than `BUSY_CHANGES` of the next `SAMPLED_CHANGES` changes.
const SAMPLED_CHANGES: usize = 64;
const BUSY_CHANGES: usize = 8;

/// Changes in the order of their execution.
type Changes<'a> = Box<dyn Iterator<Item = &'a Record> + 'a>;

impl Store {
    /// Iterates over all changes since revision `from`, inclusive, oldest first, with one item for
    /// each revision.
    ///
    /// The events of the compact revision are still available, including deletes (corner case 70).
    /// The previous key-value pair is missing if it is compacted.
    ///
    /// # Errors
    ///
    /// [`Error::Compacted`] if `from` is below the compact revision.
    pub(crate) fn events(
        &self,
        from: i64,
    ) -> Result<impl Iterator<Item = (i64, Arc<[Event]>)> + use<'_>, Error> {
        Ok(self.revisions(self.log.from(self.first_event(from)?), usize::MAX))
    }

    /// Like [`Self::events`], but may leave out the events of keys outside `ranges`, and the revisions that have no
    /// others. A revision with more than `events_max` events may be returned without its events, and is then the
    /// last item.
    ///
    /// If the ranges are quiet, and at most `keys_max` of their keys have changed, only these keys are read. So the
    /// writes to other keys cost a watcher nothing.
    pub(crate) fn events_for(
        &self,
        ranges: &[&KeyRange],
        from: i64,
        (keys_max, events_max): (usize, usize),
    ) -> Result<impl Iterator<Item = (i64, Arc<[Event]>)> + use<'_>, Error> {
        let first = self.first_event(from)?;
        let is_inside = |change: &&Record| ranges.iter().any(|it| it.contains(change.key()));
        let sample = self.log.from(first).take(SAMPLED_CHANGES);
        let changes = match sample.filter(is_inside).nth(BUSY_CHANGES) {
            None => self.changes_of_keys(ranges, first, keys_max),
            Some(_) => None,
        };
        let changes = changes.unwrap_or_else(|| Box::new(self.log.from(first)));
        Ok(self.revisions(changes, events_max))
    }

    /// Returns the first revision at or after `from` whose events are all known.
    fn first_event(&self, from: i64) -> Result<i64, Error> {
        match from < self.compact_revision {
            true => Err(Error::Compacted),
            false => Ok(from.max(self.log.first())),
        }
    }

    /// Merges the histories of the keys in `ranges`. Returns `None` if more than `keys_max` keys have changed.
    fn changes_of_keys(
        &self,
        ranges: &[&KeyRange],
        first: i64,
        keys_max: usize,
    ) -> Option<Changes<'_>> {
        let mut changed = (ranges.iter()).flat_map(|it| self.histories(it).changed_since(first));
        // The next change of each key. A key that is in several ranges has the same entry for each.
        let next = changed.by_ref().take(keys_max).map(|history| {
            let position = history.position_of(first);
            (history.get(position).at(), (history, position))
        });
        let mut next: BTreeMap<_, _> = next.collect();
        if changed.next().is_some() {
            return None;
        }
        Some(Box::new(iter::from_fn(move || {
            let (_, (history, position)) = next.pop_first()?;
            if let Some(later) = history.from(position + 1).next() {
                next.insert(later.at(), (history, position + 1));
            }
            Some(history.get(position))
        })))
    }

    /// Groups changes by their revisions. See [`Self::events_for`] for `events_max`.
    fn revisions<'a, I: Iterator<Item = &'a Record>>(
        &'a self,
        changes: I,
        events_max: usize,
    ) -> impl Iterator<Item = (i64, Arc<[Event]>)> + use<'a, I> {
        let (mut changes, mut has_ended) = (changes.peekable(), false);
        iter::from_fn(move || {
            let main = changes.peek().filter(|_| !has_ended)?.at().main;
            let mut events = Vec::new();
            while let Some(record) = changes.next_if(|record| record.at().main == main) {
                if events.len() == events_max.min(UNCOUNTED_EVENTS_MAX)
                    && self.count_events(main, 1) > events_max
                {
                    has_ended = true;
                    return Some((main, Arc::default()));
                }
                events.push(self.event(record));
            }
            Some((main, events.into()))
        })
    }

    /// Converts a logged change to an event.
    fn event(&self, record: &Record) -> Event {
        let main = record.at().main;
        Event::of(record, || {
            let readable = main > self.compact_revision;
            let history = self.history(record.key()).filter(|_| readable)?;
            history.at(main - 1)?.key_value()
        })
    }
}

#[cfg(test)]
mod tests;
