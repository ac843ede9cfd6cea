//! Checks that no queue exceeds its limit, and that all queues are empty at the end of a run: there
//! are no pending proposals, reads, renewals, leases or watch responses. Members may only have as
//! many watchers as clients have watches, observations and waiting calls.
//!
//! Damaged values and the part of the value files above their bound count as queues, too.
//!
//! The second rule only applies to runs that reached the period without faults.

use super::Finding;
use crate::history::{Fill, History, Observation, Record, Request, Told, What};

/// How long it may take until a member notices that a client has closed a watch.
const HEARD_NS: u64 = 2_000_000_000;

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let mut open = Vec::new();
    for (record, entry) in history.records().iter().enumerate() {
        note(&mut open, entry);
        if let What::Told {
            member,
            told: Told::Fill(fill),
        } = &entry.what
        {
            open.retain(|watcher| watcher.may_be_there(entry.at_ns));
            let open = open.iter().filter(|watcher| watcher.member == *member);
            let is_quiet = history.quiet().is_some();
            check_fill(*member, fill, open.count() as u64, is_quiet, record)?;
        }
    }
    Ok(())
}

/// A watcher that a client has or had at a member.
struct Open {
    whose: Watcher,
    member: u64,
    ended_ns: Option<u64>,
}

impl Open {
    fn may_be_there(&self, at_ns: u64) -> bool {
        self.ended_ns
            .is_none_or(|ended_ns| at_ns <= ended_ns + HEARD_NS)
    }
}

fn note(open: &mut Vec<Open>, entry: &Record) {
    match watcher(&entry.what) {
        None => {}
        Some((whose, Some(member))) => open.push(Open {
            whose,
            member,
            ended_ns: None,
        }),
        Some((whose, None)) => {
            let ended = open.iter_mut().filter(|known| known.whose == whose);
            ended.for_each(|known| _ = known.ended_ns.get_or_insert(entry.at_ns));
            open.retain(|known| known.may_be_there(entry.at_ns));
        }
    }
}

/// The origin of a watcher, by number.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Watcher {
    /// A watch.
    Watch(u64),
    /// A client that observes an election.
    Observer(u64),
    /// A call that waits for a lock or an election.
    Call(u64),
}

/// The watcher that the record starts, with its member, or ends.
fn watcher(what: &What) -> Option<(Watcher, Option<u64>)> {
    Some(match what {
        What::WatchOpen(watch) => (Watcher::Watch(watch.watch), Some(watch.member)),
        What::WatchEnd { watch, .. } => (Watcher::Watch(*watch), None),
        What::Observes { client, seen } => match seen {
            Observation::Begins { member, .. } => (Watcher::Observer(*client), Some(*member)),
            Observation::Stops { .. } => (Watcher::Observer(*client), None),
            Observation::Hears { .. } => return None,
        },
        What::Invoke {
            op,
            member,
            request: Request::Queue(_),
            ..
        } => (Watcher::Call(*op), Some(*member)),
        What::Return { op, .. } => (Watcher::Call(*op), None),
        _ => return None,
    })
}

fn check_fill(
    member: u64,
    fill: &Fill,
    watches: u64,
    is_quiet: bool,
    record: usize,
) -> Result<(), Finding> {
    let Fill {
        name, now, most, ..
    } = fill;
    if let Some(limit) = fill.limit.filter(|limit| most > limit) {
        let text = format!("n{member} had {most} {name}, but the limit is {limit}");
        return Finding::err(text, [record]);
    }
    let may_stay = match name.as_str() {
        "watchers" | "watch-streams" => watches,
        _ => 0,
    };
    if is_quiet && *now > may_stay {
        let text = format!("n{member} has {now} {name} at the end of the run, expected {may_stay}");
        return Finding::err(text, [record]);
    }
    Ok(())
}
