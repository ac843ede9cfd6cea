//! Reads what is left of a cluster in damaged data directories.
//!
//! The result is a state that the cluster has had: that of the newest readable checkpoint, after as many of
//! the following entries as any directory has. Keys whose values no directory has are left out.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    ops::RangeInclusive,
    path::PathBuf,
    sync::Arc,
};

use bytes::Bytes;
use quorate_core::{
    Import, StateMachine, View,
    codec::DecodeError,
    members::majority,
    values::{NotLoaded, Reference},
};
use quorate_founding::start::Bar;
use quorate_ids::{Index, MemberId};
use quorate_replication::raft::{self, stored};
use quorate_runtime::disk::{Disk, Overlay};
use quorate_storage::{
    Checkpoint, Directory, Identity, Layout, LogPosition, Remains, Space, StateFiles, StorageError,
    Unreadable, ValueOptions, Values, newest_checkpoint,
};

use super::is_same_lineage;

/// What could be read.
pub struct Salvaged {
    /// All of its values can be read from `values`.
    pub state: StateMachine,
    /// The values of all directories.
    pub values: AnyValues,
    /// What is missing.
    pub losses: Losses,
}

/// What a salvaged state lacks. The default is nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Losses {
    /// The indexes of the log entries after the state that are known to have existed.
    pub entries: Option<RangeInclusive<Index>>,
    /// The value that the first of them needs, if that is why it was not applied.
    pub needed_value: Option<Unreadable>,
    /// Whether later entries may be lost, because fewer than a majority of the voters have a provably complete log.
    pub may_lack_more: bool,
    /// The directories whose logs end before the others begin. They have lagged, or have writes of another history.
    pub unlinked: Vec<PathBuf>,
    /// The keys that are left out, with the revisions of their lost values.
    pub keys: Vec<(Bytes, i64)>,
    /// The same for older values. The state is compacted so far that it has none of them.
    pub history: Vec<(Bytes, i64)>,
}

/// Why nothing was salvaged.
#[derive(Debug, thiserror::Error)]
pub enum SalvageError {
    /// A directory cannot be used, for another reason than damage.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The directories cannot be combined.
    #[error("{} {problem}; salvage it by itself, and the others without it", .directory.display())]
    Unrelated {
        /// One of them.
        directory: PathBuf,
        /// What is wrong with it.
        problem: &'static str,
    },
    /// There is no state to begin with.
    #[error(
        "no directory has an intact checkpoint, or a log that begins with the first entry; add the \
         directories of other members, or restore a backup"
    )]
    NothingLeft,
    /// Data with right checksums cannot be decoded.
    #[error("{0}; use the release that has written the directories")]
    Undecodable(#[from] io::Error),
    /// The state contradicts itself.
    #[error("{0}; restore a backup")]
    Inconsistent(#[from] DecodeError),
}

/// The large values of several directories.
#[derive(Clone, Default)]
pub struct AnyValues(pub Vec<Values>);

impl AnyValues {
    /// Reads a value from the first directory that has it intact. Blocks the thread.
    ///
    /// # Errors
    /// None has it.
    pub fn read(&self, reference: Reference) -> Result<Bytes, NotLoaded> {
        let mut found = self.0.iter().flat_map(|it| it.read_blocking(reference));
        found.next().ok_or(NotLoaded(reference))
    }
}

/// An open directory. What a start would write stays in memory.
struct Source {
    path: PathBuf,
    disk: Arc<dyn Disk>,
    /// `None` if it is damaged or missing.
    identity: Option<Identity>,
    files: StateFiles,
}

/// Reads the data directories of stopped members, and changes none of them. Blocks the thread.
///
/// # Errors
/// See [`SalvageError`].
pub async fn salvage(directories: Vec<(PathBuf, Arc<dyn Disk>)>) -> Result<Salvaged, SalvageError> {
    let mut sources = Vec::new();
    for (path, disk) in directories {
        sources.push(Source::open(path, disk).await?);
    }
    check_related(&sources)?;
    sources.sort_by_key(|it| std::cmp::Reverse(it.checkpoint()));
    let first = sources.first().ok_or(SalvageError::NothingLeft)?;
    let values = AnyValues(sources.iter().map(|it| it.files.values.clone()).collect());
    // Entries before the newest checkpoint are not applied, but they are compared between the directories.
    let checkpoints = sources.iter().map(Source::checkpoint);
    let oldest = checkpoints.min_by_key(|it| it.map(|it| it.index)).flatten();
    let Logs {
        remains,
        complete,
        unlinked,
    } = read_logs(&sources, oldest).await?;
    let mut replay = Replay {
        state: first.state(first.files.checkpoints.latest()).await?,
        reached: first.checkpoint(),
    };
    let mut needed_value = replay.apply(&remains, &values)?;
    let mut lost = lost_values(&replay.state, &values);
    if needed_value.is_some() || !lost.is_empty() {
        take_values_from_logs(&sources, &values).await?;
        needed_value = replay.apply(&remains, &values)?;
        lost = lost_values(&replay.state, &values);
    }
    let (state, reached) = (replay.state, replay.reached);
    let reached = reached.ok_or(SalvageError::NothingLeft)?;
    let last = remains.last().filter(|last| last.index > reached.index);
    let voters: Vec<MemberId> = state.members().voters().map(MemberId).collect();
    let witnesses = voters.iter().filter(|id| complete.contains(id));
    let mut losses = Losses {
        entries: last.map(|last| reached.entry_index().next()..=last.entry_index()),
        needed_value,
        may_lack_more: witnesses.count() < majority(voters.len()),
        unlinked,
        ..Losses::default()
    };
    let state = without_values(state, &lost, &mut losses)?;
    Ok(Salvaged {
        state,
        values,
        losses,
    })
}

impl Source {
    async fn open(path: PathBuf, disk: Arc<dyn Disk>) -> Result<Self, StorageError> {
        let disk: Arc<dyn Disk> = Layout::open(Arc::new(Overlay::new(disk))).await?;
        let identity = match Directory::identity_of(disk.clone()).await {
            Err(StorageError::Corrupt { .. } | StorageError::IdentityMissing { .. }) => None,
            identity => identity?,
        };
        let files = StateFiles::open(disk.clone(), ValueOptions::default(), Space::default());
        Ok(Self {
            path,
            files: files.await?,
            disk,
            identity,
        })
    }

    /// The last entry of its newest intact checkpoint.
    fn checkpoint(&self) -> Option<LogPosition> {
        self.files.checkpoints.latest().map(|it| it.position)
    }

    /// The state of one of its checkpoints, or the empty one.
    async fn state(&self, checkpoint: Option<Checkpoint>) -> Result<StateMachine, SalvageError> {
        let StateFiles {
            checkpoints,
            values,
        } = &self.files;
        Ok(match checkpoint {
            Some(it) => raft::restore(checkpoints.read(it).await?, values.clone()).await?,
            None => StateMachine::with_threshold(values.options().threshold),
        })
    }
}

/// Entries and values of different lineages must not be mixed.
fn check_related(sources: &[Source]) -> Result<(), SalvageError> {
    let first = sources.iter().find_map(|it| it.identity.as_ref());
    for source in sources.iter().filter(|_| sources.len() > 1) {
        let problem = match source.identity.as_ref().zip(first) {
            None => "has no intact identity, so its cluster is unknown",
            Some((own, _)) if own.record.divergence().is_some() => "has diverged from its cluster",
            Some((own, first)) if own.owner.cluster_id != first.owner.cluster_id => {
                "belongs to another cluster"
            }
            Some((own, first)) if !is_same_lineage(own.origin_state(), first.origin_state()) => {
                "was bootstrapped or restored separately"
            }
            Some(_) => continue,
        };
        let directory = source.path.clone();
        return Err(SalvageError::Unrelated { directory, problem });
    }
    Ok(())
}

struct Logs {
    remains: Remains,
    /// The members that have all entries which they have acknowledged. A member with a damaged identity file does not
    /// count, because that file may have been the only record that its log is incomplete.
    complete: BTreeSet<MemberId>,
    /// See [`Losses::unlinked`].
    unlinked: Vec<PathBuf>,
}

/// The first of the `sources` must have the newest checkpoint.
async fn read_logs(
    sources: &[Source],
    checkpoint: Option<LogPosition>,
) -> Result<Logs, SalvageError> {
    let (mut logs, mut complete) = (Vec::<(&PathBuf, Remains)>::new(), BTreeSet::new());
    let first_index = checkpoint.map_or(0, |it| it.index);
    for source in sources {
        let Source { disk, identity, .. } = source;
        let (mut remains, has_lost_end) = Remains::read(&**disk, first_index).await?;
        if let Some(position) = newest_checkpoint(&**disk).await? {
            remains.note_committed(position);
        }
        if logs.iter().any(|(_, other)| remains.contradicts(other)) {
            return Err(SalvageError::Unrelated {
                directory: source.path.clone(),
                problem: "has log entries that contradict another directory",
            });
        }
        logs.push((&source.path, remains));
        let is_refusal = |bar: &Bar| matches!(bar, Bar::Refused(_));
        let is_doubtful =
            |it: &Identity| it.repair.is_some() || it.record.bars.iter().any(is_refusal);
        if let Some(identity) = identity
            && !has_lost_end
            && !is_doubtful(identity)
        {
            complete.insert(identity.owner.member_id);
        }
    }
    let mut remains = Remains::default();
    while let Some(at) = logs
        .iter()
        .position(|(_, it)| remains.continues(it) || it.continues(&remains))
    {
        remains.merge(logs.remove(at).1);
    }
    let unlinked = logs.iter().map(|(path, _)| PathBuf::clone(path)).collect();
    logs.into_iter().for_each(|(_, it)| remains.merge(it));
    Ok(Logs {
        remains,
        complete,
        unlinked,
    })
}

/// Logs often begin before the newest checkpoint. Applying their entries to an earlier state yields the values
/// again.
async fn take_values_from_logs(sources: &[Source], values: &AnyValues) -> Result<(), SalvageError> {
    let Logs { remains, .. } = read_logs(sources, None).await?;
    let mut beginnings = BTreeMap::new();
    for source in sources {
        let checkpoints = &source.files.checkpoints;
        for checkpoint in [None, checkpoints.oldest(), checkpoints.latest()] {
            beginnings.insert(checkpoint.map(|it| it.position), (source, checkpoint));
        }
    }
    // The newest one was used already.
    beginnings.pop_last();
    let mut covered = None;
    for (reached, (source, checkpoint)) in beginnings {
        if reached >= covered {
            let state = source.state(checkpoint).await?;
            let mut replay = Replay { state, reached };
            replay.apply(&remains, values)?;
            covered = replay.reached;
        }
    }
    Ok(())
}

struct Replay {
    state: StateMachine,
    /// The last entry of the state.
    reached: Option<LogPosition>,
}

impl Replay {
    /// Applies as many entries as possible. Returns the value that the next one needs, if that is what ends it.
    /// New values are added to those of the first directory.
    fn apply(&mut self, remains: &Remains, values: &AnyValues) -> io::Result<Option<Unreadable>> {
        let own = &values.0[0];
        loop {
            let has_one_voter = self.state.members().voters().count() == 1;
            let entries = remains.after(self.reached, has_one_voter);
            if entries.is_empty() {
                return Ok(None);
            }
            for entry in entries {
                let load = &mut |reference| values.read(reference);
                match stored::apply_entry(&mut self.state, entry.clone(), load)? {
                    Ok(stored) => own.add(stored),
                    Err(NotLoaded(reference)) => return Ok(Some(own.unreadable(reference))),
                }
                self.reached = Some(entry.position());
            }
        }
    }
}

fn lost_values(state: &View, values: &AnyValues) -> BTreeSet<Reference> {
    let stored = state.stored_values().into_iter().map(|it| it.reference());
    stored.filter(|it| values.read(*it).is_err()).collect()
}

fn without_values(
    state: StateMachine,
    lost: &BTreeSet<Reference>,
    losses: &mut Losses,
) -> Result<StateMachine, DecodeError> {
    if lost.is_empty() {
        return Ok(state);
    }
    let view: &View = &state;
    let mut data = Import::of(view);
    for forgotten in data.forget(|reference| lost.contains(&reference)) {
        let list = match forgotten.was_current {
            true => &mut losses.keys,
            false => &mut losses.history,
        };
        list.push((forgotten.key, forgotten.revision));
    }
    data.finish(view.members().iter().cloned().collect())
}
