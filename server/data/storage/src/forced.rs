//! The file with the revision at which `--force-new-cluster` has begun the present origin, before any raise. The first backup
//! of the forced cluster needs it, to tell whether earlier backups have writes that this member lacked.
//!
//! Without the file, a restore only asks the operator which backup is meant.

use quorate_founding::{InitialData, OriginState};
use quorate_runtime::disk::Disk;

use super::{error::StorageError, file};

/// A text file with one line and a checksum.
pub(super) const FORCED_FILE: &str = "forced";

const TITLE: &str = "quorate forced 1";

/// Maximum size of the file, in bytes.
const FILE_BYTES_MAX: usize = 1024;

/// Returns `None` if the file is missing or damaged, or if the member has left another cluster since.
pub(super) async fn load(
    disk: &dyn Disk,
    origin: OriginState,
) -> Result<Option<i64>, StorageError> {
    if !is_forced(origin) {
        return Ok(None);
    }
    let content = file::read_dispensable(disk, FORCED_FILE, FILE_BYTES_MAX).await?;
    Ok(content.and_then(|it| decode(&it, origin)))
}

/// Keeps a revision that [`load`] returns, because the present one may be raised. Durable on return.
pub(super) async fn save(
    disk: &dyn Disk,
    origin: OriginState,
    revision: i64,
) -> Result<(), StorageError> {
    if !is_forced(origin) || load(disk, origin).await?.is_some() {
        return Ok(());
    }
    file::replace(disk, FORCED_FILE, encode(origin, revision).into()).await
}

fn is_forced(origin: OriginState) -> bool {
    matches!(origin.data(), Some(InitialData::Forced(_)))
}

fn encode(origin: OriginState, revision: i64) -> String {
    file::with_checksum(format!("{TITLE}\n{origin} {revision}\n"))
}

fn decode(content: &[u8], origin: OriginState) -> Option<i64> {
    let line = file::checked_lines(content, TITLE)?.next()?;
    let (stored, revision) = line.split_once(' ')?;
    // A member that is forced again while it is alone gets a new nonce, but still refers to the same old cluster.
    let is_own = stored.parse::<OriginState>().ok()?.data() == origin.data();
    revision.parse().ok().filter(|_| is_own)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_revision_counts_only_for_the_cluster_that_was_left() {
        let [own, again, later] =
            ["forced:1/2", "forced:1/3", "forced:2/3"].map(|it| it.parse().unwrap());
        let text = encode(own, 4711);
        assert_eq!(decode(text.as_bytes(), own), Some(4711));
        assert_eq!(decode(text.as_bytes(), again), Some(4711));
        assert_eq!(decode(text.as_bytes(), later), None);
        assert_eq!(decode(text.replace("4711", "4712").as_bytes(), own), None);
    }
}
