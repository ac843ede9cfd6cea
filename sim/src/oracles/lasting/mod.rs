//! The oracles that judge members while faults last. They apply to histories with a `bounds` record.

pub(super) mod costs;
pub(super) mod hand_overs;
pub(super) mod health;

use super::troubles::{Cause, Period, Scope, Troubles};
use crate::history::{History, Poll, Told, What};

const MS: u64 = 1_000_000;

/// See [`What::Bounds`].
#[derive(Clone, Copy)]
pub(super) struct Bounds {
    pub(super) serve_ns: u64,
    pub(super) catch_up_ns: u64,
    disk_bytes: u64,
}

pub(super) fn bounds(history: &History) -> Option<Bounds> {
    history.records().iter().find_map(|it| match it.what {
        What::Bounds {
            serve_ms,
            catch_up_ms,
            disk_bytes,
        } => Some(Bounds {
            serve_ns: serve_ms * MS,
            catch_up_ns: catch_up_ms * MS,
            disk_bytes,
        }),
        _ => None,
    })
}

/// A poll with its record, and the time of its requests.
#[derive(Clone, Copy)]
struct Polled {
    record: usize,
    at_ns: u64,
    poll: Poll,
}

fn polls_of(history: &History, own: u64) -> Vec<Polled> {
    let polls = history
        .reports()
        .filter_map(|(record, end_ns, member, told)| match *told {
            Told::Polled(poll) if member == own => Some(Polled {
                record,
                at_ns: end_ns.saturating_sub(poll.took_ms * MS),
                poll,
            }),
            _ => None,
        });
    polls.collect()
}

pub(super) fn polls(history: &History) -> u64 {
    super::reports(history, |it| matches!(it, Told::Polled(_)))
}

/// What the last record until `at_ns` says for which `find` has a result.
fn latest<'a, T>(
    history: &'a History,
    at_ns: u64,
    find: impl Fn(&'a What) -> Option<T>,
) -> Option<T> {
    let records = history.records();
    records[..records.partition_point(|it| it.at_ns <= at_ns)]
        .iter()
        .rev()
        .find_map(|it| find(&it.what))
}

pub(super) fn voters(history: &History, at_ns: u64) -> &[u64] {
    let listed = latest(history, at_ns, |it| match it {
        What::Members { voters, .. } => Some(&voters[..]),
        _ => None,
    });
    listed.unwrap_or(history.members())
}

pub(super) fn leader(history: &History, at_ns: u64) -> Option<u64> {
    latest(history, at_ns, |it| match it {
        What::Leader { member, .. } => Some(*member),
        _ => None,
    })
}

/// Whether two members and their link work throughout a period, however slow the link is.
pub(super) fn are_sound(troubles: &Troubles, [one, other]: [u64; 2], period: &Period) -> bool {
    troubles.faults(period.clone()).all(|it| match it.scope {
        Scope::Link(..) if one == other => true,
        scope => it.cause == Cause::Throttle || !scope.separates(one, other),
    })
}

pub(super) fn is_throttled(troubles: &Troubles, period: &Period) -> bool {
    troubles
        .faults(period.clone())
        .any(|it| it.cause == Cause::Throttle)
}

/// The last index that any member has applied.
pub(super) fn committed(history: &History, at_ns: u64) -> u64 {
    let index = latest(history, at_ns, |it| match it {
        What::Committed { index, .. } => Some(*index),
        _ => None,
    });
    index.unwrap_or(0)
}
