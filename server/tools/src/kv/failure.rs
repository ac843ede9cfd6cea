//! Says why keys were not changed, how far the work has got, and how to go on without losing anything.

use quorate_proto::{
    insight::ListQuotasRequest,
    refusal::{PREFIX_KEY, Refusal},
};
use tonic::{Code, Status};

use super::{Kv, change::Change, explain, plan::Plan, store::Selection};
use crate::{
    advice::{AS_ROOT, quoted},
    examination::is_silence,
    text::escape,
};

/// A suggested quota has this much room for each change, besides its key and value. That is more than it counts.
const CHANGE_ROOM_BYTES: usize = 256;

/// A suggested quota is raised by a further quarter, for later writes.
const SPARE_DIVISOR: u64 = 4;

/// Why a transaction was not made, or may not have been made.
pub(super) enum Failure {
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

/// The number of committed transactions, and the number that the plan needs.
pub(super) type Progress = (usize, usize);

fn state((done, all): Progress) -> String {
    match done {
        0 => "nothing was changed".to_owned(),
        _ => format!("{done} of {all} transactions were made"),
    }
}

impl Failure {
    /// `names` are the keys or prefixes that the command has read.
    pub(super) fn explain(&self, names: &[&[u8]], progress: Progress) -> String {
        let ((done, all), state) = (progress, state(progress));
        match self {
            Self::Conflict => {
                let logs: Vec<_> = names
                    .iter()
                    .map(|it| format!("`quorate kv log {}`", quoted(it)))
                    .collect();
                let logs = logs.join(" and ");
                format!(
                    "somebody else has changed these keys meanwhile; {state}; see {logs}, and run this again"
                )
            }
            Self::Call(status) if is_silence(status) || status.code() == Code::Unknown => format!(
                "{}; transaction {} of {all} may still take effect; run this again to see what is left",
                escape(status.message().as_bytes()),
                done + 1
            ),
            Self::Call(status) => format!("{}; {state}", explain(status)),
        }
    }
}

impl Kv {
    /// Returns the error message. It advises against a compaction, which would remove the history that a revert needs.
    pub(super) async fn failed(&self, plan: &Plan, failure: Failure, progress: Progress) -> String {
        let (state, revision) = (state(progress), plan.restored);
        match &failure {
            Failure::Call(status) if Refusal::of(status) == Some(Refusal::PrefixFull) => format!(
                "a prefix has reached its quota; {state}; a compaction would destroy the way back to revision \
                 {revision}, so raise the quota as root with {}, and run this again",
                self.raise_quotas(plan)
                    .await
                    .unwrap_or_else(|| raise_as_root(status))
            ),
            Failure::Call(status) if status.message().contains("space exceeded") => {
                let save = match &plan.target {
                    Selection::Key(key) => format!("get {} >revision-{revision}", quoted(key)),
                    prefix => format!(
                        "export {} revision-{revision}.json{}",
                        prefix.arguments(),
                        plan.leased_argument()
                    ),
                };
                format!(
                    "database space exceeded; {state}; a compaction would destroy the way back to revision \
                     {revision}, so first save it with `quorate kv {save} --at {revision}`; then see `quorate doctor`"
                )
            }
            _ => {
                let names: Vec<_> = plan.reads().map(|(it, _)| &it.name()[..]).collect();
                failure.explain(&names, progress)
            }
        }
    }

    /// Returns the commands that make room for a plan. Only root can read the sizes.
    async fn raise_quotas(&self, plan: &Plan) -> Option<String> {
        let listed = self.store.client.call(ListQuotasRequest {}).await.ok()?;
        let commands = listed.quotas.iter().filter_map(|quota| {
            let within = plan
                .changes()
                .filter(|it| it.key.starts_with(&quota.prefix));
            let needed = within
                .map(Change::bytes)
                .map(|it| it + CHANGE_ROOM_BYTES)
                .sum::<usize>() as u64;
            let is_short =
                needed > 0 && (quota.is_full || quota.used_bytes + needed >= quota.limit_bytes);
            let kib = (quota
                .used_bytes
                .max(quota.limit_bytes)
                .saturating_add(needed))
            .div_ceil(1 << 10);
            let kib = kib + kib / SPARE_DIVISOR;
            is_short.then(|| format!("`quorate quota set {} {kib}KiB`", quoted(&quota.prefix)))
        });
        commands.reduce(|all, next| format!("{all} and {next}"))
    }
}

/// Returns the command for the prefix that a refusal names.
fn raise_as_root(refusal: &Status) -> String {
    let prefix = || {
        Some(quoted(
            &refusal.metadata().get_bin(PREFIX_KEY)?.to_bytes().ok()?,
        ))
    };
    format!(
        "`quorate quota set {} SIZE{AS_ROOT}`",
        prefix().as_deref().unwrap_or("PREFIX")
    )
}
