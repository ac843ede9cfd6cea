//! Scenarios that show when a leader is replaced, and when it is not. Their faults come one after the other. The other half
//! of the focus is in [`connections`](super::connections).

use super::{Duty, Fault, Plan, Span, Stream, Target, mix};

/// Time in which a leader connects again after it was refused, and in which a restarted member catches
/// up, in milliseconds.
const REJOIN_MS: u64 = 4_000;

/// How long a fault lasts after the others must have got over it, in milliseconds.
const JUDGED_MS: u64 = 5_000;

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
        // Even after a split vote, the first leader serves by then.
        self.schedule.run_ms = self.recovery_ms();
        for _ in 0..stream.between(1, 2) {
            self.add_harmless(stream);
        }
        match stream.weighted(&[3, 1, 1, 1]) {
            0 => self.add_fatal(stream),
            1 => self.add_slow_leader(stream),
            2 => self.add_rolling_restart(stream),
            _ => self.add_hand_overs(stream),
        }
    }

    /// Adds faults that the leader must survive. Most of them must not delay the other members either.
    fn add_harmless(&mut self, stream: &mut Stream) {
        let (at_ms, target) = (self.schedule.run_ms, Target::Follower);
        let for_ms = stream.between(1_000, 8_000);
        let reset = |target, refused_ms| Fault::ForgeReset { target, refused_ms };
        let one_way = |from, to| Fault::OneWay { from, to, for_ms };
        let (faults, is_unnoticed) = match stream.weighted(&[1, 2, 2, 1, 1, 1, 2]) {
            0 => (vec![reset(Target::Leader, 0)], false),
            1 => {
                let fsync_us = Span(60_000, stream.between(60_000, 120_000));
                (vec![Fault::SlowDisks { fsync_us, for_ms }], false)
            }
            2 => (vec![reset(target, for_ms / 2)], true),
            // A partial partition, in which the other members reach both ends.
            3 => (
                vec![
                    one_way(Target::Leader, target),
                    one_way(target, Target::Leader),
                ],
                true,
            ),
            4 => (vec![Fault::StallFsync { target, for_ms }], true),
            5 => (vec![mix::slow_fsync(stream, 0, target, for_ms)], true),
            _ => (vec![outage(stream, target, for_ms)], true),
        };
        // The follower may first have to give up a connection that hangs.
        self.schedule.run_ms += for_ms + 2 * REJOIN_MS;
        let during = Span(at_ms, self.schedule.run_ms);
        self.expect(Duty::NoElection.during(during));
        if is_unnoticed {
            self.expect(Duty::Service.during(during).except([target]));
        }
        (self.schedule.faults).extend(faults.into_iter().map(|it| it.at(at_ms)));
    }

    /// Adds a fault after which another member must lead.
    fn add_fatal(&mut self, stream: &mut Stream) {
        let (at_ms, target) = (self.schedule.run_ms, Target::Leader);
        let for_ms = self.pace().return_ms + JUDGED_MS;
        self.schedule.run_ms += for_ms;
        let fault = match stream.chance(40) {
            true => Fault::Kill {
                target,
                down_ms: for_ms,
                checked: true,
            },
            false => outage(stream, target, for_ms),
        };
        self.lose_leader(Duty::Service, fault, at_ms);
    }

    /// Stops each member in turn with SIGTERM. The others must serve all the time.
    fn add_rolling_restart(&mut self, stream: &mut Stream) {
        for target in (1..=self.cluster.members).map(Target::Member) {
            let (at_ms, down_ms) = (self.schedule.run_ms, stream.magnitude(1, 3_000));
            self.schedule.run_ms += down_ms + 2 * REJOIN_MS;
            let during = Span(at_ms, self.schedule.run_ms);
            self.expect(Duty::Service.during(during).except([target]));
            self.schedule
                .faults
                .push(Fault::Restart { target, down_ms }.at(at_ms));
        }
    }

    fn add_slow_leader(&mut self, stream: &mut Stream) {
        let fault = Fault::SlowLeader {
            fsync_us: Span(200_000, stream.pick(&[200_000, 400_000, 3_000_000])),
            for_ms: 10_000,
            checked: true,
        };
        let at_ms = self.schedule.run_ms;
        self.schedule.run_ms += fault.lasts_ms();
        self.schedule.faults.push(fault.at(at_ms));
    }

    /// The leader changes again and again, more often than leases last. They must still end.
    fn add_hand_overs(&mut self, stream: &mut Stream) {
        let workload = &mut self.workload;
        (workload.lease_holders, workload.lease_abandon_percent) = (3, 50);
        (workload.lease_ttl_s, workload.lease_revoke_percent) = (Span(5, 6), 0);
        let at_ms = self.schedule.run_ms;
        self.schedule.run_ms += 20_000;
        self.expect(Duty::Expiry.during(Span(at_ms, self.schedule.run_ms)));
        self.repeat(stream, at_ms, Span(1_500, 4_000), |_, at_ms| {
            let to = Target::Follower;
            vec![Fault::TransferLeader { to }.at(at_ms)]
        });
    }
}

/// Returns a fault during which the other members hear nothing from this one.
fn outage(stream: &mut Stream, target: Target, for_ms: u64) -> Fault {
    match stream.between(0, 3) {
        0 => Fault::Crash {
            target,
            down_ms: for_ms,
        },
        1 => Fault::Pause { target, for_ms },
        2 => Fault::Suspend { target, for_ms },
        _ => Fault::Isolate {
            target,
            clients: stream.chance(30),
            until_behind: false,
            for_ms,
        },
    }
}
