//! Checks that the cluster serves without interruption if members only shut down gracefully or lose
//! power, one at a time. Every request gets an answer with its outcome, unless the contacted member
//! lost power meanwhile. A member that shuts down finishes its pending requests first.
//!
//! Requests whose clients gave up early do not count. Renewals, and calls that wait for a lock or
//! an election, are ignored, because they last as long as the client wants, and end when their
//! member stops.
//!
//! Applies only to histories without any other faults.

use super::{Finding, Tally, seconds, troubles::Troubles};
use crate::history::{History, Incident, Outcome, ProcessEvent, Request, What, reason};

/// Clients that gave up before this time are ignored. It is longer than a member takes to report a
/// timeout.
const PATIENCE_NS: u64 = 12_000_000_000;

/// A new member answers no ping until its cluster has a leader. A client that has waited this long for that may have
/// given its connection up.
const PING_TIMEOUT_NS: u64 = 4_000_000_000;

/// What a request that requires a leader gets during an election.
const NO_LEADER: &str = "etcdserver: no leader";

pub(super) fn check(history: &History, tally: &mut Tally) -> Result<(), Finding> {
    let (Some(quiet), Some(losses)) = (history.quiet(), power_losses(history)) else {
        tally.excuse("other-faults", requests(history));
        return Ok(());
    };
    let (operations, troubles) = (history.operations(), Troubles::of(history));
    let mut records = history.records().iter();
    let first_leader = records.find(|it| matches!(it.what, What::Leader { .. }));
    let owed = operations
        .iter()
        .filter(|operation| operation.invoke_ns < quiet.since_ns && is_owed(operation.request));
    for operation in owed {
        let Some((end_ns, record, Outcome::Unknown(why))) = operation.end else {
            continue;
        };
        let waited_ns = end_ns - operation.invoke_ns;
        let gave_up = why == reason::DEADLINE_EXCEEDED && waited_ns < PATIENCE_NS;
        let lost_power = losses.iter().any(|(member, at_ns)| {
            *member == operation.member && (operation.invoke_ns..=end_ns).contains(at_ns)
        });
        if gave_up {
            tally.excuse("client-gave-up", 1);
        } else if lost_power {
            tally.excuse("power-loss", 1);
        } else if first_leader
            .is_some_and(|it| operation.invoke_ns + PING_TIMEOUT_NS <= it.at_ns.min(end_ns))
        {
            tally.excuse("start", 1);
        } else if why == NO_LEADER && troubles.deposing(operation.invoke_ns..=end_ns).is_some() {
            tally.excuse("election", 1);
        } else {
            let text = format!(
                "n{} did not report the outcome of op{} within {}: {why}",
                operation.member,
                operation.id,
                seconds(waited_ns)
            );
            return Finding::err(text, [operation.invoke_record, record]);
        }
    }
    Ok(())
}

/// The number of requests before the end of the faults that must be answered.
pub(super) fn requests(history: &History) -> u64 {
    let records = history.records().iter().map(|it| &it.what);
    let before = records.take_while(|it| !matches!(it, What::Quiet { .. }));
    before
        .filter(|it| matches!(it, What::Invoke { request, .. } if is_owed(request)))
        .count() as u64
}

fn is_owed(request: &Request) -> bool {
    !matches!(request, Request::LeaseKeepAlive(_) | Request::Queue(_))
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
