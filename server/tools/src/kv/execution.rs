//! Shows a plan, asks, makes its changes, and says what others have changed meanwhile. The console's
//! `lib/changes.js` has the same rules, and `tests/console/test_races.py` checks both.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_doctor::units::counted;
use quorate_proto::etcdserverpb::TxnRequest;
use serde_json::{Value, json};

use super::{
    Kv,
    bulk::difference,
    change::{Change, Limits, Step, guarded},
    failure::Failure,
    plan::Plan,
    question::{confirm, has_terminal},
    remark,
    show::{Tense, summary},
};
use crate::{Result, advice::quoted, cli::ChangeFlags, say, text::escape};

/// How often one large transaction is tried while other keys between its own change.
const ATTEMPTS_MAX: usize = 5;

/// It may compare all keys of its prefix, so there must not be more than this.
const COMPARED_KEYS_MAX: usize = 10_000;

impl Kv {
    /// Shows a plan, asks if there is a terminal, and carries it out.
    pub(super) async fn carry_out(&self, plan: &Plan, mut flags: ChangeFlags) -> Result {
        flags.brief |= !self.screen.shows_values;
        let limits = Limits {
            operations: flags.max_txn_ops as usize,
            request_bytes: flags.max_request_bytes,
        };
        let batches = limits.batches(&plan.steps).map_err(|key| {
            let key = quoted(key);
            format!("{key} is too large; if the members allow more, give their --max-request-bytes")
        })?;

        let is_nested = batches.len() > 1
            && plan.seen.keys.len() <= COMPARED_KEYS_MAX
            && limits.can_nest(&plan.steps);
        let transactions = if is_nested { 1 } else { batches.len() };
        let goes_on = !flags.dry_run && transactions > 0;
        let asks = goes_on && !flags.yes && has_terminal();
        let is_previewed = asks || !goes_on;
        let mut preview = plan.notes(transactions);
        if is_previewed {
            let changes = self.screen.planned(plan.changes(), flags.brief);
            preview.insert(0, changes + &summary(Tense::Planned, plan.changes()));
        }
        match self.screen.is_json() {
            true if asks => remark(preview.join("\n")),
            true => {}
            false => preview.iter().for_each(say),
        }
        if asks {
            confirm()?;
        }
        let mut revisions = Vec::new();
        if goes_on && is_nested {
            match self.at_once(plan, limits).await {
                Ok(Some(revision)) => revisions.push(revision),
                Ok(None) => {
                    remark(format!(
                        "Other keys between these keep changing. So this needs {} transactions, and clients may see \
                         a part of it.",
                        batches.len()
                    ));
                    asks.then(confirm).transpose()?;
                }
                Err(failure) => return Err(self.failed(plan, failure, (0, 1)).await.into()),
            }
        }
        if goes_on && revisions.is_empty() {
            revisions = self.in_batches(plan, &batches, flags).await?;
        }
        if !is_previewed && !self.screen.is_json() {
            say(self.screen.changes(plan.changes(), flags.brief)
                + &summary(Tense::Made, plan.changes()));
        }
        self.report(plan, transactions.max(revisions.len()), &revisions, flags)
            .await;
        Ok(())
    }

    async fn report(
        &self,
        plan: &Plan,
        transactions: usize,
        revisions: &[i64],
        flags: ChangeFlags,
    ) {
        let left = match revisions.last() {
            Some(&last) if last > plan.seen.revision + revisions.len() as i64 => {
                self.name_other_changes(plan, last).await
            }
            _ => Some(Vec::new()),
        };
        match revisions.first().zip(revisions.last()) {
            _ if self.screen.is_json() => {}
            None if transactions > 0 => say("Nothing was changed, because of --dry-run."),
            None => {}
            Some((first, last)) => {
                // It would also undo what others have written between the transactions.
                let is_exact = first == last || left.as_ref().is_some_and(Vec::is_empty);
                let undo = plan
                    .undo(first - 1, Some(*last), flags, &self.advice)
                    .filter(|_| is_exact);
                let undo = undo.map(|it| format!(" To go back to the state before: {it}"));
                say(format!(
                    "Done at revision {last}.{}",
                    undo.unwrap_or_default()
                ));
            }
        }
        if self.screen.is_json() {
            let changes: Value = plan
                .changes()
                .map(|it| self.screen.change_json(it, flags.brief))
                .collect();
            say(format!(
                "{:#}",
                json!({
                    "changes": changes,
                    "skipped": plan.skipped(),
                    "transactions": transactions,
                    "revisions": revisions,
                    "left": left.map(|keys| keys.iter().map(|it| escape(it)).collect::<Value>()),
                })
            ));
        }
    }

    /// The transactions compare only their own keys. Returns those that are not as the preview has implied, or `None`
    /// if that is not known: the changes are made, so an error here must not fail the command.
    async fn name_other_changes(&self, plan: &Plan, revision: i64) -> Option<Vec<Bytes>> {
        let mut left = Vec::new();
        for (selection, seen) in plan.reads() {
            let log = self
                .advice
                .command(&format!("quorate kv log {}", quoted(selection.name())));
            let Ok(now) = self.store.read(selection, revision).await else {
                remark(format!(
                    "Cannot check whether somebody else has changed other keys meanwhile; see `{log}`."
                ));
                return None;
            };
            // From what each key should have to what it has.
            let mut others: BTreeMap<_, _> = difference(seen, &now)
                .into_iter()
                .map(|it| (it.key.clone(), it))
                .collect();
            for own in plan.changes().filter(|it| selection.contains(&it.key)) {
                let other = others
                    .entry(own.key.clone())
                    .or_insert_with(|| Change::new(&own.key, None, None));
                other.before = own.after.clone();
            }
            let has_plain = |it: &Change| it.before.iter().chain(&it.after).any(|it| it.lease == 0);
            others.retain(|_, it| it.has_effect() && (plan.takes_leased || has_plain(it)));
            if let Some(first) = others.keys().next() {
                let (keys, first) = (counted(others.len() as u64, "other key"), quoted(first));
                remark(format!(
                    "Left as it is: somebody else has changed {keys} meanwhile, beginning with {first}; see `{log}`."
                ));
            }
            left.extend(others.into_keys());
        }
        Some(left)
    }

    async fn in_batches(
        &self,
        plan: &Plan,
        batches: &[&[Step]],
        flags: ChangeFlags,
    ) -> Result<Vec<i64>> {
        if batches.len() > 1 {
            let before = self.store.revision(&plan.target).await?;
            remark(match plan.undo(before, None, flags, &self.advice) {
                Some(undo) => format!(
                    "Beginning. To undo all changes there from now on, also those of others, or after an interruption: {undo}"
                ),
                None => format!("Beginning after revision {before}."),
            });
        }
        let mut revisions = Vec::new();
        for batch in batches {
            match self.transact(guarded(batch)).await {
                Ok(revision) => revisions.push(revision),
                Err(failure) => {
                    return Err(self
                        .failed(plan, failure, (revisions.len(), batches.len()))
                        .await
                        .into());
                }
            }
        }
        Ok(revisions)
    }

    /// Returns `None` if only changes of other keys have prevented it.
    async fn at_once(&self, plan: &Plan, limits: Limits) -> Result<Option<i64>, Failure> {
        for _ in 0..ATTEMPTS_MAX {
            let now = self.store.read(&plan.target, 0).await?;
            let is_as_seen =
                |it: &Change| now.keys.get(&it.key).map_or(0, |kv| kv.mod_revision) == it.seen;
            if !plan.changes().all(is_as_seen) {
                return Err(Failure::Conflict);
            }
            match self.transact(limits.nested(&plan.steps, &now)).await {
                Err(Failure::Conflict) => {}
                ended => return ended.map(Some),
            }
        }
        Ok(None)
    }

    /// Makes one change, if the key is still as seen. Returns its revision.
    pub(super) async fn change(&self, change: Change) -> Result<i64> {
        let key = change.key.clone();
        let made = self.transact(guarded(&[vec![change]])).await;
        Ok(made.map_err(|it| it.explain(&[&key], (0, 1)))?)
    }

    async fn transact(&self, request: TxnRequest) -> Result<i64, Failure> {
        let response = self.store.client.call(request).await?;
        match response.succeeded {
            true => Ok(response.header.unwrap_or_default().revision),
            false => Err(Failure::Conflict),
        }
    }
}
