//! Reads a data directory of etcd, without changing it (docs/etcd/snapshot.md §7).

use std::{
    fmt::Display,
    io::{self, ErrorKind, Read, Seek, SeekFrom},
    path::{self, Path},
    sync::Arc,
};

use bytes::Bytes;
use futures_util::future::join;
use quorate_founding::takeover::{EtcdLog, Mark};
use quorate_ids::Term;
use quorate_replication::raft::FOUNDING_TERM;
use quorate_runtime::{
    disk::{Disk, DiskFile},
    task,
};
use quorate_snapshot::{
    EtcdMembers, FileError, ImportError, Snapshot, V2Store, Wal, WalOwner, WalPosition,
};
use quorate_storage::{ETCD_WAL, EtcdFiles, lock_soon};

use super::{Imported, etcd_log::replay};

/// Why the directory cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// etcd runs.
    #[error(
        "{0}: in use by etcd; stop it, read a file from `etcdctl snapshot save`, or move its data with `quorate migrate`"
    )]
    InUse(String),
    /// The database has data, but the log is missing.
    #[error(
        "{0}: no log files; if etcd ran with --wal-dir, start the member with that flag, or, for a \
         subcommand, make this a link to that directory; `quorate restore --skip-hash-check` reads a database without a log"
    )]
    NoLog(String),
    /// It is unclear which log belongs to the database.
    #[error("{0} and {1} have different logs of etcd; move the outdated one away")]
    TwoLogs(String, String),
    /// A file is missing, damaged, or has a request with an unknown effect.
    #[error("{path}: {reason}")]
    File {
        /// The file or directory.
        path: String,
        /// What is wrong with it.
        reason: String,
    },
}

/// Adds the name of a file to an error.
pub(super) fn at<E: Display>(disk: &dyn Disk, name: &str) -> impl FnOnce(E) -> ReadError + use<E> {
    let path = disk.path(name);
    move |error| ReadError::File {
        path,
        reason: error.to_string(),
    }
}

/// Like [`at`], with the next step for a database or log that cannot be read.
fn unreadable<E: Display>(disk: &dyn Disk, name: &str) -> impl FnOnce(E) -> ReadError + use<E> {
    let at = at::<String>(disk, name);
    move |error| {
        at(format!(
            "{error}; if etcd cannot read it either, go on with the other members and replace this one, or \
             restore a snapshot; `quorate restore --skip-hash-check` reads an intact member/snap/db without \
             the log, which loses the latest writes"
        ))
    }
}

/// Where the files are on a disk.
#[derive(Clone, Debug)]
pub struct EtcdPaths {
    pub(super) snap: &'static str,
    pub(super) wal: &'static str,
    wal_dir: Option<String>,
    is_locked: bool,
}

impl EtcdPaths {
    /// `wal_dir` is the value of `--wal-dir`.
    pub fn new(files: EtcdFiles, wal_dir: Option<&Path>) -> Self {
        Self {
            snap: files.snap(),
            wal: ETCD_WAL,
            wal_dir: absolute_wal_dir(wal_dir),
            is_locked: true,
        }
    }

    /// Lets the files be read while etcd runs. The result is then only good for a look at the data.
    pub fn without_lock(self) -> Self {
        let is_locked = false;
        Self { is_locked, ..self }
    }
}

/// Returns `--wal-dir` as an absolute path, or `None` if the flag is missing or empty.
pub fn absolute_wal_dir(wal_dir: Option<&Path>) -> Option<String> {
    let wal_dir = wal_dir.filter(|it| !it.as_os_str().is_empty())?;
    let absolute = path::absolute(wal_dir).unwrap_or_else(|_| wal_dir.to_owned());
    Some(absolute.display().to_string())
}

/// The content of the directory, after all entries of its log.
pub struct EtcdDirectory {
    /// The member.
    pub owner: WalOwner,
    /// The highest term that it has seen.
    pub term: Term,
    /// The end of its log, and the members.
    pub log: EtcdLog,
    /// Number of entries that the database did not have.
    pub replayed: usize,
    /// The data of the clients.
    pub data: Imported,
    /// Whether it was restored from a snapshot, and has not had a leader since.
    pub is_restored: bool,
    /// Whether the alarm CORRUPT is raised.
    pub is_corrupt: bool,
    /// Whether clients have used the v2 API. `data` lacks those keys.
    pub has_v2_keys: bool,
    /// The files that etcd writes to. It cannot start while they are open.
    pub files: Vec<Arc<dyn DiskFile>>,
}

impl EtcdDirectory {
    /// Reads the database and the log. Returns `None` if etcd has stopped before it had any data.
    /// `learners_max` is the limit that etcd had. Values of more than `threshold` bytes are left in
    /// the database. Blocks the thread.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn read(
        disk: &dyn Disk,
        paths: &EtcdPaths,
        learners_max: usize,
        threshold: usize,
    ) -> Result<Option<Self>, ReadError> {
        let (name, segments) = (format!("{}/db", paths.snap), find_log(disk, paths).await?);
        let file = match disk.open(&name, false).await {
            Err(error) if error.kind() == ErrorKind::NotFound && segments.is_empty() => {
                return Ok(None);
            }
            opened => opened.map_err(unreadable(disk, &name))?,
        };
        if paths.is_locked && !lock_soon(&*file).await.map_err(at(disk, &name))? {
            return Err(ReadError::InUse(disk.path("")));
        }
        // The list may have changed while etcd had the lock.
        let segments = find_log(disk, paths).await?;
        let applied_index = read_applied_index(&*file)
            .await
            .map_err(unreadable(disk, &name))?;
        let database = task::run_reading(read_database(file.clone(), threshold));
        let (database, wal) = join(database, read_log(disk, &segments, applied_index)).await;
        let mut database = match database {
            // etcd creates the file before it has found its cluster.
            Err(ImportError::NoKeys) if segments.is_empty() => return Ok(None),
            read => read.map_err(unreadable(disk, &name))?,
        };
        let Some(last_segment) = segments.last() else {
            return match database.applied_index == 0 && database.data.revision <= 1 {
                true => Ok(None),
                false => Err(ReadError::NoLog(disk.path(paths.wal))),
            };
        };
        let wal = wal?;
        // etcd may have stopped while it installed a snapshot from its leader.
        let received = format!("{}/{:016x}.snap.db", paths.snap, wal.snapshot_index());
        let mut source = file.clone();
        if wal.snapshot_index() > database.applied_index
            && let Ok(file) = disk.open(&received, false).await
        {
            database = read_database(file.clone(), threshold)
                .await
                .map_err(unreadable(disk, &received))?;
            source = file;
        }
        let (mut log, has_v2_keys) =
            read_members(disk, paths, &database, &wal, learners_max).await?;
        let (owner, term) = (wal.owner(), wal.state().term.max(log.last.term));
        let is_restored = log.last.term == FOUNDING_TERM.get() && wal.snapshot_index() > 0;
        let entries = wal.into_entries(database.applied_index);
        let entries = entries.map_err(unreadable(disk, ""))?;
        let data = Imported::take(&mut database, source);
        let replayed = replay(data, &database.alarms, &entries, log.committed.index);
        let replayed = replayed.map_err(at(disk, ""))?;
        log.last.revision = replayed.data.data.revision;
        log.committed.revision = replayed.committed_revision;
        let segment = disk.open(last_segment, false).await;
        Ok(Some(Self {
            owner,
            term: Term(term),
            log,
            replayed: entries.len(),
            data: replayed.data,
            is_restored,
            is_corrupt: replayed.is_corrupt,
            has_v2_keys,
            files: vec![file, segment.map_err(at(disk, last_segment))?],
        }))
    }
}

/// Returns the log without its revisions, and whether there are keys of the v2 API.
async fn read_members(
    disk: &dyn Disk,
    paths: &EtcdPaths,
    database: &Snapshot,
    wal: &Wal,
    learners_max: usize,
) -> Result<(EtcdLog, bool), ReadError> {
    let applied = WalPosition {
        term: database.applied_term.max(wal.last().term),
        index: database.applied_index,
    };
    let committed_index = wal.state().commit_index.max(applied.index);
    let mut found = wal.snapshots().is_empty().then(|| (0, V2Store::default()));
    let snapshots = wal.snapshots().iter().rev();
    for snapshot in snapshots.filter(|it| it.index <= committed_index) {
        let name = format!(
            "{}/{:016x}-{:016x}.snap",
            paths.snap, snapshot.term, snapshot.index
        );
        if let Some(store) = read_all(disk, &name).await.ok().and_then(V2Store::read) {
            found = Some((snapshot.index, store));
            break;
        }
    }
    let has_v2_keys = found
        .as_ref()
        .is_some_and(|(index, store)| store.has_keys || wal.has_v2_keys(*index));
    let (index, mut members): (u64, EtcdMembers) = match found {
        Some((index, store)) if !database.has_storage_version => (index, store.members),
        _ => (applied.index, database.members.clone()),
    };
    let mut before = members.clone();
    for entry in wal.member_changes(index) {
        before = members.clone();
        let malformed = || format!("entry {} of the log is malformed", entry.index);
        let changed = members.apply(entry, learners_max).ok_or_else(malformed);
        changed.map_err(at(disk, ""))?;
        if entry.index <= committed_index {
            before = members.clone();
        }
    }
    // A leader can apply an entry before its own log has it.
    let last = if applied.index > wal.last().index {
        applied
    } else {
        wal.last()
    };
    let committed_index = committed_index.min(last.index);
    let mark = |term, index| Mark {
        term,
        index,
        revision: 0,
    };
    let log = EtcdLog {
        last: mark(last.term, last.index),
        committed: mark(wal.term_at(committed_index).unwrap_or(0), committed_index),
        before: before.named(&database.members),
        after: members.named(&database.members),
    };
    Ok((log, has_v2_keys))
}

/// Returns the files of the log, in order.
async fn find_log(disk: &dyn Disk, paths: &EtcdPaths) -> Result<Vec<String>, ReadError> {
    let segments = async |directory: &str| {
        let mut names = list(disk, directory).await?;
        names.retain(|name| Path::new(name).extension().is_some_and(|it| it == "wal"));
        Ok(names
            .iter()
            .map(|name| format!("{directory}/{name}"))
            .collect())
    };
    let inside: Vec<String> = segments(paths.wal).await?;
    let Some(directory) = &paths.wal_dir else {
        return Ok(inside);
    };
    let outside: Vec<String> = segments(directory).await?;
    // Both names may lead to the same directory.
    if let (Some(one), Some(other)) = (inside.last(), outside.last())
        && read_all(disk, one).await? != read_all(disk, other).await?
    {
        return Err(ReadError::TwoLogs(
            disk.path(paths.wal),
            disk.path(directory),
        ));
    }
    Ok(if outside.is_empty() { inside } else { outside })
}

/// Lists a directory; a missing one is empty.
pub(super) async fn list(disk: &dyn Disk, directory: &str) -> Result<Vec<String>, ReadError> {
    match disk.list_in(directory).await {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        listed => listed.map_err(at(disk, directory)),
    }
}

async fn read_all(disk: &dyn Disk, name: &str) -> Result<Bytes, ReadError> {
    let read = async {
        let file = disk.open(name, false).await?;
        let bytes = usize::try_from(file.size_bytes().await?).map_err(io::Error::other)?;
        file.read_at(0, bytes).await
    };
    read.await.map_err(at(disk, name))
}

async fn read_log(
    disk: &dyn Disk,
    segments: &[String],
    applied_index: u64,
) -> Result<Wal, ReadError> {
    let mut wal = Wal::new(applied_index);
    for name in segments {
        let content = read_all(disk, name).await?;
        wal.read(&content, Some(name) == segments.last())
            .map_err(unreadable(disk, name))?;
    }
    Ok(wal)
}

async fn read_applied_index(file: &dyn DiskFile) -> Result<u64, FileError> {
    Snapshot::read_applied_index(Cursor::new(file).await?)
}

async fn read_database(file: Arc<dyn DiskFile>, threshold: usize) -> Result<Snapshot, ImportError> {
    Snapshot::with_threshold(threshold).append(Cursor::new(&*file).await?)
}

/// A position in a file.
struct Cursor<'a> {
    file: &'a dyn DiskFile,
    bytes: u64,
    offset: u64,
}

impl<'a> Cursor<'a> {
    async fn new(file: &'a dyn DiskFile) -> Result<Self, FileError> {
        let (bytes, offset) = (file.size_bytes().await?, 0);
        Ok(Self {
            file,
            bytes,
            offset,
        })
    }
}

impl Read for Cursor<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read_blocking(self.offset, buffer)?;
        self.offset += read as u64;
        Ok(read)
    }
}

impl Seek for Cursor<'_> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let offset = match to {
            SeekFrom::Start(offset) => Some(offset),
            SeekFrom::End(distance) => self.bytes.checked_add_signed(distance),
            SeekFrom::Current(distance) => self.offset.checked_add_signed(distance),
        };
        self.offset = offset.ok_or(ErrorKind::InvalidInput)?;
        Ok(self.offset)
    }
}
