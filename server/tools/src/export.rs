//! `quorate export`: writes a snapshot from the data directories of stopped members.
//!
//! Every acknowledged write is in the most advanced log of a majority, as in an election. Its last entries
//! may not be committed, but no client was told that they failed.
//!
//! A member whose takeover has not begun or is unfinished has only the log of etcd. It has acknowledged
//! nothing to Quorate, so it counts as one with an empty log. If no member has more, the rule of the
//! takeover chooses among these logs.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{self, Path, PathBuf},
    process::ExitCode,
    sync::Arc,
};

use quorate_config::cli::ExportCommand;
use quorate_core::StateMachine;
use quorate_founding::{
    InitialData, OriginState,
    takeover::{EtcdLog, Mark, winner},
};
use quorate_ids::{ClusterId, MemberId};
use quorate_member::server::{AnyValues, StartError, Survivor, is_same_lineage, stored_state};
use quorate_runtime::disk::{Overlay, RealDisk};
use quorate_snapshot::ReadValue;
use quorate_storage::{IDENTITY_FILE, MEMBER_DIRECTORY, Space, Unreadable, ValueOptions, Values};

use super::{Result, at, data_dir, etcd_dir, salvage, say, snapshot_file};

/// What to do if a directory is damaged.
const SALVAGE: &str =
    "add the directories of other members, or give --salvage to save what is left";

/// A stopped member.
struct Stopped {
    directory: PathBuf,
    cluster_id: ClusterId,
    /// `None` if it has only the log of etcd.
    origin_state: Option<OriginState>,
    /// In Quorate, a change of the members counts as soon as it is in the log.
    log: EtcdLog,
    /// Whether the end of its log is damaged.
    has_lost_end: bool,
    /// Whether it has other data than its cluster.
    has_diverged: bool,
}

/// The state after all entries of a log, and the values that it refers to.
type State = (StateMachine, ReadValue);

/// Runs `quorate export`.
pub async fn run(command: ExportCommand) -> Result<ExitCode> {
    check_output(&command)?;
    check_distinct(&command.directories)?;
    if command.salvage {
        return salvage::run(&command).await;
    }
    let all_values = open_values(&command.directories).await;
    // Only one state is in memory at a time, and the last one is often the right one.
    let (mut members, mut last) = (BTreeMap::new(), None);
    for directory in &command.directories {
        drop(last.take());
        let (id, member, state) = read(directory, &all_values).await?;
        check_fits(id, &member, &members)?;
        members.insert(id, member);
        last = Some((id, state));
    }
    let id = choose(&members, command.allow_minority)?;
    let directory = &members[&id].directory;
    let (state, values) = match last.filter(|(read, _)| *read == id) {
        Some((_, state)) => state,
        None => read(directory, &all_values).await?.2,
    };
    let read = move |reference| {
        let own = values(reference);
        own.or_else(|error| all_values.read(reference).map_err(|_| with_remedy(error)))
    };
    snapshot_file::write(&command.output, &state, Arc::new(read))?;
    say(format!(
        "exported revision {} from {} to {}",
        state.revision(),
        directory.display(),
        command.output.display()
    ));
    Ok(ExitCode::SUCCESS)
}

/// Opens the value files of all directories, because each may have what another one has lost. What is wrong
/// with a directory is reported when it is read.
async fn open_values(directories: &[PathBuf]) -> AnyValues {
    data_dir::allow_open_files();
    let mut all = AnyValues::default();
    for directory in directories.iter().filter(|_| directories.len() > 1) {
        let files = match directory.join(IDENTITY_FILE).exists() {
            true => directory.clone(),
            false => directory.join(MEMBER_DIRECTORY),
        };
        let disk = Arc::new(Overlay::new(Arc::new(RealDisk::read_only(&files))));
        let opened = Values::open(disk, ValueOptions::default(), Space::default());
        all.0.extend(opened.await);
    }
    all
}

fn with_remedy(error: io::Error) -> io::Error {
    match error.downcast::<Unreadable>() {
        Ok(value) => io::Error::other(format!("{value}; {SALVAGE}")),
        Err(error) => error,
    }
}

fn check_distinct(directories: &[PathBuf]) -> Result {
    let mut seen = BTreeSet::new();
    let is_repeated = |path: &&PathBuf| path.canonicalize().is_ok_and(|it| !seen.insert(it));
    match directories.iter().find(is_repeated) {
        Some(path) => Err(at(path)("given twice; give each directory once").into()),
        None => Ok(()),
    }
}

/// Checks that the snapshot replaces nothing, and is not removed together with a data directory.
fn check_output(command: &ExportCommand) -> Result {
    let output = &command.output;
    let parent = path::absolute(output).map_err(at(output))?;
    let parent = parent.parent().and_then(|it| it.canonicalize().ok());
    let mut directories = command.directories.iter().flat_map(|it| it.canonicalize());
    let problem = match parent {
        _ if output.symlink_metadata().is_ok() => "exists",
        None => "its directory does not exist",
        Some(parent) if directories.any(|it| parent.starts_with(it)) => "is in a data directory",
        Some(_) => return Ok(()),
    };
    Err(at(output)(format!("{problem}; give another --output")).into())
}

/// Returns the ID of the member in a directory, and its state after all entries.
async fn read(directory: &Path, values: &AnyValues) -> Result<(MemberId, Stopped, State)> {
    let no_data =
        || at(directory)("not a data directory of Quorate or etcd; give the one that has member/");
    // Opening it would create it.
    if !directory.is_dir() {
        return Err(no_data().into());
    }
    let stopped = |cluster_id, origin_state, log| Stopped {
        directory: directory.to_owned(),
        cluster_id,
        origin_state,
        log,
        has_lost_end: false,
        has_diverged: false,
    };
    let disk = Arc::new(RealDisk::open(directory)?);
    let has_etcd_files = etcd_dir::locate(directory).is_some();
    if has_etcd_files && directory.join(IDENTITY_FILE).exists() {
        let both =
            "has the files of Quorate, and others of etcd in member/; move the outdated ones away";
        return Err(at(directory)(both).into());
    }
    match stored_state(directory.to_owned(), disk.clone(), &values.0).await {
        Ok((found, state, values)) if found.last.is_some() || !has_etcd_files => {
            let log = log_of(&found, &state);
            let member = Stopped {
                has_lost_end: found.has_lost_end,
                has_diverged: found.has_diverged,
                ..stopped(found.cluster_id, Some(found.origin_state), log)
            };
            Ok((found.member_id, member, (state, Arc::new(values.reader()))))
        }
        Ok(_) | Err(StartError::NoData(_)) => {
            let found = etcd_dir::find(directory).await?.ok_or_else(no_data)?;
            if found.is_corrupt {
                let corrupt = "etcd has the alarm CORRUPT, so its data may be damaged, or outdated after \
                               `quorate migrate`; give the directory of the copy, or resolve the alarm";
                return Err(at(directory)(corrupt).into());
            }
            let state = found
                .data
                .data
                .finish(found.log.after.iter().cloned().collect());
            let state = (
                state.map_err(at(directory))?,
                found.data.values.into_source(),
            );
            let member = stopped(ClusterId(found.owner.cluster_id), None, found.log);
            Ok((MemberId(found.owner.member_id), member, state))
        }
        Err(StartError::Storage(error)) if error.is_damage() => Err(format!(
            "{}; leave this directory out, or give --salvage",
            error.finding()
        )
        .into()),
        Err(StartError::Restore(error)) => Err(at(directory)(format!("{error}; {SALVAGE}")).into()),
        Err(error) => Err(error.into()),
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

fn check_fits(id: MemberId, member: &Stopped, others: &BTreeMap<MemberId, Stopped>) -> Result {
    for (other_id, other) in others {
        if let Some(diverged) = [member, other].iter().find(|it| it.has_diverged) {
            let problem = "this member has other data than its cluster; export it by itself, with \
                           --allow-minority, and the others without it";
            return Err(at(&diverged.directory)(problem).into());
        }
        let is_same = match (member.origin_state, other.origin_state) {
            (Some(one), Some(other)) => is_same_lineage(one, other),
            (Some(OriginState::Known(origin)), None) | (None, Some(OriginState::Known(origin))) => {
                origin.data == InitialData::Etcd
            }
            (one, other) => one == other,
        };
        let problem = if other.cluster_id != member.cluster_id {
            "belong to different clusters"
        } else if !is_same {
            "have different lineages"
        } else if *other_id == id {
            "belong to the same member"
        } else {
            continue;
        };
        let (one, other) = (other.directory.display(), member.directory.display());
        return Err(format!("{one} and {other} {problem}; give only one of them").into());
    }
    Ok(())
}

/// Returns the member with the most advanced log.
fn choose(members: &BTreeMap<MemberId, Stopped>, allows_minority: bool) -> Result<MemberId> {
    let rank =
        |(_, it): &(&MemberId, &Stopped)| (it.origin_state.is_some(), it.log.last.position());
    let (&id, newest) = members
        .iter()
        .max_by_key(rank)
        .ok_or("no directory was given")?;
    let intact = members.iter().filter(|(_, it)| !it.has_lost_end);
    let ids: Vec<MemberId> = intact.map(|(id, _)| *id).collect();
    let chosen = match newest.origin_state {
        Some(_) => newest.log.is_quorum(&ids).then_some(id),
        None => winner(&members.iter().map(|(id, it)| (*id, &it.log)).collect()),
    };
    if let Some(chosen) = chosen {
        return Ok(chosen);
    }
    let absent = newest
        .log
        .after
        .iter()
        .filter(|it| it.is_voter() && !ids.contains(&MemberId(it.id)));
    let absent: Vec<String> = absent.map(|it| format!("{:?}", it.name)).collect();
    let problem = match members.values().find(|it| it.has_lost_end) {
        Some(damaged) => format!(
            "{}: the end of the log is lost, and the other directories are no majority of the voters, so \
             the last writes may be missing",
            damaged.directory.display()
        ),
        None => format!(
            "these directories are no majority of the voters, so the last writes may be only in those of {}",
            absent.join(", ")
        ),
    };
    if !allows_minority {
        return Err(format!("{problem}; add directories, or give --allow-minority").into());
    }
    say(format!("warning: {problem}"));
    Ok(id)
}
