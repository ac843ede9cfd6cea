//! Reduces a failing plan to a smaller one that fails in the same way.
//!
//! [`shrink`] does not use the simulator: it proposes candidates, and the caller determines which
//! of them fail. An edit is kept if the simpler plan still fails. All edits ([`edits`]) are
//! repeated until none of them helps.
//!
//! The caller may run the candidates of a batch in parallel. This does not affect the result: the
//! first candidate in the batch that fails is kept, not the first that finishes.

mod edits;
mod members;
mod tree;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use crate::{
    fnv::fnv1a,
    plan::{Plan, SEED_MAX},
};
use edits::{EDITS, Edit};

/// Maximum number of candidates in a batch: enough for many cores, but few to write in vain.
const BATCH: usize = 32;

/// Number of other seeds to try with each edit, by round. An edit shifts the time of everything
/// after it, so a bug that depends on a coincidence may not occur any more. With another seed it
/// may occur again.
const OTHER_SEEDS: [u64; 3] = [0, 3, 8];

/// Makes `plan`, which fails, as small as possible. With `keep_quiet`, the time to recover stays
/// the same.
///
/// `first_failing` returns the position of the first candidate that still fails. Each candidate is
/// a valid plan that was not tried before. Those in a batch are sorted by preference.
///
/// # Errors
/// `first_failing` has returned an error, for example because the time is up. `plan` is the
/// smallest failing plan that was found until then.
pub fn shrink<E>(
    plan: &mut Plan,
    keep_quiet: bool,
    first_failing: impl FnMut(&[Plan]) -> Result<Option<usize>, E>,
) -> Result<(), E> {
    let mut shrinker = Shrinker {
        tried: BTreeSet::from([(fingerprint(plan), plan.seed)]),
        best: plan,
        keep_quiet,
        first_failing,
    };
    let mut round = 0;
    while let Some(&other_seeds) = OTHER_SEEDS.get(round) {
        let mut smaller = false;
        for edits in EDITS {
            while shrinker.sweep(&edits(shrinker.best), other_seeds)? {
                smaller = true;
            }
        }
        // Start again without other seeds after each success, which is faster.
        round = if smaller { 0 } else { round + 1 };
    }
    Ok(())
}

struct Shrinker<'a, F> {
    /// The smallest plan that is known to fail.
    best: &'a mut Plan,
    /// Fingerprints and seeds of all plans that were tried.
    tried: BTreeSet<(u64, u64)>,
    keep_quiet: bool,
    first_failing: F,
}

impl<E, F: FnMut(&[Plan]) -> Result<Option<usize>, E>> Shrinker<'_, F> {
    /// Tries `edits` in order, each on the result of the previous ones. Returns whether any has
    /// helped.
    fn sweep(&mut self, edits: &[Edit], other_seeds: u64) -> Result<bool, E> {
        let (mut next, mut smaller) = (0, false);
        while next < edits.len() {
            // Candidates, with their elements of `tried` and the positions of the edits after them.
            let (mut plans, mut marks) = (Vec::new(), Vec::new());
            while next < edits.len() && plans.len() < BATCH {
                let mut plan = self.best.clone();
                edits[next](&mut plan);
                next += 1;
                if !self.is_useful(&plan) {
                    continue;
                }
                let fingerprint = fingerprint(&plan);
                for other in 0..=other_seeds {
                    plan.seed = (self.best.seed + other) % SEED_MAX;
                    let mark = (fingerprint, plan.seed);
                    if self.tried.insert(mark) {
                        plans.push(plan.clone());
                        marks.push((mark, next));
                    }
                }
            }
            if plans.is_empty() {
                continue;
            }
            if let Some(at) = (self.first_failing)(&plans)? {
                for (not_tried, _) in &marks[at + 1..] {
                    self.tried.remove(not_tried);
                }
                *self.best = plans.swap_remove(at);
                next = marks[at].1;
                smaller = true;
            }
        }
        Ok(smaller)
    }

    /// Whether an edited plan is valid and different from the best one.
    fn is_useful(&self, plan: &Plan) -> bool {
        let same_quiet = plan.schedule.quiet_ms == self.best.schedule.quiet_ms;
        (same_quiet || !self.keep_quiet) && plan != self.best && plan.check().is_ok()
    }
}

/// Returns a hash of everything except the seed.
fn fingerprint(plan: &Plan) -> u64 {
    let Plan {
        seed: _,
        reaches: _,
        finds: _,
        by: _,
        cluster,
        surroundings,
        knobs,
        workload,
        auth,
        backups,
        programs,
        sharing,
        lasting,
        schedule,
    } = plan;
    let sections = (auth, backups, programs, sharing, lasting, surroundings);
    let bytes = serde_json::to_vec(&(cluster, knobs, workload, sections, schedule));
    fnv1a(&bytes.expect("numbers and names can be written as JSON"))
}

/// Describes a reduction: `faults 41 → 6, clients 5 → 2, run 21.0 s → 4.0 s`.
pub fn describe(from: &Plan, to: &Plan) -> String {
    let sizes = sizes(from).into_iter().zip(sizes(to));
    let changes = sizes.filter(|(from, to)| from != to);
    let parts: Vec<String> = changes
        .map(|((name, from), (_, to))| format!("{name} {from} → {to}"))
        .collect();
    match parts.as_slice() {
        [] => "details only".into(),
        parts => parts.join(", "),
    }
}

fn sizes(plan: &Plan) -> [(&'static str, String); 9] {
    let (workload, schedule) = (&plan.workload, &plan.schedule);
    let weights = workload.weights.as_array();
    let operations = weights.iter().filter(|weight| **weight > 0);
    [
        ("faults", schedule.faults.len().to_string()),
        ("members", plan.cluster.members.to_string()),
        ("clients", workload.clients.to_string()),
        ("watchers", workload.watchers.to_string()),
        ("lease holders", workload.lease_holders.to_string()),
        ("contenders", workload.contenders.to_string()),
        ("kinds of operation", operations.count().to_string()),
        ("keys", workload.keys.to_string()),
        ("run", format!("{:.1} s", schedule.run_ms as f64 / 1e3)),
    ]
}
