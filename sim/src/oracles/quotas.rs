//! Checks that the leader counts prefixes and marks them in time, as full and as having room again.
//!
//! What a mark refuses follows from [`model_equivalence`](super::model_equivalence).

use std::collections::BTreeMap;

use super::{Finding, seconds};
use crate::{
    history::{History, Told},
    plan::Duty,
};

/// How long a mark may be wrong while the leader owes service.
const WRONG_NS_MAX: u64 = 2_000_000_000;

/// Reports with a longer gap are about different times at which it was wrong.
const GAP_NS_MAX: u64 = 150_000_000;

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let periods = history.periods(Duty::Service);
    // For each wrong mark, its first record and the times of the first and the last report.
    let mut wrong = BTreeMap::new();
    for (record, at_ns, member, told) in history.reports() {
        let Told::Mismarks { is_full, prefix } = told else {
            continue;
        };
        let begun = (record, at_ns, at_ns);
        let known = wrong.entry((member, prefix, is_full)).or_insert(begun);
        if at_ns - known.2 > GAP_NS_MAX
            || !periods.iter().any(|it| it.covers(member, known.1, at_ns))
        {
            *known = begun;
        }
        let (first, since_ns, last_ns) = known;
        *last_ns = at_ns;
        if at_ns - *since_ns > WRONG_NS_MAX {
            let mark = if *is_full { "full" } else { "not full" };
            let text = format!(
                "the leader n{member} has left {prefix} {mark} for {}, whatever its size",
                seconds(at_ns - *since_ns)
            );
            return Finding::err(text, [*first, record]);
        }
    }
    Ok(())
}
