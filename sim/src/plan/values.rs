//! Plans in which most values are in files, which are written, freed and damaged all the time.

use quorate_probe::Point;
use serde::{Deserialize, Serialize};

use super::{CrashAt, Fault, Plan, Span, Stream, Target, mix::target};

/// Points between the steps in which value files and checkpoints replace each other.
const CRASH_POINTS: [Point; 10] = [
    Point::ValuesWritten,
    Point::FileRenamed,
    Point::ValuesPublished,
    Point::ValuesMoved,
    Point::ValueFileRemoved,
    Point::CheckpointWritten,
    Point::CheckpointPublished,
    Point::CheckpointRetired,
    Point::ValuesWanted,
    Point::EntriesSkipped,
];

/// What happens to the value files of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileHarm {
    /// Reads of a sector of one file fail with EIO. It is often a part of the index.
    Unreadable,
    /// One file is removed while the member runs.
    Removed,
    /// The member is restarted without all of them. They are moved back for its next start.
    Moved,
}

/// What destroys data in a plan. Two kinds together could destroy all copies of a value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Damage {
    None,
    Values,
    Files,
    Checkpoints,
}

impl Plan {
    pub(super) fn add_value_faults(&mut self) {
        let stream = &mut self.stream("values");
        self.use_value_files(stream);
        self.hold_old_values();
        let members = self.cluster.members;
        let damage = match members {
            1 => Damage::None,
            _ => stream.pick(&[
                Damage::None,
                Damage::Values,
                Damage::Values,
                Damage::Files,
                Damage::Checkpoints,
            ]),
        };
        let victim = Target::Member(stream.between(1, members));
        let (isolations, damages) = (
            u64::from(members > 1),
            5 * u64::from(damage != Damage::None),
        );
        let weights = [stream.pick(&[0, 2, 4]), 2, 1, 1, isolations, damages];
        let gap_ms = stream.between(400, 2_500);
        self.scatter(stream, gap_ms, 30, |stream| {
            let (target, ms) = (target(stream, members), stream.magnitude(50, 4_000));
            match (stream.weighted(&weights), damage) {
                (0, _) => bad_reads(stream, target, ms),
                (1, _) => crash_at(stream, target, ms),
                (2, _) => Fault::FullDisk {
                    target,
                    room_bytes: stream.magnitude(1, 64 << 10) - 1,
                    copies: false,
                    for_ms: ms,
                },
                (3, _) => Fault::Defragment { target },
                (4, _) => Fault::Isolate {
                    target,
                    clients: false,
                    until_behind: true,
                    for_ms: 2 * ms,
                },
                (_, Damage::Files) => Fault::LoseValueFile {
                    target: victim,
                    down_ms: ms,
                },
                (_, Damage::Checkpoints) => Fault::BitRot {
                    target: victim,
                    down_ms: ms,
                },
                _ => Fault::RotValues {
                    target,
                    percent: stream.pick(&[5, 30, 100]),
                    down_ms: stream.pick(&[0, ms]),
                },
            }
        });
        let gap_ms = stream.magnitude(150, 2_000);
        self.scatter(stream, gap_ms, 0, |stream| Fault::Compact {
            keep: stream.magnitude(1, 50) - 1,
        });
        self.vary_lost_files();
    }

    /// Replaces most losses of a file by other harm.
    fn vary_lost_files(&mut self) {
        let stream = &mut self.stream("file-harm");
        for timed in &mut self.schedule.faults {
            if let Fault::LoseValueFile { target, down_ms } = timed.fault
                && stream.chance(75)
            {
                timed.fault = Fault::HarmValueFiles {
                    target,
                    how: stream.pick(&[FileHarm::Unreadable, FileHarm::Removed, FileHarm::Moved]),
                    for_ms: down_ms,
                };
            }
        }
    }

    /// Makes files and checkpoints frequent, and lets clients compare values.
    pub(super) fn use_value_files(&mut self, stream: &mut Stream) {
        let (knobs, workload) = (&mut self.knobs, &mut self.workload);
        knobs.value_threshold = stream.pick(&[0, 16]);
        knobs.value_file_bytes = stream.magnitude(1, 32 << 10) - 1;
        knobs.watch_recent_bytes = stream.magnitude(64, 4 << 10);
        knobs.snapshot_entries = stream.magnitude(10, 300);
        knobs.snapshot_keep_entries = stream.pick(&[0, knobs.snapshot_entries, 5_000]);
        let shortest = stream.magnitude(32, 1_024);
        workload.value_bytes = Span(shortest, 2 * shortest);
        workload.weights.compare_and_swap = stream.pick(&[2, 8, 16]);
        workload.large = None;
    }

    /// Gives some plans rarely written keys, so that old files keep a few live values and need cleaning.
    /// Gives others slow watchers, whose queued events need values that were already compacted.
    fn hold_old_values(&mut self) {
        let stream = &mut self.stream("old-values");
        let (knobs, workload) = (&mut self.knobs, &mut self.workload);
        if stream.chance(25) {
            (workload.keys, workload.hot_percent) = (60, 95);
            (workload.weights.delete, workload.weights.delete_range) = (0, 0);
            knobs.value_file_bytes = 16 * workload.value_bytes.max();
            knobs.snapshot_entries = knobs.snapshot_entries.max(40);
        } else if stream.chance(33) {
            (workload.watchers, workload.slow_watch_percent) = (4, 80);
            workload.window_bytes = 4 << 10;
            (knobs.watch_buffer_bytes, knobs.watch_buffer_responses) = (1 << 20, 128);
            knobs.snapshot_entries = knobs.snapshot_entries.min(30);
        }
    }
}

pub(super) fn bad_reads(stream: &mut Stream, target: Target, for_ms: u64) -> Fault {
    Fault::BadReads {
        target,
        delay_ms: stream.magnitude(1, 200) - 1,
        failures_percent: stream.pick(&[0, 10, 100]),
        for_ms,
    }
}

fn crash_at(stream: &mut Stream, target: Target, down_ms: u64) -> Fault {
    Fault::CrashAt(CrashAt {
        point: stream.pick(&CRASH_POINTS).into(),
        passages: stream.magnitude(1, 4) - 1,
        ..CrashAt::generate(stream, target, down_ms)
    })
}
