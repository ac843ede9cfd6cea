//! Power failures at given points in the server's code.

use quorate_probe::Point;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};

use super::{Stream, Target};

/// A member that loses its power when it reaches a point in the server's code.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CrashAt {
    /// The member.
    pub target: Target,
    /// The point.
    #[serde(with = "by_name")]
    pub point: super::Point,
    /// How often the member passes the point before it crashes.
    pub passages: u64,
    /// How long to wait for this, in milliseconds.
    pub within_ms: u64,
    /// How long the member stays down, in milliseconds.
    pub down_ms: u64,
}

impl CrashAt {
    /// The longest time until the member starts again, in milliseconds.
    pub(super) fn lasts_ms(&self) -> u64 {
        self.within_ms.saturating_add(self.down_ms)
    }

    pub(super) fn generate(stream: &mut Stream, target: Target, down_ms: u64) -> Self {
        Self {
            target,
            point: super::Point(stream.pick(&CRASH_POINTS)),
            passages: stream.magnitude(1, 64) - 1,
            within_ms: 2_000,
            down_ms,
        }
    }
}

/// Points at which a member may crash: around every write that must survive a crash, and between a
/// change and the report of it.
const CRASH_POINTS: [&str; 18] = [
    Point::BatchTaken.name(),
    Point::BatchDurable.name(),
    Point::SegmentRolled.name(),
    Point::SegmentFilled.name(),
    Point::SegmentRenamed.name(),
    Point::SegmentReused.name(),
    Point::LogTruncated.name(),
    Point::LogPurged.name(),
    Point::LogRecovered.name(),
    Point::CheckpointWritten.name(),
    Point::FileRenamed.name(),
    Point::CheckpointPublished.name(),
    Point::SnapshotContradictsLog.name(),
    Point::SnapshotInstalled.name(),
    Point::VoteCast.name(),
    Point::EntryApplied.name(),
    quorate_core::probe::Point::CompactionUnfinished.name(),
    quorate_core::probe::Point::LeasesTakenOver.name(),
];

/// Serializes a point as its name.
mod by_name {
    use super::{Deserialize, Deserializer, Error, Serializer};
    use crate::plan::Point;

    pub(super) fn serialize<S: Serializer>(point: &Point, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(point.name())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Point, D::Error> {
        let name = String::deserialize(from)?;
        Point::named(&name).ok_or_else(|| D::Error::custom(format!("unknown point `{name}`")))
    }
}
