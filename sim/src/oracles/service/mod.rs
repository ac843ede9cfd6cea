//! Checks what a client sees. At a member that is in no [trouble](super::troubles), each request, keep-alive and watch
//! event succeeds within the [`Pace`] of the plan, or gets an answer that another oracle judges, such as "compacted".
//!
//! A trouble excuses a member only [until service is due](due) again. Planned stops [excuse even less](stops).

mod due;
mod stops;

use std::collections::BTreeMap;

use self::due::Due;
use super::{
    Finding, Tally,
    lasting::{leader, voters},
    ledger::Ledger,
    seconds, stall,
    troubles::{Cause, Period, Troubles},
};
use crate::{
    history::{History, Operation, Outcome, Procedure, Request, Told, What, reason},
    plan::Pace,
};

const MS: u64 = 1_000_000;

/// The repair of damaged values, and the pause after a snapshot that did not fit, take up to 15 s by a slow clock.
const AFTERMATH_NS: u64 = 19_000 * MS;

/// A read of a damaged value waits 2 s for its repair, by a clock that may be slow.
const REPAIR_WAIT_NS: u64 = 2_500 * MS;

/// A founder that has lost its directory listens for the others for 5 s, by a clock that may be slow.
const FOUNDER_LISTEN_NS: u64 = 6_250 * MS;

/// The pace of a history that names none, for example of a real cluster. A member reports a timeout sooner.
const USUAL_PACE: Pace = Pace {
    request_ms: 12_000,
    event_ms: 12_000,
    return_ms: 15_000,
    renewal_ms: 0,
    start_ms: 0,
    work_ms: 0,
    has_cpu_limit: false,
};

pub(super) fn check(history: &History, tally: &mut Tally) -> Result<(), Finding> {
    let (troubles, operations) = (Troubles::of(history), history.operations());
    let pace = history.pace().unwrap_or(USUAL_PACE);
    let outline = outline(history);
    stops::check(history, &troubles, &operations)?;
    let due = Due::new(history, &troubles, &operations, pace);
    for op in operations.iter().filter(|it| is_owed(it.request)) {
        let end_ns = op.end.map_or(history.end_ns(), |it| it.0);
        let (period, waited_ns) = (op.invoke_ns..=end_ns, end_ns - op.invoke_ns);
        let is_renewal = matches!(op.request, Request::LeaseKeepAlive(_)) && pace.renewal_ms > 0;
        let only_throttles = troubles.deposing(period.clone()).is_none()
            && (troubles.faults(period.clone())).all(|it| it.cause == Cause::Throttle);
        let (excuse, limit_ms) = match is_renewal && only_throttles {
            true => (None, pace.renewal_ms),
            false => (
                excuse(&outline, &troubles, op.member, period),
                pace.request_ms,
            ),
        };
        let limit_ns = limit_ms * MS * attempts(op, &operations);
        let is_late = waited_ns > limit_ns && waited_ns > limit_ns + repair_wait_ns(history, op);
        let failure = failure(op);
        let is_impatient = !is_late && failure == Some(reason::DEADLINE_EXCEEDED);
        let is_damaged = failure.is_some_and(|it| it.starts_with(reason::DAMAGED_VALUE));
        let is_replaying = (is_late || failure.is_some()) && replays_log(history, op, end_ns);
        let excuse = (excuse.filter(|_| !due.has_returned(op)))
            .or(is_impatient.then_some("client-gave-up"))
            .or(is_damaged.then_some("damage"))
            .or(is_replaying.then_some("replaying"));
        let what = match excuse {
            _ if due.has_failed_too_long(op) => "has failed like all such requests for too long",
            Some(reason) => {
                tally.excuse(reason, 1);
                continue;
            }
            None if failure.is_some() => "has failed without a cause",
            None if is_late => "was too slow",
            None => continue,
        };
        let (id, member, time) = (op.id, op.member, seconds(waited_ns));
        let text = format!(
            "op{id} at n{member} {what}: {} after {time}",
            failure.unwrap_or("ended")
        );
        return Finding::err(text, op.records());
    }
    check_events(history, &outline, &troubles, pace, tally)?;
    check_end(history)
}

/// The number of requests and deliveries.
pub(super) fn subjects(history: &History) -> u64 {
    super::records(history, |it| match it {
        What::Invoke { request, .. } => is_owed(request),
        other => matches!(other, What::WatchEvents { .. }),
    })
}

/// Calls that wait for a lock or an election last as long as their clients want.
fn is_owed(request: &Request) -> bool {
    !matches!(request, Request::Queue(_))
}

/// A login begins again after each change of the users. Other requests have one attempt.
fn attempts(op: &Operation<'_>, all: &[Operation<'_>]) -> u64 {
    let ends_ns = |it: &Operation<'_>| it.end.map_or(u64::MAX, |end| end.0);
    let changes = all
        .iter()
        .filter(|it| matches!(it.request, Request::Auth(_)));
    let meanwhile = changes.filter(|it| it.invoke_ns <= ends_ns(op) && op.invoke_ns <= ends_ns(it));
    match op.request {
        Request::Login { .. } => 1 + meanwhile.count() as u64,
        _ => 1,
    }
}

/// If its member has values that no other one could repair, a request may wait for their repair before it fails.
fn repair_wait_ns(history: &History, op: &Operation<'_>) -> u64 {
    let mut own = history
        .reports()
        .filter(|it| it.1 <= op.invoke_ns && it.2 == op.member);
    let has_lost_values =
        own.any(|it| matches!(it.3, Told::Logs { code, .. } if code == "values-not-repaired"));
    REPAIR_WAIT_NS * u64::from(has_lost_values)
}

/// Whether the request has waited at a new voter that was still applying the entries from before its promotion. A learner
/// is promoted when it has stored the log. With tiny value files, it needs many more seconds to apply that log.
fn replays_log(history: &History, op: &Operation<'_>, end_ns: u64) -> bool {
    let promotion = history.records().iter().find_map(|it| match &it.what {
        What::Members { index, voters, .. } if voters.contains(&op.member) => Some(*index),
        _ => None,
    });
    let records = history.records().iter();
    let mut meanwhile = records.filter(|it| (op.invoke_ns..=end_ns).contains(&it.at_ns));
    meanwhile.any(|it| match it.what {
        What::Applied { member, index, .. } => member == op.member && Some(index) < promotion,
        _ => false,
    })
}

/// The error of a request that was not served. A refusal is an answer, unless it is one of the connection.
fn failure<'a>(op: &Operation<'a>) -> Option<&'a str> {
    match op.end?.2 {
        Outcome::Unknown(why) => Some(why),
        Outcome::Failed(why) if why.starts_with("cannot connect") => Some(why),
        _ => None,
    }
}

/// The few records that [`excuse`] needs. It searches them for each of up to a million deliveries.
fn outline(history: &History) -> History {
    use What::{Cluster, Leader, Members, Started};
    let mut outline = History::default();
    for record in history.records() {
        let is_needed = match &record.what {
            What::Told { told, .. } => matches!(told, Told::Logs { .. }),
            What::Begins(beginning) => matches!(beginning.how, Procedure::Founded(_)),
            other => matches!(
                other,
                Cluster { .. } | What::Pace(_) | Started { .. } | Members { .. } | Leader { .. }
            ),
        };
        if is_needed {
            outline.push(record.at_ns, record.what.clone());
        }
    }
    outline
}

/// Why a member need not serve in this period. `history` is an [`outline`].
fn excuse(
    history: &History,
    troubles: &Troubles,
    member: u64,
    period: Period,
) -> Option<&'static str> {
    let mut earlier = history
        .records()
        .iter()
        .take_while(|it| it.at_ns <= *period.start());
    let has_started =
        history.pace().is_none() || earlier.any(|it| it.what == What::Started { member });
    if !has_started || !voters(history, *period.start()).contains(&member) {
        return Some("no-voter");
    }
    // `logs` checks that the plan has caused these messages.
    let recent = period.start().saturating_sub(AFTERMATH_NS)..=*period.end();
    let mut reports = history.reports().filter(|it| recent.contains(&it.1));
    let aftermath = || {
        let is_needed = |it| it == member || leader(history, *period.start()) == Some(it);
        reports.find_map(|(.., own, told)| match told {
            Told::Logs { code, .. } if code == "value-file-damaged" && is_needed(own) => {
                Some("damage")
            }
            Told::Logs { code, .. } if code == "snapshot-not-stored" && own == member => {
                Some("disk")
            }
            _ => None,
        })
    };
    // An outline has the beginning only if a founder has lost its directory.
    let listen_ns = history.beginning().map_or(0, |_| FOUNDER_LISTEN_NS);
    let start_ns = history.pace().map_or(0, |it| it.start_ms * MS) + listen_ns;
    let started_ns = period.start().saturating_sub(start_ns);
    let is_starting = troubles
        .faults(started_ns..=*period.end())
        .any(|it| it.cause == Cause::Start && it.scope.touches(member));
    troubles
        .slowing(member, period.clone())
        .or(is_starting.then_some(Cause::Start))
        .map(Cause::name)
        .or_else(aftermath)
}

/// A stream delivers one response after the other, so the wait for an event begins with the previous response.
fn check_events(
    history: &History,
    outline: &History,
    troubles: &Troubles,
    pace: Pace,
    tally: &mut Tally,
) -> Result<(), Finding> {
    let Ok(ledger) = Ledger::of(history) else {
        return Ok(());
    };
    let (mut watches, mut heard_ns) = (BTreeMap::new(), BTreeMap::new());
    for (record, entry) in history.records().iter().enumerate() {
        let (watch, first) = match &entry.what {
            What::WatchOpen(open) => (&watches.entry(open.watch).or_insert(open).watch, None),
            What::WatchCreated { watch, .. } | What::WatchProgress { watch, .. } => (watch, None),
            What::WatchEvents { watch, events, .. } => (watch, events.first()),
            _ => continue,
        };
        let Some(open) = watches.get(watch) else {
            continue;
        };
        let previous_ns = heard_ns.insert(open.client, entry.at_ns).unwrap_or(0);
        let revision = first.map(|it| it.mod_revision());
        let Some(change) = revision.and_then(|it| ledger.between(it, it).next()) else {
            continue;
        };
        let since_ns = change.seen_ns.max(previous_ns).min(entry.at_ns);
        if let Some(reason) = excuse(outline, troubles, open.member, since_ns..=entry.at_ns) {
            tally.excuse(reason, 1);
        } else if entry.at_ns - since_ns > pace.event_ms * MS {
            let (number, late) = (change.number, seconds(entry.at_ns - since_ns));
            let text =
                format!("watch{watch} has waited {late} for revision {number} without a cause");
            return Finding::err(text, [change.record, record]);
        }
    }
    Ok(())
}

/// After the last fault, nothing is excused: a write, and a linearizable read at each member, must succeed in time.
pub(super) fn check_end(history: &History) -> Result<(), Finding> {
    let is_judged =
        !history.members().is_empty() && !history.is_abandoned() && history.panic().is_none();
    let Some(quiet) = history.quiet().filter(|_| is_judged) else {
        return Ok(());
    };
    let mut in_time = history.operations();
    in_time.retain(|it| {
        let is_prompt = it
            .acknowledged()
            .is_some_and(|end| end.0 <= quiet.since_ns + quiet.bound_ns);
        is_prompt && it.invoke_ns >= quiet.since_ns && it.is_linearizable()
    });
    let has_read = |member| {
        in_time
            .iter()
            .any(|it| it.member == member && matches!(it.request, Request::Range(_)))
    };
    let what = match history.core().into_iter().find(|it| !has_read(*it)) {
        _ if !in_time.iter().any(Operation::wrote) => "no write was acknowledged".to_owned(),
        Some(member) => format!("n{member} answered no linearizable read"),
        None => return Ok(()),
    };
    let (bound, since, state) = (
        seconds(quiet.bound_ns),
        seconds(quiet.since_ns),
        stall::describe(history),
    );
    Finding::err(
        format!("{what} within {bound} of the last fault at {since} ({state})"),
        [],
    )
}
