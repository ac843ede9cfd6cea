//! Writes backups regularly while this member leads (docs/recover/backup.md).

use std::{
    error::Error,
    io,
    panic::AssertUnwindSafe,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use futures_util::FutureExt as _;
use quorate_backup::{BackupError, Leadership, Store, Writer};
use quorate_config::BackupConfig;
use quorate_founding::{InitialData, OriginState};
use quorate_node::Node;
use quorate_runtime::{clock, task};

use super::RunningMember;

impl RunningMember {
    /// Starts to write backups to `store`, on a thread with low priority.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub fn schedule_backups(&self, config: &BackupConfig, store: Arc<dyn Store>) -> io::Result<()> {
        let interval_ms = u64::try_from(config.interval.as_millis()).unwrap_or(u64::MAX);
        self.node
            .metrics()
            .backups
            .interval_ms
            .store(interval_ms, Relaxed);
        let (node, config) = (self.node.clone(), config.clone());
        task::spawn_thread("backup", move || run(node, config, store)).map(drop)
    }
}

async fn run(node: Arc<Node>, config: BackupConfig, store: Arc<dyn Store>) {
    task::lower_priority();
    let metrics = &node.metrics().backups;
    while !node.is_stopping() {
        clock::sleep(node.election_timeout()).await;
        let Some(leads) = leadership(&node) else {
            continue;
        };
        let mut writer =
            Writer::new(store.clone(), config.policy, leads).with_values(node.read_value());
        while leadership(&node) == Some(leads) && !node.is_stopping() {
            let next = clock::now() + config.interval;
            // A fault in the library of a store would end one leader after the other.
            let ended = AssertUnwindSafe(back_up(&node, &mut writer))
                .catch_unwind()
                .await;
            if let Err(error) = ended.unwrap_or_else(|_| Err("it has panicked".into())) {
                metrics.failures.increment();
                tracing::error!(
                    code = "backup-failed",
                    %error,
                    location = config.location,
                    "backup failed"
                );
            }
            clock::sleep_until(next).await;
        }
    }
}

fn leadership(node: &Node) -> Option<Leadership> {
    let state = node.peers().origin_state();
    Some(Leadership {
        term: node.consensus().status.leading_term()?.get(),
        cluster_id: node.cluster_id().get(),
        origin: match state {
            OriginState::Known(origin) => Some(origin.nonce),
            OriginState::Undecided(_) | OriginState::Missing => None,
        },
        forced_from: match state.data() {
            Some(InitialData::Forced(previous)) => Some(previous),
            _ => None,
        },
    })
}

async fn back_up(node: &Node, writer: &mut Writer) -> Result<(), Box<dyn Error>> {
    // A leader that was replaced without noticing it must not write the newest backup.
    node.read_barrier().await?;
    let (view, now) = (node.view().await, clock::wall());
    let written = writer.back_up(view, now).await;
    if let Err(BackupError::Behind(revision, _)) = written {
        // The next leader may have written that backup while the store was being listed.
        node.read_barrier().await?;
        if node.view().await.revision() >= revision {
            tracing::info!(revision, "backup skipped, because a newer one exists");
            return Ok(());
        }
    }
    let written = written?;
    node.metrics()
        .backups
        .succeeded_at_s
        .store(now.as_secs(), Relaxed);
    let Some(backup) = written else {
        return Ok(());
    };
    let (file, revision, bytes) = (backup.name(), backup.revision, backup.bytes);
    if backup.is_full() {
        tracing::info!(file, revision, bytes, "full backup written and verified");
        if let Err(error) = writer.prune(now).await {
            node.metrics().backups.failures.increment();
            tracing::warn!(code = "backups-not-removed", %error, "cannot remove old backups");
        }
    } else {
        tracing::debug!(
            file,
            revision,
            bytes,
            "incremental backup written and verified"
        );
    }
    Ok(())
}
