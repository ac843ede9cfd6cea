//! Checks quotas and limits of the memory: the state exceeds one only by the writes that were under way,
//! and no write is refused for lack of space before a limit is near, a disk is full, or the operator has
//! raised the alarm. One full disk is no cause among three or more members that have had no other fault.
//!
//! That the alarm ends when there is space again follows from [`convergence`](super::convergence).

use std::collections::BTreeSet;

use super::Finding;
use crate::{
    history::{DiskFault, History, Incident, Outcome, Told, What, reason},
    plan::AlarmName,
};

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let (mut has_cause, mut has_full_disk, mut faults) = (false, false, 0);
    // The members that have taken part before the first fault.
    let mut working = BTreeSet::new();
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
            What::Applied { member, .. } if faults == 0 => _ = working.insert(*member),
            What::Fault(incident) => {
                match incident {
                    Incident::DiskBreaks {
                        fault: DiskFault::IsFull(_),
                        ..
                    } => has_full_disk = true,
                    Incident::AlarmRaised { alarm, .. } => {
                        has_cause |= *alarm == AlarmName::NoSpace
                    }
                    _ => {}
                }
                faults += 1;
                let are_enough = working.len() >= history.members().len().max(3);
                has_cause |= has_full_disk && (faults > 1 || !are_enough);
            }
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
