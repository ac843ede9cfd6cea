//! Plans without a budget: they may do more than a cluster must survive. It may then stop, but must not
//! be wrong, and the remedies in its errors must lead to a cluster that works.

use serde::{Deserialize, Serialize};

use super::{
    Cluster, Fault, Founder, Limits, Plan, Span, Step, Stream, Target, TimedFault, check::minority,
    fault::last_over_ms, generate::WARM_UP_MS, lifecycle::STABLE_MS, mix, values::bad_reads,
};

/// The part of a data directory that is damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Part {
    /// The last batch of the log.
    LastBatch,
    /// Any place in the log.
    Log,
    /// The newest checkpoint.
    Checkpoint,
    /// The copy of the vote.
    Vote,
    /// The identity.
    Identity,
    /// Most of the large values, in each of which a bit flips.
    Values,
}

/// How a file is damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Harm {
    /// A bit flips.
    Flip,
    /// A sector becomes zero.
    Zero,
    /// Reads of a sector fail with EIO, until it is written again.
    Unreadable,
}

/// Share of the plans in which all disks are slow from the start to the end, in percent.
const SLOW_PERCENT: u64 = 15;

/// Share of the others in which one member of three or more has a small disk, in percent.
const SMALL_DISK_PERCENT: u64 = 6;

/// Share of the others that also have the usual mix of faults, in percent.
const MIX_PERCENT: u64 = 25;

/// Share of those in which a member has a wrong running hash, in percent.
const FLIP_PERCENT: u64 = 15;

/// Shares of those with value files, with small disks, and with a step of the operator, in percent.
const VALUES_PERCENT: u64 = 20;
const SMALL_DISKS_PERCENT: u64 = 10;
const OPERATOR_PERCENT: u64 = 25;

/// How long a cluster with slow disks needs to form, in milliseconds.
const SLOW_WARM_UP_MS: u64 = 25_000;

impl Plan {
    /// Whether the plan may leave members that need an operator.
    pub fn needs_remedies(&self) -> bool {
        self.schedule.faults.iter().any(|timed| {
            matches!(
                timed.fault,
                Fault::Damage { .. } | Fault::SetBack { .. } | Fault::FlipHash { .. }
            )
        })
    }

    /// Whether the plan may destroy all copies of a value.
    pub fn may_lose_values(&self) -> bool {
        let mut faults = self.schedule.faults.iter();
        faults
            .any(|timed| matches!(timed.fault, Fault::Damage { part, .. } if part == Part::Values))
    }

    /// Adds up to three episodes, in each of which some members fail at about the same time.
    pub(super) fn add_anything(&mut self) {
        let stream = &mut self.stream("anything");
        if stream.chance(SLOW_PERCENT) {
            return self.add_slow_elections(stream);
        }
        let small = &mut self.stream("small-disk");
        if self.cluster.members >= 3 && small.chance(SMALL_DISK_PERCENT) {
            return self.add_small_disk(small);
        }
        if stream.chance(MIX_PERCENT) {
            self.add_mix();
            let faults = &mut self.schedule.faults;
            faults.retain(|timed| timed.fault.suits_procedures());
        }
        let (members, election_ms) = (self.cluster.members, self.cluster.election_ms);
        let (mut at_ms, sets_back) = (WARM_UP_MS + 2 * election_ms, stream.chance(30));
        let (has_values, operates) = (
            stream.chance(VALUES_PERCENT),
            stream.chance(OPERATOR_PERCENT),
        );
        at_ms += u64::from(operates) * STABLE_MS;
        let (first_ms, mut restarts) = (at_ms, self.stream("amnesia-restarts"));
        for _ in 0..stream.between(1, 3) {
            let episode = match sets_back && stream.chance(50) {
                true => amnesia(stream, &self.cluster, at_ms, restarts.chance(50)),
                false => episode(stream, &self.cluster, at_ms, sets_back),
            };
            at_ms = last_over_ms(&episode) + stream.between(500, 3_000);
            self.schedule.faults.extend(episode);
        }
        self.schedule.run_ms = self.schedule.run_ms.max(at_ms);
        if has_values {
            self.add_value_damage(stream, first_ms);
        }
        if stream.chance(SMALL_DISKS_PERCENT) {
            self.add_small_disks(stream);
        }
        if stream.chance(FLIP_PERCENT) {
            let target = Target::Member(stream.between(1, members));
            let flip = Fault::FlipHash { target }.at(stream.between(WARM_UP_MS, at_ms));
            self.schedule.faults.push(flip);
        }
        if operates {
            self.add_step(stream, Span(first_ms - election_ms, at_ms));
        }
        if self.needs_remedies() || operates {
            // The machines with which the operator adds and replaces members.
            self.cluster.spares = (minority(members) + u64::from(operates)).min(2);
            (self.cluster.clock_ppm).resize(self.cluster.nodes() as usize, 0);
            let faults = &mut self.schedule.faults;
            faults.retain(|timed| !matches!(timed.fault, Fault::Ring { .. }));
        } else {
            self.add_losses();
        }
    }

    /// Keeps most values in files. Some of the damage hits those, and some reads of them fail.
    fn add_value_damage(&mut self, stream: &mut Stream, at_ms: u64) {
        self.use_value_files(stream);
        for timed in &mut self.schedule.faults {
            if let Fault::Damage { part, how, .. } = &mut timed.fault
                && stream.chance(60)
            {
                (*part, *how) = (Part::Values, Harm::Flip);
            }
        }
        if stream.chance(30) {
            let target = mix::target(stream, self.cluster.members);
            let for_ms = stream.between(0, self.schedule.run_ms - at_ms);
            let reads = bad_reads(stream, target, for_ms);
            self.schedule.faults.push(reads.at(at_ms));
        }
    }

    /// One disk is too small, which must not stop the others. Later, another member may fail.
    fn add_small_disk(&mut self, stream: &mut Stream) {
        if stream.chance(50) {
            self.use_value_files(stream);
        }
        let (members, election_ms) = (self.cluster.members, self.cluster.election_ms);
        let (at_ms, for_ms) = (WARM_UP_MS + 3 * election_ms, stream.between(4_000, 10_000));
        let small = Fault::FullDisk {
            target: mix::target(stream, members),
            room_bytes: stream.magnitude(1, 256 << 10) - 1,
            copies: false,
            for_ms,
        };
        self.schedule.faults.push(small.at(at_ms));
        if stream.chance(50) {
            let (target, down_ms) = (mix::target(stream, members), for_ms / 3);
            let crash = Fault::Crash { target, down_ms };
            self.schedule.faults.push(crash.at(at_ms + for_ms / 2));
        }
        self.schedule.run_ms = at_ms + for_ms;
    }

    /// Gives each disk another size, until the operator extends them all after the last fault.
    fn add_small_disks(&mut self, stream: &mut Stream) {
        let faults = &mut self.schedule.faults;
        faults.retain(|timed| !matches!(timed.fault, Fault::FullDisk { .. }));
        for member in 1..=self.cluster.members {
            let small = Fault::FullDisk {
                target: Target::Member(member),
                room_bytes: stream.magnitude(16 << 10, 2 << 20),
                copies: false,
                for_ms: self.schedule.run_ms - WARM_UP_MS,
            };
            faults.push(small.at(WARM_UP_MS));
        }
    }

    /// The operator changes, forces or restores the cluster while its members fail.
    fn add_step(&mut self, stream: &mut Stream, when_ms: Span) {
        let (members, at_ms) = (self.cluster.members, stream.within(when_ms));
        let target = mix::target(stream, members);
        let step = match stream.between(0, 4) {
            0 => Step::Join {
                member: members + 1,
                replaces: false,
                closed_ms: 0,
            },
            1 => Step::Lose { target },
            2 => Step::Remove { target },
            3 => Step::Force {
                target,
                others_return: stream.chance(50),
                others_empty_ms: None,
            },
            _ => Step::Restore {
                from_backup: false,
                bumps: stream.chance(35),
                by_default: self.stream("defaults").chance(50),
                again: false,
                founders: vec![Founder::Restored; members as usize],
                leaves_others: false,
            },
        };
        let faults = &mut self.schedule.faults;
        faults.retain(|timed| timed.fault.suits_step(&step));
        faults.push(Fault::Operate { step }.at(at_ms));
    }

    /// With the default timing and limits, syncs take up to 400 ms, and leaders fail.
    fn add_slow_elections(&mut self, stream: &mut Stream) {
        let cluster = &mut self.cluster;
        let slowest_us = stream.between(200_000, 400_000);
        cluster.fsync_us = Span(stream.pick(&[slowest_us / 2, slowest_us]), slowest_us);
        (cluster.heartbeat_ms, cluster.election_ms) = (100, 1_000);
        (cluster.link_us, self.knobs) = (Span(100, 1_000), Limits::default());
        cluster.clock_ppm.fill(0);
        // Each MiB of a new segment takes a sync.
        self.knobs.segment_bytes = 1 << 20;
        (self.workload.large, self.workload.greedy_gap_ms) = (None, None);
        self.workload.timeout_ms = 10_000;
        let mut at_ms = SLOW_WARM_UP_MS;
        for _ in 0..stream.between(1, 2) {
            let (target, down_ms) = (Target::Leader, stream.magnitude(100, 5_000));
            let fault = match stream.between(0, 3) {
                0 => Fault::Restart { target, down_ms },
                1 => Fault::PowerFailure { down_ms },
                _ => Fault::Crash { target, down_ms },
            };
            self.schedule.faults.push(fault.at(at_ms));
            at_ms += down_ms + stream.between(5_000, 12_000);
        }
        self.schedule.run_ms = at_ms;
    }
}

/// Two or three members fail one after the other, so that the cluster commits entries without some of them.
/// They return in any order, with enough time in between for an election.
fn episode(
    stream: &mut Stream,
    cluster: &Cluster,
    mut at_ms: u64,
    sets_back: bool,
) -> Vec<TimedFault> {
    let (members, election_ms) = (cluster.members, cluster.election_ms);
    let (first, step) = (stream.between(0, members - 1), stream.pick(&[1, 4]));
    let begin_ms = at_ms;
    let count = stream.between(2, 3.max(minority(members) + 2));
    let fault = |nth: u64| {
        let target = Target::Member((first + nth * step.min(members - 1)) % members + 1);
        at_ms += stream.magnitude(20, 2 * election_ms);
        let down_ms = stream.between(election_ms / 2, 6 * election_ms);
        if !(sets_back && stream.chance(50)) {
            return failure(stream, target, down_ms).at(at_ms);
        }
        let age_ms = stream.between(0, at_ms - begin_ms) + stream.magnitude(20, WARM_UP_MS);
        let set_back = Fault::SetBack {
            target,
            age_ms,
            down_ms,
        };
        set_back.at(at_ms - age_ms)
    };
    (0..count).map(fault).collect()
}

/// All members fail at about the same time, and most of them are set back. Those that are not return last.
/// Sometimes the copies lack an election, so that a term is used twice. With `restarts`, the members that were set back
/// first write more than they have lost, and are restarted, so that only their checkpoints show the rollback.
fn amnesia(stream: &mut Stream, cluster: &Cluster, at_ms: u64, restarts: bool) -> Vec<TimedFault> {
    let (members, election_ms) = (cluster.members, cluster.election_ms);
    let (keeper, age_ms) = (stream.between(1, members), stream.magnitude(100, 3_000));
    let writing_ms = u64::from(restarts) * (5 * election_ms + 2 * age_ms);
    let mut faults = Vec::new();
    for member in 1..=members {
        let target = Target::Member(member);
        if member == keeper || stream.chance(15) {
            let down_ms = writing_ms + stream.between(2 * election_ms, 8 * election_ms);
            let fault = match stream.chance(50) {
                true => Fault::Restart { target, down_ms },
                false => Fault::Crash { target, down_ms },
            };
            faults.push(fault.at(at_ms + age_ms));
        } else {
            let set_back = Fault::SetBack {
                target,
                age_ms,
                down_ms: stream.between(election_ms / 2, 2 * election_ms),
            };
            faults.push(set_back.at(at_ms + stream.between(0, 50)));
            let restart = Fault::Restart {
                target,
                down_ms: 10,
            };
            faults.extend(restarts.then(|| restart.at(at_ms + age_ms + writing_ms)));
        }
    }
    if stream.chance(40) {
        let to = Target::Follower;
        faults.push(Fault::TransferLeader { to }.at(at_ms + age_ms / 2));
    }
    faults
}

fn failure(stream: &mut Stream, target: Target, down_ms: u64) -> Fault {
    let (power, for_ms) = (stream.chance(50), down_ms);
    let parts = [
        Part::LastBatch,
        Part::Log,
        Part::Checkpoint,
        Part::Vote,
        Part::Identity,
    ];
    match stream.weighted(&[8, 4, 2, 2, 1, 1]) {
        0 => Fault::Damage {
            target,
            part: parts[stream.weighted(&[8, 2, 2, 1, 1])],
            how: stream.pick(&[Harm::Flip, Harm::Flip, Harm::Zero, Harm::Unreadable]),
            power,
            down_ms,
        },
        1 => Fault::Crash { target, down_ms },
        2 => Fault::Restart { target, down_ms },
        3 => Fault::Isolate {
            target,
            clients: false,
            until_behind: false,
            for_ms,
        },
        4 => Fault::FailFsync {
            target,
            power,
            for_ms,
        },
        _ => Fault::FullDisk {
            target,
            room_bytes: stream.magnitude(1, 64 << 10) - 1,
            copies: false,
            for_ms,
        },
    }
}
