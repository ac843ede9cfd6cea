//! Finds out what a path is, and reads its state.

use std::{
    fs::File,
    mem::ManuallyDrop,
    path::{Path, PathBuf},
};

use humantime::format_rfc3339_seconds as format_time;
use quorate_backup::{Backup, BackupId, Folder, Selection};
use quorate_core::{StateMachine, members::Member};
use quorate_offline::import::Imported;
use quorate_snapshot::ReadValue;
use quorate_storage::MEMBER_DIRECTORY;

use super::member;
use crate::{Result, at, backup, progress::Step, snapshot_file, stopped::StoppedDirectory};

pub(crate) enum Source {
    Member(PathBuf),
    Etcd(PathBuf),
    Snapshot(PathBuf),
    Backups(String, Option<BackupId>),
}

/// The content of a source.
pub(crate) struct Content {
    /// Not dropped, because freeing each key would only delay the end of the process.
    pub(crate) state: ManuallyDrop<StateMachine>,
    pub(crate) values: ReadValue,
    /// Names and values of what the summary says about the source.
    pub(crate) facts: Vec<(&'static str, String)>,
}

impl Source {
    pub(crate) fn find(path: &Path, id: Option<BackupId>) -> Result<Self> {
        let backups = || Self::Backups(path.to_string_lossy().into_owned(), id);
        if path.to_string_lossy().starts_with("s3://") {
            return Ok(backups());
        }
        let is_directory = path.metadata().map_err(at(path))?.is_dir();
        let directory = data_directory(path);
        let stopped = StoppedDirectory(&directory);
        let source = if !is_directory {
            Self::Snapshot(path.to_owned())
        } else if stopped.has_identity() {
            // The log of Quorate may still be empty, and would be shown as a store without keys.
            if stopped.etcd_files().is_some() {
                let advice = "has data of both Quorate and etcd, as in an unfinished takeover; let the \
                              member finish it, or inspect a snapshot from `quorate export`";
                return Err(at(path)(advice).into());
            }
            Self::Member(directory)
        } else if stopped.etcd_files().is_some() {
            Self::Etcd(directory)
        } else {
            return Ok(backups());
        };
        match id {
            Some(_) => Err(at(path)("--backup needs the location of --backup-to").into()),
            None => Ok(source),
        }
    }

    pub(crate) async fn read(&self) -> Result<Content> {
        match self {
            Self::Member(path) => member::content(StoppedDirectory(path).open().await?).await,
            Self::Etcd(path) => {
                let found = StoppedDirectory(path)
                    .read_etcd()
                    .await?
                    .ok_or("has no member/snap/db")
                    .map_err(at(path))?;
                let facts = vec![
                    ("source", "data directory of etcd".to_owned()),
                    ("member", format!("{:x}", found.owner.member_id)),
                    ("cluster", format!("{:x}", found.owner.cluster_id)),
                ];
                finish(found.data, found.log.after.iter().cloned().collect(), facts)
            }
            Self::Snapshot(path) => {
                if path.extension().is_some_and(|it| it == "incremental") {
                    let advice = "has only changes; give the location of --backup-to, and --backup";
                    return Err(at(path)(advice).into());
                }
                let data =
                    snapshot_file::read(File::open(path).map_err(at(path))?).map_err(at(path))?;
                finish(data, Vec::new(), vec![("source", "snapshot".to_owned())])
            }
            Self::Backups(location, id) => {
                check_has_backups(location).await?;
                let selection = Selection {
                    id: *id,
                    ..Selection::default()
                };
                let (folder, backups) =
                    &backup::choose(location, &selection, |it| format!("quorate inspect {it}"))
                        .await?;
                read_backups(folder, backups, None).await
            }
        }
    }
}

/// Any directory without data counts as a location of backups, so the error lists all kinds of sources.
pub(crate) async fn check_has_backups(location: &str) -> Result {
    let advice = "give a data directory, a snapshot, or the location of --backup-to";
    match backup::read_all(location).await?.folders().is_empty() {
        true => Err(format!("{location}: no backups; {advice}").into()),
        false => Ok(()),
    }
}

/// Reads the backups of one series, up to a revision.
pub(crate) async fn read_backups(
    folder: &Folder,
    backups: &[Backup],
    revision: Option<i64>,
) -> Result<Content> {
    let last = quorate_backup::last(backups);
    let facts = vec![
        (
            "source",
            format!("backup {} of {}", last.id(), format_time(last.time)),
        ),
        ("cluster", format!("{:x}", last.series.cluster_id)),
    ];
    let data = backup::load(&*folder.store, backups, revision, backup::spool()?).await?;
    finish(data, Vec::new(), facts)
}

/// Accepts `member/` in place of the data directory. Otherwise the lock of a running member would be missed.
fn data_directory(path: &Path) -> PathBuf {
    let whole = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let is_inner = whole.ends_with(MEMBER_DIRECTORY) && !whole.join(MEMBER_DIRECTORY).exists();
    whole
        .parent()
        .filter(|_| is_inner)
        .unwrap_or(path)
        .to_owned()
}

fn finish(
    imported: Imported,
    members: Vec<Member>,
    facts: Vec<(&'static str, String)>,
) -> Result<Content> {
    let _step = Step::begin("checking the data");
    let state = ManuallyDrop::new(imported.data.finish(members)?);
    Ok(Content {
        state,
        values: imported.values.into_source(),
        facts,
    })
}
