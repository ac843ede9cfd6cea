//! Reads the data directory of a stopped member, of Quorate or of etcd. Begin at [`StoppedDirectory`].

mod divergence;
mod etcd;
mod log;
mod member;

use std::{
    fs::{File, TryLockError},
    io::{self, Write as _},
    path::Path,
    sync::Arc,
};

use quorate_ids::MemberId;
use quorate_offline::{
    import::{EtcdDirectory, Imported},
    stopped::AnyValues,
};
use quorate_runtime::disk::{Disk, RealDisk};
use quorate_storage::{EtcdFiles, IDENTITY_FILE, MEMBER_DIRECTORY};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

pub(crate) use self::{
    divergence::contradicting,
    log::{State, Stopped, open_values, uncompared_etcd_log, with_remedy},
    member::{StoppedMember, state},
};
use crate::{Result, at, generations};

const IN_USE: &str =
    "in use by another process; stop the member, or use a file from `etcdctl snapshot save`";

/// A path that an operator has given as a data directory.
#[derive(Clone, Copy)]
pub(crate) struct StoppedDirectory<'a>(pub(crate) &'a Path);

impl StoppedDirectory<'_> {
    /// Whether it has the identity of a member of Quorate, in the place of any release.
    pub(crate) fn has_identity(self) -> bool {
        let is_in = |place: &Path| place.join(IDENTITY_FILE).is_file();
        is_in(self.0) || is_in(&self.0.join(MEMBER_DIRECTORY))
    }

    /// Finds the files of etcd, also if an unfinished takeover has set them aside.
    pub(crate) fn etcd_files(self) -> Option<EtcdFiles> {
        etcd::locate(self.0)
    }

    /// Returns the member's ID, the end of its log, and its state after all entries. The directory may be
    /// of Quorate or of etcd. `salvage` is the advice that an error gives if the directory is damaged.
    pub(crate) async fn read(
        self,
        values: &AnyValues,
        salvage: &str,
    ) -> Result<(MemberId, Stopped, State)> {
        warn_if_superseded(self.0);
        log::read(self.0, values, salvage).await
    }

    /// Returns the data in the files of etcd, if there are any.
    pub(crate) async fn read_etcd(self) -> Result<Option<EtcdDirectory>> {
        etcd::find(self.0).await
    }

    /// Returns the member of etcd and its data, for a restore. Fails if etcd had more than `members_max` voters.
    pub(crate) async fn import_etcd(
        self,
        members_max: usize,
    ) -> Result<(MemberId, Stopped, Imported)> {
        etcd::import(self.0, members_max).await
    }

    /// Opens the files of Quorate, so that they can be read one by one.
    pub(crate) async fn open(self) -> Result<StoppedMember> {
        StoppedMember::open(self.0, RealDisk::read_only(self.0)).await
    }

    /// Like [`Self::open`], but reads bypass the page cache.
    pub(crate) async fn open_uncached(self) -> Result<StoppedMember> {
        StoppedMember::open(self.0, RealDisk::read_only(self.0).bypassing_cache()).await
    }

    /// Returns a lock and the files of Quorate, however damaged they are.
    pub(crate) fn open_for_salvage(self) -> Result<(File, Arc<dyn Disk>)> {
        let path = self.0;
        let lock = lock_for_reading(path)?;
        if self.etcd_files().is_some() {
            return Err(at(path)("has the files of etcd; export it without --salvage").into());
        }
        if !path.join(MEMBER_DIRECTORY).is_dir() && !path.join(IDENTITY_FILE).exists() {
            return Err(at(path)("not a data directory; give the one that has member/").into());
        }
        Ok((lock, Arc::new(RealDisk::read_only(path))))
    }
}

fn warn_if_superseded(directory: &Path) {
    if let Some(reason) = generations::superseded(directory) {
        let _ = writeln!(io::stderr(), "warning: {reason}");
    }
}

/// Keeps the member of a directory from starting, until the result is dropped.
fn lock_for_reading(directory: &Path) -> Result<File> {
    warn_if_superseded(directory);
    let lock = File::open(directory).map_err(at(directory))?;
    // A file system without locks cannot have a running member.
    if let Err(TryLockError::WouldBlock) = lock.try_lock_shared() {
        return Err(at(directory)(IN_USE).into());
    }
    allow_open_files();
    Ok(lock)
}

/// Raises the limit of open files, because each value file stays open.
fn allow_open_files() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let current = maximum;
    let _ = setrlimit(Resource::Nofile, Rlimit { current, maximum });
}
