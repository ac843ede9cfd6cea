//! If members only shut down gracefully or lose power, one at a time, every request gets an answer with its outcome,
//! unless its own member has lost power. A member that shuts down finishes its pending requests first, but not the
//! renewals, whose streams last as long as their clients want.

use super::{MS, USUAL_PACE, is_owed};
use crate::{
    history::{History, Incident, Operation, Outcome, ProcessEvent, Request, What, reason},
    oracles::{Finding, seconds, troubles::Troubles},
};

/// A new member answers no ping until its cluster has a leader and has served it. If that takes this long, a client
/// may give its connection up.
const PING_TIMEOUT_NS: u64 = 4_000 * MS;

/// What a request that requires a leader gets during an election.
const NO_LEADER: &str = "etcdserver: no leader";

pub(super) fn check(
    history: &History,
    troubles: &Troubles,
    operations: &[Operation<'_>],
) -> Result<(), Finding> {
    let (Some(quiet), Some(losses)) = (history.quiet(), power_losses(history)) else {
        return Ok(());
    };
    let patience_ms = USUAL_PACE
        .request_ms
        .max(history.pace().map_or(0, |it| it.request_ms));
    let start_ns = history.pace().map_or(0, |it| it.start_ms * MS);
    let first_leader = (history.records().iter()).find(|it| matches!(it.what, What::Leader { .. }));
    for op in operations
        .iter()
        .filter(|it| it.invoke_ns < quiet.since_ns && is_owed(it.request))
    {
        let Some((end_ns, _, Outcome::Unknown(why))) = op.end else {
            continue;
        };
        let (period, waited_ns) = (op.invoke_ns..=end_ns, end_ns - op.invoke_ns);
        let has_cause = matches!(op.request, Request::LeaseKeepAlive(_))
            || why == reason::DEADLINE_EXCEEDED && waited_ns < patience_ms * MS
            || losses
                .iter()
                // On a long link, the connection breaks some time after the loss.
                .any(|it| it.0 == op.member && it.1 <= end_ns && op.invoke_ns <= it.1 + start_ns)
            || first_leader
                .is_some_and(|it| op.invoke_ns <= it.at_ns + start_ns && end_ns >= PING_TIMEOUT_NS)
            || meets_a_closing_port(history, operations, op, start_ns)
            || why == NO_LEADER && troubles.deposing(period).is_some();
        if !has_cause {
            let (member, id, time) = (op.member, op.id, seconds(waited_ns));
            let text =
                format!("n{member} did not report the outcome of op{id} within {time}: {why}");
            return Finding::err(text, op.records());
        }
    }
    Ok(())
}

/// Whether the client was still connecting when the member was told to stop. TCP then completes the connection for the
/// client, but the member has closed its port, and never sees the connection.
fn meets_a_closing_port(
    history: &History,
    operations: &[Operation<'_>],
    op: &Operation<'_>,
    start_ns: u64,
) -> bool {
    let times_ns = |event| {
        let member = op.member;
        let what = What::Fault(Incident::Process { member, event });
        let records = history.records().iter().filter(move |it| it.what == what);
        records.map(|it| it.at_ns)
    };
    let started_ns = times_ns(ProcessEvent::StartsAgain)
        .filter(|it| *it < op.invoke_ns)
        .max();
    let was_connected = operations.iter().any(|it| {
        let answered = it.acknowledged().filter(|end| end.0 <= op.invoke_ns);
        (it.client, it.member) == (op.client, op.member) && answered.map(|end| end.0) > started_ns
    });
    // A client needs at most two round trips to connect. `start_ns` is the time of eight round trips.
    let connecting = op.invoke_ns..=op.invoke_ns + start_ns / 4;
    !was_connected && times_ns(ProcessEvent::IsToldToStop).any(|it| connecting.contains(&it))
}

/// Members that lost power, with the times. `None` if there were other faults, or if more than one
/// member was down at a time.
fn power_losses(history: &History) -> Option<Vec<(u64, u64)>> {
    let mut losses = Vec::new();
    let mut down = None;
    for entry in history.records() {
        let (member, event) = match &entry.what {
            What::Fault(incident) if !incident.is_cause() => continue,
            What::Fault(Incident::Process { member, event }) => (*member, event),
            What::Fault(_) => return None,
            What::Quiet { .. } => break,
            _ => continue,
        };
        match event {
            ProcessEvent::IsToldToStop if down.is_none() => down = Some(member),
            ProcessEvent::LosesPower if down.is_none() => {
                losses.push((member, entry.at_ns));
                down = Some(member);
            }
            ProcessEvent::HasStopped if down == Some(member) => {}
            ProcessEvent::StartsAgain if down == Some(member) => down = None,
            _ => return None,
        }
    }
    Some(losses)
}
