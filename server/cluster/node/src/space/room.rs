//! When a member raises and clears its NOSPACE alarm. Has no clock and no I/O.
//!
//! ```text
//! Short ◀──▶ Tight ◀──▶ Enough
//! raises                clears, after ROOM_MIN_TIME
//! ```

use std::time::Duration;

use quorate_core::alarm::AlarmAction;
use quorate_runtime::clock::Instant;

/// How long there must be enough space before the alarm is cleared.
const ROOM_MIN_TIME: Duration = Duration::from_secs(2);

/// Whether the disk is full, and what that means for the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskSpace {
    Free,
    /// The others were not asked yet.
    Unjudged,
    /// Its member has no vote, or a majority of the voters works and has plenty of space.
    FailsAlone,
    /// Its member is needed.
    StopsAll,
}

/// The size of the state compared to a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Level {
    Low,
    /// Too high to clear the alarm.
    High,
    /// A write was refused, or has gone beyond the limit.
    Exceeded,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Usage {
    pub(super) disk: DiskSpace,
    pub(super) quota: Level,
    pub(super) memory: Level,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Shortage {
    #[error("the disk is full, and the other members cannot do without this one")]
    Disk,
    #[error("the data has reached --quota-backend-bytes")]
    Quota,
    #[error("the keys and small values have reached their share of --memory-limit")]
    Memory,
}

/// Who has raised the alarm of this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RaisedBy {
    Nobody,
    Member,
    Client,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Room {
    Short(Shortage),
    Tight,
    Enough { since: Instant },
}

impl Room {
    pub(super) fn next(self, usage: Usage, now: Instant) -> Self {
        match (usage.memory, usage.quota, usage.disk) {
            (Level::Exceeded, ..) => Self::Short(Shortage::Memory),
            (_, Level::Exceeded, _) => Self::Short(Shortage::Quota),
            (.., DiskSpace::StopsAll) => Self::Short(Shortage::Disk),
            (Level::High, ..) | (_, Level::High, _) | (.., DiskSpace::Unjudged) => Self::Tight,
            _ if matches!(self, Self::Enough { .. }) => self,
            _ => Self::Enough { since: now },
        }
    }

    pub(super) fn action(self, alarm: RaisedBy, now: Instant) -> Option<AlarmAction> {
        match (self, alarm) {
            (Self::Short(_), RaisedBy::Nobody) => Some(AlarmAction::Activate),
            (Self::Enough { since }, RaisedBy::Member) if now - since >= ROOM_MIN_TIME => {
                Some(AlarmAction::Deactivate)
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{DiskSpace::*, Level::*, *};

    fn usages() -> impl Iterator<Item = Usage> {
        const LEVELS: [Level; 3] = [Low, High, Exceeded];
        let disks = [Free, Unjudged, FailsAlone, StopsAll].into_iter();
        disks
            .flat_map(|disk| {
                LEVELS.map(|quota| {
                    LEVELS.map(|memory| Usage {
                        disk,
                        quota,
                        memory,
                    })
                })
            })
            .flatten()
    }

    /// Checks all continuations of `past` up to three steps of a second.
    fn explore(room: Room, past: &[Usage]) {
        let now = Instant::START + Duration::from_secs(past.len() as u64);
        for usage in usages() {
            let (room, all) = (room.next(usage, now), [past, &[usage]].concat());
            let is_short =
                usage.disk == StopsAll || [usage.quota, usage.memory].contains(&Exceeded);
            let has_room = |it: &&Usage| {
                [it.quota, it.memory] == [Low; 2] && [Free, FailsAlone].contains(&it.disk)
            };
            let is_over = all.iter().filter(has_room).count() == 3;
            let actions = [RaisedBy::Nobody, RaisedBy::Member, RaisedBy::Client]
                .map(|it| room.action(it, now));
            let expected = [
                is_short.then_some(AlarmAction::Activate),
                is_over.then_some(AlarmAction::Deactivate),
                None,
            ];
            assert_eq!(actions, expected, "{all:?}");
            if all.len() < 3 {
                explore(room, &all);
            }
        }
    }

    #[test]
    fn a_shortage_raises_the_alarm_and_two_seconds_of_room_clear_it_unless_a_client_has_raised_it()
    {
        explore(Room::Tight, &[]);
    }
}
