//! `export`.

use std::{io, path::Path};

use bytes::Bytes;
use clap::ValueEnum as _;
use quorate_doctor::units::counted;
use serde_json::json;

use super::{
    Kv,
    change::{Change, Content},
    files::{self, Entries, directory::Directory},
    question::{confirm, has_terminal},
    remark,
    show::{Screen, Tense, summary},
    store::{Selection, State},
};
use crate::{
    Result,
    advice::{quoted, word},
    at,
    cli::{ExportKeys, KeysFormat},
    say,
    text::unescape,
};

impl Kv {
    pub(super) async fn export(&self, command: &ExportKeys) -> Result {
        let export = Export::new(command, &self.screen)?;
        let revision = self
            .store
            .resolve(&export.prefix, command.at.as_deref())
            .await?;
        let state = self.store.read(&export.prefix, revision).await?;
        match state.keys.is_empty() {
            true => Err(self.store.missing(&export.prefix).await.into()),
            false => export.write(state),
        }
    }
}

/// Writes keys to a file or a directory, wherever they were read.
pub(super) struct Export<'a> {
    pub(super) prefix: Selection,
    /// `None` means standard output.
    pub(super) path: Option<&'a Path>,
    pub(super) format: KeysFormat,
    command: &'a ExportKeys,
    screen: &'a Screen,
}

impl<'a> Export<'a> {
    pub(super) fn new(command: &'a ExportKeys, screen: &'a Screen) -> Result<Self> {
        let path = command.path.as_deref().filter(|it| *it != Path::new("-"));
        Ok(Self {
            prefix: Selection::prefix(unescape(&command.name)?, command.prefix)?,
            path,
            format: command.format.map_or_else(|| format_of(path, screen), Ok)?,
            command,
            screen,
        })
    }

    /// The words after `quorate kv` that repeat this export, without those that say what to read.
    pub(super) fn arguments(&self) -> String {
        let command = self.command;
        let format = command.format.and_then(|it| it.to_possible_value());
        let flags = [
            ("--leased", command.leased),
            ("--prune", command.prune),
            ("--dry-run", command.dry_run),
        ];
        let flags = flags
            .into_iter()
            .filter(|it| it.1)
            .map(|it| it.0.to_owned());
        (self.path.iter().map(|it| word(it.display())))
            .chain(format.map(|it| format!("--format {}", it.get_name())))
            .chain(flags)
            .fold(
                format!("export {}", self.prefix.arguments()),
                |all, next| format!("{all} {next}"),
            )
    }

    pub(super) fn write(&self, state: State) -> Result {
        let (command, prefix, path, format) = (self.command, &self.prefix, self.path, self.format);
        let (mut entries, mut skipped) = (Entries::new(), Entries::new());
        for (key, kv) in state.keys {
            let kind = if command.leased || kv.lease == 0 {
                &mut entries
            } else {
                &mut skipped
            };
            kind.insert(key.slice(prefix.name().len()..), kv.value);
        }
        if entries.is_empty() {
            return Err("all these keys have a lease; --leased exports them".into());
        }
        let skips_own = format == KeysFormat::Consul && fit_for_consul(&mut entries);
        match (format, path) {
            (KeysFormat::Directory, Some(path)) => {
                self.update_directory(path, entries.clone(), &skipped)?
            }
            (KeysFormat::Directory, None) => return Err("give the path of the directory".into()),
            _ if command.dry_run => {}
            (_, Some(path)) => files::replace(path, files::encode(&entries, format)?.as_bytes())
                .map_err(at(path))?,
            (_, None) => io::Write::write_all(
                &mut io::stdout(),
                files::encode(&entries, format)?.as_bytes(),
            )?,
        }
        let (keys, skipped) = (entries.len(), skipped.len());
        if self.screen.is_json() && path.is_some() {
            let skipped = skipped + usize::from(skips_own);
            say(json!({"keys": keys, "skipped": skipped, "revision": state.revision}));
            return Ok(());
        }
        let verb = if command.dry_run {
            "Would export"
        } else {
            "Exported"
        };
        remark(format!(
            "{verb} {} at revision {}.",
            counted(keys as u64, "key"),
            state.revision
        ));
        if skipped > 0 {
            remark(format!(
                "Skipped: {} with a lease; --leased includes them.",
                counted(skipped as u64, "key")
            ));
        }
        Ok(())
    }

    /// Asks before it changes files that exist. Those of `skipped` keys stay as they are.
    fn update_directory(&self, path: &Path, mut entries: Entries, skipped: &Entries) -> Result {
        let command = self.command;
        let directory = Directory::read_or_empty(path)?;
        let (old, content) = (&directory.entries, |value: &Bytes| Content {
            value: value.clone(),
            lease: 0,
        });
        let kept = old.iter().filter(|(key, _)| skipped.contains_key(*key));
        entries.extend(kept.map(|(key, value)| (key.clone(), value.clone())));
        let stale: Vec<&Bytes> = old.keys().filter(|it| !entries.contains_key(*it)).collect();
        if let Some(first) = stale.first().filter(|_| !command.prune) {
            let (files, first) = (counted(stale.len() as u64, "file"), quoted(first));
            let reason = format!(
                "it has {files} without a key, such as {first}; give another directory, or --prune to remove them"
            );
            return Err(at(path)(reason).into());
        }
        let changes = entries.keys().chain(stale).map(|key| Change {
            key: key.clone(),
            seen: 0,
            before: old.get(key).map(content),
            after: entries.get(key).map(content),
        });
        let changes: Vec<Change> = changes.filter(Change::has_effect).collect();
        let overwrites = changes.iter().any(|it| it.before.is_some());
        if overwrites || command.dry_run {
            remark(
                self.screen.planned(changes.iter(), false)
                    + &summary(Tense::Planned, changes.iter()),
            );
        }
        if command.dry_run {
            return Ok(());
        }
        if overwrites && !command.yes && has_terminal() {
            confirm()?;
        }
        directory.update(&entries)
    }
}

fn format_of(path: Option<&Path>, screen: &Screen) -> Result<KeysFormat> {
    let Some(path) = path else {
        return Ok(if screen.is_json() {
            KeysFormat::Json
        } else {
            KeysFormat::Yaml
        });
    };
    if path.is_dir() || path.as_os_str().as_encoded_bytes().ends_with(b"/") {
        return Ok(KeysFormat::Directory);
    }
    let advice = "end it with .json, .yaml or /, or give --format";
    Ok(files::format_of(path).ok_or(advice).map_err(at(path))?)
}

/// `consul kv import` aborts at an empty name, and takes names as paths. Returns whether a key is skipped.
fn fit_for_consul(entries: &mut Entries) -> bool {
    let has_own = entries.remove(&Bytes::new()).is_some();
    if has_own {
        remark(
            "Skipped: the key that equals the prefix, which has no name for Consul; a shorter prefix includes it.",
        );
    }
    let is_unclean = |name: &&Bytes| {
        let mut parts = name
            .strip_suffix(b"/")
            .unwrap_or(name)
            .split(|it| *it == b'/');
        parts.any(|it| matches!(it, b"" | b"." | b".."))
    };
    if let Some(first) = entries.keys().find(is_unclean) {
        let (names, first) = (
            counted(entries.keys().filter(is_unclean).count() as u64, "name"),
            quoted(first),
        );
        remark(format!(
            "Consul would refuse or change {names} with a leading /, or with //, . or .., such as {first}. Rename \
             these keys first, or export a longer prefix."
        ));
    }
    has_own
}
