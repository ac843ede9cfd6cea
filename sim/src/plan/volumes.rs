//! Members that run with `--auto-join`, as in a StatefulSet: they found their cluster during faults, lose
//! their volumes, are copied, and get each other's addresses.

use super::{Fault, Plan, Stream, Target, generate::WARM_UP_MS, lifecycle::STABLE_MS, mix};

impl Plan {
    pub(super) fn add_lost_volumes(&mut self) {
        self.add_mix();
        let stream = &mut self.stream("volumes");
        let (members, percent) = (self.cluster.members, stream.pick(&[0, 20, 50]));
        self.cluster.auto_join = true;
        let faults = &mut self.schedule.faults;
        faults.retain(|timed| stream.chance(percent) && timed.fault.suits_procedures());
        // The founding takes a few round trips and syncs.
        let founding_ms = 200 + 10 * self.cluster.fsync_us.max() / 1_000;
        for _ in 0..stream.between(0, 4) {
            let crash = Fault::Crash {
                target: Target::Member(stream.between(1, members)),
                down_ms: stream.magnitude(1, 2_000),
            };
            faults.push(crash.at(stream.between(1, founding_ms)));
        }
        let mut at_ms = WARM_UP_MS + 4 * self.cluster.election_ms;
        for _ in 0..stream.between(1, 3) {
            let fault = lose_or_hide(stream, members);
            let lasts_ms = fault.lasts_ms();
            faults.push(fault.at(at_ms));
            at_ms += lasts_ms + stream.between(1_000, 2 * STABLE_MS);
        }
        self.schedule.run_ms = self.schedule.run_ms.max(at_ms);
        if stream.chance(50) {
            let copied_ms = stream.between(WARM_UP_MS, at_ms - 1);
            let for_ms = stream.between(1, self.schedule.run_ms - copied_ms);
            self.schedule
                .faults
                .push(Fault::RunCopies { for_ms }.at(copied_ms));
        }
        self.add_misdirections(50);
    }

    /// Adds outdated addresses to this share of the plans, in percent.
    pub(super) fn add_misdirections(&mut self, percent: u64) {
        let (stream, members) = (&mut self.stream("misdirections"), self.cluster.members);
        if members == 1 || !stream.chance(percent) {
            return;
        }
        let gap_ms = stream.between(2_000, 8_000);
        self.scatter(stream, gap_ms, 100, |stream| {
            let (target, to) = mix::link(stream, members);
            let for_ms = stream.magnitude(100, 5_000);
            Fault::Misdirect { target, to, for_ms }
        });
    }
}

fn lose_or_hide(stream: &mut Stream, members: u64) -> Fault {
    let target = mix::target(stream, members);
    match stream.chance(70) {
        true => Fault::LoseVolume {
            target,
            down_ms: stream.magnitude(10, 2_000),
        },
        false => Fault::HideVolumes {
            spared: target,
            for_ms: stream.between(1_000, 4_000),
        },
    }
}
