//! The data directory of a starting member, as operators and launchers may mistake it.

use std::{
    fs, io,
    path::{self, Path, PathBuf},
};

use quorate_config::{Config, cli::ClusterState};
use quorate_member::StartError;
use quorate_storage::{ETCD_WAL, FENCE_FILE, IDENTITY_FILE, MEMBER_DIRECTORY};
use rustix::fs::{Access, access};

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
