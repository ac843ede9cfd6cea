//! Checks that all members have the same state at the same log index: term, revision, and a hash of
//! the complete replicated state. Applying an entry must also have the same result, events and
//! lease changes on all members, and again after a restart. [`key_hashes`] compares the results of
//! `HashKV` requests. So no member may stop because it differs, unless a running hash was damaged.

mod key_hashes;

use std::collections::BTreeMap;

use super::{Finding, ledger::Ledger, set_back::may_set_back};
use crate::history::{History, Incident, ProcessEvent, Told, What, reason};

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let mut first: BTreeMap<u64, (&What, usize)> = BTreeMap::new();
    for (record, entry) in history.records().iter().enumerate() {
        let index = match &entry.what {
            What::Applied { index, .. } => *index,
            What::Told {
                member,
                told: Told::Differs { index, text },
            } => {
                let text =
                    format!("n{member} differs from another member at log index {index}: {text}");
                let entry = position(history, *index);
                return Finding::err(text, entry.into_iter().chain([record]));
            }
            _ => continue,
        };
        let (other, other_record) = *first.entry(index).or_insert((&entry.what, record));
        if let Some(difference) = difference(other, &entry.what) {
            let text = format!("{difference} at log index {index}");
            return Finding::err(text, [other_record, record]);
        }
    }
    check_no_false_alarm(history)?;
    key_hashes::check(history)?;
    Ledger::of(history).map(drop)
}

fn check_no_false_alarm(history: &History) -> Result<(), Finding> {
    for (record, entry) in history.records().iter().enumerate() {
        match &entry.what {
            What::Fault(Incident::HashFlips { .. }) => break,
            // Later lineages see the faults of the first one, too.
            What::Fault(incident) if history.beginning().is_some() && may_set_back(incident) => {
                break;
            }
            What::Fault(Incident::Process {
                member,
                event: ProcessEvent::Halts(why),
            }) if why.contains(reason::DIVERGED) => {
                let text = format!("n{member} stops as if it had diverged, although no member has");
                return Finding::err(text, [record]);
            }
            _ => {}
        }
    }
    Ok(())
}

/// Describes the first difference between the states of two members at the same log index.
fn difference(one: &What, other: &What) -> Option<String> {
    let (
        What::Applied {
            member: a,
            term,
            revision,
            state_hash,
            ..
        },
        What::Applied {
            member: b,
            term: other_term,
            revision: other_revision,
            state_hash: other_hash,
            ..
        },
    ) = (one, other)
    else {
        return None;
    };
    let what = if term != other_term {
        "entries of different terms"
    } else if revision != other_revision {
        "different revisions"
    } else if state_hash != other_hash {
        "different states"
    } else {
        return None;
    };
    Some(format!("n{a} and n{b} have {what}"))
}

/// The record of the entry at a log index.
fn position(history: &History, at: u64) -> Option<usize> {
    let is_entry = |what: &What| matches!(what, What::Committed { index, .. } if *index == at);
    let records = history.records().iter();
    records.into_iter().position(|entry| is_entry(&entry.what))
}
