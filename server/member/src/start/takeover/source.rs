//! The files of etcd before a takeover: reads and checks them, and takes them away from etcd.

use std::{io, sync::Arc};

use bytes::Bytes;
use quorate_config::Config;
use quorate_core::StateMachine;
use quorate_founding::takeover::EtcdLog;
use quorate_ids::{ClusterId, MemberId, Term};
use quorate_offline::import::{EtcdDirectory, EtcdPaths, ImportedValues, ReadError};
use quorate_probe::probe;
use quorate_runtime::{
    disk::{Disk, DiskFile},
    task,
};
use quorate_snapshot::WalOwner;
use quorate_storage::{EtcdFiles, Layout, Owner};

use super::{TakeoverError, founders};
use crate::start::{StartError, Tuning};

/// The space that a new log takes, in segments: one in use, two empty ones, and the ballast.
const LOG_SEGMENTS: u64 = 4;

const MB: u64 = 1_000_000;

/// A directory that can be taken over. The fields are those of [`EtcdDirectory`].
pub(super) struct Source {
    pub(super) owner: WalOwner,
    pub(super) term: Term,
    pub(super) log: EtcdLog,
    pub(super) is_restored: bool,
    pub(super) files: Vec<Arc<dyn DiskFile>>,
    /// The state that the cluster begins with if it continues this log.
    pub(super) state: StateMachine,
    /// The values that it refers to.
    pub(super) values: ImportedValues,
}

impl Source {
    /// Returns the member that the directory belongs to.
    pub(super) fn owner_named(&self, name: &str) -> Owner {
        Owner {
            member_id: MemberId(self.owner.member_id),
            cluster_id: ClusterId(self.owner.cluster_id),
            name: name.to_owned(),
        }
    }

    /// Returns the hash on which founders with the same data agree. Reads all values.
    pub(super) async fn hash(&self) -> Result<u64, StartError> {
        let (state, values) = (self.state.clone(), self.values.clone());
        apart(async move {
            let hash = state.state_hash_with(&mut |it| values.load(it));
            hash.map_err(|error| StartError::Restore(io::Error::other(error)))
        })
        .await
    }
}

/// Runs operations that block on a thread of their own.
pub(super) async fn apart<T: Send + 'static>(
    work: impl Future<Output = Result<T, StartError>> + Send + 'static,
) -> Result<T, StartError> {
    let thread = task::spawn_thread("takeover", || work).map_err(StartError::System)?;
    let ended = thread.join().await;
    ended.ok_or_else(|| StartError::System(io::Error::other("the thread has stopped")))?
}

/// Reads the directory. Returns `None` if etcd has stopped before it had any data.
pub(super) async fn read(
    config: &Config,
    tuning: &Tuning,
    root: Arc<dyn Disk>,
    found: EtcdFiles,
    paths: EtcdPaths,
) -> Result<Option<Source>, StartError> {
    let config = config.clone();
    let log_bytes = LOG_SEGMENTS * tuning.log.segment_bytes;
    let threshold = tuning.values.threshold;
    apart(async move {
        let read =
            EtcdDirectory::read(&*root, &paths, config.member_rules.learners_max, threshold).await;
        let Some(read) = read.map_err(TakeoverError::Read)? else {
            return Ok(None);
        };
        // A takeover that has shut etcd out must go on.
        if read.has_v2_keys && found == EtcdFiles::InPlace && !config.drops_v2_keys {
            return Err(TakeoverError::V2Keys.into());
        }
        let source = check(&config, &*root, read)?;
        // Later, the member can only wait for space.
        if found == EtcdFiles::InPlace {
            let needed_bytes = source.state.size_bytes() + log_bytes;
            let free_bytes = root.free_bytes_in(found.snap()).await.unwrap_or(u64::MAX);
            if free_bytes < needed_bytes {
                let (needed_mb, free_mb) = (needed_bytes.div_ceil(MB), free_bytes / MB);
                return Err(TakeoverError::NoSpace { needed_mb, free_mb }.into());
            }
        }
        Ok(Some(source))
    })
    .await
}

fn check(config: &Config, root: &dyn Disk, mut read: EtcdDirectory) -> Result<Source, StartError> {
    if read.is_corrupt {
        return Err(TakeoverError::Corrupt.into());
    }
    let members = founders(config, MemberId(read.owner.member_id), &read.log.after)?;
    // The other voters may have acknowledged writes that this log lacks.
    read.data.data.needs_raise =
        config.force_new_cluster && (read.log.after.voters()).any(|id| id != read.owner.member_id);
    let state = read.data.data.finish(members.iter().cloned().collect());
    let state = state.map_err(|error| {
        let (path, reason) = (root.path(""), format!("the database is invalid: {error}"));
        TakeoverError::Read(ReadError::File { path, reason })
    })?;
    tracing::info!(
        member_id = format!("{:x}", read.owner.member_id),
        cluster_id = format!("{:x}", read.owner.cluster_id),
        revision = state.revision(),
        term = read.log.last.term,
        index = read.log.last.index,
        "read the data of etcd"
    );
    Ok(Source {
        owner: read.owner,
        term: read.term,
        log: read.log,
        is_restored: read.is_restored,
        files: read.files,
        state,
        values: read.data.values,
    })
}

/// Makes sure that the log stays as it was read: neither a power failure nor etcd can change it.
pub(super) async fn fence(
    layout: &Arc<Layout>,
    files: &[Arc<dyn DiskFile>],
) -> Result<(), StartError> {
    let files = files.to_vec();
    apart(async move {
        for file in files {
            let synced = file.write_at(0, Bytes::new(), true).await;
            synced.map_err(TakeoverError::Write)?;
        }
        Ok(())
    })
    .await?;
    layout.set_etcd_aside().await?;
    probe!(EtcdFenced);
    tracing::info!("etcd can no longer start with this data directory");
    Ok(())
}
