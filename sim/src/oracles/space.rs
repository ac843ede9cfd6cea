//! Checks quotas and limits of the memory: the state exceeds one only by the writes that were under way,
//! and writes are refused for lack of space only for a reason.

use std::collections::BTreeSet;

use super::Finding;
use crate::{
    history::{DiskFault, History, Incident, Outcome, Told, reason},
    plan::{AlarmName, Duty},
};

/// How long a member may take to clear its alarm, and another one to apply that. It waits for two seconds by its own clock.
const CLEARING_NS: u64 = 5_000_000_000;

pub(super) fn check(history: &History) -> Result<(), Finding> {
    for (record, _, member, told) in history.reports() {
        if let Told::Occupies {
            bytes,
            limit,
            excess_max: Some(excess),
        } = told
            && *bytes > limit.saturating_add(*excess)
        {
            let text =
                format!("the state of n{member} has {bytes} bytes, but its limit is {limit}");
            return Finding::err(text, [record]);
        }
    }
    let periods = history.periods(Duty::Service);
    let fault_ns = history
        .incidents()
        .find(|it| takes_space(it.1))
        .map(|it| it.0);
    for op in history.operations() {
        let Some((end_ns, record, Outcome::Failed(text))) = op.end else {
            continue;
        };
        if text != reason::NO_SPACE {
            continue;
        }
        let mut owed = periods.iter();
        let has_reason = match owed.any(|it| it.covers(op.member, op.invoke_ns, end_ns)) {
            true => is_near_a_limit(history, op.invoke_ns.saturating_sub(CLEARING_NS), end_ns),
            false => fault_ns.is_some_and(|it| it <= end_ns) || is_near_a_limit(history, 0, end_ns),
        };
        if !has_reason {
            let text = format!("op{} was refused, but there was space", op.id);
            return Finding::err(text, [record]);
        }
    }
    Ok(())
}

fn takes_space(incident: &Incident) -> bool {
    match incident {
        Incident::AlarmRaised { alarm, .. } => *alarm == AlarmName::NoSpace,
        Incident::DiskBreaks { fault, .. } => matches!(fault, DiskFault::IsFull(_)),
        _ => false,
    }
}

/// Whether the state of some member is near a limit of the plan at any moment of this time.
fn is_near_a_limit(history: &History, from_ns: u64, to_ns: u64) -> bool {
    let mut near = BTreeSet::new();
    for (_, at_ns, member, told) in history.reports().take_while(|it| it.1 <= to_ns) {
        match told {
            Told::Occupies { .. } => _ = near.insert(member),
            Told::HasRoom if at_ns < from_ns => _ = near.remove(&member),
            _ => {}
        }
    }
    !near.is_empty()
}
