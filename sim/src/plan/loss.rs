//! Members that lose their data, or stay broken after all other faults are over.

use serde::{Deserialize, Serialize};

use super::{Fault, Plan, Target, check::minority, generate::WARM_UP_MS};

/// A member that breaks permanently when the other faults are over. The others, a majority, must continue
/// without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Loss {
    /// The member.
    pub member: u64,
    /// How the member is broken.
    pub how: LossKind,
}

/// How a member is broken permanently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LossKind {
    /// It has no power.
    Down,
    /// It is cut off from all members and clients.
    CutOff,
    /// No sync of its disk completes any more. It may still be the leader.
    StalledDisk,
    /// Its peer port refuses connections, but it can dial the others.
    RefusesPeers,
    /// It can dial the others and send to them, but receives nothing from them.
    Deaf,
}

impl LossKind {
    const ALL: [Self; 5] = [
        Self::Down,
        Self::CutOff,
        Self::StalledDisk,
        Self::RefusesPeers,
        Self::Deaf,
    ];
}

impl Plan {
    /// Breaks a random minority of the members permanently in some plans.
    pub(super) fn add_losses(&mut self) {
        let (stream, members) = (&mut self.stream("losses"), self.cluster.members);
        let most = minority(members);
        if most == 0 || !stream.chance(60) {
            return;
        }
        let first = stream.between(0, members - 1);
        let loss = |at: u64| Loss {
            member: (first + at) % members + 1,
            how: stream.pick(&LossKind::ALL),
        };
        let mut lost: Vec<Loss> = (0..most).map(loss).collect();
        lost.truncate(stream.between(1, most) as usize);
        lost.sort_by_key(|loss| loss.member);
        self.schedule.lost = lost;
    }

    /// In some plans, a member continues with an older copy of its directory. Removes other faults
    /// that would disturb the members that have to detect this.
    pub(super) fn add_old_copy(&mut self) {
        let (stream, members) = (&mut self.stream("old-copy"), self.cluster.members);
        let (run_ms, faults) = (self.schedule.run_ms, &mut self.schedule.faults);
        if minority(members) == 0 || !stream.chance(35) {
            return;
        }
        let damaged = faults.iter().find(|timed| timed.fault.is_damage());
        let target = match damaged.map(|timed| timed.fault.named_members()) {
            Some(named) => named[0],
            None => stream.between(1, members),
        };
        let at_ms = stream.between(WARM_UP_MS, run_ms);
        let fault = Fault::OldCopy {
            target: Target::Member(target),
            age_ms: stream.magnitude(100, 5_000),
            down_ms: stream.magnitude(10, 500),
            for_ms: stream.between(500, 2_000),
        };
        let timed = fault.at(at_ms);
        if let Some(while_old) = timed.old_copy_ms().filter(|_| timed.over_ms() <= run_ms) {
            faults.retain(|other| !other.disturbs_in(while_old));
            faults.push(timed);
        }
    }
}
