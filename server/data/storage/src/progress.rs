//! Progress of members, and the file in which a member saves the progress of the others.
//!
//! The file is written from time to time. An outdated version of it is still correct, so it is safe
//! to lose it or to read an old one.

use std::{collections::BTreeMap, fmt::Write as _};

use quorate_ids::{MemberId, Term};
use quorate_runtime::disk::Disk;

use super::{LogPosition, error::StorageError, file};

/// A text file with a line for each member and a checksum.
pub(super) const ACKNOWLEDGED_FILE: &str = "acknowledged";

const TITLE: &str = "quorate acknowledged 1";

/// Maximum size of the file, in bytes.
const FILE_BYTES_MAX: usize = 64 * 1024;

/// The term and the last log position of a member. Values are ordered as they grow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Progress {
    /// Term of the member's vote; 0 if it has not voted.
    pub term: Term,
    /// Position of the last entry. For the progress of another member: the last entry that it
    /// acknowledged to the leader of `term`.
    pub last: Option<LogPosition>,
}

/// Acknowledged progress by member ID.
pub type Acknowledgements = BTreeMap<MemberId, Progress>;

/// Loads the saved progress. Returns an empty map if the file is damaged or has another version.
pub(super) async fn load(disk: &dyn Disk) -> Result<Acknowledgements, StorageError> {
    let content = file::read_dispensable(disk, ACKNOWLEDGED_FILE, FILE_BYTES_MAX).await?;
    let Some(content) = content else {
        return Ok(Acknowledgements::new());
    };
    Ok(decode(&content).unwrap_or_else(|| {
        let path = disk.path(ACKNOWLEDGED_FILE);
        tracing::warn!(
            code = "file-ignored",
            "{path}: ignoring damaged file; it will be rewritten"
        );
        Acknowledgements::new()
    }))
}

pub(super) async fn is_intact(disk: &dyn Disk) -> Result<bool, StorageError> {
    let content = file::read_dispensable(disk, ACKNOWLEDGED_FILE, FILE_BYTES_MAX).await?;
    Ok(content.is_none_or(|content| decode(&content).is_some()))
}

/// Saves the progress. Durable on return.
pub(super) async fn save(
    disk: &dyn Disk,
    acknowledged: &Acknowledgements,
) -> Result<(), StorageError> {
    file::replace(disk, ACKNOWLEDGED_FILE, encode(acknowledged).into()).await
}

fn encode(acknowledged: &Acknowledgements) -> String {
    let mut text = format!("{TITLE}\n");
    for (member_id, progress) in acknowledged {
        let _ = write!(text, "member {member_id:016x} {}", progress.term);
        if let Some(last) = progress.last {
            let _ = write!(text, " {} {}", last.term, last.index);
        }
        text.push('\n');
    }
    file::with_checksum(text)
}

fn decode(content: &[u8]) -> Option<Acknowledgements> {
    file::checked_lines(content, TITLE)?
        .map(decode_line)
        .collect()
}

fn decode_line(line: &str) -> Option<(MemberId, Progress)> {
    let mut words = line.strip_prefix("member ")?.split(' ');
    let member_id = u64::from_str_radix(words.next()?, 16).ok()?;
    let numbers: Vec<u64> = words.map(str::parse).collect::<Result<_, _>>().ok()?;
    let (term, last) = match numbers[..] {
        [term] => (term, None),
        [vote_term, term, index] => (vote_term, Some(LogPosition { term, index })),
        _ => return None,
    };
    let term = Term(term);
    Some((MemberId(member_id), Progress { term, last }))
}

#[cfg(test)]
#[cfg(not(madsim))]
mod tests {
    use super::*;
    use crate::testing::{disk, run};

    fn acknowledged() -> Acknowledgements {
        let last = Some(LogPosition { term: 2, index: 70 });
        Acknowledgements::from([
            (
                MemberId(0x8211),
                Progress {
                    term: Term(3),
                    last,
                },
            ),
            (
                MemberId(0x8212),
                Progress {
                    term: Term(4),
                    last: None,
                },
            ),
        ])
    }

    #[test]
    fn loads_saved_progress_after_a_crash() {
        run(async {
            let disk = disk(1);
            assert_eq!(load(&disk).await.unwrap(), Acknowledgements::new());
            save(&disk, &acknowledged()).await.unwrap();
            disk.crash();
            assert_eq!(load(&disk).await.unwrap(), acknowledged());
        });
    }

    #[test]
    fn ignores_a_damaged_file() {
        let text = encode(&acknowledged());
        assert_eq!(decode(text.as_bytes()), Some(acknowledged()));
        for at in 0..text.len() {
            let mut damaged = text.clone().into_bytes();
            damaged[at] ^= 1;
            assert_eq!(decode(&damaged), None, "byte {at}");
            assert_eq!(decode(&text.as_bytes()[..at]), None, "cut at {at}");
        }
    }
}
