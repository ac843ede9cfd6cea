//! Situations that occur again and again during a run.

use quorate_probe::Point;

use super::{
    CrashAt, Duty, Fault, Plan, Span, Stream, Target, TimedFault, generate::WARM_UP_MS,
    last_over_ms, mix,
};

/// Time to live of leases in plans with long suspensions, in seconds.
const TTL_S: Span = Span(1, 2);

/// Maximum duration of an outage of a deposed leader, in milliseconds. It ends as soon as another
/// member has purged entries that this one needs.
const DEPOSED_MS: u64 = 8_000;

/// Time for a transfer of leadership, in milliseconds.
const HAND_OVER_MS: u64 = 100;

/// Where a member loses its power while it catches up: around each step by which a snapshot
/// replaces a log.
const CRASH_POINTS: [Point; 9] = [
    Point::CheckpointWritten,
    Point::FileRenamed,
    Point::CheckpointPublished,
    Point::CheckpointPublished,
    Point::CheckpointPublished,
    Point::SnapshotContradictsLog,
    Point::LogTruncated,
    Point::SnapshotInstalled,
    Point::LogPurged,
];

/// One member that is out of touch for long, again and again, so that it needs entries that the
/// others have purged from their logs.
pub(super) struct Outages {
    stream: Stream,
    target: Target,
    is_paused: bool,
    /// Whether the member is the leader before each outage, and its clients stay with it. Then its
    /// log has entries that no other member has, and that the others' snapshot supersedes. Such
    /// plans have no other faults, which would prevent most of these situations.
    pub(super) is_deposed: bool,
}

impl Outages {
    /// Selects the member, and lowers the number of entries that logs keep, so that it needs a
    /// snapshot. Most plans have no such member.
    ///
    /// If it is the leader before, clients continue to write to it while it does not answer, as
    /// fast as others write to its successor, which soon has a snapshot.
    pub(super) fn draw(plan: &mut Plan) -> Option<Self> {
        let (mut stream, members) = (plan.stream("outages"), plan.cluster.members);
        let target = Target::Member(stream.between(1, members));
        let is_paused = stream.chance(30);
        if members == 1 || !stream.chance(45) {
            return None;
        }
        let is_deposed = members > 2 && stream.chance(60);
        let (knobs, workload) = (&mut plan.knobs, &mut plan.workload);
        if is_deposed {
            // Until the others have elected another leader, only the member's log grows.
            plan.cluster.election_ms = plan.cluster.election_ms.max(3_000);
            knobs.snapshot_entries = stream.magnitude(4, 10);
            knobs.snapshot_keep_entries = stream.between(0, 2);
            workload.clients = workload.clients.max(6);
            workload.think_us = Span(100_000, 250_000);
            workload.timeout_ms = stream.pick(&[20, 50]) + plan.cluster.write_us() / 1_000;
            workload.stay_percent = 98;
            workload.switch_percent = 0;
            workload.weights.put = 10;
        } else {
            knobs.snapshot_entries = stream.magnitude(10, 50);
            knobs.snapshot_keep_entries = stream.between(0, 5);
        }
        Some(Self {
            stream,
            target,
            is_paused,
            is_deposed,
        })
    }

    pub(super) fn add_to(mut self, plan: &mut Plan) {
        let target = self.target;
        let first_ms = WARM_UP_MS + self.stream.between(0, 2_500);
        plan.repeat(
            &mut self.stream,
            first_ms,
            Span(600, 2_500),
            |stream, at_ms| {
                if self.is_deposed {
                    return deposed(stream, target, at_ms);
                }
                let for_ms = stream.between(1_500, 6_000);
                let fault = match self.is_paused {
                    true => Fault::Pause { target, for_ms },
                    false => isolated(target, for_ms),
                };
                vec![fault.at(at_ms)]
            },
        );
    }
}

/// Makes the member the leader, and cuts it off from the other members, but not from clients, until
/// it needs a snapshot. It usually loses its power while it catches up.
fn deposed(stream: &mut Stream, target: Target, at_ms: u64) -> Vec<TimedFault> {
    let outage = Fault::Isolate {
        target,
        clients: false,
        until_behind: true,
        for_ms: DEPOSED_MS,
    };
    let hand_over = Fault::TransferLeader { to: target };
    let mut faults = vec![hand_over.at(at_ms), outage.at(at_ms + HAND_OVER_MS)];
    if stream.chance(90) {
        let crash = CrashAt {
            target,
            point: stream.pick(&CRASH_POINTS).into(),
            passages: 0,
            within_ms: DEPOSED_MS + 1_500,
            down_ms: stream.magnitude(1, 500),
        };
        // Wait for the crash from the start: most outages end early, and the member receives
        // nothing before.
        faults.push(Fault::CrashAt(crash).at(at_ms + 200));
    }
    faults
}

/// Members that are stopped gracefully and start again.
pub(super) struct Restarts {
    stream: Stream,
    /// Whether restarts replace all other faults, and never overlap. Members sometimes lose their
    /// power instead. In such plans every request must be answered.
    pub(super) are_alone: bool,
    /// Whether there are any restarts.
    happen: bool,
    /// Whether members are restarted in turn.
    in_turns: bool,
}

impl Restarts {
    /// Selects how members are restarted. Most plans have no restarts.
    pub(super) fn draw(plan: &Plan) -> Self {
        let mut stream = plan.stream("restarts");
        let in_turns = stream.chance(50);
        let kind = stream.weighted(&[20, 12, 68]);
        Self {
            stream,
            are_alone: kind == 1,
            happen: kind < 2,
            in_turns,
        }
    }

    pub(super) fn add_to(mut self, plan: &mut Plan) {
        if !self.happen {
            return;
        }
        let (mut calm_ms, mut crashes_percent) = (0, 0);
        if self.are_alone {
            // All members have caught up before the next one stops.
            calm_ms = 3 * plan.cluster.election_ms;
            crashes_percent = 25;
            // Some request is always in progress.
            plan.workload.timeout_ms = 15_000;
            plan.workload.clients = plan.workload.clients.max(6);
            plan.workload.think_us = Span(3_000, 15_000);
        }
        let members = plan.cluster.members;
        let (mut turns, mut hasty) = ((1..=members).cycle(), plan.stream("hasty-restarts"));
        let pause_ms = Span(calm_ms + 300, calm_ms + 3_000);
        let first_ms = WARM_UP_MS + self.stream.within(pause_ms);
        if self.are_alone && first_ms < plan.schedule.run_ms {
            plan.expect(Duty::Answers.during(Span(first_ms - 100, plan.schedule.run_ms)));
        }
        plan.repeat(&mut self.stream, first_ms, pause_ms, |stream, at_ms| {
            let target = match turns.next().filter(|_| self.in_turns) {
                Some(member) => Target::Member(member),
                None => mix::target(stream, members),
            };
            let down_ms = stream.magnitude(1, 2_000);
            let fault = match stream.chance(crashes_percent) {
                true => Fault::Crash { target, down_ms },
                false => Fault::Restart { target, down_ms },
            };
            let is_graceful = matches!(fault, Fault::Restart { .. });
            let mut faults = vec![fault.at(at_ms)];
            if is_graceful && matches!(target, Target::Member(_)) && hasty.chance(40) {
                // The member is stopped again, often before it is ready.
                let again_ms = at_ms + down_ms + hasty.between(110, 350);
                faults.push(Fault::Restart { target, down_ms: 1 }.at(again_ms));
            }
            faults
        });
    }
}

impl Plan {
    /// In some plans, virtual machines are suspended, so that their clocks stop. After each
    /// suspension the member is isolated from the others for a moment, as after a migration, so
    /// that a former leader does not learn of its successor at once.
    ///
    /// In some of these plans the suspensions are so long that short leases expire before the
    /// member resumes, and clients stay connected to it.
    pub(super) fn add_suspensions(&mut self) {
        let (stream, members) = (&mut self.stream("suspensions"), self.cluster.members);
        if !stream.chance(40) {
            return;
        }
        let are_long = members > 1 && stream.chance(60);
        if are_long {
            self.workload.stay_percent = 95;
            self.workload.lease_holders = self.workload.lease_holders.max(6);
            self.workload.lease_ttl_s = TTL_S;
        }
        let outlived_ms = outlives_leases_ms(self.cluster.election_ms);
        let first_ms = WARM_UP_MS + stream.between(0, 5_000);
        self.repeat(stream, first_ms, Span(500, 5_000), |stream, at_ms| {
            let (for_ms, isolated_ms) = match are_long {
                true => {
                    let for_ms = stream.between(outlived_ms, outlived_ms + 2_000);
                    (for_ms, stream.between(1_000, 2_500))
                }
                false => (stream.magnitude(300, 8_000), stream.between(100, 1_500)),
            };
            let target = match stream.chance(70) {
                true => Target::Leader,
                false => Target::Member(stream.between(1, members)),
            };
            vec![
                isolated(target, for_ms + isolated_ms).at(at_ms),
                Fault::Suspend { target, for_ms }.at(at_ms),
            ]
        });
        if members == 1 {
            let faults = &mut self.schedule.faults;
            faults.retain(|timed| !matches!(timed.fault, Fault::Isolate { .. }));
        }
    }

    /// In some plans, leaders are cut off from the other members until these have elected another
    /// one, again and again, while clients wait for answers. When such a leader is back, log
    /// entries that only it has are truncated, and the clients that proposed them must be informed.
    pub(super) fn add_successions(&mut self) {
        let (stream, election_ms) = (&mut self.stream("successions"), self.cluster.election_ms);
        if self.cluster.members < 3 || !stream.chance(20) {
            return;
        }
        // Longer than the timeout of members.
        self.workload.timeout_ms = self.workload.timeout_ms.max(8_000);
        let first_ms = WARM_UP_MS + stream.between(0, 4_000);
        self.repeat(stream, first_ms, Span(500, 4_000), |stream, at_ms| {
            // An election takes 150 to 200 percent of the election timeout.
            let for_ms = election_ms * stream.between(170, 300) / 100;
            vec![isolated(Target::Leader, for_ms).at(at_ms)]
        });
    }

    /// In some plans with five members, a leader is suspended until it has a successor. Afterwards it
    /// still has one follower, and neither of them knows that they are a minority.
    pub(super) fn add_minorities(&mut self) {
        let (stream, members) = (&mut self.stream("minorities"), self.cluster.members);
        if members < 5 || !stream.chance(40) {
            return;
        }
        let election_ms = self.cluster.election_ms;
        let first_ms = WARM_UP_MS + stream.between(0, 2_000);
        self.repeat(stream, first_ms, Span(500, 4_000), |stream, at_ms| {
            let leader = stream.between(1, members - 1);
            let target = Target::Member(leader);
            let for_ms = election_ms * stream.between(170, 300) / 100;
            let split = Fault::Split {
                group: vec![leader, leader + 1],
                for_ms: for_ms + election_ms,
            };
            vec![
                Fault::TransferLeader { to: target }.at(at_ms),
                split.at(at_ms + HAND_OVER_MS),
                Fault::Suspend { target, for_ms }.at(at_ms + HAND_OVER_MS),
            ]
        });
    }

    /// Adds situations from `at_ms` on, with pauses within `pause_ms` between them, until one would
    /// not be over when the clients stop. `next` returns the faults of a situation that begins at
    /// the given time.
    pub(super) fn repeat(
        &mut self,
        stream: &mut Stream,
        mut at_ms: u64,
        pause_ms: Span,
        mut next: impl FnMut(&mut Stream, u64) -> Vec<TimedFault>,
    ) {
        loop {
            let faults = next(stream, at_ms);
            let over_ms = last_over_ms(&faults);
            if over_ms > self.schedule.run_ms {
                return;
            }
            at_ms = over_ms + stream.within(pause_ms);
            self.schedule.faults.extend(faults);
        }
    }
}

fn isolated(target: Target, for_ms: u64) -> Fault {
    Fault::Isolate {
        target,
        clients: false,
        until_behind: false,
        for_ms,
    }
}

/// Returns how long a suspension must last for leases to expire: an election, one and a half times
/// the shortest lease, and the time until the expiry is noticed. Members grant no lease below one
/// and a half election timeouts.
fn outlives_leases_ms(election_ms: u64) -> u64 {
    let least_s = (election_ms * 3).div_ceil(2_000).max(TTL_S.max());
    election_ms * 3 / 2 + least_s * 1_500 + 1_500
}
