//! Checks quotas and limits of the memory: the state exceeds one only by the writes that were under way,
//! and no write is refused for lack of space before a limit is near, a disk is full, or the operator has
//! raised the alarm.
//!
//! That the alarm ends when there is space again follows from [`convergence`](super::convergence).

use super::Finding;
use crate::{
    history::{DiskFault, History, Incident, Outcome, Told, What, reason},
    plan::AlarmName,
};

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let mut has_cause = false;
    for (record, entry) in history.records().iter().enumerate() {
        match &entry.what {
            What::Told {
                member,
                told:
                    Told::Occupies {
                        bytes,
                        limit,
                        excess_max,
                    },
            } => {
                if excess_max.is_some_and(|excess| *bytes > limit.saturating_add(excess)) {
                    let text = format!(
                        "the state of n{member} has {bytes} bytes, but its limit is {limit}"
                    );
                    return Finding::err(text, [record]);
                }
                has_cause = true;
            }
            What::Fault(
                Incident::DiskBreaks {
                    fault: DiskFault::IsFull(_),
                    ..
                }
                | Incident::AlarmRaised {
                    alarm: AlarmName::NoSpace,
                    ..
                },
            ) => has_cause = true,
            What::Return {
                op,
                outcome: Outcome::Failed(text),
            } if text == reason::NO_SPACE && !has_cause => {
                return Finding::err(format!("op{op} was refused, but there was space"), [record]);
            }
            _ => {}
        }
    }
    Ok(())
}
