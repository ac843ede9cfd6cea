//! An operator who raises `--generation` and rolls it back, as with Helm, while members crash between the steps.

use quorate_probe::Point;

use super::{
    CrashAt, Fault, Plan, Stream, Target, generate::WARM_UP_MS, last_over_ms, mix,
    scenario::no_clients,
};

/// How long a restore takes without faults, at most, in milliseconds. Later rollbacks are past the point of no return.
const RESTORE_MS: u64 = 600;

/// The kinds of fault that a plan with generations can have. The others expect one data directory on each disk.
const KINDS: [&str; 7] = [
    "set-generation",
    "crash",
    "crash-at",
    "power-failure",
    "slow-fsync",
    "isolate",
    "one-way",
];

/// The number of a generation and its survivor.
type Flag = (u32, Option<u64>);

impl Plan {
    /// Whether the members run with `--generation`.
    pub fn has_generations(&self) -> bool {
        let mut faults = self.schedule.faults.iter();
        faults.any(|timed| matches!(timed.fault, Fault::SetGeneration { .. }))
    }

    pub(super) fn wrong_generations(&self) -> Option<&'static str> {
        let faults = || self.schedule.faults.iter().map(|timed| &timed.fault);
        let is_invalid = |fault: &Fault| match *fault {
            Fault::SetGeneration {
                number, survivor, ..
            } => !(1..1_000).contains(&number) || number == 1 && survivor.is_some(),
            _ => false,
        };
        let has_others = self.auth.is_some()
            || self.backups.is_some()
            || self.programs.is_some()
            || self.lasting.is_some()
            || !self.sharing.is_unused();
        if !self.has_generations() {
            None
        } else if !self.cluster.auto_join || self.workload != no_clients() || has_others {
            Some(
                "set-generation needs cluster.auto_join, the workload of its focus, and no optional section",
            )
        } else if faults().any(|fault| !KINDS.contains(&fault.kind())) {
            Some(
                "set-generation can be combined only with crashes, slow-fsync, isolate and one-way",
            )
        } else if faults().any(is_invalid) {
            Some("set-generation needs a number within 1..999, and generation 1 has no survivor")
        } else {
            None
        }
    }

    pub(super) fn add_generations(&mut self) {
        let stream = &mut self.stream("generations");
        self.cluster.auto_join = true;
        self.workload = no_clients();
        let members = self.cluster.members;
        // A survivor needs data, so the founding is not disturbed.
        let founded_ms = WARM_UP_MS + 2 * self.cluster.election_ms;
        let (mut at_ms, mut earlier) = (founded_ms, (1, None));
        let mut survivor = stream.between(1, members);
        for number in 2..=stream.pick(&[2, 2, 3]) {
            let flag = (number, stream.chance(70).then_some(survivor));
            // Only the member that restores is sure to have the newest data, which the next survivor needs.
            survivor = flag.1.unwrap_or(1);
            for attempts_left in (0..stream.between(1, 3)).rev() {
                let begin_ms = at_ms;
                at_ms = self.roll(stream, flag, at_ms, 85);
                self.add_crashes_at_steps(stream, survivor, (begin_ms, at_ms));
                at_ms += match stream.chance(50) {
                    true => stream.between(1, RESTORE_MS),
                    false => stream.between(RESTORE_MS, 5_000),
                };
                if attempts_left > 0 || stream.chance(40) {
                    at_ms = self.roll(stream, earlier, at_ms, 60) + stream.between(1, 4_000);
                }
            }
            earlier = flag;
        }
        self.schedule.run_ms = at_ms.max(last_over_ms(&self.schedule.faults));
        if stream.chance(75) {
            let gap_ms = stream.magnitude(200, 3_000);
            self.scatter(stream, gap_ms, 50, |stream| other_fault(stream, members));
        }
        let faults = &mut self.schedule.faults;
        faults.retain(|timed| timed.at_ms >= founded_ms);
    }

    /// Gives the members a flag, one after the other: all of them in `all_percent` of the cases. Returns the time at which the
    /// last one starts.
    fn roll(&mut self, stream: &mut Stream, flag: Flag, mut at_ms: u64, all_percent: u64) -> u64 {
        let members = self.cluster.members;
        let count = match stream.chance(all_percent) {
            true => members,
            false => stream.between(1, members - 1),
        };
        let (first, gap_ms) = (stream.between(1, members), stream.pick(&[1, 100, 1_000]));
        let mut over_ms = at_ms;
        for member in first..first + count {
            let fault = Fault::SetGeneration {
                target: Target::Member(member % members + 1),
                number: flag.0,
                survivor: flag.1,
                down_ms: stream.magnitude(1, 300),
            };
            over_ms = over_ms.max(at_ms + fault.lasts_ms());
            self.schedule.faults.push(fault.at(at_ms));
            at_ms += stream.between(1, gap_ms);
        }
        over_ms
    }

    /// Adds power failures for a restore whose flags are set between these times.
    fn add_crashes_at_steps(
        &mut self,
        stream: &mut Stream,
        restorer: u64,
        (from_ms, to_ms): (u64, u64),
    ) {
        for _ in 0..stream.between(0, 3) {
            let any = stream.between(1, self.cluster.members);
            let (member, point, passages_max) = stream.pick(&[
                (restorer, Point::GenerationRestored, 0),
                (restorer, Point::GenerationRecorded, 0),
                (restorer, Point::GenerationPublished, 0),
                (any, Point::GenerationRecorded, 0),
                // These interrupt the restore itself, the first start, and the joins.
                (any, Point::FileRenamed, 8),
                (restorer, Point::EntryApplied, 8),
            ]);
            let at_ms = if passages_max > 0 { to_ms } else { from_ms };
            let crash = CrashAt {
                target: Target::Member(member),
                point: point.into(),
                passages: stream.between(0, passages_max),
                within_ms: to_ms - at_ms + 4 * RESTORE_MS,
                down_ms: stream.magnitude(10, 4_000),
            };
            self.schedule.faults.push(Fault::CrashAt(crash).at(at_ms));
        }
    }
}

fn other_fault(stream: &mut Stream, members: u64) -> Fault {
    let (target, ms) = (mix::target(stream, members), stream.magnitude(10, 4_000));
    match stream.weighted(&[4, 2, 2, 2, 1]) {
        0 => mix::crash(stream, members, target, ms),
        1 => Fault::PowerFailure { down_ms: ms },
        2 => mix::slow_fsync(stream, members, target, ms),
        3 => Fault::Isolate {
            target,
            clients: false,
            until_behind: false,
            for_ms: ms,
        },
        _ => {
            let ((from, to), for_ms) = (mix::link(stream, members), ms);
            Fault::OneWay { from, to, for_ms }
        }
    }
}
