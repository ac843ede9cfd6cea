//! `quorate restore`: creates a data directory from a snapshot, or from a data directory of etcd.

use std::{collections::BTreeMap, fs::File, mem, path::Path, slice};

use quorate_config::Config;
use quorate_member::RestoredMember;
use quorate_offline::import::Imported;

use super::{
    Result, at,
    cli::{BumpFlags, RestoreCommand},
    data_dir, export, new_member,
    progress::Step,
    say, snapshot_file,
    stopped::StoppedDirectory,
};

/// How the members of the new cluster get their data.
pub(super) enum Input {
    /// From one file. If the revision is kept, the cluster has the ID that `etcdutl` would give it.
    File,
    /// Each member reads its own source, so the data may differ between them. The text tells the
    /// operator how to avoid that.
    Varying(String),
}

pub(crate) async fn run(command: RestoreCommand) -> Result {
    let config = data_dir::configuration(&command.member)?;
    let path = &command.snapshot;
    let (data, input) = match (path.is_dir(), command.others.first()) {
        (true, _) => {
            let advice = "Give each of them the same directories.".to_owned();
            (
                import_etcd(&command, &config).await?,
                Input::Varying(advice),
            )
        }
        (false, None) => {
            let data = read(path, command.skip_hash_check).map_err(at(path))?;
            (data, Input::File)
        }
        (false, Some(other)) => {
            return Err(at(other)("give one snapshot, or only data directories of etcd").into());
        }
    };
    restore(&config, data, command.bump, input).await?;
    new_member::say_start(&command.member, &config);
    Ok(())
}

/// Reads the directory that has every acknowledged write, by the rule of `quorate export`.
async fn import_etcd(command: &RestoreCommand, config: &Config) -> Result<Imported> {
    let members_max = match command.force_new_cluster {
        true => usize::MAX,
        false => config.initial.cluster()?.members.len(),
    };
    let directories = [slice::from_ref(&command.snapshot), &command.others].concat();
    export::check_distinct(&directories)?;
    // Only one directory's data is in memory at a time.
    let (mut members, mut last) = (BTreeMap::new(), None);
    for directory in &directories {
        drop(last.take());
        let (id, member, data) = StoppedDirectory(directory).import_etcd(members_max).await?;
        export::check_fits(id, &member, &members)?;
        members.insert(id, member);
        last = Some((id, data));
    }
    let id = export::choose(&members, command.allow_minority)?;
    let chosen = StoppedDirectory(&members[&id].directory);
    if members.len() > 1 {
        say(format!("{} has the newest log", chosen.0.display()));
    }
    match last.filter(|(read, _)| *read == id) {
        Some((_, data)) => Ok(data),
        None => Ok(chosen.import_etcd(members_max).await?.2),
    }
}

fn read(path: &Path, skip_hash_check: bool) -> Result<Imported> {
    let file = File::open(path)?;
    match skip_hash_check {
        true => snapshot_file::read_unchecked(file),
        false => snapshot_file::read(file),
    }
}

/// Creates the data directory.
pub(super) async fn restore(
    config: &Config,
    mut imported: Imported,
    bump: BumpFlags,
    input: Input,
) -> Result {
    let revision = imported.data.revision;
    match bump.bump_revision {
        Some(by) => imported.data.bump_revision(by),
        None => imported.data.needs_raise = true,
    }
    let step = Step::begin("checking the data");
    let mut member = RestoredMember::new(config, imported)?;
    drop(step);
    if bump.bump_revision != Some(0) || matches!(input, Input::Varying(_)) {
        member.bind_cluster_to_data();
    }
    data_dir::create(&config.data_dir, &member).await?;
    let state = member.state();
    say(format!(
        "restored revision {revision} to {}",
        config.data_dir.display()
    ));
    if state.has_pending_raise() {
        say(
            "The first start raises the revision, and compacts earlier ones, so that clients notice the restore.",
        );
    } else if state.revision() > revision {
        say(format!(
            "The revision is now {}, and earlier ones are compacted, so that clients notice the restore.",
            state.revision()
        ));
    }
    if let Input::Varying(advice) = input
        && state.members().len() > 1
    {
        say(format!("All members need the same data. {advice}"));
    }
    // The process ends now. Freeing each key would only delay that.
    mem::forget(member);
    Ok(())
}
