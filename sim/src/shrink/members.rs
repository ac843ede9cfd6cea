//! Adapts a plan to a smaller cluster.

use serde::Deserialize as _;

use crate::plan::{Fault, Plan, Target, TimedFault};

/// Removes all but the first `members` members. Faults of the others affect a remaining member
/// instead, or are removed if that is impossible.
pub(super) fn reduce(plan: &mut Plan, members: u64) {
    plan.cluster.members = members;
    plan.cluster.clock_ppm.truncate(members as usize);
    // The lost members may not exist any more, or may be more than a minority.
    plan.schedule.lost.clear();
    let faults = std::mem::take(&mut plan.schedule.faults).into_iter();
    plan.schedule.faults = faults.filter_map(|timed| adapted(timed, members)).collect();
}

fn adapted(mut timed: TimedFault, members: u64) -> Option<TimedFault> {
    // Returns the member that replaces another one.
    let kept = |member: u64| (member.max(1) - 1) % members + 1;
    match &mut timed.fault {
        Fault::Split { group, .. } => {
            group.iter_mut().for_each(|member| *member = kept(*member));
            group.sort_unstable();
            group.dedup();
            // A group of all members is not a split.
            if group.len() as u64 >= members {
                return None;
            }
        }
        Fault::Ring { order, .. } => {
            order.retain(|member| *member <= members);
            // Two members are always neighbours.
            if order.len() < 3 {
                return None;
            }
        }
        Fault::Isolate { .. } | Fault::TransferLeader { .. } if members == 1 => return None,
        _ => {}
    }
    let mut fields = serde_json::to_value(timed).ok()?;
    for name in ["target", "from", "to", "caller", "callee"] {
        let Some(field) = fields.get_mut(name) else {
            continue;
        };
        if let Ok(Target::Member(member)) = Target::deserialize(&*field) {
            *field = serde_json::to_value(Target::Member(kept(member))).ok()?;
        }
    }
    for (one, other) in [("from", "to"), ("caller", "callee")] {
        if fields.get(one).is_some() && (members == 1 || fields[one] == fields[other]) {
            return None;
        }
    }
    serde_json::from_value(fields).ok()
}
