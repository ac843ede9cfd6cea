//! An operator who replaces etcd by Quorate, one machine after the other.

use quorate_probe::Point;
use serde::{Deserialize, Serialize};

use super::{CrashAt, Fault, Stream, Target, lifecycle::MACHINES};

/// The first machines run etcd with the data of the present cluster, and are switched to Quorate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Takeover {
    /// Number of etcd's voters at first.
    pub voters: u64,
    /// Whether the next machine is a learner.
    pub has_learner: bool,
    /// The changes of the members that etcd begins meanwhile.
    pub changes: Vec<EtcdChange>,
    /// The switches. The other machines are switched only if these are not enough.
    pub switches: Vec<Switch>,
    /// Whether each member has another peer URL first, at which nothing listens.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_dead_urls: bool,
    /// A machine that the others cannot call at first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unreachable: Option<Unreachable>,
}

/// A machine refuses the connections of its peers, but can call them. etcd works in spite of that.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Unreachable {
    /// The machine.
    pub member: u64,
    /// For how long from the start of etcd, in milliseconds.
    pub for_ms: u64,
}

/// A change of etcd's members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EtcdChange {
    /// Adds the last machine as a voter.
    Add,
    /// Promotes the learner.
    Promote,
    /// Removes `n1`.
    Remove,
}

/// etcd is stopped on a machine, and Quorate is started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Switch {
    /// The machine.
    pub member: u64,
    /// Time since the previous switch, in milliseconds.
    pub after_ms: u64,
    /// When the operator tries to go back to etcd, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub back_ms: Option<u64>,
}

/// The steps of a takeover, and how often each can be passed before a crash.
const CRASH_POINTS: [(Point, u64); 9] = [
    (Point::LayoutChanged, 8),
    (Point::LayoutChanged, 8),
    (Point::EtcdFenced, 0),
    (Point::FileRenamed, 8),
    (Point::EtcdLogChosen, 0),
    (Point::CheckpointWritten, 0),
    (Point::CheckpointPublished, 0),
    (Point::VoteCast, 1),
    (Point::SnapshotInstalled, 0),
];

/// Time after the last switch in which a takeover usually ends, in milliseconds.
const END_MS: u64 = 1_500;

impl Takeover {
    pub(super) fn generate(stream: &mut Stream) -> Self {
        let voters = stream.pick(&[1, 2, 3, 3, 3, 3, 4, 5]);
        let has_learner = stream.chance(40);
        let has_room = voters + u64::from(has_learner) < MACHINES;
        let mut changes = Vec::new();
        for (change, is_possible) in [
            (EtcdChange::Promote, has_learner),
            (EtcdChange::Add, has_room),
            (EtcdChange::Remove, voters >= 3),
        ] {
            changes.extend(Some(change).filter(|_| is_possible && stream.chance(35)));
        }
        let mut takeover = Self {
            voters,
            has_learner,
            changes,
            switches: Vec::new(),
            has_dead_urls: false,
            unreachable: None,
        };
        let mut waiting: Vec<u64> = (1..=takeover.machines()).collect();
        let absent = stream.between(0, (voters - 1) / 2) as usize;
        let pause_max_ms = stream.pick(&[60, 300, 2_000]);
        while waiting.len() > absent {
            let member = waiting.remove(stream.between(0, waiting.len() as u64 - 1) as usize);
            let back_ms = stream.chance(20).then(|| stream.magnitude(20, 600));
            waiting.extend(back_ms.map(|_| member));
            takeover.switches.push(Switch {
                member,
                after_ms: stream.between(0, pause_max_ms),
                back_ms,
            });
        }
        takeover.has_dead_urls = stream.chance(25);
        takeover.unreachable = (voters > 1 && stream.chance(25)).then(|| Unreachable {
            member: stream.between(1, takeover.machines()),
            for_ms: takeover.lasts_ms() - stream.between(0, END_MS),
        });
        takeover
    }

    /// Returns power failures at the steps of this takeover.
    pub(super) fn crashes(&self, stream: &mut Stream) -> Vec<Fault> {
        let count = stream.between(0, self.machines() + 1);
        let crash = |_| {
            let (point, passages_max) = stream.pick(&CRASH_POINTS);
            Fault::CrashAt(CrashAt {
                target: Target::Member(stream.between(1, self.machines())),
                point: point.into(),
                passages: stream.between(0, passages_max),
                within_ms: self.lasts_ms() - END_MS / 2,
                down_ms: stream.magnitude(10, END_MS / 2),
            })
        };
        (0..count).map(crash).collect()
    }

    /// Number of machines that run etcd.
    pub fn machines(&self) -> u64 {
        let is_added = self.changes.contains(&EtcdChange::Add);
        self.voters
            .saturating_add(u64::from(self.has_learner) + u64::from(is_added))
    }

    pub(super) fn lasts_ms(&self) -> u64 {
        let times = self
            .switches
            .iter()
            .flat_map(|it| [it.after_ms, it.back_ms.unwrap_or(0)]);
        let unreachable_ms = self.unreachable.map_or(0, |it| it.for_ms);
        let switches_ms = times.fold(0, u64::saturating_add);
        switches_ms.max(unreachable_ms).saturating_add(END_MS)
    }

    /// Returns what is wrong with the takeover.
    pub(super) fn problem(&self) -> Option<&'static str> {
        let is_machine = |member: u64| (1..=self.machines()).contains(&member);
        if self.voters == 0 || !self.switches.iter().all(|it| is_machine(it.member)) {
            Some("has no voter, or switches a machine that does not run etcd")
        } else if self
            .unreachable
            .is_some_and(|it| self.voters < 2 || !is_machine(it.member))
        {
            Some("makes a machine unreachable that does not run etcd, or has only one voter")
        } else if self.changes.contains(&EtcdChange::Remove) && self.voters < 3 {
            Some("removes one of fewer than three voters, which can block a takeover")
        } else {
            None
        }
    }
}
