//! Checks that a leader is replaced only for a reason: when its term ends, it or half of the voters are in
//! [trouble](super::troubles), the operator intervenes, or its successor has a higher priority.
//!
//! Reset connections, equally slow disks, alarms, and a member that halts by itself are no reason.

use super::{Finding, Tally, seconds, troubles::Troubles};
use crate::history::History;

pub(super) fn check(history: &History, tally: &mut Tally) -> Result<(), Finding> {
    if history.members().is_empty() {
        return Ok(());
    }
    let troubles = Troubles::of(history);
    tally.excuse_time(history, |at_ns| {
        Some(troubles.deposing(at_ns..=at_ns)?.name())
    });
    let Some([old, new]) = troubles.unexplained_election else {
        return Ok(());
    };
    let text = format!(
        "n{} was elected for term {} at {}, although the leader of term {} was healthy",
        new.member,
        new.term,
        seconds(new.since_ns),
        old.term
    );
    Finding::err(text, [old.record, new.record])
}
