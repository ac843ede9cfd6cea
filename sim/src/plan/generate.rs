//! Generates plans from seeds. Each part of a plan has its own random stream, so that a change of
//! one part does not affect the others.

use super::{
    Cluster, Fault, Focus, Limits, MemberStep, Plan, Schedule, Sharing, Span, Stream, Surroundings,
    Target, Workload,
    lifecycle::MACHINES,
    mix::{self, ppm},
    series::{Outages, Restarts},
};

/// Time before the first fault, in which the members form a cluster, in milliseconds.
pub(super) const WARM_UP_MS: u64 = 1_500;

/// How long a correct cluster may take to recover after the last fault: this many milliseconds, and
/// at least this many election timeouts. This covers elections, connection backoff, a snapshot over
/// a slow link, and the expiry of leases.
pub(super) const QUIET_MS: u64 = 30_000;
const QUIET_ELECTIONS: u64 = 12;

/// Maximum election timeout, in milliseconds. It is longer on slow links and disks: at least this
/// many times the time for the slowest message and sync. Otherwise leaders would be replaced before
/// they can act.
const ELECTION_MS_MAX: u64 = 3_000;
const ELECTION_STEPS: u64 = 10;

impl Plan {
    /// Generates the plan of a seed (at most [`super::SEED_MAX`]).
    pub fn generate(seed: u64, focus: Focus) -> Self {
        let focus = match focus {
            Focus::Everything => Focus::of_default(&mut stream(seed, "focus")),
            focus => focus,
        };
        let host = match focus {
            Focus::Crossed => Focus::of_host(&mut stream(seed, "host")),
            _ => focus,
        };
        let mut plan = Self::of_focus(seed, host);
        if focus == Focus::Crossed {
            plan.borrow_faults();
        }
        // Generations have a workload of their own, and faults that last are judged while they do.
        if !plan.has_generations() && plan.lasting.is_none() {
            plan.add_calm();
        }
        if !host.row().is_steady && plan.is_light() {
            plan.lighten(host);
        }
        plan
    }

    /// Generates a plan with the ingredients of one focus, whose clients never rest.
    pub(super) fn of_focus(seed: u64, focus: Focus) -> Self {
        let mut plan = Self {
            seed,
            reaches: None,
            finds: None,
            by: None,
            cluster: cluster(&mut stream(seed, "cluster"), focus, has_volumes(seed)),
            surroundings: Surroundings::generate(&mut stream(seed, "surroundings")),
            knobs: Limits::generate(&mut stream(seed, "knobs")),
            workload: Workload::generate(&mut stream(seed, "workload")),
            auth: None,
            backups: None,
            programs: None,
            sharing: Sharing::default(),
            lasting: None,
            schedule: Schedule::default(),
        };
        for episode in focus.row().episodes {
            episode(&mut plan);
        }
        plan.schedule.faults.sort_by_key(|timed| timed.at_ms);
        plan.schedule.quiet_ms = QUIET_MS.max(QUIET_ELECTIONS * plan.cluster.election_ms);
        plan
    }

    /// Returns the random stream of a part of the plan.
    pub(super) fn stream(&self, part: &str) -> Stream {
        stream(self.seed, part)
    }

    /// Some plans have only restarts, or only outages of the leader. These situations would hardly
    /// occur among other faults.
    pub(super) fn add_everything(&mut self) {
        let restarts = Restarts::draw(self);
        let are_alone = restarts.are_alone;
        let outages = if are_alone { None } else { Outages::draw(self) };
        let is_deposed = outages.as_ref().is_some_and(|outages| outages.is_deposed);
        let lags = outages.is_some() && !is_deposed;
        self.add_mix();
        if are_alone || is_deposed {
            self.schedule.faults.clear();
        } else {
            self.add_disk_faults();
            self.add_suspensions();
            self.add_successions();
            self.add_minorities();
            self.add_connection_faults();
            self.add_misdirections(30);
        }
        if !is_deposed {
            restarts.add_to(self);
        }
        if let Some(outages) = outages {
            outages.add_to(self);
        }
        if !are_alone {
            self.add_auth(lags);
        }
        if !are_alone && !is_deposed {
            self.add_old_copy();
        }
        // A lost member would break off the requests that it must answer.
        if !are_alone {
            self.add_losses();
        }
    }

    /// The operator changes the members, while there are other faults.
    pub(super) fn add_member_changes(&mut self) {
        let stream = &mut self.stream("member-changes");
        let (founders, nodes) = (self.cluster.members, self.cluster.nodes());
        let mut next_spare = founders + 1;
        let gap_ms = stream.between(300, 3_000);
        let mut at_ms = WARM_UP_MS;
        loop {
            at_ms += stream.between(gap_ms / 2, gap_ms * 2);
            if at_ms >= self.schedule.run_ms {
                break;
            }
            let mut target = mix::target(stream, nodes);
            let change = match stream.weighted(&[4, 2, 3, 2]) {
                3 if next_spare <= nodes => {
                    let by = next_spare;
                    next_spare += 1;
                    let fault = Fault::ReplaceMember { target, by };
                    self.schedule.faults.push(fault.at(at_ms));
                    continue;
                }
                0 if next_spare <= nodes => {
                    target = Target::Member(next_spare);
                    next_spare += 1;
                    match stream.chance(30) {
                        true => MemberStep::AddLearner,
                        false => MemberStep::Add,
                    }
                }
                0 | 1 | 3 => MemberStep::Promote,
                _ => MemberStep::Remove,
            };
            let fault = Fault::ChangeMember { target, change };
            self.schedule.faults.push(fault.at(at_ms));
        }
    }

    pub(super) fn add_founding(&mut self) {
        match has_volumes(self.seed) {
            true => self.add_lost_volumes(),
            false => self.add_late_founders(),
        }
    }

    /// Two of five members start late, while one of the other three has lost its directory and
    /// reaches only the late ones. Together, these three are a majority with empty directories.
    fn add_late_founders(&mut self) {
        let stream = &mut self.stream("faults");
        let first = stream.between(0, 4);
        let member = |number: u64| (first + number) % 5 + 1;
        // After four election timeouts the cluster has a leader.
        let wiped_ms = WARM_UP_MS + 4 * self.cluster.election_ms + stream.between(0, 1_000);
        let down_ms = stream.magnitude(10, 500);
        let back_ms = wiped_ms + down_ms;
        // By then the member is refused.
        let split_ms = back_ms + 1_500 + stream.between(0, 1_000);
        let for_ms = stream.between(1_000, 4_000);
        let over_ms = split_ms + for_ms;
        let mut late = |number| {
            let target = Target::Member(member(number));
            let down_ms = stream.between(back_ms, split_ms + for_ms / 2);
            Fault::Crash { target, down_ms }.at(1)
        };
        let wipe = Fault::WipeDisk {
            target: Target::Member(member(0)),
            down_ms,
            for_ms: over_ms - back_ms,
        };
        let mut group = vec![member(1), member(2)];
        group.sort_unstable();
        let split = Fault::Split { group, for_ms };
        self.schedule.faults = vec![late(3), late(4), wipe.at(wiped_ms), split.at(split_ms)];
        self.schedule.run_ms = over_ms + stream.between(1_000, 5_000);
    }
}

fn stream(seed: u64, part: &str) -> Stream {
    Stream::new(seed, &format!("plan/{part}"))
}

/// Whether the plan of [`Focus::Founding`] is one with `--auto-join`.
fn has_volumes(seed: u64) -> bool {
    stream(seed, "auto-join").chance(60)
}

fn cluster(stream: &mut Stream, focus: Focus, has_volumes: bool) -> Cluster {
    let mut members = stream.pick(focus.row().members);
    let mut heartbeat_ms = stream.pick(&[20, 50, 100, 100, 200, 200, 500]);
    let link_min = stream.magnitude(50, 2_000);
    let mut link_us = Span(link_min, link_min * stream.pick(&[1, 3, 10]));
    let mut fsync_min = stream.magnitude(50, 1_000);
    let mut fsync_max = fsync_min * stream.pick(&[1, 4, 20]);
    let mut spares = 0;
    match focus {
        Focus::Crashes => fsync_max = 8_000,
        Focus::Founding if !has_volumes => members = 5,
        Focus::Lifecycle => spares = MACHINES - members,
        Focus::Lasting => spares = u64::from(members == 1 || stream.chance(20)),
        Focus::Members => spares = stream.between(1, (7 - members).min(4)),
        Focus::Sharing => {
            // Few entries are committed while a request is on its way, which `fairness` counts.
            (link_us, fsync_min, fsync_max) = (Span(100, 1_000), 3_000, 8_000);
            (heartbeat_ms, spares) = (heartbeat_ms.max(100), stream.between(0, 1));
        }
        _ => {}
    }
    let skewed = stream.chance(50);
    let rate = |_| if skewed { ppm(stream) } else { 0 };
    let clock_ppm = (0..members + spares).map(rate).collect();
    let drawn_ms = (heartbeat_ms * stream.between(5, 20)).min(ELECTION_MS_MAX);
    if focus == Focus::Everything && stream.chance(5) {
        // A round trip takes longer than the heartbeat interval, as between continents.
        (heartbeat_ms, link_us) = (20, Span(12_000, 16_000));
    }
    let step_ms = (link_us.max() + fsync_max).div_ceil(1_000);
    Cluster {
        members,
        spares,
        heartbeat_ms,
        election_ms: drawn_ms.max(ELECTION_STEPS * step_ms),
        clock_ppm,
        release: None,
        auto_join: false,
        link_us,
        fsync_us: Span(fsync_min, fsync_max),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use clap::ValueEnum as _;

    use crate::plan::{Fault, Focus, Plan};

    /// Default plans, without those of other focuses.
    fn plans(seeds: u64) -> impl Iterator<Item = Plan> {
        (0..seeds).map(|seed| Plan::of_focus(seed, Focus::Everything))
    }

    #[test]
    fn generated_plans_are_valid_and_repeatable() {
        for &focus in Focus::value_variants() {
            for seed in 0..500 {
                let plan = Plan::generate(seed, focus);
                assert_eq!(plan.check(), Ok(()), "seed {seed}");
                assert_eq!(plan, Plan::generate(seed, focus));
            }
        }
    }

    #[test]
    fn plans_cover_every_kind_of_fault_and_leave_some_out() {
        let mut plans_with: BTreeMap<&str, usize> = BTreeMap::new();
        for plan in plans(300) {
            let faults = plan.schedule.faults.iter();
            let kinds: BTreeSet<&str> = faults.map(|timed| timed.fault.kind()).collect();
            kinds
                .into_iter()
                .for_each(|kind| *plans_with.entry(kind).or_default() += 1);
        }
        assert_eq!(plans_with.len(), 35, "{plans_with:?}");
        for (kind, plans) in plans_with {
            assert!((30..270).contains(&plans), "{kind} in {plans} plans of 300");
        }
    }

    #[test]
    fn wall_clocks_jump_in_both_directions() {
        let faults = plans(300).flat_map(|plan| plan.schedule.faults);
        let jumps = faults.filter_map(|timed| match timed.fault {
            Fault::ClockJump { wall_ms, .. } => Some(wall_ms),
            _ => None,
        });
        let (back, ahead): (Vec<i64>, Vec<i64>) = jumps.partition(|wall_ms| *wall_ms < 0);
        assert!(back.len() > 100 && ahead.len() > 100);
    }
}
