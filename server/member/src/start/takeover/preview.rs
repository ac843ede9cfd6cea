//! Reads what a takeover would begin with, while etcd runs.

use std::sync::Arc;

use quorate_config::Config;
use quorate_core::members::Members;
use quorate_ids::{ClusterId, MemberId};
use quorate_offline::import::EtcdPaths;
use quorate_runtime::disk::Disk;
use quorate_storage::{EtcdFiles, Owner};

use super::{TakeoverError, source};
use crate::start::{StartError, Tuning, options::node_options};

/// The data of a member of etcd.
pub struct Preview {
    /// Its ID.
    pub member_id: MemberId,
    /// The members of its cluster.
    pub members: Members,
    /// The revision after its log.
    pub revision: i64,
    /// The size of the data.
    pub size_bytes: u64,
    /// The part of it that is kept in memory.
    pub memory_bytes: u64,
    /// Above that, the member would raise NOSPACE.
    pub memory_bytes_max: u64,
}

/// Makes the checks of the first step of a takeover, but takes no lock. So if etcd writes meanwhile, intact
/// files may look damaged. Returns `None` if etcd has no data yet.
///
/// # Errors
/// The takeover would be refused.
pub async fn preview(
    config: &Config,
    tuning: &Tuning,
    root: Arc<dyn Disk>,
) -> Result<Option<Preview>, StartError> {
    TakeoverError::check(config)?;
    let paths = EtcdPaths::new(EtcdFiles::InPlace, config.wal_dir.as_deref()).without_lock();
    let Some(source) = source::read(config, tuning, root, EtcdFiles::InPlace, paths).await? else {
        return Ok(None);
    };
    let owner = Owner {
        member_id: MemberId(source.owner.member_id),
        cluster_id: ClusterId(source.owner.cluster_id),
        name: config.name.clone(),
    };
    Ok(Some(Preview {
        member_id: owner.member_id,
        members: source.log.after,
        revision: source.state.revision(),
        size_bytes: source.state.size_bytes(),
        memory_bytes: source.state.memory_bytes(),
        memory_bytes_max: node_options(config, tuning, &owner).state_memory_bytes_max,
    }))
}
