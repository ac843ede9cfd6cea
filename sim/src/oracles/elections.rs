//! Checks that no leader is elected in a period with [`Duty::NoElection`], except for one with a higher priority.

use super::{Finding, priorities, seconds};
use crate::{
    history::{History, What},
    plan::Duty,
};

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let (periods, priorities) = (history.periods(Duty::NoElection), priorities::of(history));
    let (mut old_term, mut old_priority) = (0, None);
    for (record, entry) in history.records().iter().enumerate() {
        let What::Leader { member, term } = entry.what else {
            continue;
        };
        if term <= old_term {
            continue;
        }
        let priority = priorities.get(&member);
        let is_owed = (periods.iter()).any(|it| (it.from_ns..=it.to_ns).contains(&entry.at_ns));
        if is_owed && priority <= old_priority {
            let text = format!(
                "n{member} was elected for term {term} at {}, in a period in which the leader must stay",
                seconds(entry.at_ns)
            );
            return Finding::err(text, [record]);
        }
        (old_term, old_priority) = (term, priority);
    }
    Ok(())
}
