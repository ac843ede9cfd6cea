//! `import`.

use std::mem;

use bytes::Bytes;
use quorate_doctor::units::counted;

use super::{
    Kv,
    change::{Change, Content},
    files::{self, Imported, Source, directory::Directory},
    plan::Plan,
    remark,
    store::{Selection, State},
};
use crate::{Result, advice::quoted, at, cli::ImportKeys, text::unescape};

impl Kv {
    pub(super) async fn import(&self, command: ImportKeys) -> Result {
        let (flags, name) = (command.flags, unescape(&command.name)?);
        if command.prune {
            super::bulk::explicit(name.clone(), flags)?;
        }
        let prefix = Selection::prefix(name, flags.prefix)?;
        let mut imported = read(&command, &prefix)?;
        let seen = self.store.read(&prefix, 0).await?;
        check_against(&imported, prefix.name(), &seen, command.prune)?;
        let (mut now, mut steps, mut differing) = (seen.keys.clone(), Vec::new(), 0);
        for (name, value) in mem::take(&mut imported.entries) {
            let key: Bytes = [prefix.name(), &name[..]].concat().into();
            if key.is_empty() {
                return Err("a key has no name; give a prefix".into());
            }
            let before = now.remove(&key);
            if let Some(existing) = before.as_ref().filter(|_| command.only_missing) {
                differing += u64::from(existing.value != value);
                continue;
            }
            let lease = before.as_ref().map_or(0, |it| it.lease);
            steps.push(vec![Change::new(
                &key,
                before.as_ref(),
                Some(Content { value, lease }),
            )]);
        }
        if differing > 0 {
            let keys = counted(differing, "existing key");
            remark(format!(
                "Kept: {keys} with another value in the file; --dry-run without --only-missing shows the differences."
            ));
        }
        let others = now.iter().filter(|_| command.prune);
        let (kept, pruned): (Vec<_>, Vec<_>) =
            others.partition(|(key, _)| imported.ignores(&key[prefix.name().len()..]));
        if let Some((first, _)) = kept.first() {
            let (keys, first) = (counted(kept.len() as u64, "key"), quoted(first));
            remark(format!(
                "Not pruned: {keys} that this kind of import ignores, beginning with {first}."
            ));
        }
        steps.extend(
            pruned
                .into_iter()
                .map(|(key, kv)| vec![Change::new(key, Some(kv), None)]),
        );
        let plan = Plan::new(steps, (prefix, seen), command.leased);
        self.carry_out(&plan, flags).await
    }
}

/// Returns what is to be imported below a prefix.
fn read(command: &ImportKeys, prefix: &Selection) -> Result<Imported> {
    let mut imported = match command.path.is_dir() {
        true => {
            let directory = Directory::read(&command.path)?;
            if directory.hidden > 0 {
                let names = counted(directory.hidden, "name");
                remark(format!("Ignored: {names} beginning with a dot."));
            }
            Imported {
                entries: directory.entries,
                ..Imported::new(Source::Directory)
            }
        }
        false => files::read(&command.path, command.drop_flags).map_err(at(&command.path))?,
    };
    imported.strip(prefix.name()).map_err(at(&command.path))?;
    if !command.leased && !imported.leased.is_empty() {
        imported
            .entries
            .retain(|name, _| !imported.leased.contains(name));
        let keys = counted(imported.leased.len() as u64, "key");
        remark(format!(
            "Ignored: {keys} with a lease or a session in the file; --leased includes them, without it."
        ));
    }
    if imported.entries.is_empty() && command.prune {
        let keys = prefix.arguments();
        return Err(format!(
            "there is no key to import; to delete all keys, use `quorate kv del {keys}`"
        )
        .into());
    }
    Ok(imported)
}

/// Refuses files that the keys in the store show to be a mistake.
fn check_against(imported: &Imported, prefix: &Bytes, seen: &State, prunes: bool) -> Result {
    let has_value = |name: &Bytes| {
        seen.keys
            .get(&[prefix, &name[..]].concat()[..])
            .is_some_and(|it| !it.value.is_empty())
    };
    let has_only_names =
        imported.source == Source::Dump && imported.entries.values().all(Bytes::is_empty);
    if has_only_names && imported.entries.keys().any(has_value) {
        return Err("the dump has no values, and would erase those of its keys; make it without --keys-only".into());
    }
    let mut names = imported.entries.keys();
    if imported.source == Source::Consul
        && !prefix.is_empty()
        && names.clone().all(|it| it.starts_with(prefix))
    {
        let advice = "import it without --prune below the --consul-kv-prefix of the members (below '' if they \
                      have none), or take a dump of Consul's ?recurse";
        if prunes && names.any(|it| seen.keys.contains_key(it)) {
            return Err(format!(
                "the names include this prefix, so this would move its keys; {advice}"
            )
            .into());
        }
        remark(format!(
            "The names include this prefix, and get it twice. If that is not meant, {advice}."
        ));
    }
    Ok(())
}
