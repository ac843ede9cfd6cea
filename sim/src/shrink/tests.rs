//! Tests with predicates in place of the simulator. The result must contain what the predicate
//! requires, and nothing else.

use std::{collections::BTreeSet, convert::Infallible};

use super::{describe, fingerprint, members, shrink};
use crate::{
    fnv::fnv1a,
    plan::{Fault, Focus, Plan, Stream, Target},
};

/// Returns generated plans with few faults, so that shrinking takes little time.
fn plans(focus: Focus) -> impl Iterator<Item = Plan> {
    (0..).map(move |seed| {
        let mut plan = Plan::generate(seed, focus);
        plan.schedule.faults.truncate(20);
        plan
    })
}

/// Shrinks `plan` with the predicate `fails`, and checks that every candidate is valid and new.
fn shrink_by(mut plan: Plan, mut fails: impl FnMut(&Plan) -> bool) -> Plan {
    let mut judged = BTreeSet::from([(fingerprint(&plan), plan.seed)]);
    let shrunk = shrink(&mut plan, false, |plans| {
        assert!(!plans.is_empty());
        for (at, plan) in plans.iter().enumerate() {
            assert_eq!(plan.check(), Ok(()));
            let is_new = judged.insert((fingerprint(plan), plan.seed));
            assert!(is_new, "tried twice:\n{plan}");
            assert!(judged.len() < 20_000, "shrinking does not terminate");
            if fails(plan) {
                return Ok::<_, Infallible>(Some(at));
            }
        }
        Ok(None)
    });
    assert_eq!(shrunk, Ok(()));
    plan
}

fn kinds(plan: &Plan) -> Vec<&'static str> {
    let faults = plan.schedule.faults.iter();
    faults.map(|timed| timed.fault.kind()).collect()
}

/// Requirements of an invented bug: kinds of fault, possibly repeated, and minimum numbers.
#[derive(Debug)]
struct Needs {
    kinds: Vec<&'static str>,
    clients: u64,
    watchers: u64,
    members: u64,
}

impl Needs {
    /// Selects requirements that `plan` satisfies.
    fn draw(plan: &Plan, stream: &mut Stream) -> Self {
        let mut kinds = kinds(plan);
        while kinds.len() > 3 {
            kinds.remove(stream.between(0, kinds.len() as u64 - 1) as usize);
        }
        Self {
            kinds,
            clients: stream.between(0, plan.workload.clients),
            watchers: stream.between(0, plan.workload.watchers),
            members: stream.between(1, plan.cluster.members),
        }
    }

    fn are_met_by(&self, plan: &Plan) -> bool {
        let mut left = kinds(plan);
        let all = self.kinds.iter().all(|kind| {
            let found = left.iter().position(|other| other == kind);
            found.map(|at| left.remove(at)).is_some()
        });
        all && plan.workload.clients >= self.clients
            && plan.workload.watchers >= self.watchers
            && plan.cluster.members >= self.members
    }
}

#[test]
fn keeps_only_what_the_bug_needs() {
    for plan in plans(Focus::Everything).take(5) {
        let seed = plan.seed;
        let needs = Needs::draw(&plan, &mut Stream::new(seed, "test/needs"));
        let small = shrink_by(plan, |plan| needs.are_met_by(plan));
        assert!(needs.are_met_by(&small), "seed {seed}: {needs:?}\n{small}");
        let (workload, left) = (&small.workload, small.schedule.faults.len());
        assert_eq!(left, needs.kinds.len(), "seed {seed}: {needs:?}\n{small}");
        let clients = (workload.clients, workload.watchers, workload.lease_holders);
        assert_eq!(clients, (needs.clients, needs.watchers, 0), "seed {seed}");
        assert_eq!(workload.keys, 1);
        assert!(small.cluster.clock_ppm.iter().all(|ppm| *ppm == 0));
    }
}

#[test]
fn no_single_fault_can_be_removed_from_the_result() {
    // An arbitrary predicate in which the effect of a fault depends on the others.
    let whimsical = |plan: &Plan| {
        let kinds = kinds(plan).join(" ");
        plan.schedule.faults.len() > 2 && fnv1a(kinds.as_bytes()).is_multiple_of(3)
    };
    let plans = plans(Focus::Everything);
    for plan in plans.filter(whimsical).take(4) {
        let small = shrink_by(plan, whimsical);
        assert!(whimsical(&small));
        for at in 0..small.schedule.faults.len() {
            let mut smaller = small.clone();
            smaller.schedule.faults.remove(at);
            assert!(!whimsical(&smaller), "{at} of\n{small}");
        }
    }
}

#[test]
fn tries_other_seeds_if_a_bug_occurs_by_chance() {
    for plan in plans(Focus::Crashes).take(5) {
        let (seed, mut other_seeds) = (plan.seed, false);
        let small = shrink_by(plan, |small| {
            other_seeds |= small.seed != seed;
            let name = small.schedule.run_ms.to_string();
            let chance = Stream::new(small.seed, &name).chance(25);
            chance && kinds(small).contains(&"crash") && small.workload.clients > 0
        });
        assert!(other_seeds, "seed {seed}");
        assert!(small.schedule.faults.len() <= 4, "{small}");
    }
}

#[test]
fn plan_that_always_fails_is_reduced_to_nothing() {
    let plan = Plan::generate(5, Focus::Everything);
    let sizes = describe(&plan, &shrink_by(plan.clone(), |_| true));
    // The original sizes depend on the generator.
    for size in sizes.split(", ") {
        let (_, least) = size.split_once(" → ").expect("from one size to another");
        let expected = match size.split(' ').next() {
            Some("members" | "kinds" | "keys") => "1",
            Some("run") => "0.0 s",
            _ => "0",
        };
        assert_eq!(least, expected, "{size}");
    }
    assert!(sizes.contains("faults"), "{sizes}");
}

#[test]
fn stops_with_the_smallest_plan_when_the_time_is_up() {
    let plan = Plan::generate(3, Focus::Everything);
    for budget in [0, 1, 2, 5, 17] {
        let (mut batches, mut small) = (0, plan.clone());
        let fails = |plan: &Plan| kinds(plan).len() > 1;
        let shrunk = shrink(&mut small, false, |plans| {
            if batches == budget {
                return Err("time is up");
            }
            batches += 1;
            Ok(plans.iter().position(fails))
        });
        assert_eq!((shrunk, batches), (Err("time is up"), budget));
        assert!(fails(&small));
        assert_eq!(small == plan, budget == 0);
    }
}

#[test]
fn keeps_the_time_to_recover_if_the_cluster_exceeds_it() {
    let plan = Plan::generate(3, Focus::Everything);
    let quiet_ms = |keep_quiet| {
        let mut small = plan.clone();
        let shrunk = shrink(&mut small, keep_quiet, |_| Ok::<_, Infallible>(Some(0)));
        shrunk.map(|()| small.schedule.quiet_ms)
    };
    assert_eq!(quiet_ms(true), Ok(plan.schedule.quiet_ms));
    assert_eq!(quiet_ms(false), Ok(10_000));
}

#[test]
fn faults_of_removed_members_affect_the_remaining_ones() {
    for seed in 0..100 {
        let mut plan = Plan::generate(seed, Focus::Everything);
        if plan.cluster.spares > 0 || !plan.schedule.expect.is_empty() {
            // Such plans keep their members.
            continue;
        }
        // Damage needs other members, so the shrinker skips such reductions as invalid.
        plan.schedule.faults.retain(|timed| {
            !timed.fault.is_damage()
                && !matches!(
                    timed.fault,
                    Fault::DamageLog { .. } | Fault::RotValues { .. }
                )
        });
        for members in 1..plan.cluster.members {
            let mut reduced = plan.clone();
            members::reduce(&mut reduced, members);
            assert_eq!(reduced.check(), Ok(()), "seed {seed}\n{reduced}");
            for timed in &reduced.schedule.faults {
                match &timed.fault {
                    Fault::Split { group, .. } => {
                        assert!((1..members).contains(&(group.len() as u64)));
                    }
                    Fault::OneWay { from, to, .. } | Fault::Hold { from, to, .. } => {
                        assert_ne!(from, to);
                    }
                    _ => {}
                }
            }
        }
    }
    let mut plan = Plan::generate(1, Focus::Crashes);
    let crash = |member| {
        let target = Target::Member(member);
        Fault::Crash { target, down_ms: 5 }.at(1_500)
    };
    plan.schedule.faults = vec![crash(3)];
    members::reduce(&mut plan, 2);
    assert_eq!(plan.schedule.faults, [crash(1)]);
}

#[test]
fn describes_a_reduction_in_one_line() {
    let mut big = Plan::generate(1, Focus::Crashes);
    (big.schedule.run_ms, big.workload.clients) = (21_000, 5);
    let mut small = big.clone();
    (small.schedule.run_ms, small.workload.clients) = (4_040, 2);
    let line = "clients 5 → 2, run 21.0 s → 4.0 s";
    assert_eq!(describe(&big, &small), line);
    assert_eq!(describe(&big, &big), "details only");
}
