//! Finds the backup that the operator means, or lists the candidates.

use std::{collections::BTreeSet, path::Path};

use humantime::format_rfc3339_seconds as format_time;
use quorate_backup::{
    Backup, BackupError, BackupId, Doubt, Folder, Generations, Selection, Series, last,
};

use crate::{Result, advice::word};

/// A list of candidates has this many of the newest series of each generation, and those that explain the doubt.
const NEWEST_CANDIDATES_MAX: usize = 3;

/// A backup that the operator may mean.
pub(crate) struct Candidate {
    pub(crate) generation: u32,
    pub(crate) id: BackupId,
    pub(crate) description: String,
}

/// Lists the backups of all generations.
pub(crate) async fn read_all(location: &str) -> Result<Generations> {
    check_kind(location)?;
    Ok(Generations::read(&*quorate_stores::locate(location)?, 1).await?)
}

/// Refuses a file or a folder inside a location, in place of the location itself.
fn check_kind(location: &str) -> Result {
    let path = Path::new(location);
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let kind = match path.is_file() {
        true => {
            "a file; `quorate restore` and `quorate inspect` read a single snapshot or full backup"
        }
        false if Series::is_folder(&name) => {
            "the folder of one series; give the folder that contains it"
        }
        false => return Ok(()),
    };
    Err(format!("{location}: expected the location of --backup-to, but this is {kind}").into())
}

/// A member creates the directory of its generation when it starts to serve, so an empty one has lost its backups. A bucket
/// has such a folder only because of a foreign object.
pub(crate) fn emptied_folder(location: &str, all: &Generations) -> Option<u32> {
    all.empty_folders()
        .last()
        .copied()
        .filter(|_| !location.contains("://"))
}

/// Returns the files of the first generation in a location, and those to restore. If there is a doubt, the error has a
/// command for each candidate. `command` makes it from the words that name the backup.
pub(crate) async fn choose(
    location: &str,
    selection: &Selection,
    command: impl Fn(&str) -> String,
) -> Result<(Folder, Vec<Backup>)> {
    let all = read_all(location).await?;
    if all.folders().is_empty() {
        return Err(format!("{location}: no backups").into());
    }
    let emptied = emptied_folder(location, &all).filter(|_| selection.id.is_none());
    let chosen = emptied
        .map_or_else(|| all.first(selection), |it| Err(Doubt::Emptied(it).into()))
        .and_then(|it| Ok((it.clone(), selection.choose(&it.catalog)?.to_vec())));
    chosen.map_err(|error| {
        let BackupError::Doubt(doubt) = error else {
            return error.into();
        };
        let mut text = error.to_string();
        let candidates = candidates(all.folders(), selection, &error);
        text += match doubt {
            Doubt::Elsewhere(_) | Doubt::Unshared if candidates.is_empty() => {
                ". Look for the backups on the other machines"
            }
            Doubt::Elsewhere(_) | Doubt::Unshared => {
                ". Look for newer backups on the other machines, or choose one of these:"
            }
            _ => ". Choose one of these backups, or another one of `quorate backup list`:",
        };
        for it in candidates {
            let folder = word(quorate_stores::of_generation(location, it.generation));
            let line = command(&format!("{folder} --backup {}", it.id));
            text += &format!("\n\n  # {}\n  {line}", it.description);
        }
        text.into()
    })
}

/// The backups that the selection allows, newest first.
pub(crate) fn candidates(
    folders: &[Folder],
    selection: &Selection,
    error: &BackupError,
) -> Vec<Candidate> {
    let mut found = Vec::new();
    for Folder {
        generation,
        catalog,
        ..
    } in folders.iter().rev()
    {
        let mut origins = BTreeSet::new();
        for (position, backup) in selection
            .candidates(catalog)
            .into_iter()
            .map(last)
            .enumerate()
        {
            let (series, origin) = (backup.series, catalog.origins(backup.series).next());
            let is_named = matches!(error, BackupError::Doubt(Doubt::Conflict(one, other)) if [*one, *other].contains(&series.number));
            if origins.insert((series.cluster_id, origin))
                || position < NEWEST_CANDIDATES_MAX
                || is_named
            {
                let origin = origin.map_or("unknown".to_owned(), |it| format!("{it:016x}"));
                found.push(Candidate {
                    generation: *generation,
                    id: backup.id(),
                    description: format!(
                        "revision {} of {}, generation {generation}, cluster {:x}, origin {origin}, term {}",
                        backup.revision,
                        format_time(backup.time),
                        series.cluster_id,
                        series.term
                    ),
                });
            }
        }
    }
    found
}
