//! Decides when service is due again although a fault lasts. That needs a *sound* majority, whose members have working
//! disks and reach each other, and a time in which no fault begins or ends.

use std::mem::discriminant;

use quorate_core::members::majority;

use super::{MS, failure};
use crate::{
    history::{History, Operation, Outcome, Request, reason},
    oracles::{
        lasting::{are_sound, bounds, committed, is_throttled, leader, voters},
        troubles::{Cause, Period, Scope, Troubles},
    },
    plan::Pace,
};

/// A put of this size is a large one. A throttled link need not outrun those.
const LARGE_BYTES: usize = 16 << 10;

/// How long a member with a full disk may refuse the requests of a client that rotates over all members. After that, it
/// must accept no connection, because Go's client avoids only such members.
const FULL_REFUSALS_NS: u64 = 5_000 * MS;

pub(super) struct Due<'a> {
    history: &'a History,
    troubles: &'a Troubles,
    operations: &'a [Operation<'a>],
    pace: Pace,
}

impl<'a> Due<'a> {
    pub(super) fn new(
        history: &'a History,
        troubles: &'a Troubles,
        operations: &'a [Operation<'a>],
        pace: Pace,
    ) -> Self {
        Self {
            history,
            troubles,
            operations,
            pace,
        }
    }

    /// Whether the only faults are members that are gone, for so long that the others must have replaced a leader.
    pub(super) fn has_returned(&self, op: &Operation<'_>) -> bool {
        let Some(from_ns) = op.invoke_ns.checked_sub(self.pace.return_ms * MS) else {
            return false;
        };
        let period = from_ns..=op.end.map_or(op.invoke_ns, |it| it.0);
        let is_gone = |cause| matches!(cause, Cause::PowerLoss | Cause::Stop | Cause::Pause);
        let mut faults = self.troubles.faults(period.clone()).peekable();
        faults.peek().is_some()
            && faults.all(|it| is_gone(it.cause))
            && self.must_serve(op.member, &period)
    }

    /// Whether requests like this one have failed at its member for longer than any other fault explains. Such a fault,
    /// for example a disk that hangs, may have its effect long after its beginning.
    pub(super) fn has_failed_too_long(&self, op: &Operation<'a>) -> bool {
        let error = |it: &Operation<'a>| match it.end {
            Some((.., Outcome::Failed(why))) if why == reason::NO_SPACE => Some(why.as_str()),
            _ => failure(it),
        };
        let Some((bounds, why)) = bounds(self.history).zip(error(op)) else {
            return false;
        };
        let earlier = self.operations.iter().rev().filter(|it| {
            it.id < op.id
                && it.member == op.member
                && discriminant(it.request) == discriminant(op.request)
        });
        let is_refused_as_full = why.starts_with(reason::DISK_FULL);
        let mut failed = earlier.map_while(|it| error(it).map(|why| (it.invoke_ns, why)));
        failed.any(|(from_ns, first_why)| {
            let (period, lasted_ns) = (from_ns..=op.invoke_ns, op.invoke_ns - from_ns);
            if is_refused_as_full {
                let mut others = voters(self.history, from_ns).iter().filter(|it| **it != op.member);
                return first_why == why
                    && lasted_ns > FULL_REFUSALS_NS
                    && others.all(|it| self.troubles.slowing(*it, period.clone()).is_none());
            }
            let is_throttled = is_throttled(self.troubles, &period);
            let is_large = |it: &Operation<'_>| matches!(it.request, Request::Put(put) if put.value.len() >= LARGE_BYTES);
            lasted_ns > bounds.serve_ns + bounds.catch_up_ns * u64::from(is_throttled)
                && !(is_throttled && self.operations.iter().any(|it| it.invoke_ns > from_ns && is_large(it)))
                && self.must_serve(op.member, &period)
        })
    }

    /// Whether no fault has begun or ended in this period, there is a sound majority, and a member reaches its leader.
    /// If that leader has no majority, the member must belong to the sound one.
    fn must_serve(&self, member: u64, period: &Period) -> bool {
        let (from_ns, to_ns) = (*period.start(), *period.end());
        let (voters, leader) = (voters(self.history, from_ns), leader(self.history, to_ns));
        let are_sound = |one, other| are_sound(self.troubles, [one, other], period);
        let mut groups: Vec<Vec<u64>> = vec![Vec::new()];
        for &voter in voters {
            let larger = groups.iter().map(|it| [it, &[voter][..]].concat());
            let larger: Vec<_> = larger
                .filter(|group| group.iter().all(|it| are_sound(*it, voter)))
                .collect();
            groups.extend(larger);
        }
        groups.retain(|it| it.len() >= majority(voters.len()));
        let has_majority = |leader: &u64| {
            voters.iter().filter(|it| are_sound(*leader, **it)).count() >= majority(voters.len())
        };
        // A leader whose files hang may not need them. While it commits, nothing replaces it for a member without a link.
        let is_left_out = |leader: u64| {
            let is_cut = |it: Scope| matches!(it, Scope::Link(..)) && it.separates(leader, member);
            let mut faults = self.troubles.faults(period.clone());
            faults.any(|it| it.cause != Cause::Throttle && is_cut(it.scope))
                && committed(self.history, to_ns) > committed(self.history, from_ns.midpoint(to_ns))
        };
        let is_served = match leader.filter(has_majority) {
            Some(leader) => {
                !groups.is_empty() && voters.contains(&member) && are_sound(leader, member)
            }
            None => {
                groups.iter().any(|it| it.contains(&member)) && !leader.is_some_and(is_left_out)
            }
        };
        is_served
            && (self.troubles.faults(period.clone()))
                .all(|it| it.from_ns <= from_ns && to_ns <= it.to_ns)
    }
}
