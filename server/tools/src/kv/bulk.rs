//! `del`, `cp`, `mv` and `revert`.

use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_proto::etcdserverpb::LeaseTimeToLiveRequest;
use tonic::{Code, Status};

use super::{
    Kv,
    change::{Change, Content, Step},
    plan::Plan,
    remark,
    store::{Selection, State},
};
use crate::{
    Result,
    advice::{Advice, word},
    cli::{ChangeFlags, CopyKeys, RevertKeys},
    text::unescape,
};

/// Returns the changes that make one state equal to another. They may have no effect.
pub(super) fn difference(from: &State, to: &State) -> Vec<Change> {
    let keys: BTreeSet<&Bytes> = from.keys.keys().chain(to.keys.keys()).collect();
    let change = |key| Change::new(key, from.keys.get(key), to.keys.get(key).map(Content::of));
    keys.into_iter().map(change).collect()
}

impl Kv {
    pub(super) async fn delete(&self, name: Bytes, mut flags: ChangeFlags) -> Result {
        let selection = explicit(name, flags)?;
        let now = self.existing(&selection).await?;
        if matches!(selection, Selection::Key(_)) {
            (flags.yes, flags.brief) = (true, true);
        }
        let steps = difference(&now, &State::default())
            .into_iter()
            .map(|it| vec![it]);
        let plan = Plan::new(steps, (selection, now), true);
        self.carry_out(&plan, flags).await
    }

    pub(super) async fn copy(&self, command: CopyKeys, moves: bool) -> Result {
        let mut flags = command.flags;
        let from = explicit(unescape(&command.from)?, flags)?;
        let to = explicit(unescape(&command.to)?, flags)?;
        let source = self.existing(&from).await?;
        match (&from, &to) {
            (Selection::Key(from), Selection::Key(to)) if from != to => {}
            (Selection::Prefix(from), Selection::Prefix(to))
                if !from.starts_with(to) && !to.starts_with(from) => {}
            (Selection::Key(_), Selection::Prefix(_))
            | (Selection::Prefix(_), Selection::Key(_)) => {
                return Err("give two keys, or two prefixes that end with /".into());
            }
            _ => return Err("source and destination overlap; go by way of a third prefix".into()),
        }
        let target = self.store.read(&to, source.revision).await?;
        let steps = source.keys.iter().map(|(key, kv)| {
            let new = [to.name(), &key[from.name().len()..]].concat().into();
            let put = Change::new(&new, target.keys.get(&new), Some(Content::of(kv)));
            let delete = moves.then(|| Change::new(key, Some(kv), None));
            [put].into_iter().chain(delete).collect()
        });
        let steps: Vec<Step> = steps.collect();
        flags.yes |= matches!(to, Selection::Key(_)) && !moves && target.keys.is_empty();
        let mut plan = Plan::new(steps, (to, target), command.leased);
        plan.source = Some((from, source));
        self.carry_out(&plan, flags).await
    }

    pub(super) async fn revert(&self, command: RevertKeys) -> Result {
        let RevertKeys { to, flags, .. } = command;
        let selection = explicit(unescape(&command.name)?, flags)?;
        let then = async {
            let revision = self.store.resolve(&selection, Some(&to)).await?;
            Ok(self.store.read(&selection, revision).await?)
        };
        let then: Result<State> = then.await;
        let then = then.map_err(|error| match error.downcast_ref::<Status>() {
            Some(status)
                if status.code() == Code::OutOfRange && status.message().contains("compacted") =>
            {
                way_through_backups(&selection, &to, command.until.is_some(), &self.advice).into()
            }
            _ => error,
        })?;
        let revision = then.revision;
        let now = self.store.read(&selection, 0).await?;
        if then.keys.is_empty() && now.keys.is_empty() {
            return Err(self.store.missing(&selection).await.into());
        }
        if to != revision.to_string() {
            remark(format!(
                "Going back to revision {revision}. To repeat this exactly, give --to {revision}."
            ));
        }
        if then.keys.is_empty() {
            let when = match revision {
                1 => "That is before the first write to these keys",
                _ => "None of these keys existed then",
            };
            remark(format!("{when}, so going back deletes them."));
        }
        let (mut changes, mut overtaken) = (difference(&now, &then), Vec::new());
        if let Some(until) = command.until {
            let until = self.store.resolve(&selection, Some(&until)).await?;
            if until < revision {
                return Err("--until is before --to; swap them".into());
            }
            let last = self.store.read(&selection, until).await?;
            let at_last = |it: &Change| last.keys.get(&it.key).map(Content::of);
            changes.retain(|it| it.has_effect() && it.after != at_last(it));
            overtaken.extend(
                changes
                    .extract_if(.., |it| it.before != at_last(it))
                    .map(|it| it.key),
            );
        }
        let steps = changes.into_iter().map(|it| vec![it]);
        let mut plan = Plan::new(steps, (selection, now), command.leased);
        (plan.restored, plan.overtaken) = (revision, overtaken);
        for id in plan.new_leases() {
            let request = LeaseTimeToLiveRequest { id, keys: false };
            if self.store.client.call(request).await?.ttl < 0 {
                plan.leave_out(id);
            }
        }
        self.carry_out(&plan, flags).await
    }

    async fn existing(&self, selection: &Selection) -> Result<State> {
        let now = self.store.read(selection, 0).await?;
        match now.keys.is_empty() {
            true => Err(self.store.missing(selection).await.into()),
            false => Ok(now),
        }
    }
}

/// Returns the error of a revert to a compacted revision.
fn way_through_backups(
    selection: &Selection,
    to: &str,
    has_until: bool,
    advice: &Advice,
) -> String {
    let (keys, from) = (
        selection.arguments(),
        format!("--from LOCATION --at {}", word(to)),
    );
    let (save, put_back) = match selection {
        Selection::Key(_) => (
            format!("get {keys} {from} >saved"),
            format!("put {keys} <saved"),
        ),
        Selection::Prefix(_) => (
            format!("export {keys} saved.json {from}"),
            format!("import {keys} saved.json --only-missing"),
        ),
    };
    let [save, put_back] = [save, put_back].map(|it| advice.command(&format!("quorate kv {it}")));
    let remark = match selection {
        _ if has_until => {
            "Putting these keys back would also undo the changes after --until, so compare them with the present keys first."
        }
        Selection::Key(_) => "This names one key. For a prefix, end the name with /.",
        Selection::Prefix(_) => {
            "This brings back only the deleted keys. Without --only-missing, the import also replaces newer values."
        }
    };
    let commands = match has_until {
        true => save,
        false => format!("{save} &&\n  {put_back}"),
    };
    format!(
        "the history of that point has been compacted, or has no times, so nothing was changed. Get the keys from a backup \
         instead. LOCATION is the --backup-to of the members, or a snapshot:\n\n  {commands}\n\n{remark}"
    )
}

/// Refuses an empty name without `--prefix`, which may be a variable that a script has not set.
pub(super) fn explicit(name: Bytes, flags: ChangeFlags) -> Result<Selection> {
    match name.is_empty() && !flags.prefix {
        true => Err("the key is empty; to mean all keys, add --prefix".into()),
        false => Ok(Selection::new(name, flags.prefix)),
    }
}
