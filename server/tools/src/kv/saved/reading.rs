//! Finds the data that `--from` and `--at` mean.

use std::{path::Path, time::Duration};

use quorate_backup::{Backup, BackupError, BackupId, Folder, Selection, last};

use super::keys::Saved;
use crate::{
    Result,
    advice::word,
    backup,
    cli::SavedFlags,
    inspect::source::{self, Source},
    kv::remark,
    moment::{Moment, system_time},
};

/// The time of a backup is rounded up, so its data may be this much older.
const TIME_ROUNDING: Duration = Duration::from_secs(1);

const INEXACT: &str = "warning: no backup shows the keys at that very time, so this reads the last state before it. Writes \
                       between the two times are missing.";

/// What the user has asked to read.
#[derive(Clone, Copy)]
pub(super) struct Reading<'a> {
    location: &'a Path,
    id: Option<BackupId>,
    at: Option<&'a str>,
}

impl<'a> Reading<'a> {
    /// Returns `None` without `--from`.
    pub(super) fn new(flags: &'a SavedFlags, at: &'a Option<String>) -> Option<Self> {
        Some(Self {
            location: flags.from.as_deref()?,
            id: flags.backup,
            at: at.as_deref(),
        })
    }

    /// Reads the data, and says what it is. `arguments` repeat the action, for a list of candidates.
    pub(super) async fn open(self, arguments: &str) -> Result<Saved> {
        let moment = self.at.map(Moment::parse).transpose()?;
        let saved = match Source::find(self.location, self.id)? {
            Source::Backups(location, id) => {
                source::check_has_backups(&location).await?;
                let at = self
                    .at
                    .map_or(String::new(), |it| format!(" --at {}", word(it)));
                let command = |backup: &str| format!("quorate kv {arguments} --from {backup}{at}");
                let backups = Backups {
                    location: &location,
                    id,
                    command: &command,
                };
                match moment {
                    Some(Moment::Time { time_ms }) => backups.at_time(time_ms).await?,
                    Some(Moment::Revision(revision)) => backups.at_revision(Some(revision)).await?,
                    None => backups.at_revision(None).await?,
                }
            }
            source => Saved::at(source.read().await?, moment)?,
        };
        remark(saved.description());
        Ok(saved)
    }
}

/// The backups in a location.
struct Backups<'a> {
    location: &'a str,
    id: Option<BackupId>,
    /// Returns the command for a candidate.
    command: &'a dyn Fn(&str) -> String,
}

impl Backups<'_> {
    /// Returns `None` if no backup fits.
    async fn choose(
        &self,
        time_ms: Option<u64>,
        revision: Option<i64>,
    ) -> Result<Option<(Folder, Vec<Backup>)>> {
        let (id, time) = (self.id, time_ms.map(system_time));
        match backup::choose(
            self.location,
            &Selection { id, time, revision },
            self.command,
        )
        .await
        {
            Err(error) if matches!(error.downcast_ref(), Some(BackupError::NotFound)) => Ok(None),
            chosen => chosen.map(Some),
        }
    }

    fn not_found(&self) -> String {
        format!(
            "no backup has the keys of that point; `quorate backup list {}` shows the times and revisions that are kept",
            word(self.location)
        )
    }

    /// `None` means the newest backup.
    async fn at_revision(&self, revision: Option<i64>) -> Result<Saved> {
        let (folder, backups) = self
            .choose(None, revision)
            .await?
            .ok_or_else(|| self.not_found())?;
        Saved::at(
            source::read_backups(&folder, &backups, revision).await?,
            None,
        )
    }

    /// The writes between the last backup before a time and that time are in later backups, of the same series or of the
    /// next one. The times of their revisions show which of them count.
    async fn at_time(&self, time_ms: u64) -> Result<Saved> {
        let before = self.choose(Some(time_ms), None).await?;
        let (mut best, mut next_revision) = (None, 1);
        if let Some((folder, backups)) = &before {
            let backups = self.extended(folder, backups, time_ms);
            next_revision = last(backups).revision + 1;
            best = search(folder, backups, time_ms).await;
        }
        // A doubt about later backups must not keep anybody from reading an earlier one.
        if !matches!(best, Some((_, true)))
            && let Some((folder, backups)) = self
                .choose(None, Some(next_revision))
                .await
                .or_else(|it| before.as_ref().map(|_| None).ok_or(it))?
        {
            best = search(&folder, self.extended(&folder, &backups, time_ms), time_ms)
                .await
                .or(best);
        }
        let (saved, is_exact) = match (best, before) {
            (Some(best), _) => best,
            (None, Some((folder, backups))) => (
                Saved::at(source::read_backups(&folder, &backups, None).await?, None)?,
                false,
            ),
            (None, None) => return Err(self.not_found().into()),
        };
        if !is_exact {
            remark(INEXACT);
        }
        Ok(saved)
    }

    /// Adds those later backups of the same series that may have writes from before a time, unless `--backup` excludes them.
    fn extended<'b>(
        &self,
        folder: &'b Folder,
        backups: &'b [Backup],
        time_ms: u64,
    ) -> &'b [Backup] {
        let longer = || {
            let series = folder.catalog.series().find(|it| it[0] == backups[0])?;
            let end = series
                .iter()
                .find(|it| is_after(it, time_ms))
                .unwrap_or(last(series));
            let selection = Selection {
                id: Some(end.id()),
                ..Selection::default()
            };
            selection.choose(&folder.catalog).ok()
        };
        let is_allowed = self.id != Some(last(backups).id());
        longer()
            .filter(|it| is_allowed && it.starts_with(backups))
            .unwrap_or(backups)
    }
}

fn is_after(backup: &Backup, time_ms: u64) -> bool {
    backup.time > system_time(time_ms) + TIME_ROUNDING
}

/// Returns the keys at a time, and whether the backups are known to have all writes up to that time. Returns `None` if they
/// cannot be read, or if their history of that time is compacted.
async fn search(folder: &Folder, backups: &[Backup], time_ms: u64) -> Option<(Saved, bool)> {
    let read = source::read_backups(folder, backups, None).await;
    let content = read
        .inspect_err(|error| remark(format!("warning: {error}")))
        .ok()?;
    let saved = Saved::at(content, Some(Moment::Time { time_ms })).ok()?;
    let is_exact = saved.has_later_revisions() || is_after(last(backups), time_ms);
    Some((saved, is_exact))
}
