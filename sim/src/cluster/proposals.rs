//! Tracks proposals to detect those that are sent more than once.

use std::collections::{BTreeMap, BTreeSet};

use quorate_probe::ProposalStep;

use crate::history::Told;

/// All proposals of a run that are or were in any log, by request ID.
#[derive(Default)]
pub(super) struct Proposals(BTreeMap<u64, Fate>);

#[derive(Default)]
struct Fate {
    /// Terms of the leaders that appended it to their logs.
    terms: BTreeSet<u64>,
    is_applied: bool,
}

impl Proposals {
    /// Records a step of a proposal. Returns a report if the proposal is sent again although it was
    /// in a log.
    pub(super) fn note(&mut self, request_id: u64, step: ProposalStep) -> Option<Told> {
        match step {
            ProposalStep::Appending { term } => {
                self.0.entry(request_id).or_default().terms.insert(term);
            }
            ProposalStep::NotAppended { term } => {
                self.0.entry(request_id).or_default().terms.remove(&term);
            }
            ProposalStep::Applied => self.0.entry(request_id).or_default().is_applied = true,
            ProposalStep::Retried { applied_term } => {
                let fate = self.0.get(&request_id)?;
                return fate.terms.last().map(|&taken_term| Told::Repeats {
                    proposal: request_id,
                    taken_term,
                    applied_term,
                    is_applied: fate.is_applied,
                });
            }
        }
        None
    }
}
