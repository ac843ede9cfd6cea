//! `quorate restore`: creates a data directory from a snapshot, or from a data directory of etcd.

use std::{fs::File, mem, path::Path};

use quorate_config::Config;
use quorate_member::RestoredMember;
use quorate_offline::import::Imported;

use super::{
    Result, at,
    cli::{BumpFlags, RestoreCommand},
    data_dir, new_member,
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
    let (data, input) = if path.is_dir() {
        let advice = "If their logs end differently, all must import a copy of the directory with the \
                      highest term and, within it, the highest index.";
        let members_max = match command.force_new_cluster {
            true => usize::MAX,
            false => config.initial.cluster()?.members.len(),
        };
        (
            StoppedDirectory(path).import_etcd(members_max).await?,
            Input::Varying(advice.to_owned()),
        )
    } else {
        (
            read(path, command.skip_hash_check).map_err(at(path))?,
            Input::File,
        )
    };
    restore(&config, data, command.bump, input).await?;
    new_member::say_start(&command.member, &config);
    Ok(())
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
    imported.data.bump_revision(bump.bump_revision);
    let step = Step::begin("checking the data");
    let mut member = RestoredMember::new(config, imported)?;
    drop(step);
    if bump.bump_revision > 0 || matches!(input, Input::Varying(_)) {
        member.bind_cluster_to_data();
    }
    data_dir::create(&config.data_dir, &member).await?;
    let state = member.state();
    say(format!(
        "restored revision {revision} to {}",
        config.data_dir.display()
    ));
    if state.revision() > revision {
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
