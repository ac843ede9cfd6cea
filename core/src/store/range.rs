//! Range reads (docs/etcd/api.md §5.2).

use super::{Store, record::Record, sort};
use crate::{
    error::Error,
    kv::{KeyRange, KeyValue},
    probe,
    request::{PageRequest, RangeRequest, RevisionFilter, Sort, SortOrder, SortTarget},
    response::Page,
    selection::Selection,
    values::{Load, NotLoaded},
};

/// Number of records that a scan visits before it creates references to them.
const SCAN_BATCH: usize = 64;

/// Which key-value pairs a scan returns. It counts all keys in any case.
#[derive(Clone, Copy)]
enum Take {
    Nothing,
    First(usize),
    Last(usize),
}

impl Store {
    /// Reads at the requested revision, or at `now` if none is requested. The revision must have
    /// been checked.
    pub(crate) fn select(
        &self,
        request: &RangeRequest,
        now: i64,
        load: Load<'_>,
    ) -> Result<Selection, NotLoaded> {
        let at = if request.revision > 0 {
            request.revision
        } else {
            now
        };
        let limit = limit(request);
        let (take, order) = plan(request, limit);
        let (mut records, count) = self.scan(&request.range, at, take);

        retain(&mut records, request.filter);
        if let Some(order) = order {
            sort::sort(&mut records, order, load)?;
        }
        let more = limit.is_some_and(|limit| records.len() > limit);
        probe!(RangeLimited if more);
        probe!(RangeAtOldRevision if at < now);
        if let Some(limit) = limit {
            records.truncate(limit);
        }
        Ok(Selection {
            revision: now,
            more,
            count: count as i64,
            records,
            keys_only: request.keys_only,
        })
    }

    /// See [`crate::View::selected_keys`].
    pub(crate) fn selected_keys(&self, request: &RangeRequest) -> usize {
        let (Take::First(max) | Take::Last(max)) = plan(request, limit(request)).0 else {
            return 0;
        };
        // Each later change may have deleted a key of the range.
        let later_changes = match request.revision > 0 {
            true => self.count_events(request.revision.saturating_add(1), self.log.len()),
            false => 0,
        };
        max.min(self.count_live(&request.range) + later_changes)
    }

    /// Number of the keys of a range that exist now, in O(log n).
    pub(crate) fn count_live(&self, range: &KeyRange) -> usize {
        self.histories(range).count_live(i64::MAX)
    }

    /// Reads the first keys of a range, up to the limits of the request.
    ///
    /// # Errors
    ///
    /// As [`Self::range`].
    pub(crate) fn page(&self, request: &PageRequest) -> Result<Page, Error> {
        self.check_revision(request.revision)?;
        let at = if request.revision > 0 {
            request.revision
        } else {
            self.revision
        };
        let mut live = self
            .histories(&request.range)
            .filter_map(|history| history.live_at(at))
            .peekable();
        let mut bytes = 0;
        let first = std::iter::from_fn(|| {
            let record = live.next_if(|_| bytes < request.bytes_max)?;
            let value_bytes = if request.keys_only {
                0
            } else {
                record.value_bytes()
            };
            bytes += record.key().len() + value_bytes;
            Some(record)
        });
        let found = shared(first.take(request.keys_max));
        let mut kvs: Vec<KeyValue> = found.iter().filter_map(Record::key_value).collect();
        if request.keys_only {
            kvs.iter_mut().for_each(|kv| kv.value.clear());
        }
        let more = live.peek().is_some();
        Ok(Page { kvs, more })
    }

    /// Checks whether a revision is readable; 0 or less means the current one, which always is.
    pub(crate) fn check_revision(&self, revision: i64) -> Result<(), Error> {
        if revision > self.revision {
            return Err(Error::FutureRevision);
        }
        let is_compacted = revision > 0 && revision < self.compact_revision;
        probe!(RangeCompacted if is_compacted);
        if is_compacted {
            return Err(Error::Compacted);
        }
        Ok(())
    }

    /// Returns the selected records of a range at a revision, and the total number of keys.
    fn scan(&self, range: &KeyRange, at: i64, take: Take) -> (Vec<Record>, usize) {
        let mut histories = self.histories(range);
        let live = histories.by_ref().filter_map(|history| history.live_at(at));
        let records = match take {
            Take::Nothing => Vec::new(),
            Take::First(max) => shared(live.take(max)),
            Take::Last(max) => shared(live.rev().take(max)),
        };
        let count = records.len() + histories.count_live(at);
        (records, count)
    }
}

/// Returns references to records that keep them alive.
///
/// Visits a batch of records before creating references to them: the processor can wait for many
/// loads from memory in parallel, but not for the atomic increments of reference counts.
fn shared<'a>(mut records: impl Iterator<Item = &'a Record>) -> Vec<Record> {
    let mut found = Vec::new();
    loop {
        let batch: Vec<&Record> = records.by_ref().take(SCAN_BATCH).collect();
        found.extend(batch.iter().copied().cloned());
        if batch.len() < SCAN_BATCH {
            return found;
        }
    }
}

/// Returns the most keys that the response may have.
fn limit(request: &RangeRequest) -> Option<usize> {
    usize::try_from(request.limit).ok().filter(|&it| it > 0)
}

/// Returns which keys to read and how to sort them afterwards.
fn plan(request: &RangeRequest, limit: Option<usize>) -> (Take, Option<Sort>) {
    if request.count_only {
        return (Take::Nothing, None);
    }
    // One more than the limit, to detect whether there are more keys.
    let limited = limit.map_or(usize::MAX, |limit| limit.saturating_add(1));
    let filtered = request.filter.is_set();
    match request.sort {
        None
        | Some(Sort {
            target: SortTarget::Key,
            order: SortOrder::Unspecified | SortOrder::Ascend,
        }) => (
            Take::First(if filtered { usize::MAX } else { limited }),
            None,
        ),
        Some(Sort {
            target: SortTarget::Key,
            order: SortOrder::Descend,
        }) => (
            Take::Last(if filtered { usize::MAX } else { limited }),
            None,
        ),
        // etcd applies the limit before sorting if the client specified no order (corner case 15).
        Some(
            sort @ Sort {
                order: SortOrder::Unspecified,
                ..
            },
        ) if !filtered => (Take::First(limited), Some(sort)),
        Some(sort) => (Take::First(usize::MAX), Some(sort)),
    }
}

/// Removes the records that do not match the filter. The bounds are inclusive; 0 means no
/// bound.
fn retain(records: &mut Vec<Record>, filter: RevisionFilter) {
    let within = |revision: i64, min: i64, max: i64| {
        (min == 0 || revision >= min) && (max == 0 || revision <= max)
    };
    if filter.is_set() {
        records.retain(|record| {
            within(record.at().main, filter.min_mod, filter.max_mod)
                && within(
                    record.create_revision(),
                    filter.min_create,
                    filter.max_create,
                )
        });
    }
}
