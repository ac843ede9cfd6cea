//! The file with the revision at which `--force-new-cluster` has begun the present origin. The first backup of the
//! forced cluster needs it, to tell whether earlier backups have writes that this member lacked.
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

/// Returns `None` if the file is missing or damaged, or belongs to another origin.
pub(super) async fn load(
    disk: &dyn Disk,
    origin: OriginState,
) -> Result<Option<i64>, StorageError> {
    if !matches!(origin.data(), Some(InitialData::Forced(_))) {
        return Ok(None);
    }
    let content = file::read_dispensable(disk, FORCED_FILE, FILE_BYTES_MAX).await?;
    Ok(content.and_then(|it| decode(&it, origin)))
}

/// Durable on return.
pub(super) async fn save(
    disk: &dyn Disk,
    origin: OriginState,
    revision: i64,
) -> Result<(), StorageError> {
    file::replace(disk, FORCED_FILE, encode(origin, revision).into()).await
}

fn encode(origin: OriginState, revision: i64) -> String {
    file::with_checksum(format!("{TITLE}\n{origin} {revision}\n"))
}

fn decode(content: &[u8], origin: OriginState) -> Option<i64> {
    let line = file::checked_lines(content, TITLE)?.next()?;
    line.strip_prefix(&format!("{origin} "))?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_revision_counts_only_for_its_origin() {
        let [own, later] = ["forced:1/2", "forced:1/3"].map(|it| it.parse().unwrap());
        let text = encode(own, 4711);
        assert_eq!(decode(text.as_bytes(), own), Some(4711));
        assert_eq!(decode(text.as_bytes(), later), None);
        assert_eq!(decode(text.replace("4711", "4712").as_bytes(), own), None);
    }
}
