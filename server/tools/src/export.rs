//! `quorate export`: writes a snapshot from the data directories of stopped members.
//!
//! Every acknowledged write is in the most advanced log of a majority, as in an election. Its last entries
//! may not be committed, but no client was told that they failed.
//!
//! If all members have only the log of etcd, the rule of the takeover chooses among these logs.

mod salvage;

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{self, PathBuf},
    process::ExitCode,
    sync::Arc,
};

use quorate_founding::takeover::winner;
use quorate_ids::MemberId;
use quorate_storage::Unreadable;

use super::{
    Result, at,
    cli::ExportCommand,
    say, snapshot_file,
    stopped::{self, Stopped, StoppedDirectory, open_values},
};

/// What to do if a directory is damaged.
const SALVAGE: &str = "give --salvage";

pub(crate) async fn run(command: ExportCommand) -> Result<ExitCode> {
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
        let (id, member, state) = StoppedDirectory(directory)
            .read(&all_values, SALVAGE)
            .await?;
        check_fits(id, &member, &members)?;
        members.insert(id, member);
        last = Some((id, state));
    }
    let id = choose(&members, command.allow_minority)?;
    if let Some(warning) = stopped::uncompared_etcd_log(members.values()) {
        say(warning);
    }
    let directory = &members[&id].directory;
    if let Some(other) = stopped::contradicting(&members[&id], members.values()).await? {
        let problem = format!(
            "has log entries that contradict {}, as after a rollback to old copies; export each by itself, \
             with --allow-minority, and compare the keys with `quorate inspect`",
            directory.display()
        );
        return Err(at(&other.directory)(problem).into());
    }
    let (state, values) = match last.filter(|(read, _)| *read == id) {
        Some((_, state)) => state,
        None => {
            StoppedDirectory(directory)
                .read(&all_values, SALVAGE)
                .await?
                .2
        }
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

fn with_remedy(error: io::Error) -> io::Error {
    match error.downcast::<Unreadable>() {
        Ok(value) => io::Error::other(stopped::with_remedy(value, SALVAGE)),
        Err(error) => error,
    }
}

pub(crate) fn check_distinct(directories: &[PathBuf]) -> Result {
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

pub(crate) fn check_fits(
    id: MemberId,
    member: &Stopped,
    others: &BTreeMap<MemberId, Stopped>,
) -> Result {
    for (other_id, other) in others {
        if let Some(diverged) = [member, other].iter().find(|it| it.has_diverged) {
            let problem = "this member has diverged from its cluster; export it by itself, with \
                           --allow-minority, and the others without it";
            return Err(at(&diverged.directory)(problem).into());
        }
        let problem = if other.cluster_id != member.cluster_id {
            "belong to different clusters"
        } else if !member.has_lineage_of(other) {
            "were bootstrapped or restored separately"
        } else if member.has_dropped_writes_of(other) || other.has_dropped_writes_of(member) {
            "each have writes that the other lacks, because the takeover of etcd has continued an older log"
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
pub(crate) fn choose(
    members: &BTreeMap<MemberId, Stopped>,
    allows_minority: bool,
) -> Result<MemberId> {
    let (&id, newest) = members
        .iter()
        .max_by_key(|(_, it)| it.rank())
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
    let problem = match members.values().find(|it| it.has_lost_end) {
        Some(damaged) => format!(
            "{}: the end of the log is lost, and the other directories are no majority of the voters, so \
             the last writes may be missing",
            damaged.directory.display()
        ),
        None => format!(
            "these directories are no majority of the voters, so the last writes may be only in those of {}",
            newest.voters_except(&ids)
        ),
    };
    if !allows_minority {
        return Err(format!("{problem}; add directories, or give --allow-minority").into());
    }
    say(format!("warning: {problem}"));
    Ok(id)
}
