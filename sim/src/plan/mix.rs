//! A random mix of faults. Each plan has only some kinds, with very different weights: a plan with a
//! little of everything does nothing often enough.

use super::{
    AlarmName, CrashAt, Fault, Plan, Span, Stream, Target, check::minority, generate::WARM_UP_MS,
};

/// Maximum deviation of a clock from true time, in parts per million.
const CLOCK_PPM_MAX: i64 = 200_000;

/// Generates a fault of one kind. The arguments are the number of members, a target, and a
/// duration in milliseconds.
type Kind = fn(&mut Stream, u64, Target, u64) -> Fault;

/// Faults that are possible with a single member.
const ALONE: [Kind; 13] = [
    crash,
    |stream, _, target, down_ms| Fault::CrashAt(CrashAt::generate(stream, target, down_ms)),
    power_failure,
    |stream, _, target, _| {
        let ppm = ppm(stream);
        Fault::ClockRate { target, ppm }
    },
    |stream, _, target, _| {
        let wall_ms = signed(stream, 3_600_000);
        Fault::ClockJump { target, wall_ms }
    },
    |stream, _, target, _| {
        let by_ms = stream.magnitude(10, 10_000);
        Fault::ClockSkip { target, by_ms }
    },
    slow_fsync,
    |_, _, target, for_ms| Fault::Pause { target, for_ms },
    |stream, _, target, _| {
        let clients = stream.chance(50);
        Fault::Cut { target, clients }
    },
    |_, _, target, _| Fault::Defragment { target },
    |_, _, target, _| Fault::ChangeRoles { target },
    |stream, _, target, for_ms| Fault::Alarm {
        target,
        alarm: stream.pick(&[AlarmName::NoSpace, AlarmName::Corrupt]),
        for_ms,
    },
    |stream, _, _, _| {
        let keep = stream.magnitude(1, 200) - 1;
        Fault::Compact { keep }
    },
];

/// Faults that need several members.
const TOGETHER: [Kind; 8] = [
    |stream, _, target, for_ms| Fault::Isolate {
        target,
        clients: stream.chance(30),
        until_behind: false,
        for_ms,
    },
    |stream, members, _, for_ms| {
        // At least one member, but not all.
        let some = stream.between(1, (1 << members) - 2);
        let group = (1..=members).filter(|member| some & (1 << (member - 1)) != 0);
        let group = group.collect();
        Fault::Split { group, for_ms }
    },
    |stream, members, _, for_ms| {
        let mut order = Vec::new();
        for member in 1..=members {
            let at = stream.between(0, order.len() as u64) as usize;
            order.insert(at, member);
        }
        Fault::Ring { order, for_ms }
    },
    |stream, members, _, for_ms| {
        let (from, to) = link(stream, members);
        Fault::OneWay { from, to, for_ms }
    },
    |stream, members, _, for_ms| {
        let (from, to) = link(stream, members);
        Fault::Hold { from, to, for_ms }
    },
    |stream, members, _, for_ms| {
        let (from, to) = link(stream, members);
        Fault::Delay {
            from,
            to,
            delay_ms: stream.magnitude(5, 1_000),
            for_ms,
        }
    },
    |stream, _, target, for_ms| Fault::SlowLink {
        target,
        delay_ms: stream.magnitude(5, 300),
        for_ms,
    },
    |_, _, to, _| Fault::TransferLeader { to },
];

pub(super) fn crash(_: &mut Stream, _: u64, target: Target, down_ms: u64) -> Fault {
    Fault::Crash { target, down_ms }
}

fn power_failure(_: &mut Stream, _: u64, _: Target, down_ms: u64) -> Fault {
    Fault::PowerFailure { down_ms }
}

pub(super) fn slow_fsync(stream: &mut Stream, _: u64, target: Target, for_ms: u64) -> Fault {
    let least_us = stream.magnitude(1_000, 50_000);
    Fault::SlowFsync {
        target,
        fsync_us: Span(least_us, least_us * stream.between(1, 4)),
        for_ms,
    }
}

impl Plan {
    /// Selects how long clients work, and adds a random choice of faults until then.
    pub(super) fn add_mix(&mut self) {
        self.add_choice(self.is_light());
    }

    /// The same for a plan whose clients never rest.
    pub(super) fn add_long_mix(&mut self) {
        self.add_choice(false);
    }

    fn add_choice(&mut self, is_light: bool) {
        let stream = &mut self.stream("kinds");
        let together: &[Kind] = if self.cluster.nodes() > 1 {
            &TOGETHER
        } else {
            &[]
        };
        let weighted = ALONE.iter().chain(together).filter_map(|&kind| {
            let weight = 1 << stream.between(0, 4);
            stream.chance(55).then_some((kind, weight))
        });
        let kinds: Vec<_> = weighted.collect();
        self.add_weighted(&kinds, stream.pick(&[300, 1_000, 3_000, 8_000]), is_light);
    }

    pub(super) fn add_crashes(&mut self) {
        self.add_weighted(
            &[(crash, 6), (power_failure, 1), (slow_fsync, 1)],
            100,
            self.is_light(),
        );
    }

    fn add_weighted(&mut self, kinds: &[(Kind, u64)], longest_ms: u64, is_light: bool) {
        let (stream, members) = (&mut self.stream("faults"), self.cluster.nodes());
        let run_ms = if is_light {
            Span(6_000, 16_000)
        } else {
            Span(8_000, 30_000)
        };
        // Without a leader, little is tested.
        self.schedule.run_ms = stream.within(run_ms).max(5 * self.cluster.election_ms);
        let (kinds, weights): (Vec<Kind>, Vec<u64>) = kinds.iter().copied().unzip();
        let gap_ms = stream.magnitude(100, 1_500);
        if !kinds.is_empty() {
            self.scatter(stream, gap_ms, 70, |stream| {
                let ms = stream.magnitude(1, longest_ms);
                let target = target(stream, members);
                kinds[stream.weighted(&weights)](stream, members, target, ms)
            });
        }
    }

    /// Adds failing, slow, full and damaged disks to most plans.
    pub(super) fn add_disk_faults(&mut self) {
        let (stream, members) = (&mut self.stream("disk-faults"), self.cluster.members);
        let minority = minority(members);
        // The first of the members that may lose data. Further ones follow it, up to a minority.
        let first = stream.between(1, members);
        // The last two kinds destroy data that a majority must still have.
        let mut kinds: Vec<u64> = (0..if minority > 0 { 6 } else { 4 }).collect();
        kinds.retain(|_| stream.chance(60));
        if kinds.is_empty() || !stream.chance(80) {
            return;
        }
        let weights: Vec<u64> = kinds.iter().map(|_| 1 << stream.between(0, 4)).collect();
        let gap_ms = stream.between(500, 6_000);
        self.scatter(stream, gap_ms, 0, |stream| {
            let kind = kinds[stream.weighted(&weights)];
            let target = target(stream, members);
            let for_ms = stream.magnitude(50, 3_000);
            let damaged = |stream: &mut Stream| {
                let next = stream.between(0, minority - 1);
                Target::Member((first - 1 + next) % members + 1)
            };
            match kind {
                0 => Fault::FailFsync {
                    target,
                    power: stream.chance(50),
                    for_ms,
                },
                1 => Fault::FailWrite {
                    target,
                    power: stream.chance(50),
                    for_ms,
                },
                2 => Fault::StallFsync {
                    target,
                    for_ms: stream.magnitude(200, 8_000),
                },
                3 => Fault::FullDisk {
                    target,
                    // Up to a few small segments.
                    room_bytes: stream.magnitude(1, 64 << 10) - 1,
                    copies: stream.chance(50),
                    for_ms,
                },
                4 => Fault::BitRot {
                    target: damaged(stream),
                    down_ms: for_ms,
                },
                _ => Fault::WipeDisk {
                    target: damaged(stream),
                    down_ms: for_ms,
                    for_ms: stream.between(100, 2_000),
                },
            }
        });
    }

    /// Adds faults that are over when the clients stop, with random times of about `gap_ms` between
    /// their starts. In `apart_percent` of the cases, the next one begins only after the previous
    /// one is over.
    pub(super) fn scatter(
        &mut self,
        stream: &mut Stream,
        gap_ms: u64,
        apart_percent: u64,
        mut next: impl FnMut(&mut Stream) -> Fault,
    ) {
        let (mut at_ms, run_ms) = (WARM_UP_MS, self.schedule.run_ms);
        loop {
            at_ms += stream.between(gap_ms / 2, gap_ms * 2);
            let timed = next(stream).at(at_ms);
            if at_ms >= run_ms {
                return;
            }
            if timed.over_ms() <= run_ms {
                if apart_percent > 0 && stream.chance(apart_percent) {
                    at_ms = timed.over_ms();
                }
                self.schedule.faults.push(timed);
            }
        }
    }
}

pub(super) fn target(stream: &mut Stream, members: u64) -> Target {
    match stream.weighted(&[4, 2, 4]) {
        0 => Target::Leader,
        1 => Target::Follower,
        _ => Target::Member(stream.between(1, members)),
    }
}

/// Returns the two ends of a link, which are never the same member.
pub(super) fn link(stream: &mut Stream, members: u64) -> (Target, Target) {
    let from = stream.between(1, members);
    let to = (from + stream.between(0, members - 2)) % members + 1;
    stream.pick(&[
        (Target::Leader, Target::Follower),
        (Target::Follower, Target::Leader),
        (Target::Member(from), Target::Member(to)),
    ])
}

/// Returns a clock rate. Half of the time it is one of the two extremes.
pub(super) fn ppm(stream: &mut Stream) -> i64 {
    match stream.chance(50) {
        true => stream.pick(&[-CLOCK_PPM_MAX, CLOCK_PPM_MAX]),
        false => signed(stream, CLOCK_PPM_MAX),
    }
}

/// Returns a number from `-max` to `max`.
pub(super) fn signed(stream: &mut Stream, max: i64) -> i64 {
    stream.between(0, 2 * max.unsigned_abs()).cast_signed() - max
}
