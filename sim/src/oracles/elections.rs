//! Checks that a leader is replaced only for a reason.
//!
//! Every fault explains elections while it lasts and for some time afterwards, except these:
//!
//! * A proxy resets connections with the leader, or refuses those of a minority.
//! * All disks are equally slow.
//! * What is [no cause](Incident::is_cause) of anything, such as a member that halts by itself.
//!
//! A leader may also be replaced by a member with a higher priority.

use std::collections::BTreeMap;

use super::{Finding, priorities, seconds};
use crate::history::{History, Incident, What};

/// How long after the end of a fault it may cause elections. The start of a run counts as a fault.
const ECHO_NS: u64 = 15_000_000_000;

/// How long after the end of a refusal the leader may need to connect again.
const REDIAL_NS: u64 = 3_000_000_000;

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let members = history.members().len();
    if members == 0 || history.beginning().is_some() || history.is_abandoned() {
        return Ok(());
    }
    let (mut faults, mut newest) = (Faults::default(), None);
    let priorities = priorities::of(history);
    for (record, entry) in history.records().iter().enumerate() {
        match &entry.what {
            What::Fault(incident) if incident.is_cause() => {
                faults.note(incident, entry.at_ns, members)
            }
            What::Members { .. } => faults.last_ns = entry.at_ns,
            &What::Leader { member, term } => {
                let Some((old_term, old_record, old_member)) = newest else {
                    newest = Some((term, record, member));
                    continue;
                };
                let is_preferred = priorities.get(&member) > priorities.get(&old_member);
                if term > old_term && !is_preferred && !faults.explain(entry.at_ns) {
                    let text = format!(
                        "n{member} was elected for term {term} at {}, although the leader of term \
                         {old_term} was healthy",
                        seconds(entry.at_ns)
                    );
                    return Finding::err(text, [old_record, record]);
                }
                newest = newest.max(Some((term, record, member)));
            }
            _ => {}
        }
    }
    Ok(())
}

/// The faults so far that explain elections.
#[derive(Default)]
struct Faults<'a> {
    /// Those that have not ended.
    open: Vec<&'a Incident>,
    /// When one last began or ended.
    last_ns: u64,
    /// Until when each member may be without the leader because of a proxy.
    refused_until_ns: BTreeMap<u64, u64>,
}

impl<'a> Faults<'a> {
    fn note(&mut self, incident: &'a Incident, at_ns: u64, members: usize) {
        let until_ns = match *incident {
            Incident::Reset { .. } | Incident::AllSyncsSlow | Incident::AllSyncsMended => return,
            Incident::Refused { member } => Some((member, u64::MAX)),
            Incident::Accepted { member } => Some((member, at_ns + REDIAL_NS)),
            _ => None,
        };
        if let Some((member, until_ns)) = until_ns {
            self.refused_until_ns.insert(member, until_ns);
            let refused = self.refused_until_ns.values().filter(|it| **it > at_ns);
            if 2 * refused.count() >= members {
                self.last_ns = at_ns;
            }
            return;
        }
        self.last_ns = at_ns;
        // Faults of the same kind may overlap, but a restart ends all faults of a process.
        if let Incident::Process { .. } = incident {
            self.open.retain(|begin| !incident.ends(begin));
        } else if let Some(at) = self.open.iter().position(|begin| incident.ends(begin)) {
            self.open.remove(at);
        }
        self.open.extend(incident.lasts().then_some(incident));
    }

    fn explain(&self, at_ns: u64) -> bool {
        !self.open.is_empty() || at_ns <= self.last_ns + ECHO_NS
    }
}
