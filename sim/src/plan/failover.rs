//! Plans that show when a leader is replaced, and when it is not. Their faults come one after the other,
//! so that none excuses another. The other half of the focus is in [`connections`](super::connections).

use super::{Fault, Plan, Span, Stream, Target};

/// Time of the first fault, in milliseconds. Until then, the `elections` oracle accepts any election.
const SETTLED_MS: u64 = 15_500;

/// Time in which a leader connects again after it was refused, and in which a restarted member catches
/// up, in milliseconds.
const RECOVERY_MS: u64 = 3_500;

impl Plan {
    pub(super) fn add_failovers(&mut self) {
        if self.stream("overlap").chance(50) {
            return self.add_overlapping_failovers();
        }
        let stream = &mut self.stream("failover");
        self.cluster.heartbeat_ms = stream.pick(&[100, 200]);
        self.cluster.election_ms = stream.between(2_000, 3_000);
        // With a full queue, Raft handles only one request for each sync, and hands over later.
        self.knobs.log_queue_bytes = self.knobs.log_queue_bytes.max(1 << 20);
        // Few but steady writes: the runs are long, and only syncs show that a disk is slow.
        let workload = &mut self.workload;
        (workload.clients, workload.think_us) = (3, Span(50_000, 150_000));
        workload.weights.put = workload.weights.as_array().iter().sum::<u64>().max(1);
        (workload.large, workload.greedy_gap_ms) = (None, None);
        let members = self.cluster.members;
        let mut faults = Vec::new();
        for _ in 0..stream.between(1, 3) {
            faults.extend(harmless(stream, members));
        }
        for _ in 0..stream.between(1, 2) {
            faults.push((fatal(stream), RECOVERY_MS));
        }
        let mut at_ms = SETTLED_MS;
        for (fault, pause_ms) in faults {
            let next_ms = at_ms + fault.lasts_ms() + pause_ms;
            self.schedule.faults.push(fault.at(at_ms));
            at_ms = next_ms;
        }
        self.schedule.run_ms = at_ms;
    }
}

/// Returns faults that a leader must survive, each with the pause after it.
fn harmless(stream: &mut Stream, members: u64) -> Vec<(Fault, u64)> {
    let reset = |target, refused_ms| Fault::ForgeReset { target, refused_ms };
    let fault = match stream.weighted(&[2, 2, 1]) {
        0 => return vec![(reset(Target::Leader, 0), 700); 2],
        // If this member leads, it is refused by all, and that explains an election.
        1 if stream.chance(30) => reset(Target::Member(stream.between(1, members)), 500),
        1 => reset(Target::Follower, stream.magnitude(50, 4_000)),
        _ => Fault::SlowDisks {
            fsync_us: Span(60_000, stream.between(60_000, 120_000)),
            for_ms: 5_000,
        },
    };
    vec![(fault, RECOVERY_MS)]
}

/// Returns a fault after which another member must lead.
fn fatal(stream: &mut Stream) -> Fault {
    match stream.chance(60) {
        true => Fault::Kill {
            target: Target::Leader,
            down_ms: stream.between(300, 2_000),
            checked: true,
        },
        false => Fault::SlowLeader {
            fsync_us: Span(200_000, stream.pick(&[200_000, 400_000, 3_000_000])),
            for_ms: 10_000,
            checked: true,
        },
    }
}
