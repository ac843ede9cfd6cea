//! Plans in which members must repair their logs and checkpoints without an operator.

use quorate_probe::Point;

use super::{CrashAt, Fault, Plan, mix::target};

/// Points between the steps of a repair.
const CRASH_POINTS: [Point; 6] = [
    Point::CheckpointWritten,
    Point::RepairFetched,
    Point::FileRenamed,
    Point::DamageSetAside,
    Point::SegmentRenamed,
    Point::VoteLogged,
];

impl Plan {
    pub(super) fn add_log_damage(&mut self) {
        let (stream, members) = (&mut self.stream("repair"), self.cluster.members);
        // Only segments that are not among the last ones are damaged.
        self.knobs.segment_bytes = stream.magnitude(4 << 10, 16 << 10);
        let (gap_ms, kills) = (stream.magnitude(200, 2_000), stream.pick(&[0, 1]));
        self.scatter(stream, gap_ms, 30, |stream| {
            let (target, down_ms) = (target(stream, members), stream.magnitude(1, 1_500));
            match stream.weighted(&[3, kills]) {
                0 => Fault::DamageLog { target, down_ms },
                _ => Fault::Kill {
                    target,
                    down_ms,
                    checked: false,
                },
            }
        });
        // Some repairs are interrupted.
        for timed in self.schedule.faults.clone() {
            if let Fault::DamageLog { target, .. } = timed.fault
                && stream.chance(40)
            {
                let down_ms = stream.magnitude(1, 500);
                let crash = CrashAt {
                    point: stream.pick(&CRASH_POINTS).into(),
                    passages: stream.between(0, 1),
                    ..CrashAt::generate(stream, target, down_ms)
                };
                let crash = Fault::CrashAt(crash).at(timed.at_ms);
                let is_in_time = crash.over_ms() <= self.schedule.run_ms;
                self.schedule.faults.extend(is_in_time.then_some(crash));
            }
        }
    }
}
