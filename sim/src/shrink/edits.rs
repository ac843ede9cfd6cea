//! Edits that simplify a plan. Each edit makes the plan simpler in one way and leaves the rest
//! unchanged. Edits that save the most come first.

use std::{collections::BTreeSet, iter::successors};

use serde::Deserialize as _;
use serde_json::{Value, json};

use super::{members, tree};
use crate::plan::{Expectation, Fault, Limits, Plan, Span, TimedFault, last_over_ms};

/// Simplifies a plan. Leaves it unchanged if the edit is not applicable.
pub(super) type Edit = Box<dyn Fn(&mut Plan)>;

/// The edits to try on a plan, by kind. No edit undoes what another one has reduced, so shrinking
/// terminates.
pub(super) const EDITS: [fn(&Plan) -> Vec<Edit>; 11] = [
    earlier_end,
    fewer_expectations,
    without_users,
    fewer_kinds,
    fewer_faults,
    smaller_workload,
    fewer_members,
    shorter_gaps,
    shorter_faults,
    simpler_details,
    shorter_quiet,
];

/// Number of parts into which the duration of a run is divided, to find an earlier end.
const CUTS: u64 = 12;

/// Minimum duration to which faults are shortened, in milliseconds. Less would save almost nothing.
const SHORT_MS: u64 = 50;

/// Time that is left between two faults when a gap is shortened, in milliseconds.
const GAP_MS: u64 = 100;

/// Earliest time of the first fault, in milliseconds. The members have formed a cluster by then.
const FIRST_FAULT_MS: u64 = 1_500;

/// Times to recover, in milliseconds, that are sufficient for every correct cluster with a plan
/// from [`Plan::generate`], and the minimum in election timeouts. With less time, the plan would
/// still fail after the bug is fixed.
const QUIET_MS: [u64; 2] = [10_000, 20_000];
const QUIET_ELECTIONS: u64 = 5;

/// Longest pause between a client's operations to try, in microseconds.
const THINK_US_MAX: u64 = 100_000;

/// Fields of the workload that count clients or keys. Those that save the most come first.
const POPULATION: [&str; 5] = ["contenders", "lease_holders", "watchers", "clients", "keys"];

fn edit(edit: impl Fn(&mut Plan) + 'static) -> Edit {
    Box::new(edit)
}

/// Ends the run earlier. Everything before the new end stays the same, so this edit helps the most.
fn earlier_end(plan: &Plan) -> Vec<Edit> {
    let run_ms = plan.schedule.run_ms;
    let mut ends: BTreeSet<u64> = (1..CUTS).map(|cut| run_ms * cut / CUTS).collect();
    ends.insert(last_over_ms(&plan.schedule.faults));
    ends.remove(&0);
    let end_at = |end_ms| {
        edit(move |plan| {
            let schedule = &mut plan.schedule;
            schedule.faults.retain(|timed| timed.at_ms < end_ms);
            let over_ms = last_over_ms(&schedule.faults);
            schedule.run_ms = schedule.run_ms.min(end_ms.max(over_ms));
            let run_ms = schedule.run_ms;
            schedule.expect.retain_mut(|it| {
                it.until_ms = it.until_ms.min(run_ms);
                it.at_ms + it.within_ms < it.until_ms
            });
        })
    };
    ends.into_iter().map(end_at).collect()
}

/// Removes the period after the faults, or an expectation.
fn fewer_expectations(plan: &Plan) -> Vec<Edit> {
    let remove = |it: Expectation| edit(move |plan| plan.schedule.expect.retain(|own| *own != it));
    let expectations = plan.schedule.expect.clone().into_iter().map(remove);
    let calm = edit(|plan| plan.schedule.calm_ms = 0);
    [calm].into_iter().chain(expectations).collect()
}

/// An expectation holds only for the times and the members for which it was written.
fn unless_scenario(plan: &Plan, edits: impl IntoIterator<Item = Edit>) -> Vec<Edit> {
    let is_storm = plan.schedule.expect.is_empty();
    edits.into_iter().filter(|_| is_storm).collect()
}

/// Removes all users, and the operator's changes to them.
fn without_users(_: &Plan) -> Vec<Edit> {
    vec![edit(|plan| {
        plan.auth = None;
        let faults = &mut plan.schedule.faults;
        faults.retain(|timed| !matches!(timed.fault, Fault::ChangeAuth { .. }));
    })]
}

/// Keeps only one kind of fault, or removes one kind.
fn fewer_kinds(plan: &Plan) -> Vec<Edit> {
    let faults = plan.schedule.faults.iter();
    let kinds: BTreeSet<&'static str> = faults.map(|timed| timed.fault.kind()).collect();
    let alone = |&kind| retain(move |timed| timed.fault.kind() == kind);
    let without = |&kind| retain(move |timed| timed.fault.kind() != kind);
    let edits = kinds.iter().map(alone).chain(kinds.iter().map(without));
    edits.collect()
}

/// Removes all faults, all but the last few, or smaller and smaller groups down to single faults.
fn fewer_faults(plan: &Plan) -> Vec<Edit> {
    let faults = &plan.schedule.faults;
    let sizes = successors(Some(1), |size| Some(size * 2));
    let sizes: Vec<usize> = sizes.take_while(|size| *size < faults.len()).collect();
    let mut edits = vec![retain(|_| false)];
    for size in &sizes {
        let last = faults[faults.len() - size..].to_vec();
        edits.push(retain(move |timed| last.contains(timed)));
    }
    for chunk in sizes.iter().rev().flat_map(|size| faults.chunks(*size)) {
        let chunk = chunk.to_vec();
        edits.push(retain(move |timed| !chunk.contains(timed)));
    }
    edits
}

fn retain(keep: impl Fn(&TimedFault) -> bool + 'static) -> Edit {
    edit(move |plan| plan.schedule.faults.retain(&keep))
}

/// Reduces the number of clients of each sort, the weight of each operation, and the number of
/// keys: to zero, to one, by half, or by a few.
fn smaller_workload(plan: &Plan) -> Vec<Edit> {
    let mut counts = Vec::new();
    for (pointer, value) in tree::values(plan) {
        let name = pointer.strip_prefix("/workload/").unwrap_or("/");
        let name = name.strip_prefix("weights/").unwrap_or(name);
        // Durations, sizes and percentages are not numbers of things to leave out.
        let units = ["_ms", "_us", "_s", "_percent", "_bytes"];
        let counts_things = !name.contains('/') && !units.iter().any(|unit| name.ends_with(unit));
        if let (true, Some(count)) = (counts_things, value.as_u64()) {
            let rank = POPULATION.iter().position(|known| *known == name);
            counts.push((rank.unwrap_or(POPULATION.len()), pointer, count));
        }
    }
    counts.sort_by_key(|(rank, ..)| *rank);
    let edits = counts.into_iter().flat_map(|(_, pointer, count)| {
        let a_few_less = count.saturating_sub((count / 8).max(1));
        let less = [0, 1, count / 2, a_few_less].into_iter();
        let less = less.filter(move |less| *less < count);
        less.map(move |less| lower(pointer.clone(), less))
    });
    edits.collect()
}

/// Lowers a number, if it is still higher when the edit is applied.
fn lower(pointer: String, to: u64) -> Edit {
    edit(move |plan| {
        tree::change(plan, &pointer, |value| {
            if value.as_u64().is_some_and(|now| now > to) {
                *value = to.into();
            }
        });
    })
}

fn fewer_members(plan: &Plan) -> Vec<Edit> {
    let reduce = |members| {
        edit(move |plan| {
            if members < plan.cluster.members {
                members::reduce(plan, members);
            }
        })
    };
    // Faults of spare members name them by their numbers.
    let members = if plan.cluster.spares > 0 {
        1
    } else {
        plan.cluster.members
    };
    unless_scenario(plan, (1..members).map(reduce))
}

/// Shortens gaps between faults as far as possible, or by half of that, so that later faults and
/// the end of the run come earlier.
fn shorter_gaps(plan: &Plan) -> Vec<Edit> {
    let shorten = |at: usize, divisor: u64| {
        edit(move |plan| {
            let schedule = &mut plan.schedule;
            let before_ms = match at.checked_sub(1) {
                None => FIRST_FAULT_MS,
                Some(before) => schedule.faults[before].at_ms + GAP_MS,
            };
            let cut_ms = schedule.faults[at].at_ms.saturating_sub(before_ms) / divisor;
            for timed in &mut schedule.faults[at..] {
                timed.at_ms -= cut_ms;
            }
            schedule.run_ms -= cut_ms;
        })
    };
    let faults = 0..plan.schedule.faults.len();
    let edits = faults.flat_map(|at| [shorten(at, 1), shorten(at, 2)]);
    unless_scenario(plan, edits)
}

/// Shortens every duration of a fault to an eighth or to a half.
fn shorter_faults(plan: &Plan) -> Vec<Edit> {
    let mut edits = Vec::new();
    for (pointer, value) in tree::values(plan) {
        let lasts = pointer.ends_with("_ms") && !pointer.ends_with("/at_ms");
        let time = value
            .as_u64()
            .filter(|_| lasts && pointer.starts_with("/schedule/faults/"));
        let shorter = time.map_or([0; 2], |ms| [ms / 8, ms / 2]);
        for shorter in shorter.into_iter().filter(|ms| *ms >= SHORT_MS) {
            edits.push(lower(pointer.clone(), shorter));
        }
    }
    unless_scenario(plan, edits)
}

/// Uses the server's default limits, accurate clocks, no lost members, single numbers instead of
/// ranges, and probabilities of 0.
fn simpler_details(plan: &Plan) -> Vec<Edit> {
    let mut edits = vec![
        edit(|plan| plan.knobs = Limits::default()),
        edit(|plan| plan.cluster.clock_ppm.fill(0)),
        edit(|plan| plan.schedule.lost.clear()),
        edit(|plan| plan.sharing.priorities.clear()),
        edit(|plan| plan.sharing.flood_gap_ms = None),
    ];
    let defaults = json!(Limits::default());
    for (pointer, value) in tree::values(plan) {
        let name = pointer.rsplit('/').next().unwrap_or_default();
        let simpler = match (name, &value, Span::deserialize(&value)) {
            _ if pointer.starts_with("/knobs/") => vec![defaults[name].clone()],
            (_, Value::Number(_), _) if name.ends_with("_percent") => vec![json!(0)],
            (_, Value::Bool(_), _) => vec![json!(false)],
            ("group" | "order" | "clock_ppm" | "priorities", ..) => Vec::new(),
            // Longer pauses result in fewer operations.
            ("think_us", _, Ok(Span(min, max))) => {
                let pauses = [THINK_US_MAX, max].into_iter();
                let longer = pauses.filter(|pause| *pause > max || (min < max && *pause == max));
                longer.map(|pause| json!([pause, pause])).collect()
            }
            (_, _, Ok(Span(min, _))) => vec![json!([min, min])],
            _ => Vec::new(),
        };
        for simpler in simpler {
            let pointer = pointer.clone();
            edits.push(edit(move |plan| {
                tree::change(plan, &pointer, |value| *value = simpler.clone());
            }));
        }
    }
    edits
}

fn shorter_quiet(_: &Plan) -> Vec<Edit> {
    let shorten = |quiet_ms| {
        edit(move |plan| {
            let least_ms = QUIET_ELECTIONS * plan.cluster.election_ms;
            if least_ms <= quiet_ms && quiet_ms < plan.schedule.quiet_ms {
                plan.schedule.quiet_ms = quiet_ms;
            }
        })
    };
    QUIET_MS.map(shorten).into()
}
