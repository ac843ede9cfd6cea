//! The changes that a command intends, and what it has read to find them.

use bytes::Bytes;
use quorate_doctor::units::counted;

use super::{
    change::{Change, Step},
    store::{Selection, State},
};
use crate::{
    advice::{Advice, quoted},
    cli::ChangeFlags,
};

pub(super) struct Plan {
    pub(super) steps: Vec<Step>,
    /// Where keys are put, and what was read there.
    pub(super) target: Selection,
    pub(super) seen: State,
    /// The same for the keys that are copied or moved.
    pub(super) source: Option<(Selection, State)>,
    /// The revision that a revert goes back to, or else the one to which an undo would.
    pub(super) restored: i64,
    /// The keys that a revert leaves out, because they were changed again.
    pub(super) overtaken: Vec<Bytes>,
    pub(super) takes_leased: bool,
    /// Numbers of steps that are left out: because of a lease, and because their lease has ended.
    leased: usize,
    ended: usize,
}

impl Plan {
    /// Keeps the steps that have an effect. Leaves out those with a lease, unless `takes_leased`.
    pub(super) fn new(
        steps: impl IntoIterator<Item = Step>,
        (target, seen): (Selection, State),
        takes_leased: bool,
    ) -> Self {
        let effective = steps
            .into_iter()
            .filter(|it| it.iter().any(Change::has_effect));
        let is_taken = |step: &Step| takes_leased || step.iter().all(|it| it.leases() == [0, 0]);
        let (steps, leased): (Vec<Step>, Vec<Step>) = effective.partition(is_taken);
        Self {
            source: None,
            restored: seen.revision,
            overtaken: Vec::new(),
            takes_leased,
            steps,
            target,
            seen,
            leased: leased.len(),
            ended: 0,
        }
    }

    /// The leases that keys get.
    pub(super) fn new_leases(&self) -> Vec<i64> {
        let all = self.steps.iter().flatten().map(Change::leases);
        let new = all.filter(|[before, after]| ![0, *before].contains(after));
        let mut new: Vec<i64> = new.map(|[_, after]| after).collect();
        new.sort_unstable();
        new.dedup();
        new
    }

    /// Leaves out the keys that would get a lease which has ended.
    pub(super) fn leave_out(&mut self, lease: i64) {
        let needs_it = |step: &mut Step| step.iter().any(|it| it.leases()[1] == lease);
        self.ended += self.steps.extract_if(.., needs_it).count();
    }

    pub(super) fn changes(&self) -> impl Iterator<Item = &Change> + Clone {
        self.steps.iter().flatten().filter(|it| it.has_effect())
    }

    /// The target, and the source if there is one.
    pub(super) fn reads(&self) -> impl Iterator<Item = (&Selection, &State)> {
        let source = self
            .source
            .iter()
            .map(|(selection, seen)| (selection, seen));
        [(&self.target, &self.seen)].into_iter().chain(source)
    }

    pub(super) fn skipped(&self) -> usize {
        self.leased + self.ended + self.overtaken.len()
    }

    /// Returns the command line that takes the keys back to a revision. With `until`, it touches no keys but those of
    /// this plan. There is none that would take the whole store back.
    pub(super) fn undo(
        &self,
        to: i64,
        until: Option<i64>,
        flags: ChangeFlags,
        advice: &Advice,
    ) -> Option<String> {
        if until.is_none() && self.target.name().is_empty() {
            return None;
        }
        let until = until.map_or(String::new(), |it| format!(" --until {it}"));
        let (leased, limits) = (self.leased_argument(), flags.limit_arguments());
        let revert = |keys: &Selection| {
            advice.command(&format!(
                "quorate kv revert {} --to {to}{until}{leased}{limits}",
                keys.arguments()
            ))
        };
        let is_move = self.steps.iter().any(|it| it.len() > 1);
        Some(match self.source.as_ref().filter(|_| is_move) {
            // The source comes first, so that the values always exist in one of the places.
            Some((source, _)) => format!("{} && {}", revert(source), revert(&self.target)),
            None => revert(&self.target),
        })
    }

    /// What another command needs in order to include the same keys.
    pub(super) fn leased_argument(&self) -> &'static str {
        if self.changes().all(|it| it.leases() == [0, 0]) {
            ""
        } else {
            " --leased"
        }
    }

    /// What the user must know before the changes are made.
    pub(super) fn notes(&self, transactions: usize) -> Vec<String> {
        let keys = |count: usize| counted(count as u64, "key");
        let mut notes = Vec::new();
        if self.leased > 0 {
            let leased = keys(self.leased);
            notes.push(format!("Skipped: {leased} with a lease, as locks and registrations have; --leased includes them."));
        }
        if self.ended > 0 {
            notes.push(format!(
                "Skipped: {} whose lease has ended.",
                keys(self.ended)
            ));
        }
        if let Some(first) = self.overtaken.first() {
            let (keys, first) = (keys(self.overtaken.len()), quoted(first));
            notes.push(format!(
"Skipped: {keys} changed again later, beginning with {first}; without --until, all later changes \
                 are undone, too."));
        }
        if transactions > 1 {
            notes.push(format!(
                "This needs {transactions} transactions, so clients may see a part of it. If it is interrupted, \
                 run it again."
            ));
        }
        notes
    }
}
