//! The data directory of a starting member, as operators and launchers may mistake it.

use std::{
    fs, io,
    path::{self, Path, PathBuf},
};

use quorate_config::{Config, cli::ClusterState};
use quorate_member::StartError;
use quorate_storage::{ETCD_WAL, EtcdFiles, FENCE_FILE, IDENTITY_FILE, MEMBER_DIRECTORY};
use rustix::fs::{Access, access};

use crate::stopped::StoppedDirectory;

/// Programs that start etcd and open its files: the end of their data directory, their name, and what they do without
/// those files.
const LAUNCHERS: [(&str, &str, &str); 3] = [
    ("etcd/data/new.etcd", "Gardener", "delete the data"),
    ("k0s/etcd", "k0s", "try to join its cluster again"),
    ("server/db/etcd", "RKE2 or k3s", "fail at its next start"),
];

/// Checks that Quorate would not begin to use the directory of such a program. Changes nothing. A directory that has the
/// data of Quorate is accepted, because etcd can no longer start with it.
///
/// # Errors
/// [`StartError::Launcher`].
pub fn check_launcher(directory: &Path) -> Result<(), StartError> {
    let found = StoppedDirectory(directory);
    let is_own = found.has_identity() || found.etcd_files() == Some(EtcdFiles::Pending);
    let directory = path::absolute(directory).unwrap_or_else(|_| directory.to_owned());
    match LAUNCHERS.iter().find(|it| directory.ends_with(it.0)) {
        Some(&(_, launcher, fate)) if !is_own => Err(StartError::Launcher {
            directory,
            launcher,
            fate,
        }),
        _ => Ok(()),
    }
}

/// Checks that the member would not found an empty cluster beside the data of a member. `--data-dir` is
/// then one level too high, as `/var/lib/etcd` is on Debian, or one too low.
///
/// # Errors
/// [`StartError::Nested`].
pub fn check_not_nested(config: &Config) -> Result<(), StartError> {
    let may_found = config.join.is_none() && config.initial.state() == ClusterState::New;
    if !may_found || config.allows_nested_data {
        return Ok(());
    }
    match find_nearby(&config.data_dir) {
        Some(found) => Err(StartError::Nested {
            given: config.data_dir.clone(),
            found,
        }),
        None => Ok(()),
    }
}

/// Creates the directory of etcd's log, without which launchers such as RKE2 take a data directory for empty.
/// The member itself does not need it.
pub fn mark_as_used(directory: &Path) {
    let _ = fs::create_dir(directory.join(ETCD_WAL));
}

/// Checks that this user can write to a directory, or can create it. Changes nothing.
///
/// # Errors
/// The reason why the nearest existing directory of the path is not writable.
pub fn check_directory_can_be_used(directory: &Path) -> io::Result<()> {
    let directory = path::absolute(directory)?;
    let existing = directory.ancestors().find(|it| it.exists());
    // The dot makes this fail for a file.
    let existing = existing.unwrap_or(&directory).join(".");
    Ok(access(existing, Access::WRITE_OK | Access::EXEC_OK)?)
}

/// Returns the data directory that is probably meant, if this one has no data.
pub(crate) fn find_nearby(directory: &Path) -> Option<PathBuf> {
    let identity = format!("{MEMBER_DIRECTORY}/{IDENTITY_FILE}");
    let has_data = |it: &Path| {
        [IDENTITY_FILE, &identity, FENCE_FILE, ETCD_WAL]
            .iter()
            .any(|name| it.join(name).exists())
    };
    if has_data(directory) {
        return None;
    }
    let parent = directory
        .parent()
        .filter(|_| directory.ends_with(MEMBER_DIRECTORY));
    let below = fs::read_dir(directory)
        .ok()?
        .flatten()
        .map(|entry| entry.path());
    let candidates = below.chain(parent.map(Path::to_owned));
    candidates.filter(|it| has_data(it)).min()
}
