//! The file with the end of etcd's log that the cluster has continued. Members that are switched later
//! compare their own log with it.
//!
//! All members that came from etcd have it, so one that has lost it goes on without.

use quorate_founding::{InitialData, takeover::Mark};
use quorate_runtime::disk::Disk;

use super::{Identity, error::StorageError, file};

/// A text file with one line and a checksum.
pub(super) const CHOSEN_FILE: &str = "takeover";

const TITLE: &str = "quorate takeover 1";

/// Maximum size of the file, in bytes.
const FILE_BYTES_MAX: usize = 1024;

/// Returns `None` if the lineage has not begun with a takeover, or the file is missing or damaged.
pub(super) async fn load(
    disk: &dyn Disk,
    identity: &Identity,
) -> Result<Option<Mark>, StorageError> {
    if identity.origin_state().data() != Some(InitialData::Etcd) {
        return Ok(None);
    }
    let content = file::read_dispensable(disk, CHOSEN_FILE, FILE_BYTES_MAX).await?;
    let chosen = content.as_deref().and_then(decode);
    if content.is_some() && chosen.is_none() {
        let path = disk.path(CHOSEN_FILE);
        tracing::warn!(
            code = "file-ignored",
            "{path}: ignoring damaged file; remove it"
        );
    }
    Ok(chosen)
}

/// Durable on return.
pub(super) async fn save(disk: &dyn Disk, chosen: Mark) -> Result<(), StorageError> {
    file::replace(disk, CHOSEN_FILE, encode(chosen).into()).await
}

fn encode(
    Mark {
        term,
        index,
        revision,
    }: Mark,
) -> String {
    file::with_checksum(format!("{TITLE}\nchosen {term} {index} {revision}\n"))
}

fn decode(content: &[u8]) -> Option<Mark> {
    let line = file::checked_lines(content, TITLE)?.next()?;
    let mut numbers = line.strip_prefix("chosen ")?.split(' ');
    Some(Mark {
        term: numbers.next()?.parse().ok()?,
        index: numbers.next()?.parse().ok()?,
        revision: numbers.next()?.parse().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_stays_and_damage_is_noticed() {
        let (term, index, revision) = (3, 1207, 1190);
        let text = "quorate takeover 1\nchosen 3 1207 1190\ncrc cb01233c\n";
        assert_eq!(
            encode(Mark {
                term,
                index,
                revision
            }),
            text
        );
        assert_eq!(
            decode(text.as_bytes()),
            Some(Mark {
                term,
                index,
                revision
            })
        );
        assert_eq!(decode(text.replace("1207", "1307").as_bytes()), None);
    }
}
