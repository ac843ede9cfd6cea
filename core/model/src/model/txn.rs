//! Transactions (docs/etcd/api.md §5.6). The operations run in order on a draft, which is discarded
//! if one of them fails.

use std::{cmp::Ordering, collections::BTreeSet};

use bytes::Bytes;
use quorate_core::{
    Error,
    kv::{Event, KeyValue},
    request::{Compare, CompareTarget, Op, RangeRequest, Relation, TxnRequest},
    response::{OpResponse, RangeResponse, TxnResponse},
    selection::AppliedTxn,
};

use super::{
    Keys, Model,
    keys::{Draft, within},
};

impl Model {
    /// Evaluates a read-only transaction.
    ///
    /// # Errors
    ///
    /// [`Error::FutureRevision`] and [`Error::Compacted`], if one of its ranges cannot be read.
    pub fn read_txn(&self, request: &TxnRequest) -> Result<AppliedTxn, Error> {
        let done = self.run_txn(&mut self.draft(), request)?;
        Ok(done.map_ranges(&mut Into::into))
    }

    /// Runs a top-level transaction.
    pub(super) fn run_txn(
        &self,
        draft: &mut Draft,
        request: &TxnRequest,
    ) -> Result<TxnResponse, Error> {
        let mut response = self.txn(draft, request)?;
        // Errors of puts take precedence over this one, even if they occur later.
        if let Some(error) = draft.unreadable {
            return Err(error);
        }
        response.revision = draft.revision();
        let is_put = |event: &&Event| matches!(event, Event::Put { .. });
        let keys: Vec<&Bytes> = draft.events.iter().filter(is_put).map(Event::key).collect();
        let distinct: BTreeSet<&Bytes> = keys.iter().copied().collect();
        assert_eq!(distinct.len(), keys.len(), "a key is put only once");
        Ok(response)
    }

    /// Runs one level of a transaction. The revision of its response is 0, which is also what
    /// clients see of nested transactions.
    fn txn(&self, draft: &mut Draft, request: &TxnRequest) -> Result<TxnResponse, Error> {
        let before = &self.moment(draft.base).keys;
        let mut compares = request.compares.iter();
        let succeeded = compares.all(|compare| holds(compare, before));
        let branch = match succeeded {
            true => &request.success,
            false => &request.failure,
        };
        let mut responses = Vec::new();
        for op in branch {
            responses.push(match op {
                Op::Range(request) => match self.check_txn_range(draft, request) {
                    Ok(()) => OpResponse::Range(self.read(draft, request)),
                    Err(error) => {
                        draft.unreadable.get_or_insert(error);
                        OpResponse::Range(RangeResponse::default())
                    }
                },
                Op::Put(request) => OpResponse::Put(self.put(draft, request)?),
                Op::DeleteRange(request) => OpResponse::DeleteRange(draft.delete(request)),
                Op::Txn(nested) => OpResponse::Txn(self.txn(draft, nested)?),
            });
        }
        Ok(TxnResponse {
            revision: 0,
            succeeded,
            responses,
        })
    }

    /// Number of keys that the compares of a transaction examine, until one does not hold. Deleted keys
    /// count until the deletion is compacted.
    pub(super) fn compared_keys(&self, request: &TxnRequest) -> u64 {
        self.examined(request, &self.remembered_deletions())
    }

    fn examined(&self, request: &TxnRequest, deleted: &BTreeSet<Bytes>) -> u64 {
        let now = &self.moment(self.revision()).keys;
        let (mut examined, mut succeeded) = (0, true);
        for compare in &request.compares {
            succeeded = holds(compare, now);
            let existing = within(now, &compare.range);
            let failing = existing.iter().find(|kv| !holds_for(compare, Some(kv)));
            let existing = existing.iter().map(|kv| &kv.key);
            let deleted = deleted.iter().filter(|key| compare.range.contains(key));
            let visited = existing.chain(deleted);
            examined += match failing {
                Some(last) => visited.filter(|key| **key <= last.key).count(),
                None => visited.count(),
            };
            if !succeeded {
                break;
            }
        }
        let branch = match succeeded {
            true => &request.success,
            false => &request.failure,
        };
        let nested = branch.iter().map(|op| match op {
            Op::Txn(nested) => self.examined(nested, deleted),
            _ => 0,
        });
        examined as u64 + nested.sum::<u64>()
    }

    /// The keys that do not exist, but were deleted at or after the compact revision.
    fn remembered_deletions(&self) -> BTreeSet<Bytes> {
        let mut deleted = BTreeSet::new();
        for revision in self.compact_revision.max(self.first_revision)..=self.revision() {
            for event in self.moment(revision).events.iter() {
                match event {
                    Event::Delete { key, .. } => drop(deleted.insert(key.clone())),
                    Event::Put { kv, .. } => drop(deleted.remove(&kv.key)),
                }
            }
        }
        deleted
    }

    /// Unlike in other reads, the revision of the transaction itself cannot be read, and negative
    /// revisions do not mean the newest one.
    fn check_txn_range(&self, draft: &Draft, request: &RangeRequest) -> Result<(), Error> {
        if request.revision > draft.base {
            return Err(Error::FutureRevision);
        }
        if request.revision != 0 && request.revision < self.compact_revision {
            return Err(Error::Compacted);
        }
        Ok(())
    }
}

/// Whether a compare holds for all keys in its range, or for a missing key if there are none.
fn holds(compare: &Compare, keys: &Keys) -> bool {
    let found = within(keys, &compare.range);
    match found.is_empty() {
        true => holds_for(compare, None),
        false => found.iter().all(|kv| holds_for(compare, Some(kv))),
    }
}

fn holds_for(compare: &Compare, kv: Option<&KeyValue>) -> bool {
    let (version, create, modified, lease) = match kv {
        Some(kv) => {
            let lease = kv.lease.map_or(0, |id| id.get());
            (kv.version, kv.create_revision, kv.mod_revision, lease)
        }
        None => (0, 0, 0, 0),
    };
    let order = match &compare.target {
        CompareTarget::Version(operand) => version.cmp(operand),
        CompareTarget::CreateRevision(operand) => create.cmp(operand),
        CompareTarget::ModRevision(operand) => modified.cmp(operand),
        CompareTarget::Lease(operand) => lease.cmp(operand),
        CompareTarget::Value(operand) => match kv {
            Some(kv) => kv.value.cmp(operand),
            None => return false,
        },
    };
    match compare.relation {
        Relation::Equal => order == Ordering::Equal,
        Relation::Greater => order == Ordering::Greater,
        Relation::Less => order == Ordering::Less,
        Relation::NotEqual => order != Ordering::Equal,
    }
}
