//! Reads the directories of stopped members: [`stored_state`] an intact one, [`salvage()`] damaged ones.

mod salvage;

use std::{io, path::PathBuf, sync::Arc};

use quorate_core::StateMachine;
use quorate_founding::{
    OriginState,
    lineage::{self, Relation},
    takeover::Mark,
};
use quorate_ids::{ClusterId, MemberId};
use quorate_replication::raft::stored;
use quorate_runtime::disk::Disk;
use quorate_storage::{
    Directory, Layout, LogOptions, LogPosition, REPLACE_REMEDY, StorageError, ValueOptions, Values,
};

pub use self::salvage::{AnyValues, Losses, SalvageError, Salvaged, salvage};

/// Why the state of a stopped member cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum StoppedError {
    /// The directory has no data.
    #[error("{} has no data of a member of Quorate", .0.display())]
    NoData(PathBuf),
    /// The data in the directory cannot be used.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The stored data is inconsistent.
    #[error("cannot restore this member's state: {0}; {REPLACE_REMEDY}")]
    Restore(io::Error),
}

/// The state of a stopped member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survivor {
    /// Its name.
    pub name: String,
    /// Its ID.
    pub member_id: MemberId,
    /// ID of its cluster.
    pub cluster_id: ClusterId,
    /// The origin of its lineage.
    pub origin_state: OriginState,
    /// The last entry of its log, if there is one.
    pub last: Option<LogPosition>,
    /// The revision after all entries of its log.
    pub revision: i64,
    /// The end of etcd's log that its cluster has continued, if it knows that.
    pub chosen: Option<Mark>,
    /// Whether the end of its log is damaged, so that it may have acknowledged later entries.
    pub has_lost_end: bool,
    /// Whether it has stopped because it has diverged from its cluster.
    pub has_diverged: bool,
}

/// Reads the data directory of a stopped member, with the state after all entries of the log, and its values.
/// Those that an entry needs may come from `others`. Like a start, this removes an incomplete write at the end
/// of the log.
///
/// # Errors
/// The directory does not contain the data of a member, or is damaged.
pub async fn stored_state(
    directory: PathBuf,
    disk: Arc<dyn Disk>,
    others: &[Values],
    segment_bytes: u64,
) -> Result<(Survivor, StateMachine, Values), StoppedError> {
    let Some(mut data) = Directory::open_joined(Layout::open(disk).await?).await? else {
        return Err(StoppedError::NoData(directory));
    };
    // A failed write is reported by the calls below.
    let on_fatal = Arc::new(|_: &StorageError| {});
    let log = LogOptions {
        segment_bytes,
        ..LogOptions::new(1)
    };
    let storage = data.open(log, ValueOptions::default(), on_fatal).await?;
    let state = stored::checkpoint(&storage)
        .await?
        .map_err(StoppedError::Restore)?;
    let state = stored::replay(&storage, state, others).await;
    let state = state.map_err(StoppedError::Restore)?;
    let closed = storage.log.close().await;
    closed.map_err(StoppedError::Restore)?;
    let owner = &data.identity().owner;
    let survivor = Survivor {
        name: owner.name.clone(),
        member_id: owner.member_id,
        cluster_id: owner.cluster_id,
        origin_state: data.identity().origin_state(),
        last: storage.recovered.last,
        revision: state.revision(),
        chosen: data.chosen(),
        has_lost_end: data.has_lost_end(),
        has_diverged: data.identity().record.divergence().is_some(),
    };
    Ok((survivor, state, storage.values))
}

/// Whether members with these origin states have the same lineage, so that their logs can be compared.
pub fn is_same_lineage(one: OriginState, other: OriginState) -> bool {
    one == other || lineage::judge(one, other) == Relation::Same
}
