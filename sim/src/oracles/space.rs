//! Checks quotas and limits of the memory: the state exceeds one only by the writes that were under way,
//! and writes are refused for lack of space only during a [`Shortage`].

use super::{
    Finding, Tally,
    troubles::{Cause, Period, Scope, Trouble, Troubles},
};
use crate::{
    history::{History, Outcome, Told, What, reason},
    plan::AlarmName,
};

/// How long a member without troubles may take to clear its alarm. It waits for two seconds by its own clock.
const CLEARING_NS: u64 = 4_000_000_000;

/// How long another one may then take to apply that.
const CATCH_UP_NS: u64 = 1_000_000_000;

pub(super) fn check(history: &History, tally: &mut Tally) -> Result<(), Finding> {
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
    let troubles = Troubles::of(history);
    let shortages = shortages(history, &troubles);
    let excuse = |member, from_ns, to_ns| {
        // A member that lags still has the alarm.
        let lasts = |it: &&Shortage| {
            from_ns <= troubles.after_calm_ns(member, *it.period.end(), CATCH_UP_NS)
        };
        let mut begun = shortages
            .iter()
            .rev()
            .filter(|it| *it.period.start() <= to_ns);
        begun.find(lasts).map(|it| it.reason)
    };
    tally.excuse_members_time(history, |member, at_ns| excuse(member, at_ns, at_ns));
    for op in history.operations() {
        if let Some((end_ns, record, Outcome::Failed(text))) = op.end
            && text == reason::NO_SPACE
            && excuse(op.member, op.invoke_ns, end_ns).is_none()
        {
            return Finding::err(
                format!("op{} was refused, but there was space", op.id),
                [record],
            );
        }
    }
    Ok(())
}

/// A time in which the NOSPACE alarm may be raised: a limit is near, a disk is full, or the operator has raised it.
struct Shortage {
    reason: &'static str,
    period: Period,
}

fn shortages(history: &History, troubles: &Troubles) -> Vec<Shortage> {
    let until_cleared = |reason, member, from_ns, to_ns| Shortage {
        reason,
        period: from_ns..=troubles.after_calm_ns(member, to_ns, CLEARING_NS),
    };
    let of_faults = troubles
        .faults(0..=u64::MAX)
        .filter_map(|it| match (it.cause, it.scope) {
            (Cause::Alarm(AlarmName::NoSpace), _) => Some(Shortage {
                reason: "operator",
                period: it.from_ns..=it.to_ns,
            }),
            (Cause::FullDisk, Scope::Member(member)) => Some(until_cleared(
                "full-disk",
                member,
                stops_all_ns(history, it)?,
                it.to_ns,
            )),
            _ => None,
        });
    let near = history
        .reports()
        .filter(|it| matches!(it.3, Told::Occupies { .. }));
    let of_limits = near.map(|(record, at_ns, member, _)| {
        let told = Told::HasRoom;
        let (room, mut later) = (
            What::Told { member, told },
            history.records()[record..].iter(),
        );
        let room_ns = later
            .find(|it| it.what == room)
            .map_or(u64::MAX, |it| it.at_ns);
        until_cleared("limit", member, at_ns, room_ns)
    });
    of_faults.chain(of_limits).collect()
}

/// From when on a full disk may stop the writes of all members. It does not among three or more that have all taken
/// part, and have had no other fault.
fn stops_all_ns(history: &History, full: &Trouble) -> Option<u64> {
    let has_worked = |own: &u64| {
        let mut before = history
            .records()
            .iter()
            .take_while(|it| it.at_ns < full.from_ns);
        before.any(|it| matches!(it.what, What::Applied { member, .. } if member == *own))
    };
    match history.members() {
        all @ [_, _, _, ..] if all.iter().all(has_worked) => {
            let (second_ns, _) = history.incidents().nth(1)?;
            Some(second_ns.max(full.from_ns))
        }
        _ => Some(full.from_ns),
    }
}
