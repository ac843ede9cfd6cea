//! Finds the damage that a start tolerates, because the member can do without these files.

use quorate_runtime::disk::Disk;

use super::{StorageError, checkpoint, error::Context as _, log::vote_copy, progress};

/// Checks all checkpoints, the copy of the vote, and the saved progress of the other members. Returns a
/// message for each damaged file. Blocks the thread.
///
/// # Errors
/// The directory or one of the small files cannot be read.
pub async fn find_damage(disk: &dyn Disk) -> Result<Vec<String>, StorageError> {
    let mut found = Vec::new();
    for name in disk.list().await.context("list", &disk.path(""))? {
        let is_intact = match &*name {
            vote_copy::VOTE_FILE => vote_copy::read(disk).await?.is_some(),
            progress::ACKNOWLEDGED_FILE => progress::is_intact(disk).await?,
            _ => {
                let checked = checkpoint::verify(disk, &name).await;
                found.extend(checked.err().map(|error| error.to_string()));
                continue;
            }
        };
        found.extend(
            (!is_intact)
                .then(|| format!("{}: wrong checksum; a start rewrites it", disk.path(&name))),
        );
    }
    Ok(found)
}
