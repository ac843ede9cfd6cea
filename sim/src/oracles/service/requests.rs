//! The rules for requests, one for each duty.

use std::mem::discriminant;

use super::{Finding, MS, seconds};
use crate::{
    history::{History, Incident, Operation, Outcome, ProcessEvent, Request, What, reason},
    plan::{Duty, Pace},
};

/// A healthy core answers some request in each such time, because the monitors call each member every 2 s.
const SILENCE_NS: u64 = 4_500 * MS;

/// How long a member with a full disk may refuse the requests of a client that rotates over all members. After that, it
/// must accept no connection, because Go's client avoids only such members.
const FULL_REFUSALS_NS: u64 = 5_000 * MS;

/// The beginnings of the refusals that are answers. Other oracles judge whether they are right.
const ANSWERS: [&str; 14] = [
    reason::LEASE_NOT_FOUND,
    reason::COMPACTED,
    reason::FUTURE,
    reason::NO_SPACE,
    reason::PREFIX_FULL,
    reason::DAMAGED_VALUE,
    reason::DENIED,
    reason::NO_TOKEN,
    reason::BAD_TOKEN,
    reason::OLD_TOKEN,
    reason::NOT_ENABLED,
    reason::BAD_PASSWORD,
    "etcdserver: role",
    "etcdserver: user",
];

/// The time and the error with which a request has ended without an answer.
fn failure<'a>(op: &Operation<'a>) -> Option<(u64, &'a str)> {
    match op.end? {
        (.., Outcome::Ok(_)) => None,
        (.., Outcome::Failed(why)) if ANSWERS.iter().any(|it| why.starts_with(it)) => None,
        (end_ns, _, Outcome::Failed(why) | Outcome::Unknown(why)) => Some((end_ns, why)),
    }
}

/// [`Duty::Service`] and [`Duty::Renewals`]. A client may give a request up before the limit.
pub(super) fn check_service(
    history: &History,
    operations: &[Operation<'_>],
    pace: Pace,
) -> Result<(), Finding> {
    for (duty, limit_ms) in [
        (Duty::Service, pace.request_ms),
        (Duty::Renewals, pace.renewal_ms),
    ] {
        let periods = history.periods(duty);
        let is_meant = |it: &&Operation<'_>| {
            duty == Duty::Service || matches!(it.request, Request::LeaseKeepAlive(_))
        };
        for op in operations.iter().filter(is_meant) {
            let end_ns = op.end.map_or(history.end_ns(), |it| it.0);
            let due_ns = op.invoke_ns.saturating_add(limit_ms.saturating_mul(MS));
            let what = match failure(op) {
                _ if end_ns > due_ns => format!("was too slow for the limit of {limit_ms} ms"),
                Some((_, why)) if why != reason::DEADLINE_EXCEEDED => format!("has failed: {why}"),
                _ => continue,
            };
            if (periods.iter()).any(|it| it.covers(op.member, op.invoke_ns, end_ns.min(due_ns))) {
                let (id, member, time) = (op.id, op.member, seconds(end_ns - op.invoke_ns));
                let text = format!("op{id} at n{member} {what}, after {time}");
                return Finding::err(text, op.records());
            }
        }
    }
    Ok(())
}

/// [`Duty::Healthy`]. Without this rule, a run whose clients all give up early would pass.
pub(super) fn check_silence(
    history: &History,
    operations: &[Operation<'_>],
    pace: Pace,
) -> Result<(), Finding> {
    for period in history.periods(Duty::Healthy) {
        let answered = operations.iter().filter(|it| failure(it).is_none());
        let ends = answered.filter_map(|it| Some((it.member, it.end?.0)));
        let inside = ends.filter(|(member, at_ns)| period.covers(*member, *at_ns, *at_ns));
        let mut times_ns: Vec<u64> = inside.map(|(_, at_ns)| at_ns).collect();
        times_ns.extend([period.from_ns.min(period.to_ns), period.to_ns]);
        times_ns.sort_unstable();
        let is_long = |it: &&[u64]| it[1] - it[0] > SILENCE_NS + pace.work_ms * MS;
        if let Some(&[from_ns, to_ns]) = times_ns.windows(2).find(is_long) {
            let (from, to) = (seconds(from_ns), seconds(to_ns));
            let text = format!("the healthy core has answered no request from {from} to {to}");
            let first = history.records().partition_point(|it| it.at_ns < from_ns);
            return Finding::err(text, [first]);
        }
    }
    Ok(())
}

/// [`Duty::NoGap`].
pub(super) fn check_gaps(history: &History, operations: &[Operation<'_>]) -> Result<(), Finding> {
    let Some(bounds) = history.bounds() else {
        return Ok(());
    };
    let fails = |it: &Operation<'_>| failure(it).is_some() || is_refused(it, reason::NO_SPACE);
    for period in history.periods(Duty::NoGap) {
        let owed = operations.iter();
        let owed = owed.filter(|it| period.covers(it.member, it.invoke_ns, it.invoke_ns));
        check_series(owed, fails, bounds.serve_ms.saturating_mul(MS))?;
    }
    Ok(())
}

/// A member with a full disk sends its clients to the members that owe service.
pub(super) fn check_full_members(
    history: &History,
    operations: &[Operation<'_>],
) -> Result<(), Finding> {
    for period in history.periods(Duty::Service) {
        let during = operations.iter();
        let during = during.filter(|it| (period.from_ns..=period.to_ns).contains(&it.invoke_ns));
        check_series(
            during,
            |it| is_refused(it, reason::DISK_FULL),
            FULL_REFUSALS_NS,
        )?;
    }
    Ok(())
}

fn is_refused(op: &Operation<'_>, reason: &str) -> bool {
    matches!(op.end, Some((.., Outcome::Failed(why) | Outcome::Unknown(why))) if why.starts_with(reason))
}

/// Checks that the requests of one kind at one member do not all fail for longer than `limit_ns`.
fn check_series<'a>(
    operations: impl Iterator<Item = &'a Operation<'a>>,
    fails: impl Fn(&Operation<'_>) -> bool,
    limit_ns: u64,
) -> Result<(), Finding> {
    // The first request of each series that has not ended yet.
    let mut firsts: Vec<&Operation<'_>> = Vec::new();
    for op in operations {
        let is_alike = |it: &Operation<'_>| {
            it.member == op.member && discriminant(it.request) == discriminant(op.request)
        };
        match firsts.iter().find(|it| is_alike(it)) {
            _ if !fails(op) => firsts.retain(|it| !is_alike(it)),
            None => firsts.push(op),
            Some(first) if op.invoke_ns - first.invoke_ns > limit_ns => {
                let (id, member) = (op.id, op.member);
                let time = seconds(op.invoke_ns - first.invoke_ns);
                let text =
                    format!("op{id} at n{member} has failed, like all such requests for {time}");
                return Finding::err(text, [first.records(), op.records()].concat());
            }
            Some(_) => {}
        }
    }
    Ok(())
}

/// [`Duty::Answers`]. A member that shuts down finishes its pending requests first, but not the renewals, whose streams
/// last as long as their clients want.
pub(super) fn check_answers(
    history: &History,
    operations: &[Operation<'_>],
    pace: Pace,
) -> Result<(), Finding> {
    let (periods, start_ns) = (history.periods(Duty::Answers), pace.start_ms * MS);
    let times_ns = |member, event| {
        let what = What::Fault(Incident::Process { member, event });
        let records = history.records().iter().filter(move |it| it.what == what);
        records.map(|it| it.at_ns)
    };
    for op in operations {
        let Some((end_ns, _, Outcome::Unknown(why))) = op.end else {
            continue;
        };
        let (member, from_ns) = (op.member, op.invoke_ns);
        let is_impatient =
            why == reason::DEADLINE_EXCEEDED && end_ns - from_ns < pace.request_ms * MS;
        if is_impatient
            || matches!(op.request, Request::LeaseKeepAlive(_))
            || !periods.iter().any(|it| it.covers(member, from_ns, from_ns))
        {
            continue;
        }
        // On a long link, the connection breaks some time after the loss.
        let loses_power = times_ns(member, ProcessEvent::LosesPower)
            .any(|it| (from_ns.saturating_sub(start_ns)..=end_ns).contains(&it));
        // TCP completes a connection for the client although the member has closed its port and never sees the connection.
        // A client needs at most two round trips to connect, and `start_ns` is the time of eight.
        let meets_closing_port = times_ns(member, ProcessEvent::IsToldToStop)
            .any(|it| (from_ns..=from_ns + start_ns / 4).contains(&it));
        let started_ns = times_ns(member, ProcessEvent::StartsAgain).filter(|it| *it < from_ns);
        let since_ns = started_ns.max().unwrap_or(0);
        let was_connected = operations.iter().any(|it| {
            (it.client, it.member) == (op.client, member)
                && (it.acknowledged()).is_some_and(|end| (since_ns..=from_ns).contains(&end.0))
        });
        if !loses_power && (was_connected || !meets_closing_port) {
            let (id, time) = (op.id, seconds(end_ns - from_ns));
            let text =
                format!("n{member} did not report the outcome of op{id} within {time}: {why}");
            return Finding::err(text, op.records());
        }
    }
    Ok(())
}
