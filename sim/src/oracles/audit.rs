//! Checks that the audit log of a member has each write that this member has acknowledged, or counts it as
//! dropped. A line is due at the first write to the file after the acknowledgement, or when the member has
//! stopped in order. No revision has two lines.

use std::collections::BTreeMap;

use super::Finding;
use crate::history::{History, Told, What};

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let (mut lines, mut dropped) = (BTreeMap::new(), BTreeMap::<u64, u64>::new());
    for (record, _, member, told) in history.reports() {
        let Told::Audits {
            dropped: count,
            revisions,
        } = told
        else {
            continue;
        };
        *dropped.entry(member).or_default() += count;
        for revision in revisions {
            if let Some((_, first)) = lines.insert(*revision, (member, record)) {
                let text = format!("the audit logs have revision {revision} twice");
                return Finding::err(text, [first, record]);
            }
        }
    }
    for op in history.operations() {
        let (Some((_, response)), Some((_, end, _))) = (op.acknowledged(), op.end) else {
            continue;
        };
        let (member, revision) = (op.member, response.revision);
        let Some(excuses) = dropped.get_mut(&member) else {
            continue;
        };
        let has_line = lines.get(&revision).is_some_and(|(by, _)| *by == member);
        if !response.body.wrote() || has_line {
            continue;
        }
        if !is_due(history, member, op.invoke_record, end) {
            continue;
        }
        if *excuses == 0 {
            let text = format!(
                "n{member} has acknowledged revision {revision}, but its audit log neither has nor counts it"
            );
            return Finding::err(text, op.records());
        }
        *excuses -= 1;
    }
    Ok(())
}

/// Whether the process that got a request has written to its file after the record of the response.
fn is_due(history: &History, own: u64, request: usize, response: usize) -> bool {
    let mut later = history.records().iter().enumerate().skip(request);
    let next = later.find_map(|(at, record)| match record.what {
        What::Started { member } if member == own => Some(false),
        What::Told {
            member,
            told: Told::Audits { .. },
        } if member == own && at > response => Some(true),
        _ => None,
    });
    next.unwrap_or(false)
}
