//! Checks `/readyz`, `/health`, and the streams that require a leader.
//!
//! * A member that has pending entries, and applies none for too long, fails both pages.
//! * If others have applied those entries, it also ends the streams.
//! * A member with [`Duty::Ready`] passes both pages.

use super::{Finding, seconds};
use crate::{
    history::{History, Poll, Told, What},
    plan::Duty,
};

const MS: u64 = 1_000_000;

/// A poll with its record, and the time of its requests.
pub(super) struct Polled {
    pub(super) record: usize,
    pub(super) at_ns: u64,
    pub(super) poll: Poll,
}

pub(super) fn polls_of(history: &History, own: u64) -> Vec<Polled> {
    let reports = history.reports();
    let polls = reports.filter_map(|(record, end_ns, member, told)| match *told {
        Told::Polled(poll) if member == own => Some(Polled {
            record,
            at_ns: end_ns.saturating_sub(poll.took_ms * MS),
            poll,
        }),
        _ => None,
    });
    polls.collect()
}

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let Some(pace) = history.pace() else {
        return Ok(());
    };
    // On a throttled link, bytes may flow for longer without completing an entry.
    let stall_ms = pace.stall_ms() + history.bounds().map_or(0, |it| it.catch_up_ms);
    let periods = history.periods(Duty::Ready);
    for &member in history.members() {
        let polls = polls_of(history, member);
        for same in polls.chunk_by(|one, next| one.poll.applied == next.poll.applied) {
            let is_behind = |it: &Polled| committed(history, it.at_ns) > it.poll.applied;
            let is_pending = |it: &Polled| it.poll.last > it.poll.applied || is_behind(it);
            let passes = |it: &Polled| it.poll.is_ready || it.poll.is_healthy;
            check_stall(
                member,
                same,
                stall_ms,
                is_pending,
                passes,
                "passes a health check",
            )?;
            for same in same.chunk_by(|one, next| one.poll.watched == next.poll.watched) {
                let is_open = |it: &Polled| it.poll.watched.is_some();
                check_stall(
                    member,
                    same,
                    stall_ms,
                    is_behind,
                    is_open,
                    "keeps a watch open",
                )?;
            }
        }
        for now in polls
            .iter()
            .filter(|it| !(it.poll.is_ready && it.poll.is_healthy))
        {
            let end_ns = now.at_ns + now.poll.took_ms * MS;
            if periods
                .iter()
                .any(|it| it.covers(member, now.at_ns, end_ns))
            {
                let text = format!("n{member} fails a health check while it must be ready");
                return Finding::err(text, [now.record]);
            }
        }
    }
    Ok(())
}

/// The member has applied nothing between these polls. So it may have applied an entry only during the last one.
fn check_stall(
    member: u64,
    polls: &[Polled],
    limit_ms: u64,
    has_work: impl Fn(&Polled) -> bool,
    hides_it: impl Fn(&Polled) -> bool,
    how: &str,
) -> Result<(), Finding> {
    let Some(since) = polls.iter().find(|it| has_work(it)) else {
        return Ok(());
    };
    let mut earlier = polls[..polls.len() - 1].iter();
    match earlier.find(|it| it.at_ns > since.at_ns + limit_ms * MS && hides_it(it)) {
        Some(now) => {
            let time = seconds(now.at_ns - since.at_ns);
            let text =
                format!("n{member} {how}, but has not applied its pending entries for {time}");
            Finding::err(text, [since.record, now.record])
        }
        None => Ok(()),
    }
}

/// The last index that any member has applied.
fn committed(history: &History, at_ns: u64) -> u64 {
    let index = history.latest(at_ns, |it| match it {
        What::Committed { index, .. } => Some(*index),
        _ => None,
    });
    index.unwrap_or(0)
}
