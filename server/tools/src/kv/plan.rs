//! Shows changes, asks, and makes them.

use std::{
    fs::File,
    io::{self, BufRead as _, BufReader, IsTerminal as _, Write as _},
};

use quorate_doctor::units::counted;
use quorate_proto::etcdserverpb::TxnRequest;
use serde_json::{Value, json};
use tonic::{Code, Status};

use super::{
    Kv,
    bulk::difference,
    change::{Change, Limits, Step, guarded, nested},
    explain, remark,
    show::{quoted, summary},
    store::{Selection, State},
};
use crate::{Result, cli::ChangeFlags, examination::is_silence, say};

/// How often one large transaction is tried while other keys of its prefix change.
const ATTEMPTS_MAX: usize = 5;

/// It compares all keys of its prefix, so there must not be more than this.
const COMPARED_KEYS_MAX: usize = 10_000;

pub(super) struct Plan {
    steps: Vec<Step>,
    /// Where keys are put, and what was read there.
    target: Selection,
    seen: State,
    /// Numbers of steps that are left out: because of a lease, and because their lease has ended.
    leased: usize,
    ended: usize,
    /// Whether `quorate kv revert` of the target undoes it.
    is_revertible: bool,
}

/// Why a transaction was not made, or may not have been made.
enum Failure {
    Conflict,
    Call(Status),
}

impl From<Status> for Failure {
    fn from(status: Status) -> Self {
        match status.message().ends_with(": key not found") {
            true => Self::Conflict,
            false => Self::Call(status),
        }
    }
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
            is_revertible: steps.iter().all(|it| it.len() == 1),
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

    fn changes(&self) -> impl Iterator<Item = &Change> + Clone {
        self.steps.iter().flatten().filter(|it| it.has_effect())
    }

    /// The command that takes the target back.
    fn revert(&self, revision: i64) -> String {
        format!(
            "quorate kv revert {} --to {revision}",
            self.target.arguments()
        )
    }

    /// What the user must know before the changes are made.
    fn notes(&self, transactions: usize) -> Vec<String> {
        let keys = |count: usize| counted(count as u64, "key");
        let mut notes = vec![summary(self.changes())];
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
        if transactions > 1 {
            notes.push(format!(
                "This needs {transactions} transactions, so clients may see a part of it. If it is interrupted, \
                 run it again."
            ));
        }
        notes
    }
}

impl Kv {
    /// Shows a plan, asks if there is a terminal, and carries it out.
    pub(super) async fn carry_out(&self, plan: &Plan, flags: ChangeFlags) -> Result {
        let limits = Limits {
            operations: flags.max_txn_ops as usize,
            request_bytes: flags.max_request_bytes,
        };
        let batches = limits.batches(&plan.steps).map_err(|key| {
            let key = quoted(key);
            format!("{key} is too large; if the members allow more, give their --max-request-bytes")
        })?;
        let is_nestable = batches.len() > 1 && plan.seen.keys.len() <= COMPARED_KEYS_MAX;
        let part_size = limits.part_size(&plan.steps).filter(|_| is_nestable);
        let transactions = part_size.map_or(batches.len(), |_| 1);
        let goes_on = !flags.dry_run && transactions > 0;
        let asks = goes_on && !flags.yes && has_terminal();
        let mut preview = self.screen.changes(plan.changes(), flags.brief);
        preview.push_str(&plan.notes(transactions).join("\n"));
        match self.screen.is_json() {
            true if asks => remark(preview),
            true => {}
            false => say(preview),
        }
        if asks {
            confirm()?;
        }
        let revisions = match (goes_on, part_size) {
            (false, _) => Vec::new(),
            (true, None) => self.in_batches(plan, &batches).await?,
            (true, Some(size)) => {
                let made = self.at_once(plan, size).await;
                vec![made.map_err(|it| failed(&it, plan.target.name(), 0, 1))?]
            }
        };
        self.report(plan, transactions, &revisions, flags.dry_run);
        if let Some(first) = revisions.first().filter(|it| **it > plan.seen.revision + 1) {
            self.name_other_changes(plan, first - 1).await;
        }
        Ok(())
    }

    /// The transactions compare only their own keys, so the target may not be as the preview has implied. The
    /// changes are made, so an error here must not fail the command.
    async fn name_other_changes(&self, plan: &Plan, revision: i64) {
        let log = format!("`quorate kv log {}`", quoted(plan.target.name()));
        let Ok(before) = self.store.read(&plan.target, revision).await else {
            return remark(format!(
                "Cannot check whether somebody else has changed other keys meanwhile; see {log}."
            ));
        };
        let mut others = difference(&plan.seen, &before);
        others.retain(|it| it.has_effect() && it.leases() == [0, 0]);
        if let Some(first) = others.first() {
            let (keys, first) = (
                counted(others.len() as u64, "other key"),
                quoted(&first.key),
            );
            remark(format!(
                "Left as it is: somebody else has changed {keys} meanwhile, beginning with {first}; see {log}."
            ));
        }
    }

    fn report(&self, plan: &Plan, transactions: usize, revisions: &[i64], is_dry: bool) {
        if self.screen.is_json() {
            let changes: Value = plan
                .changes()
                .map(|it| self.screen.change_json(it))
                .collect();
            return say(format!(
                "{:#}",
                json!({
                    "changes": changes,
                    "skipped": plan.leased + plan.ended,
                    "transactions": transactions,
                    "revisions": revisions,
                })
            ));
        }
        match revisions.first().zip(revisions.last()) {
            None if is_dry && transactions > 0 => say("Nothing was changed, because of --dry-run."),
            None => {}
            Some((first, last)) if plan.is_revertible && transactions == 1 => {
                let revert = plan.revert(first - 1);
                say(format!(
                    "Done at revision {last}. To go back to the state before: {revert}"
                ));
            }
            Some((_, last)) => say(format!("Done at revision {last}.")),
        }
    }

    async fn in_batches(&self, plan: &Plan, batches: &[&[Step]]) -> Result<Vec<i64>> {
        if batches.len() > 1 && plan.is_revertible {
            let before = self.store.revision(&plan.target).await?;
            remark(format!(
                "Beginning. To go back to the state before, also after an interruption: {}",
                plan.revert(before)
            ));
        }
        let mut revisions = Vec::new();
        for batch in batches {
            let made = self.transact(guarded(batch)).await;
            let explain = |it| failed(&it, plan.target.name(), revisions.len(), batches.len());
            revisions.push(made.map_err(explain)?);
        }
        Ok(revisions)
    }

    async fn at_once(&self, plan: &Plan, part_size: usize) -> Result<i64, Failure> {
        let target = &plan.target;
        for _ in 0..ATTEMPTS_MAX {
            let now = self.store.read(target, 0).await?;
            let is_as_seen =
                |it: &Change| now.keys.get(&it.key).map_or(0, |kv| kv.mod_revision) == it.seen;
            if !plan.changes().all(is_as_seen) {
                break;
            }
            let request = nested(&plan.steps, part_size, target.range(), now.revision);
            match self.transact(request).await {
                Err(Failure::Conflict) => {}
                ended => return ended,
            }
        }
        Err(Failure::Conflict)
    }

    /// Makes one change, if the key is still as seen. Returns its revision.
    pub(super) async fn change(&self, change: Change) -> Result<i64> {
        let key = change.key.clone();
        let made = self.transact(guarded(&[vec![change]])).await;
        Ok(made.map_err(|it| failed(&it, &key, 0, 1))?)
    }

    async fn transact(&self, request: TxnRequest) -> Result<i64, Failure> {
        let response = self.store.client.call(request).await?;
        match response.succeeded {
            true => Ok(response.header.unwrap_or_default().revision),
            false => Err(Failure::Conflict),
        }
    }
}

/// Says what has happened, and how far the work on a key or prefix has got.
fn failed(failure: &Failure, name: &[u8], done: usize, all: usize) -> String {
    let state = match done {
        0 => "nothing was changed".to_owned(),
        _ => format!("{done} of {all} transactions were made"),
    };
    match failure {
        Failure::Conflict => format!(
            "somebody else has changed these keys meanwhile; {state}; see `quorate kv log {}`, and run this again",
            quoted(name)
        ),
        Failure::Call(status) if is_silence(status) || status.code() == Code::Unknown => format!(
            "{}; transaction {} of {all} may still take effect; run this again to see what is left",
            crate::text::escape(status.message().as_bytes()),
            done + 1
        ),
        Failure::Call(status) => format!("{}; {state}", explain(status)),
    }
}

/// Whether somebody can be asked. Standard input may be a file to import.
pub(super) fn has_terminal() -> bool {
    io::stdin().is_terminal() || io::stderr().is_terminal()
}

/// Asks on the terminal.
///
/// # Errors
/// The answer is not yes.
pub(super) fn confirm() -> Result {
    let _ = write!(io::stderr(), "Continue? [y/N] ");
    let mut answer = String::new();
    match io::stdin().is_terminal() {
        true => io::stdin().read_line(&mut answer),
        false => File::open("/dev/tty").and_then(|it| BufReader::new(it).read_line(&mut answer)),
    }
    .map_err(|error| format!("cannot ask on the terminal: {error}; give --yes"))?;
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err("nothing was changed".into()),
    }
}
