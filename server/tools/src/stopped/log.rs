//! Reads the log of a stopped member, so that it can be compared with those of others.
//!
//! A member whose takeover has not begun or is unfinished has only the log of etcd. It has acknowledged
//! nothing to Quorate, so it counts as one with an empty log.

use std::{
    fmt::Display,
    path::{Path, PathBuf},
    sync::Arc,
};

use quorate_core::StateMachine;
use quorate_founding::{
    InitialData, OriginState,
    takeover::{EtcdLog, Mark},
};
use quorate_ids::{ClusterId, MemberId};
use quorate_offline::{
    import::EtcdDirectory,
    stopped::{AnyValues, StoppedError, Survivor, is_same_lineage, stored_state},
};
use quorate_runtime::disk::{DirectoryError, Disk, Overlay, RealDisk};
use quorate_snapshot::ReadValue;
use quorate_storage::{
    EtcdFiles, IDENTITY_FILE, MEMBER_DIRECTORY, SEGMENT_BYTES, Space, ValueOptions, Values,
};

use super::{IN_USE, allow_open_files, etcd};
use crate::{Result, at};

/// A stopped member.
pub(crate) struct Stopped {
    pub(crate) directory: PathBuf,
    pub(crate) name: String,
    pub(crate) cluster_id: ClusterId,
    /// `None` if it has only the log of etcd.
    pub(crate) origin_state: Option<OriginState>,
    /// In Quorate, a change of the members counts as soon as it is in the log.
    pub(crate) log: EtcdLog,
    /// The end of etcd's log that its cluster has continued, if it knows that.
    pub(crate) chosen: Option<Mark>,
    /// Whether the end of its log is damaged.
    pub(crate) has_lost_end: bool,
    /// Whether it has diverged from its cluster.
    pub(crate) has_diverged: bool,
}

impl Stopped {
    /// Describes a member that has only the log of etcd.
    pub(super) fn of_etcd(directory: &Path, found: &EtcdDirectory) -> (MemberId, Self) {
        let own = found.log.after.get(found.owner.member_id);
        let member = Self {
            directory: directory.to_owned(),
            name: own.map(|it| it.name.clone()).unwrap_or_default(),
            cluster_id: ClusterId(found.owner.cluster_id),
            origin_state: None,
            log: found.log.clone(),
            chosen: None,
            has_lost_end: false,
            has_diverged: false,
        };
        (MemberId(found.owner.member_id), member)
    }

    /// The order of logs. One of Quorate continues those of etcd.
    pub(crate) fn rank(&self) -> (bool, (u64, u64)) {
        (self.origin_state.is_some(), self.log.last.position())
    }

    /// Lists the names of the other voters of its cluster.
    pub(crate) fn voters_except(&self, ids: &[MemberId]) -> String {
        let all = self.log.after.iter();
        let others = all.filter(|it| it.is_voter() && !ids.contains(&MemberId(it.id)));
        let names: Vec<String> = others.map(|it| format!("{:?}", it.name)).collect();
        names.join(", ")
    }

    /// Whether the cluster of this member has gone on without writes that etcd has committed in the `other`.
    pub(crate) fn has_dropped_writes_of(&self, other: &Self) -> bool {
        self.chosen
            .is_some_and(|it| !it.covers(other.log.committed))
    }

    /// Whether the logs of both can be compared, if they have the same cluster ID.
    pub(crate) fn has_lineage_of(&self, other: &Self) -> bool {
        match (self.origin_state, other.origin_state) {
            (Some(one), Some(other)) => is_same_lineage(one, other),
            (Some(OriginState::Known(origin)), None) | (None, Some(OriginState::Known(origin))) => {
                origin.data == InitialData::Etcd
            }
            (one, other) => one == other,
        }
    }
}

/// Warns if members of Quorate are preferred to one of etcd, although none knows where the takeover has continued.
pub(crate) fn uncompared_etcd_log<'a>(
    members: impl IntoIterator<Item = &'a Stopped>,
) -> Option<String> {
    let (of_etcd, others): (Vec<&Stopped>, _) = members
        .into_iter()
        .partition(|it| it.origin_state.is_none());
    let newest = of_etcd.into_iter().max_by_key(|it| it.rank())?;
    let is_unknown = !others.is_empty() && others.iter().all(|it| it.chosen.is_none());
    is_unknown.then(|| {
        format!(
            "warning: {} has data of etcd up to revision {}, and the other directories do not show whether the takeover \
             included all of it; keep it, and compare the keys with `quorate inspect`",
            newest.directory.display(),
            newest.log.last.revision
        )
    })
}

/// The state after all entries of a log, and the values that it refers to.
pub(crate) type State = (StateMachine, ReadValue);

/// Opens the value files of all directories, because each may have what another one has lost. What is wrong
/// with a directory is reported when it is read.
pub(crate) async fn open_values(directories: &[PathBuf]) -> AnyValues {
    allow_open_files();
    let mut all = AnyValues::default();
    for directory in directories.iter().filter(|_| directories.len() > 1) {
        let disk = Arc::new(unlocked_files(directory));
        let opened = Values::open(disk, ValueOptions::default(), Space::default());
        all.0.extend(opened.await);
    }
    all
}

/// Returns the files of a member without taking a lock, which this process may hold already. Writes stay in memory.
pub(super) fn unlocked_files(directory: &Path) -> Overlay {
    let files = match directory.join(IDENTITY_FILE).exists() {
        true => directory.to_owned(),
        false => directory.join(MEMBER_DIRECTORY),
    };
    Overlay::new(Arc::new(RealDisk::read_only(&files)))
}

/// Says what to do if a value is damaged.
pub(crate) fn with_remedy(error: impl Display, salvage: &str) -> String {
    format!("{error}; add the directories of other members, or {salvage} to save what is left")
}

pub(super) async fn read(
    directory: &Path,
    values: &AnyValues,
    salvage: &str,
) -> Result<(MemberId, Stopped, State)> {
    let no_data =
        || at(directory)("not a data directory of Quorate or etcd; give the one that has member/");
    // Opening it would create it.
    if !directory.is_dir() {
        return Err(no_data().into());
    }
    let disk = lock(directory)?;
    let etcd_files = etcd::locate(directory);
    let has_etcd_files = etcd_files.is_some();
    if etcd_files == Some(EtcdFiles::InPlace) && super::StoppedDirectory(directory).has_identity() {
        let both = "has the files of Quorate, and those of etcd in member/snap and member/wal; \
                    move the outdated ones away";
        return Err(at(directory)(both).into());
    }
    match stored_state(directory.to_owned(), disk.clone(), &values.0, SEGMENT_BYTES).await {
        Ok((found, state, values)) if found.last.is_some() || !has_etcd_files => {
            let member = Stopped {
                directory: directory.to_owned(),
                log: log_of(&found, &state),
                name: found.name,
                cluster_id: found.cluster_id,
                origin_state: Some(found.origin_state),
                has_lost_end: found.has_lost_end,
                has_diverged: found.has_diverged,
                chosen: found.chosen,
            };
            Ok((found.member_id, member, (state, Arc::new(values.reader()))))
        }
        Ok(_) | Err(StoppedError::NoData(_)) => {
            let found = etcd::find(directory).await?.ok_or_else(no_data)?;
            if found.is_corrupt {
                let corrupt = "etcd has the alarm CORRUPT, so its data may be damaged, or outdated after \
                               `quorate migrate`; give the directory of the copy, or resolve the alarm";
                return Err(at(directory)(corrupt).into());
            }
            let (id, member) = Stopped::of_etcd(directory, &found);
            let state = found
                .data
                .data
                .finish(found.log.after.iter().cloned().collect());
            let state = (
                state.map_err(at(directory))?,
                found.data.values.into_source(),
            );
            Ok((id, member, state))
        }
        Err(StoppedError::Storage(error)) if error.is_damage() => Err(format!(
            "{}; {salvage}, with all directories: this one may have the only copy of some writes",
            error.finding()
        )
        .into()),
        Err(StoppedError::Restore(error)) => Err(at(directory)(with_remedy(error, salvage)).into()),
        Err(error) => Err(error.into()),
    }
}

/// Opens a directory that no member uses.
fn lock(directory: &Path) -> Result<Arc<dyn Disk>> {
    match RealDisk::open(directory) {
        Err(DirectoryError::Locked(_)) => Err(at(directory)(IN_USE).into()),
        // Only a start converts a flat directory.
        Ok(disk) if directory.join(IDENTITY_FILE).exists() => {
            Ok(Arc::new(Overlay::new(Arc::new(disk))))
        }
        opened => Ok(Arc::new(opened?)),
    }
}

/// Describes the log of Quorate like one of etcd. `state` is that after all entries.
fn log_of(found: &Survivor, state: &StateMachine) -> EtcdLog {
    let (term, index) = found
        .last
        .map_or((0, 0), |it| (it.term, it.entry_index().get()));
    EtcdLog {
        last: Mark {
            term,
            index,
            revision: found.revision,
        },
        committed: Mark::default(),
        before: state.members().clone(),
        after: state.members().clone(),
    }
}
