//! Checks that reads of compacted revisions are refused, and no others.
//!
//! [`linearizability`](super::linearizability) checks the results of reads at old revisions. The
//! rules here are:
//!
//! * A revision below an acknowledged compaction is refused.
//! * A revision is refused as compacted only if a compaction above it was requested.
//! * A revision is refused as a future one only if it was not known before.
//! * A streamed read of the current revision fails as compacted only if a compaction was requested
//!   above the revision that was known when the read began.
//! * Members compact by themselves only if the plan has a retention, and keep the revisions of that time.
//!   Such a compaction counts as requested.
//!
//! Serializable reads only have to satisfy the second rule, because a lagging member may accept or
//! refuse other revisions than its peers.

use super::{Finding, clocks::Clocks, ledger::Ledger, seconds};
use crate::history::{History, Operation, Outcome, Request, Told, reason};

/// Members sample the revision ten times in the time of the retention, so they may keep a tenth less.
const KEPT_TENTHS: u64 = 9;

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let operations = history.operations();
    let compactions: Vec<(&Operation<'_>, i64)> = operations
        .iter()
        .filter(|operation| operation.may_have_happened())
        .filter_map(|operation| match operation.request {
            Request::Compact(revision) => Some((operation, *revision)),
            _ => None,
        })
        .collect();
    check_retention(history)?;
    let requested = compactions.iter().map(|(it, up_to)| (it.invoke_ns, *up_to));
    let begun: Vec<_> = requested.chain(history.automatic_compactions()).collect();
    let told = told(&operations);
    for read in &operations {
        let Request::Range(range) = read.request else {
            continue;
        };
        let revision = range.request.revision;
        match read.end {
            Some((at_ns, _, Outcome::Failed(text)))
                if revision == 0 && text.contains(reason::COMPACTED) =>
            {
                let newest = newest(read, &told).filter(|_| read.is_linearizable());
                let begun_at = newest.map_or(0, |newest| newest.1);
                check_compacted(read, begun_at, at_ns, &begun)?;
            }
            _ if revision == 0 => {}
            Some((_, _, Outcome::Ok(_))) if read.is_linearizable() => {
                check_answered(read, revision, &compactions)?;
            }
            Some((at_ns, _, Outcome::Failed(text))) if text.contains(reason::COMPACTED) => {
                check_compacted(read, revision, at_ns, &begun)?;
            }
            Some((_, _, Outcome::Failed(text)))
                if text.contains(reason::FUTURE) && read.is_linearizable() =>
            {
                check_future(read, revision, &told)?;
            }
            _ => {}
        }
    }
    Ok(())
}

fn check_retention(history: &History) -> Result<(), Finding> {
    if history.automatic_compactions().next().is_none() {
        return Ok(());
    }
    let (ledger, clocks) = (Ledger::of(history)?, Clocks::of(history));
    for (record, at_ns, member, told) in history.reports() {
        let Told::Compacts {
            revision,
            retention_ms,
        } = *told
        else {
            continue;
        };
        let Some(retention_ms) = retention_ms else {
            return Finding::err(format!("n{member} compacts without a retention"), [record]);
        };
        // Until this revision was written, the one before it was the present.
        let age_ns = ledger
            .get(revision)
            .map(|it| clocks.fastest_ns(it.seen_ns, at_ns));
        if let Some(age_ns) = age_ns.filter(|it| it * 10 < retention_ms * 1_000_000 * KEPT_TENTHS) {
            let text = format!(
                "the revisions before {revision} were compacted after {}, but the retention is {retention_ms} ms",
                seconds(age_ns)
            );
            return Finding::err(text, [record]);
        }
    }
    Ok(())
}

fn check_answered(
    read: &Operation<'_>,
    revision: i64,
    compactions: &[(&Operation<'_>, i64)],
) -> Result<(), Finding> {
    let over = compactions.iter().find(|(compaction, up_to)| {
        let done = compaction.acknowledged();
        *up_to > revision && done.is_some_and(|(at_ns, _)| at_ns < read.invoke_ns)
    });
    let Some((compaction, up_to)) = over else {
        return Ok(());
    };
    let text = format!(
        "op{} read revision {revision} after op{} had compacted all revisions below {up_to}",
        read.id, compaction.id
    );
    Finding::err(text, [read.records(), compaction.records()].concat())
}

fn check_compacted(
    read: &Operation<'_>,
    revision: i64,
    at_ns: u64,
    compactions: &[(u64, i64)],
) -> Result<(), Finding> {
    let mut compactions = compactions.iter();
    if compactions.any(|(begun_ns, up_to)| *up_to > revision && *begun_ns <= at_ns) {
        return Ok(());
    }
    let text = format!(
        "op{} was refused at {} because of a compaction above {revision}, but there was none",
        read.id,
        seconds(at_ns)
    );
    Finding::err(text, read.records())
}

fn check_future(
    read: &Operation<'_>,
    revision: i64,
    told: &[(u64, i64, usize)],
) -> Result<(), Finding> {
    let newest = newest(read, told).filter(|newest| newest.1 >= revision);
    let Some((at_ns, known, record)) = newest else {
        return Ok(());
    };
    let text = format!(
        "op{} was refused because {revision} was a future revision, but {known} was known at {}",
        read.id,
        seconds(at_ns)
    );
    Finding::err(text, read.records().into_iter().chain([record]))
}

/// The highest revision acknowledged before the read was sent.
fn newest(read: &Operation<'_>, told: &[(u64, i64, usize)]) -> Option<(u64, i64, usize)> {
    let before = told.partition_point(|told| told.0 < read.invoke_ns);
    before.checked_sub(1).map(|at| told[at])
}

/// The highest acknowledged revision over time: time, revision, record.
fn told(operations: &[Operation<'_>]) -> Vec<(u64, i64, usize)> {
    let mut answers: Vec<(u64, i64, usize)> = operations
        .iter()
        .filter(|operation| operation.is_linearizable())
        .filter_map(|operation| match operation.end {
            Some((at_ns, record, Outcome::Ok(response))) => {
                Some((at_ns, response.revision, record))
            }
            _ => None,
        })
        .collect();
    answers.sort_unstable();
    let mut told: Vec<(u64, i64, usize)> = Vec::new();
    for answer in answers {
        if told.last().is_none_or(|last| last.1 < answer.1) {
            told.push(answer);
        }
    }
    told
}
