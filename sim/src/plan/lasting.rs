//! Plans whose faults stay for as long as clients work. The members have the default timings and limits.

use serde::{Deserialize, Serialize};

use super::{
    Duty, Fault, FileKind, Limits, MemberStep, Plan, Span, Stream, Target, generate::WARM_UP_MS,
};

/// When the faults begin, in milliseconds.
const ONSET_MS: Span = Span(4_000, 9_000);

/// Time to notice a stall, to hand over and to elect, and for a client to repeat its request.
const SERVE_MS: u64 = 25_000;

/// A steady load would need gigabytes to fill several checkpoints and value files, so they are this many times
/// smaller under it.
const STEADY_SCALE: u64 = 64;

/// The server's growth of the log between two checkpoints.
const CHECKPOINT_LOG_BYTES: u64 = 64 << 20;

/// A member's files may have this many times that size.
const DISK_CHECKPOINTS: u64 = 16;

/// They may also have the puts of this time, in which a leader notices that a follower holds its log back.
const NOTICE_MS: u64 = 1_000;

/// A member that lags needs at most this much: the whole of a burst, or the retained part of a steady load.
const BACKLOG_BYTES: u64 = 6_000_000;

/// Each member gets a client that requires a leader, and polls the health pages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lasting {
    /// The longest gap in the service of a member with [`Duty::NoGap`], in milliseconds.
    pub serve_ms: u64,
    /// How long a throttled link may need for a backlog, in milliseconds. A member is not stalled in this time.
    pub catch_up_ms: u64,
    /// Maximum size of the files of a member with a working disk, in bytes.
    pub disk_bytes: u64,
    /// The large puts.
    pub bulk: Bulk,
}

/// A client that overwrites a few keys with large values, and compacts them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bulk {
    /// The time of the run in which it works, in milliseconds.
    pub during_ms: Span,
    /// Maximum number of puts.
    pub puts: u64,
    /// Length of each value, in bytes.
    pub value_bytes: u64,
    /// Pause after each put, in milliseconds.
    pub gap_ms: u64,
    /// Number of keys. The history is compacted whenever all of them were written.
    #[serde(default = "Bulk::usual_keys")]
    pub keys: u64,
    /// Number of such clients. They share the keys.
    #[serde(default = "Bulk::usual_writers")]
    pub writers: u64,
    /// Whether the client deletes all keys with one request after its last put.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deletes: bool,
}

impl Bulk {
    /// A client that does nothing.
    pub(super) const NONE: Self = Self {
        during_ms: Span(0, 0),
        puts: 0,
        value_bytes: 0,
        gap_ms: 0,
        keys: 3,
        writers: 1,
        deletes: false,
    };

    fn usual_keys() -> u64 {
        Self::NONE.keys
    }

    fn usual_writers() -> u64 {
        Self::NONE.writers
    }
}

impl Plan {
    /// Gives the members the server's timings, and its limits with sizes that are `scale` times smaller. Leaves few
    /// and quiet clients.
    pub(super) fn use_production_settings(&mut self, scale: u64) {
        (self.cluster.heartbeat_ms, self.cluster.election_ms) = (100, 1_000);
        let workload = &mut self.workload;
        (workload.clients, workload.think_us) = (2, Span(400_000, 4_000_000));
        (
            workload.watchers,
            workload.lease_holders,
            workload.contenders,
        ) = (1, 0, 0);
        (
            workload.large,
            workload.greedy_gap_ms,
            workload.window_bytes,
        ) = (None, None, 2 << 20);
        let usual = Limits::default();
        self.knobs = Limits {
            checkpoint_log_bytes: Some(CHECKPOINT_LOG_BYTES / scale),
            // Segments are filled in advance, which would take most of a run.
            segment_bytes: usual.segment_bytes / STEADY_SCALE,
            log_queue_bytes: usual.log_queue_bytes / scale,
            value_file_bytes: usual.value_file_bytes / scale,
            ..usual
        };
    }

    /// Adds the clients and the bounds of [`Lasting`].
    pub(super) fn judge_while_faults_last(&mut self, bulk: Bulk, catch_up_ms: u64, scale: u64) {
        let unnoticed_puts = NOTICE_MS.checked_div(bulk.gap_ms).unwrap_or(bulk.puts);
        self.lasting = Some(Lasting {
            serve_ms: SERVE_MS,
            catch_up_ms,
            disk_bytes: DISK_CHECKPOINTS * CHECKPOINT_LOG_BYTES / scale
                + unnoticed_puts * bulk.value_bytes,
            bulk,
        });
    }

    pub(super) fn add_lasting(&mut self) {
        let stream = &mut self.stream("lasting");
        let (puts, value_bytes, gap_ms, for_ms, scale) = stream.pick(&[
            (60, 100_000, 0, 8_000, 1),
            (3, 1_400_000, 1_000, 8_000, 1),
            (150, 200_000, 50, 20_000, STEADY_SCALE),
            (60, 100_000, 200, 15_000, STEADY_SCALE),
        ]);
        self.use_production_settings(scale);
        let from_ms = stream.within(ONSET_MS);
        let during_ms = Span(from_ms, from_ms + for_ms);
        let kbit_per_s = stream
            .chance(50)
            .then(|| stream.pick(&[2_000, 4_000, 8_000, 20_000]));
        let catch_up_ms = kbit_per_s.map_or(0, |it| BACKLOG_BYTES * 8 / it);
        let bulk = Bulk {
            during_ms,
            puts,
            value_bytes,
            gap_ms,
            ..Bulk::NONE
        };
        self.judge_while_faults_last(bulk, catch_up_ms, scale);
        // A failure counts only if its request is the last one of a series that has lasted for the whole bound.
        self.schedule.run_ms = during_ms.max() + catch_up_ms + SERVE_MS + 4 * WARM_UP_MS;
        self.add_roles(stream);
        if let Some(kbit_per_s) = kbit_per_s {
            self.add_throttles(stream, kbit_per_s);
        }
        let (members, nodes) = (self.cluster.members, self.cluster.nodes());
        // Some plans leave only one voter without a fault.
        let victims: Vec<u64> = match stream.chance(15) {
            true => (2..=members).collect(),
            false => {
                let count = stream.between(kbit_per_s.is_none().into(), members.div_ceil(2));
                (0..count).map(|_| stream.between(1, nodes)).collect()
            }
        };
        for number in victims {
            self.add_lasting_fault(stream, number);
        }
        // A throttled link need not outrun the large puts.
        self.expect_majority(kbit_per_s.map_or(0, |_| during_ms.max() + catch_up_ms));
    }

    /// If a majority of the voters is sound and connected, those voters must serve that have a link to every possible leader.
    /// A disk that hangs or fills may have its effect long after its fault has begun, so only some plans have a healthy core.
    fn expect_majority(&mut self, from_ms: u64) {
        let (run_ms, members) = (self.schedule.run_ms, self.cluster.members);
        let (mut broken, mut cuts, mut is_prompt) = (Vec::new(), Vec::new(), true);
        for timed in self
            .schedule
            .faults
            .iter()
            .filter(|it| it.over_ms() == run_ms)
        {
            match timed.fault {
                Fault::Throttle { .. } => {}
                Fault::OneWay { .. } => cuts.push(timed.fault.named_members()),
                _ => broken.extend(timed.fault.named_members()),
            }
            is_prompt &= matches!(
                timed.fault,
                Fault::Crash { .. }
                    | Fault::StallFiles {
                        files: FileKind::Log,
                        ..
                    }
            );
        }
        let are_linked = |one: u64, other: u64| !cuts.contains(&vec![one, other]);
        let is_majority = |count: usize| 2 * count as u64 > members;
        let is_sound = |one: u64, group: &[u64]| {
            !broken.contains(&one) && group.iter().all(|it| are_linked(one, *it))
        };
        let mut groups = (0..1_u64 << members)
            .map(|bits| Vec::from_iter((1..=members).filter(|it| bits >> (it - 1) & 1 == 1)));
        if !groups
            .any(|group| is_majority(group.len()) && group.iter().all(|it| is_sound(*it, &group)))
        {
            return;
        }
        let can_lead =
            |one: &u64| is_majority((1..=members).filter(|it| are_linked(*one, *it)).count());
        let leaders = Vec::from_iter((1..=members).filter(can_lead));
        let others = (1..=self.cluster.nodes()).filter(|it| !is_sound(*it, &leaders));
        let others = Vec::from_iter(others.map(Target::Member));
        self.expect(
            Duty::NoGap
                .during(Span(from_ms, run_ms))
                .except(others.clone()),
        );
        if is_prompt {
            let core = Duty::Healthy.during(Span(ONSET_MS.max(), run_ms));
            self.expect(core.except(others).within(SERVE_MS - ONSET_MS.max()));
        }
    }

    /// Adds the serving learner, and priorities. A restart of the preferred member then causes a hand-over during the faults.
    fn add_roles(&mut self, stream: &mut Stream) {
        if self.cluster.spares > 0 {
            self.sharing.serving_learners = true;
            let (target, change) = (Target::Member(self.cluster.nodes()), MemberStep::AddLearner);
            self.schedule
                .faults
                .push(Fault::ChangeMember { target, change }.at(2 * WARM_UP_MS));
        }
        if stream.chance(40) {
            self.sharing.priorities = (0..self.cluster.members)
                .map(|_| stream.between(0, 3) as u32)
                .collect();
            let restart = Fault::Restart {
                target: Target::Leader,
                down_ms: 3_000,
            };
            self.schedule
                .faults
                .push(restart.at(stream.within(ONSET_MS)));
        } else if stream.chance(30) {
            let restart = Fault::Restart {
                target: Target::Follower,
                down_ms: 100,
            };
            self.schedule.faults.push(restart.at(2 * WARM_UP_MS));
        }
    }

    fn add_throttles(&mut self, stream: &mut Stream, kbit_per_s: u64) {
        let (nodes, at_ms) = (self.cluster.nodes(), ONSET_MS.min());
        let one = match self.cluster.spares {
            0 => stream.between(1, nodes),
            _ => nodes,
        };
        let for_ms = self.schedule.run_ms - at_ms;
        for target in stream
            .pick(&[one..=one, one..=one, 1..=nodes])
            .map(Target::Member)
        {
            self.schedule.faults.push(
                Fault::Throttle {
                    target,
                    kbit_per_s,
                    for_ms,
                }
                .at(at_ms),
            );
        }
    }

    fn add_lasting_fault(&mut self, stream: &mut Stream, number: u64) {
        let (nodes, at_ms) = (self.cluster.nodes(), stream.within(ONSET_MS));
        let for_ms = self.schedule.run_ms - at_ms;
        let target = Target::Member(number);
        let faults = match stream.weighted(&[2, 4, 2, 3]) {
            0 => vec![Fault::Crash {
                target,
                down_ms: for_ms,
            }],
            1 => {
                use FileKind::{Checkpoints, Log, Values};
                let files = stream.pick(&[Log, Log, Values, Values, Checkpoints]);
                vec![Fault::StallFiles {
                    target,
                    files,
                    for_ms,
                }]
            }
            2 => vec![Fault::FullDisk {
                target,
                room_bytes: stream.magnitude(1, 1 << 20),
                copies: false,
                for_ms,
            }],
            _ => {
                let other = Target::Member((number + stream.between(0, nodes - 2)) % nodes + 1);
                [(target, other), (other, target)]
                    .map(|(from, to)| Fault::OneWay { from, to, for_ms })
                    .into()
            }
        };
        self.schedule
            .faults
            .extend(faults.into_iter().map(|it| it.at(at_ms)));
    }
}
