//! The world in which a cluster runs: distances, CPU limits, work that takes time, small disks and finite send buffers.
//! These are no faults. They only change the [`Pace`] that clients can expect.

use serde::{Deserialize, Serialize};

use super::{
    Bulk, Duty, Fault, Plan, Span, Stream, Target, Weights, generate::WARM_UP_MS, is_zero,
};

/// The period of a CPU limit, as in Kubernetes, in milliseconds.
pub const CPU_PERIOD_MS: u64 = 100;

/// When the faults of the focus begin, in milliseconds.
const ONSET_MS: Span = Span(22_000, 24_000);

/// When the first leader serves, even on the longest links, in milliseconds.
const FOUNDED_MS: u64 = 15_000;

/// What a request may take beyond its messages and syncs, in milliseconds: timers, pauses before retries, and the
/// requests of other clients.
const REQUEST_SLACK_MS: u64 = 1_000;

/// With the smallest queues, each entry of the other clients before a request needs a sync of its own.
const QUEUED_SYNCS: u64 = 40;

/// A dead leader is replaced within this many election timeouts, apart from the time of the messages and syncs.
const RETURN_ELECTIONS: u64 = 4;

/// Before it serves, a member finds its leader, catches up, reads, and publishes its client URLs.
const START_ROUND_TRIPS: u64 = 8;

/// How long the slowest watcher pauses between two responses, in milliseconds. It may do so twice in a row.
const NAP_MS: u64 = 4_000;

/// Properties of the members' machines. Distances are in [`Cluster::link_us`](super::Cluster::link_us).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Surroundings {
    /// How many bytes a connection takes before the other side has read them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub send_buffer_bytes: Option<u64>,
    /// The size of each member's disk. The backups that a member writes need room on it, too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_bytes: Option<u64>,
    /// For this many of each 100 milliseconds, a CPU limit stops the member that is the busiest at the time.
    #[serde(skip_serializing_if = "is_zero")]
    pub throttled_ms: u64,
    /// How long an expensive command takes for each key that it changes, in milliseconds.
    #[serde(skip_serializing_if = "is_zero")]
    pub key_ms: u64,
}

/// What a client can expect of a member that owes it service. All times are in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pace {
    /// The longest time for a request.
    pub request_ms: u64,
    /// The longest wait for an event, while the stream of its watch gets nothing else.
    pub event_ms: u64,
    /// The longest time without service after the death of a leader.
    pub return_ms: u64,
    /// The longest time for a keep-alive while links are throttled; 0 if a single put can take longer.
    pub renewal_ms: u64,
    /// The time for the messages with which a member that has started becomes ready.
    pub start_ms: u64,
    /// How long the most expensive command takes. The entries after it wait for that.
    pub work_ms: u64,
    /// Whether a CPU limit stops the busiest member.
    pub has_cpu_limit: bool,
}

impl Pace {
    /// The time after which a member reports that its entries make no progress: five election timeouts, but at least 5 s,
    /// by a slow clock, and the time until a monitor has noticed the report.
    pub fn stall_ms(self) -> u64 {
        (self.return_ms * 5 / RETURN_ELECTIONS).max(5_000) * 5 / 4 + 2_750
    }
}

impl Surroundings {
    pub(super) fn is_unused(&self) -> bool {
        *self == Self::default()
    }

    /// Draws the properties that suit every plan.
    pub(super) fn generate(stream: &mut Stream) -> Self {
        Self {
            send_buffer_bytes: stream.pick(&[None, Some(256 << 10), Some(1 << 20), Some(4 << 20)]),
            disk_bytes: stream.pick(&[None, Some(400_000_000), Some(600_000_000)]),
            ..Self::default()
        }
    }
}

impl Plan {
    /// Returns the bounds that follow from the links, disks, limits and clients of this plan.
    pub fn pace(&self) -> Pace {
        let (cluster, workload, around) = (&self.cluster, &self.workload, self.surroundings);
        let round_trip_ms = 2 * (cluster.link_us.max().div_ceil(1_000) + 1 + around.throttled_ms);
        let sync_ms = cluster.fsync_us.max().div_ceil(1_000) + around.throttled_ms;
        let bulk = self.lasting.map(|it| it.bulk);
        let large_bytes =
            (workload.large.map(|it| it.value_bytes.max())).or(bulk.map(|it| it.value_bytes));
        // A response may have each value twice. A sender waits for half of a window to be read.
        let bytes = 2 * (large_bytes.unwrap_or(0) + workload.keys * workload.value_bytes.max());
        let window_bytes =
            u64::from(workload.window_bytes).min(around.send_buffer_bytes.unwrap_or(u64::MAX));
        let round_trips = 6 + 2 * bytes / window_bytes.max(1);
        let work_ms = around.key_ms * bulk.map_or(0, |it| it.keys);
        let request_ms =
            REQUEST_SLACK_MS + round_trips * round_trip_ms + QUEUED_SYNCS * sync_ms + work_ms;
        Pace {
            request_ms,
            event_ms: request_ms + 2 * NAP_MS * workload.slow_watch_percent.min(1),
            return_ms: RETURN_ELECTIONS * cluster.election_ms + 4 * round_trip_ms + 10 * sync_ms,
            renewal_ms: match bulk.is_some_and(|it| it.writers > 1) {
                true => workload.lease_ttl_s.min() * 1_000 * 2 / 3,
                false => 0,
            },
            start_ms: START_ROUND_TRIPS * round_trip_ms,
            work_ms,
            has_cpu_limit: around.throttled_ms > 0,
        }
    }

    /// A cluster with the server's timings and limits in one difficult world, with a few faults that last.
    pub(super) fn add_surroundings(&mut self) {
        let stream = &mut self.stream("world");
        self.use_production_settings(1);
        let workload = &mut self.workload;
        (workload.value_bytes, workload.keys) = (Span(20, 200), workload.keys.min(20));
        (workload.timeout_ms, workload.window_bytes) = (20_000, 2 << 20);
        (workload.lease_holders, workload.lease_ttl_s) = (2, Span(5, 8));
        let at_ms = stream.within(ONSET_MS);
        self.schedule.run_ms = at_ms + 20_000;
        let mut bulk = Bulk::NONE;
        match stream.weighted(&[4, 1, 1, 1, 1, 3]) {
            0 => self.add_distance(stream, at_ms),
            1 => self.add_cpu_limit(stream),
            2 => bulk = self.add_long_work(stream, at_ms),
            3 => bulk = self.add_crowded_links(stream),
            4 => bulk = self.add_long_loss(stream),
            _ => bulk = self.add_lasting_loss(stream, at_ms),
        }
        self.judge_while_faults_last(bulk, 0, 1);
    }

    /// Round trips of up to 0.8 election timeouts by the fastest clock.
    fn add_distance(&mut self, stream: &mut Stream, at_ms: u64) {
        let fastest_ppm = self.cluster.clock_ppm.iter().copied().max().unwrap_or(0);
        let longest_us = stream.between(100_000, 400_000) * 1_000_000
            / (1_000_000 + fastest_ppm.max(0).unsigned_abs());
        self.cluster.link_us = Span(longest_us * stream.pick(&[8, 10]) / 10, longest_us);
        // Each keep-alive takes several round trips.
        self.workload.lease_ttl_s = Span(8, 12);
        let run_ms = self.schedule.run_ms;
        let (target, for_ms) = (Target::Leader, run_ms - at_ms);
        let fault = match stream.between(0, 3) {
            0 => return self.expect(Duty::Healthy.during(Span(FOUNDED_MS, run_ms))),
            1 => Fault::Pause { target, for_ms },
            _ => Fault::Crash {
                target,
                down_ms: for_ms,
            },
        };
        self.expect(Duty::Healthy.during(Span(FOUNDED_MS, at_ms)));
        self.lose_leader(Duty::Healthy, fault, at_ms);
    }

    /// Steady writes, whose syncs seem slow on the member that is throttled.
    fn add_cpu_limit(&mut self, stream: &mut Stream) {
        self.surroundings.throttled_ms = stream.between(75, 90);
        self.cluster.fsync_us = Span(14_000, 16_000);
        (self.workload.clients, self.workload.think_us) = (3, Span(20_000, 100_000));
        self.workload.weights = Weights {
            put: 4,
            get: 1,
            ..Weights::default()
        };
        // A leader may take its throttling for a slow disk at any time, and hand over.
        let later = Span(ONSET_MS.min(), self.schedule.run_ms);
        self.expect(Duty::NoGap.during(Span(0, self.schedule.run_ms)));
        self.expect(Duty::Service.during(later));
    }

    /// One delete takes longer than a member may be stalled, but less than its request timeout.
    fn add_long_work(&mut self, stream: &mut Stream, at_ms: u64) -> Bulk {
        const KEYS: u64 = 100;
        self.knobs.inline_command_keys = KEYS / 2;
        self.surroundings.key_ms = stream.between(5_600, 6_200) / KEYS;
        self.cluster.clock_ppm.fill(0);
        self.expect(Duty::Healthy.during(Span(at_ms / 2, self.schedule.run_ms)));
        Bulk {
            during_ms: Span(at_ms / 2, self.schedule.run_ms / 2),
            puts: KEYS,
            value_bytes: 20,
            keys: KEYS,
            deletes: true,
            ..Bulk::NONE
        }
    }

    /// The puts in flight would need several seconds on the links.
    fn add_crowded_links(&mut self, stream: &mut Stream) -> Bulk {
        let (kbit_per_s, from_ms) = (stream.pick(&[8_000, 12_000]), 3 * WARM_UP_MS);
        self.schedule.run_ms = 25_000;
        let for_ms = self.schedule.run_ms - from_ms;
        for target in (1..=self.cluster.members).map(Target::Member) {
            self.schedule.faults.push(
                Fault::Throttle {
                    target,
                    kbit_per_s,
                    for_ms,
                }
                .at(from_ms),
            );
        }
        let crowded = Span(from_ms + WARM_UP_MS, self.schedule.run_ms);
        self.expect(Duty::Renewals.during(crowded));
        self.expect(Duty::NoElection.during(crowded));
        Bulk {
            during_ms: Span(from_ms + WARM_UP_MS, 20_000),
            puts: 1_000,
            value_bytes: 200_000,
            writers: kbit_per_s / 400,
            ..Bulk::NONE
        }
    }

    /// A follower loses all packets for so long that the send buffer of its leader fills.
    fn add_long_loss(&mut self, stream: &mut Stream) -> Bulk {
        self.surroundings.send_buffer_bytes = Some(256 << 10);
        let (at_ms, for_ms) = (4 * WARM_UP_MS, stream.between(17_000, 28_000));
        let fault = Fault::Isolate {
            target: Target::Follower,
            clients: false,
            until_behind: false,
            for_ms,
        };
        self.schedule.faults.push(fault.at(at_ms));
        let (back_ms, recovery_ms) = (at_ms + for_ms, self.recovery_ms());
        self.schedule.run_ms = back_ms + recovery_ms + 5_000;
        let (all, last) = (
            Span(at_ms, self.schedule.run_ms),
            Span(back_ms, self.schedule.run_ms),
        );
        self.expect(Duty::Healthy.during(all).except([Target::Follower]));
        self.expect(Duty::Healthy.during(last).within(recovery_ms));
        Bulk {
            during_ms: Span(at_ms, at_ms + 2_000),
            puts: 20,
            value_bytes: 100_000,
            gap_ms: 50,
            ..Bulk::NONE
        }
    }

    /// A disk fills; or the leader dies while members cannot open connections.
    fn add_lasting_loss(&mut self, stream: &mut Stream, at_ms: u64) -> Bulk {
        let for_ms = self.schedule.run_ms - at_ms;
        if stream.chance(50) {
            self.surroundings.disk_bytes = Some(stream.between(200_000_000, 600_000_000));
            let target = stream.pick(&[Target::Leader, Target::Follower]);
            self.schedule.faults.push(
                Fault::FullDisk {
                    target,
                    room_bytes: 1,
                    copies: false,
                    for_ms,
                }
                .at(at_ms),
            );
            let others = Duty::Service
                .during(Span(at_ms, self.schedule.run_ms))
                .except([target]);
            self.expect(others.within(self.recovery_ms()));
            return Bulk {
                during_ms: Span(at_ms, at_ms + 5_000),
                puts: 20,
                value_bytes: 100_000,
                gap_ms: 50,
                ..Bulk::NONE
            };
        }
        let restart = Fault::Restart {
            target: Target::Follower,
            down_ms: stream.magnitude(10, 2_000),
        };
        let death = Fault::Crash {
            target: Target::Leader,
            down_ms: for_ms - 2_000,
        };
        let faults = &mut self.schedule.faults;
        faults.push(restart.at(4 * WARM_UP_MS));
        faults.push(Fault::NoNewConnections { for_ms }.at(at_ms));
        self.lose_leader(Duty::Service, death, at_ms + 2_000);
        Bulk::NONE
    }
}
