//! Files of etcd beside those of Quorate, as a restore in place leaves them.
//!
//! etcd may have run again since then, or an operator may have put a restored database there. So the
//! member goes on only with one of two proofs: the files are those that the restore has recorded, or their
//! data is that of the first checkpoint.

use std::sync::Arc;

use quorate_config::Config;
use quorate_core::{Valid, View, kv::KeyRange, request::RangeRequest};
use quorate_offline::import::{EtcdDirectory, EtcdPaths, ReadError, fingerprint};
use quorate_replication::raft;
use quorate_runtime::disk::Disk;
use quorate_storage::{Layout, REPLACES_FILE, Space, StateFiles, ValueOptions};

use super::{TakeoverError, source::apart};
use crate::start::StartError;

/// Checks that the files of etcd are what the directory was meant to replace.
pub(super) async fn check(
    config: &Config,
    options: ValueOptions,
    layout: &Arc<Layout>,
    paths: EtcdPaths,
) -> Result<(), StartError> {
    let (layout, learners_max) = (layout.clone(), config.member_rules.learners_max);
    let both = TakeoverError::Both(config.data_dir.clone());
    // An interrupted restore has replaced nothing.
    let has_state = layout.has_state().await?;
    apart(async move {
        let root = layout.root().clone();
        let read = EtcdDirectory::read(&*root, &paths, learners_max, options.threshold).await;
        if let Err(in_use @ ReadError::InUse(_)) = read {
            return Err(TakeoverError::Read(in_use).into());
        }
        if has_state && is_recorded(&*root, &paths).await {
            return Ok(());
        }
        let theirs = match read {
            Ok(None) => return Ok(()),
            Ok(Some(read)) => read.data.data.finish(Vec::new()).ok(),
            Err(_) => None,
        };
        let StateFiles {
            checkpoints,
            values,
        } = StateFiles::open(layout, options, Space::default()).await?;
        let first = checkpoints.oldest().filter(|it| it.position.index == 0);
        if let Some((first, theirs)) = first.zip(theirs) {
            let imported = raft::restore(checkpoints.read(first).await?, values).await;
            let imported = imported.map_err(StartError::Restore)?;
            if has_same_data(&imported, &theirs) {
                return Ok(());
            }
        }
        Err(both.into())
    })
    .await
}

async fn is_recorded(root: &dyn Disk, paths: &EtcdPaths) -> bool {
    let Ok(file) = root.open(REPLACES_FILE, false).await else {
        return false;
    };
    let Ok(found) = fingerprint(root, paths).await else {
        return false;
    };
    let recorded = file.read_at(0, found.len() + 1).await;
    recorded.is_ok_and(|recorded| recorded == found)
}

/// Large values are compared by their checksums.
fn has_same_data(imported: &View, theirs: &View) -> bool {
    let all = Valid::<RangeRequest>::check(RangeRequest::new(KeyRange::From("\0".into())));
    let all = all.expect("a valid range");
    let keys = |view: &View| view.range(&all).map(|found| found.kvs);
    let is_bumped = imported.compact_revision() == imported.revision();
    (imported.revision() == theirs.revision() || is_bumped)
        && imported.auth_revision() == theirs.auth_revision()
        && imported.auth_enabled() == theirs.auth_enabled()
        && theirs.leases().all(|(id, ..)| imported.has_lease(id))
        && keys(imported) == keys(theirs)
}
