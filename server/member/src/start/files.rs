//! Gives up the files of etcd when the member no longer needs them.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use quorate_node::Node;
use quorate_offline::import::absolute_wal_dir;
use quorate_runtime::clock;
use quorate_storage::{Layout, StorageError};

/// How often the state is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Gives up the files of etcd when the member has a state.
pub(super) async fn retire_when_replaced(
    layout: Arc<Layout>,
    wal_dir: Option<PathBuf>,
    node: Arc<Node>,
) {
    while node.members().is_empty() && !node.is_stopping() {
        clock::sleep(CHECK_INTERVAL).await;
    }
    if let Err(error) = retire_etcd_files(&layout, wal_dir.as_deref()).await {
        // The next start tries again.
        tracing::debug!(%error, "cannot rename the files of etcd");
    }
}

/// Gives up the files of etcd, if there are any and the member has a state. Returns whether it has.
pub(super) async fn retire_etcd_files(
    layout: &Arc<Layout>,
    wal_dir: Option<&Path>,
) -> Result<bool, StorageError> {
    let is_due = layout.etcd_files().await?.is_some() && layout.has_state().await?;
    if is_due {
        give_up_etcd_files(layout, wal_dir).await?;
    }
    Ok(is_due)
}

/// Sets the files of etcd aside for good.
pub(super) async fn give_up_etcd_files(
    layout: &Arc<Layout>,
    wal_dir: Option<&Path>,
) -> Result<(), StorageError> {
    layout.set_etcd_aside().await?;
    let wal_dir = absolute_wal_dir(wal_dir);
    let directory = layout.retire_etcd_files(wal_dir.clone()).await?;
    tracing::info!(directory, wal_dir, "the files of etcd are no longer used");
    Ok(())
}
