//! Reads a data directory of etcd, without changing it (docs/etcd/snapshot.md §7).

use std::{
    fs::{self, File, TryLockError},
    io,
    path::{Path, PathBuf},
};

use quorate_core::Import;
use quorate_server::import::replay_etcd_log;
use quorate_snapshot::{Snapshot, Wal};

use super::{Result, at, say};

/// The only directory with data in a data directory of etcd.
pub(super) const MEMBER: &str = "member";

/// Returns the data in the database and in the write-ahead log. Fails if etcd had more than
/// `members_max` voters.
pub(super) fn read(directory: &Path, members_max: usize) -> Result<Import> {
    let member = directory.join(MEMBER);
    let path = member.join("snap/db");
    let file = File::open(&path).map_err(at(&path))?;
    if let Err(TryLockError::WouldBlock) = file.try_lock_shared() {
        return Err(at(directory)("in use by etcd; stop it, or use `quorate migrate`").into());
    }
    let mut database = Snapshot::read(&file).map_err(at(&path))?;
    let wal = read_wal(&member.join("wal"), database.applied_index)?;
    // etcd may have stopped while it installed a snapshot from its leader.
    let received = member.join(format!("snap/{:016x}.snap.db", wal.snapshot_index()));
    if wal.snapshot_index() > database.applied_index && received.exists() {
        let file = File::open(&received).map_err(at(&received))?;
        database = Snapshot::read(file).map_err(at(&received))?;
    }
    // etcd ignores --initial-cluster after its first start, so the flag is often outdated. With it, the
    // members could form several clusters.
    if database.voters.len() > members_max {
        let all = database.voters.join(",");
        return Err(format!(
            "etcd had more members; give --initial-cluster {all}, or --force-new-cluster"
        )
        .into());
    }
    let term = wal.last_term();
    let entries = wal
        .into_entries(database.applied_index)
        .map_err(at(directory))?;
    let later = entries.len();
    let index = entries.last().map_or(database.applied_index, |it| it.index);
    say(format!(
        "read the database and {later} later entries; the log ends at term {term}, index {index}"
    ));
    match later {
        0 => Ok(database.data),
        _ => Ok(replay_etcd_log(database, &entries)?),
    }
}

fn read_wal(directory: &Path, applied_index: u64) -> Result<Wal> {
    let list = || -> io::Result<Vec<PathBuf>> {
        directory
            .read_dir()?
            .map(|entry| Ok(entry?.path()))
            .collect()
    };
    let mut paths = match list() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        listed => listed.map_err(at(directory))?,
    };
    paths.retain(|path| path.extension().is_some_and(|it| it == "wal"));
    paths.sort_unstable();
    let missing = "no log files; if etcd ran with --wal-dir, make this a link to that directory";
    let last = paths.last().ok_or(missing).map_err(at(directory))?;
    let mut wal = Wal::new(applied_index);
    for path in &paths {
        let content = fs::read(path).map_err(at(path))?;
        wal.read(&content, path == last).map_err(at(path))?;
    }
    Ok(wal)
}
