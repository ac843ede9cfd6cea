//! Members of different releases, which are upgraded and rolled back during other faults.

use quorate_core::Version;
use serde::{Deserialize, Serialize};

use super::{Fault, Plan, Target, generate::WARM_UP_MS};

/// A release, by the newest cluster version that it supports. In TOML: `"3.5.9"`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Release(pub Version);

impl Release {
    /// This code.
    pub const NEWEST: Self = Self(Version::LATEST);

    /// A release with the level before that of this code.
    pub const PREVIOUS: Self = Self(Version {
        patch: Version::LATEST.patch - 1,
        ..Version::LATEST
    });
}

impl From<Release> for String {
    fn from(release: Release) -> Self {
        release.0.to_string()
    }
}

impl TryFrom<String> for Release {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let (oldest, newest) = (Self::PREVIOUS.0, Self::NEWEST.0);
        let version = text
            .parse()
            .ok()
            .filter(|it| (oldest..=newest).contains(it));
        let unknown = || format!("`{text}` is not a cluster version from {oldest} to {newest}");
        version.map(Self).ok_or_else(unknown)
    }
}

impl Plan {
    /// All members begin with the previous release, and get the newest one in turn. In between and afterwards,
    /// some return to the old one.
    pub(super) fn add_upgrades(&mut self) {
        let (stream, members) = (&mut self.stream("upgrades"), self.cluster.members);
        let old = Release::PREVIOUS;
        self.cluster.release = Some(old);
        let mut steps = Vec::new();
        let first = stream.between(0, members - 1);
        let in_turn = |turn: u64| Target::Member((first + turn) % members + 1);
        for turn in 0..members {
            steps.push((in_turn(turn), Release::NEWEST));
            if stream.chance(if turn + 1 == members { 70 } else { 30 }) {
                let target = in_turn(stream.between(0, turn));
                steps.push((target, old));
                steps.extend(stream.chance(80).then_some((target, Release::NEWEST)));
            }
        }
        let step_ms = (self.schedule.run_ms - WARM_UP_MS) / (steps.len() as u64 + 1);
        for (step, (target, release)) in (1..).zip(steps) {
            let fault = Fault::Install {
                target,
                release,
                kills: stream.chance(40),
                down_ms: stream.magnitude(1, step_ms / 2),
            };
            let at_ms = WARM_UP_MS + step * step_ms - stream.between(0, step_ms / 2);
            self.schedule.faults.push(fault.at(at_ms));
        }
    }
}
