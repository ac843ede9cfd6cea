//! Checks the hashes that members return for `HashKV` requests, which operators use to compare
//! members:
//!
//! * Hashes of the same revision and compact revision are equal.
//! * After a compaction, the hash of the compact revision remains the one from before the
//!   compaction, with an earlier compact revision.
//! * That hash is available until a number of later compactions have happened.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::response::HashKv;

use super::super::Finding;
use crate::history::{Body, History, Operation, Outcome, Request, reason};

/// Number of compactions for which members keep the hash.
const COMPACTIONS: usize = 10;

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let operations = history.operations();
    let mut first: BTreeMap<(i64, i64), (u32, &Operation<'_>)> = BTreeMap::new();
    for operation in &operations {
        let Request::HashKv(revision) = operation.request else {
            continue;
        };
        if let Some((at_ns, _, Outcome::Failed(text))) = operation.end
            && text.contains(reason::COMPACTED)
        {
            let is_later = |it: &(u64, i64)| it.0 <= at_ns && it.1 > *revision;
            let automatic = history.automatic_compactions().filter(is_later);
            let automatic: BTreeSet<i64> = automatic.map(|(_, up_to)| up_to).collect();
            check_refusal(operation, *revision, at_ns, &operations, automatic.len())?;
        }
        let Some(&Body::HashKv(HashKv {
            hash,
            revision: hashed,
            compact_revision: compacted,
        })) = operation.body()
        else {
            continue;
        };
        if *revision > 0 && compacted >= *revision {
            let text = format!(
                "op{} hashed revision {revision} including the compaction at {compacted}",
                operation.id
            );
            return Finding::err(text, operation.records());
        }
        let (other_hash, other) = *first
            .entry((hashed, compacted))
            .or_insert((hash, operation));
        if other_hash != hash {
            let text = format!(
                "n{} and n{} have different hashes at revision {hashed}",
                other.member, operation.member
            );
            return Finding::err(text, [other.records(), operation.records()].concat());
        }
    }
    Ok(())
}

/// A request may fail if its revision was not itself compacted, or if many compactions happened
/// since.
fn check_refusal(
    refused: &Operation<'_>,
    revision: i64,
    at_ns: u64,
    operations: &[Operation<'_>],
    later_automatic: usize,
) -> Result<(), Finding> {
    let compactions = || {
        operations
            .iter()
            .filter_map(|operation| match operation.request {
                Request::Compact(up_to) if operation.may_have_happened() => {
                    Some((operation, *up_to))
                }
                _ => None,
            })
    };
    let later = compactions()
        .filter(|(compaction, up_to)| *up_to > revision && compaction.invoke_ns <= at_ns);
    let own = compactions()
        .find(|(compaction, up_to)| *up_to == revision && compaction.acknowledged().is_some());
    let Some((own, _)) = own.filter(|_| later.count() + later_automatic < COMPACTIONS) else {
        return Ok(());
    };
    let text = format!(
        "op{} did not get the hash of revision {revision}, which op{} had compacted recently",
        refused.id, own.id
    );
    Finding::err(text, [own.records(), refused.records()].concat())
}
