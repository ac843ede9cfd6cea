//! Faults of single connections, which members see differently: one side waits while the other has
//! given up.

use super::{
    Fault, Plan, Side, Span, Stream, Target, TimedFault, Weights, generate::WARM_UP_MS, mix,
};

/// Time for a transfer of leadership, until the streams of the new leader are open, in milliseconds.
const HAND_OVER_MS: u64 = 400;

impl Plan {
    /// Scatters such faults among the others, in some plans.
    pub(super) fn add_connection_faults(&mut self) {
        let (stream, members) = (&mut self.stream("connections"), self.cluster.members);
        if members == 1 || !stream.chance(30) {
            return;
        }
        let gap_ms = stream.magnitude(200, 3_000);
        self.scatter(stream, gap_ms, 0, |stream| {
            let (caller, callee) = mix::link(stream, members);
            let side = stream.pick(&[Side::Caller, Side::Callee]);
            let for_ms = stream.magnitude(10, 3_000);
            match stream.between(0, 2) {
                0 => Fault::HoldConnection {
                    caller,
                    callee,
                    side,
                    for_ms,
                },
                1 => Fault::EndConnection {
                    caller,
                    callee,
                    side,
                    for_ms,
                },
                _ => Fault::RefusePeers {
                    target: callee,
                    for_ms,
                },
            }
        });
    }

    /// Leader after leader loses its followers without noticing it, while clients go from member to
    /// member. So it still gets answers and requests when it has a successor.
    pub(super) fn add_overlapping_failovers(&mut self) {
        let stream = &mut self.stream("overlapping-failovers");
        let (members, election_ms) = (self.cluster.members, stream.between(1_000, 2_000));
        (self.cluster.heartbeat_ms, self.cluster.election_ms) = (100, election_ms);
        let workload = &mut self.workload;
        (workload.clients, workload.think_us) = (stream.between(5, 10), Span(20_000, 120_000));
        (workload.switch_percent, workload.timeout_ms) = (stream.pick(&[30, 60]), 2_000);
        (workload.large, workload.greedy_gap_ms, workload.contenders) = (None, None, 0);
        workload.weights = Weights {
            put: 1,
            get: stream.between(1, 5),
            ..Weights::default()
        };
        self.schedule.run_ms = stream.between(15_000, 25_000);
        let first_ms = WARM_UP_MS + election_ms;
        self.repeat(stream, first_ms, Span(200, 800), |stream, at_ms| {
            desertion(stream, members, election_ms, at_ms)
        });
    }
}

/// Makes a member the leader. Then its followers' answers hang, their connections with it end, and its
/// port refuses them. Each of these faults is sometimes left out.
fn desertion(stream: &mut Stream, members: u64, election_ms: u64, at_ms: u64) -> Vec<TimedFault> {
    let number = stream.between(1, members);
    let leader = Target::Member(number);
    let held_ms = at_ms + HAND_OVER_MS;
    let ended_ms = held_ms + stream.between(20, 200);
    let for_ms = stream.between(election_ms / 4, election_ms);
    let mut faults = vec![
        Fault::RefusePeers {
            target: leader,
            for_ms,
        }
        .at(ended_ms),
    ];
    for follower in (1..=members).filter(|it| *it != number).map(Target::Member) {
        let hold = Fault::HoldConnection {
            caller: leader,
            callee: follower,
            side: Side::Caller,
            for_ms: ended_ms - held_ms + stream.between(for_ms / 3, for_ms * 2 / 3),
        };
        let end = |caller, callee, side| Fault::EndConnection {
            caller,
            callee,
            side,
            for_ms,
        };
        faults.extend([
            hold.at(held_ms),
            end(leader, follower, Side::Callee).at(ended_ms),
            end(follower, leader, Side::Caller).at(ended_ms),
        ]);
    }
    faults.retain(|_| stream.chance(95));
    faults.push(Fault::TransferLeader { to: leader }.at(at_ms));
    faults
}
