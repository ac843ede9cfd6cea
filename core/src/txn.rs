//! Execution of transactions (docs/etcd/api.md §5.6).
//!
//! First all compares are evaluated, then the operations of the resulting branches are checked, and
//! only then is anything written.

use std::borrow::Cow;

use bytes::Bytes;

use crate::{
    error::Error,
    kv::{KeyRange, LeaseId},
    lease::table::LeaseTable,
    probe,
    request::{Compare, CompareTarget, Op, PutRequest, RangeRequest, Relation, TxnRequest},
    response::{OpResponse, TxnResponse},
    selection::{AppliedTxn, DeferredRange},
    store::{
        Store,
        record::{Content, Record},
        write::Write,
    },
    values::{Load, NotLoaded, ReadError},
};

/// A transaction whose compares were evaluated, with the branch to execute.
///
/// All compares, including those of nested transactions, see the state before the outermost
/// transaction. So a nested transaction does not see writes of the outer one (corner case 57).
pub(crate) struct TxnPlan<'a> {
    succeeded: bool,
    steps: Vec<Step<'a>>,
}

/// An operation of the branch to execute.
enum Step<'a> {
    Op(&'a Op),
    /// A put, and the value that it writes.
    Put(&'a PutRequest, Cow<'a, Bytes>),
    Txn(TxnPlan<'a>),
}

impl<'a> TxnPlan<'a> {
    /// Evaluates all compares, and loads the values that puts keep.
    ///
    /// # Errors
    ///
    /// [`Error::TooManyTxnKeys`], if they have to examine more than `keys_max` keys, or a value
    /// is not available.
    pub(crate) fn decide(
        request: &'a TxnRequest,
        store: &Store,
        keys_max: u64,
        load: Load<'_>,
    ) -> Result<Self, ReadError> {
        let mut comparison = Comparison {
            store,
            keys_left: keys_max,
            load,
        };
        Self::decide_nested(request, &mut comparison)
    }

    fn decide_nested(
        request: &'a TxnRequest,
        comparison: &mut Comparison<'_>,
    ) -> Result<Self, ReadError> {
        let succeeded = comparison.all_hold(&request.compares)?;
        let branch = if succeeded {
            &request.success
        } else {
            &request.failure
        };
        let steps = branch.iter().map(|op| match op {
            Op::Txn(nested) => Ok(Step::Txn(Self::decide_nested(nested, comparison)?)),
            Op::Put(put) => Ok(Step::Put(
                put,
                written_value(put, comparison.store, comparison.load)?,
            )),
            op => Ok(Step::Op(op)),
        });
        Ok(Self {
            succeeded,
            steps: steps.collect::<Result<_, ReadError>>()?,
        })
    }

    /// Checks whether all operations to execute are valid in the state before the transaction.
    ///
    /// # Errors
    ///
    /// The first error of a put in execution order, or, if there is none, the first error of a
    /// range.
    pub(crate) fn check(&self, store: &Store, leases: &LeaseTable) -> Result<(), Error> {
        self.check_puts(store, leases, &mut Vec::new())?;
        self.check_ranges(store)
    }

    fn check_puts<'b>(
        &'b self,
        store: &Store,
        leases: &LeaseTable,
        deleted: &mut Vec<&'b KeyRange>,
    ) -> Result<(), Error> {
        for step in &self.steps {
            match step {
                Step::Put(request, _) => check_put(request, store, leases, deleted)?,
                Step::Op(Op::DeleteRange(request)) => deleted.push(&request.range),
                Step::Txn(nested) => nested.check_puts(store, leases, deleted)?,
                Step::Op(_) => {}
            }
        }
        Ok(())
    }

    fn check_ranges(&self, store: &Store) -> Result<(), Error> {
        for step in &self.steps {
            match step {
                Step::Op(Op::Range(request)) => check_range(request, store)?,
                Step::Txn(nested) => nested.check_ranges(store)?,
                Step::Op(_) | Step::Put(..) => {}
            }
        }
        Ok(())
    }

    /// Calls `check` with the key of each put, in execution order.
    pub(crate) fn check_written(
        &self,
        check: &impl Fn(&[u8]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.steps.iter().try_for_each(|step| match step {
            Step::Put(request, _) => check(&request.key),
            Step::Txn(nested) => nested.check_written(check),
            Step::Op(_) => Ok(()),
        })
    }

    /// Executes the transaction, which must have passed [`Self::check`].
    pub(crate) fn run(&self, write: &mut Write<'_>) -> AppliedTxn {
        let mut response = self.run_nested(write);
        response.revision = write.revision();
        response
    }

    /// The header of a nested response is empty, as in etcd (corner case 63).
    fn run_nested(&self, write: &mut Write<'_>) -> AppliedTxn {
        probe!(TxnFails if !self.succeeded);
        let responses = self.steps.iter().map(|step| match step {
            Step::Op(Op::Range(request)) => OpResponse::Range(write.range(request)),
            Step::Put(request, value) => OpResponse::Put(write.put(request, value)),
            Step::Op(Op::DeleteRange(request)) => {
                OpResponse::DeleteRange(write.delete_range(request))
            }
            Step::Txn(nested) => OpResponse::Txn(nested.run_nested(write)),
            Step::Op(Op::Txn(_) | Op::Put(_)) => unreachable!("`decide` converts these"),
        });
        let responses = responses.collect();
        TxnResponse {
            revision: 0,
            succeeded: self.succeeded,
            responses,
        }
    }
}

/// Executes a read-only transaction.
///
/// # Errors
///
/// [`Error::FutureRevision`] and [`Error::Compacted`], as for its ranges, or a value is not
/// available.
///
/// # Panics
///
/// Panics if the transaction is not [read-only](TxnRequest::is_read_only).
pub(crate) fn read(
    request: &TxnRequest,
    store: &Store,
    load: Load<'_>,
) -> Result<AppliedTxn, ReadError> {
    assert!(
        request.is_read_only(),
        "only read-only transactions can bypass the log"
    );
    let mut comparison = Comparison {
        store,
        keys_left: u64::MAX,
        load,
    };
    let succeeded = comparison.all_hold(&request.compares)?;
    let branch = match succeeded {
        true => &request.success,
        false => &request.failure,
    };
    let ranges = || {
        branch
            .iter()
            .filter_map(|op| if let Op::Range(r) = op { Some(r) } else { None })
    };
    for range in ranges() {
        check_range(range, store)?;
    }
    let read = |range| OpResponse::Range(DeferredRange::of(store, range, store.revision()));
    Ok(TxnResponse {
        revision: store.revision(),
        succeeded,
        responses: ranges().map(read).collect(),
    })
}

/// The revision must be readable before the transaction; that of the transaction itself counts as a
/// future revision (corner case 59). Unlike in a plain range read, a negative revision does not
/// mean the current one (corner case 62).
fn check_range(request: &RangeRequest, store: &Store) -> Result<(), Error> {
    match request.revision {
        0 => Ok(()),
        revision if revision > store.revision() => Err(Error::FutureRevision),
        revision if revision < store.compact_revision() => Err(Error::Compacted),
        _ => Ok(()),
    }
}

/// Checks that the put's lease exists. With `ignore_value` or `ignore_lease`, the key must exist
/// before the transaction and must not be deleted earlier in it. Only deletes without an upper
/// bound can do that, as the check for overlaps rejects the others. etcd panics in this case.
fn check_put(
    request: &PutRequest,
    store: &Store,
    leases: &LeaseTable,
    deleted: &[&KeyRange],
) -> Result<(), Error> {
    if request.ignore_value || request.ignore_lease {
        let gone = deleted.iter().any(|range| range.contains(&request.key));
        if gone || !store.contains(&request.key) {
            return Err(Error::KeyNotFound);
        }
    }
    check_lease(request, leases)
}

/// Returns the value that a put writes. With `ignore_value`, that is the current one.
pub(crate) fn written_value<'a>(
    request: &'a PutRequest,
    store: &Store,
    load: Load<'_>,
) -> Result<Cow<'a, Bytes>, NotLoaded> {
    match request.ignore_value.then(|| store.get(&request.key)) {
        Some(Some(current)) => current.load_value(load).map(Cow::Owned),
        _ => Ok(Cow::Borrowed(&request.value)),
    }
}

/// Checks that the put's lease exists.
pub(crate) fn check_lease(request: &PutRequest, leases: &LeaseTable) -> Result<(), Error> {
    match request.lease {
        Some(id) if !leases.contains(id) => Err(Error::LeaseNotFound),
        _ => Ok(()),
    }
}

/// Evaluates compares with a limited number of keys.
struct Comparison<'a> {
    store: &'a Store,
    keys_left: u64,
    load: Load<'a>,
}

impl Comparison<'_> {
    /// Stops at the first key for which a compare does not hold.
    fn all_hold(&mut self, compares: &[Compare]) -> Result<bool, ReadError> {
        for compare in compares {
            if !self.holds(compare)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether a compare holds for every key of its range. An empty range is treated as one missing
    /// key.
    fn holds(&mut self, compare: &Compare) -> Result<bool, ReadError> {
        let mut is_empty = true;
        for record in self.store.newest(&compare.range) {
            // Deleted keys count, because visiting them takes as long.
            let left = self.keys_left.checked_sub(1);
            self.keys_left = left.ok_or(Error::TooManyTxnKeys)?;
            if !record.is_tombstone() {
                is_empty = false;
                if !holds_for(compare, Some(record), self.load)? {
                    return Ok(false);
                }
            }
        }
        Ok(!is_empty || holds_for(compare, None, self.load)?)
    }
}

/// Whether a compare holds for one key; `None` is a missing key.
fn holds_for(
    compare: &Compare,
    record: Option<&Record>,
    load: Load<'_>,
) -> Result<bool, NotLoaded> {
    let number = |field: fn(&Record) -> i64| record.map_or(0, field);
    let ordering = match &compare.target {
        CompareTarget::Version(operand) => number(Record::version).cmp(operand),
        CompareTarget::CreateRevision(operand) => number(Record::create_revision).cmp(operand),
        CompareTarget::ModRevision(operand) => number(|record| record.at().main).cmp(operand),
        CompareTarget::Lease(operand) => {
            number(|record| record.lease().map_or(0, LeaseId::get)).cmp(operand)
        }
        // A missing key has no value, which is different from an empty value (corner case 52).
        CompareTarget::Value(operand) => match record.map(Record::content) {
            None => return Ok(false),
            Some(Content::Value(value)) => value.cmp(operand),
            // Different checksums prove that values differ. Equal ones prove nothing.
            Some(Content::Stored(value))
                if matches!(compare.relation, Relation::Equal | Relation::NotEqual)
                    && !value.matches(operand) =>
            {
                return Ok(compare.relation == Relation::NotEqual);
            }
            Some(Content::Stored(value)) => load(value)?.cmp(operand),
        },
    };
    Ok(match compare.relation {
        Relation::Equal => ordering.is_eq(),
        Relation::Greater => ordering.is_gt(),
        Relation::Less => ordering.is_lt(),
        Relation::NotEqual => ordering.is_ne(),
    })
}
