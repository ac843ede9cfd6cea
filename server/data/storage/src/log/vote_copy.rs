//! The second copy of the vote, which outlives damage to the log.
//!
//! The content is one sector. Once the file exists, it is overwritten in place with each vote, before the
//! vote is used. So it is never older than what the member has told others, even on a full disk.

use std::io;

use bytes::{BufMut as _, Bytes};
use quorate_runtime::disk::Disk;

use crate::{
    ballast::Ballast,
    error::{Context as _, StorageError, check_format},
    file,
};

pub(crate) const VOTE_FILE: &str = "vote";

const MAGIC: &[u8; 8] = b"QUORAVOT";
const FORMAT: u32 = 1;
const CONTENT_BYTES: usize = 512;

/// btrfs stores smaller files with its metadata, which it never overwrites in place.
const FILE_BYTES: usize = 4096;

/// What remains beside the magic, the format, the length and the checksum.
const VOTE_BYTES_MAX: usize = CONTENT_BYTES - 20;

/// Returns the copy, unless it is missing or damaged.
pub(crate) async fn read(disk: &dyn Disk) -> Result<Option<Bytes>, StorageError> {
    let content = file::read_dispensable(disk, VOTE_FILE, CONTENT_BYTES).await?;
    let Some((format, vote)) = content.as_ref().and_then(decode) else {
        return Ok(None);
    };
    check_format(&disk.path(VOTE_FILE), format, FORMAT)?;
    Ok(Some(vote))
}

/// Like [`read`], but the copy is durable on return. After a killed process or a failed sync, it might
/// exist only in the page cache.
pub(super) async fn recover(ballast: Ballast<'_>) -> Result<Option<Bytes>, StorageError> {
    let vote = read(ballast.disk).await?;
    if let Some(vote) = &vote {
        update(ballast, vote).await?;
    }
    Ok(vote)
}

/// Creates the copy, or replaces it if it is damaged. Durable on return.
pub(super) async fn create(disk: &dyn Disk, vote: Option<&Bytes>) -> io::Result<()> {
    let vote = vote.ok_or_else(|| io::Error::other("there is no vote yet"))?;
    if read(disk).await?.as_ref() != Some(vote) {
        let mut content = encode(vote)?.to_vec();
        content.resize(FILE_BYTES, 0);
        let temporary = VOTE_FILE.to_owned() + file::TEMPORARY_SUFFIX;
        let file = disk.open(&temporary, true).await?;
        file.overwrite_in_place().await?;
        file.write_at(0, content.into(), true).await?;
        file::publish(disk, &temporary, VOTE_FILE).await?;
    }
    Ok(())
}

/// Overwrites the copy if there is one. Durable on return.
pub(super) async fn update(ballast: Ballast<'_>, vote: &[u8]) -> Result<(), StorageError> {
    let path = ballast.disk.path(VOTE_FILE);
    let file = match ballast.disk.open(VOTE_FILE, false).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        opened => opened.context("open", &path)?,
    };
    let content = encode(vote).context("write", &path)?;
    ballast.overwrite(&*file, &path, 0, content).await
}

fn encode(vote: &[u8]) -> io::Result<Bytes> {
    let length = u32::try_from(vote.len()).ok();
    let length = length.filter(|_| vote.len() <= VOTE_BYTES_MAX);
    let mut content = MAGIC.to_vec();
    content.put_u32_le(FORMAT);
    content.put_u32_le(length.ok_or_else(|| io::Error::other("the vote is too long"))?);
    content.put_slice(vote);
    content.resize(CONTENT_BYTES - size_of::<u32>(), 0);
    content.put_u32_le(crc32c::crc32c(&content));
    Ok(content.into())
}

/// Returns the format and the vote of an intact file.
fn decode(content: &Bytes) -> Option<(u32, Bytes)> {
    let (checked, crc) = content.split_last_chunk()?;
    let (format, rest) = checked.strip_prefix(MAGIC)?.split_first_chunk()?;
    let (length, rest) = rest.split_first_chunk()?;
    let vote = rest.get(..usize::try_from(u32::from_le_bytes(*length)).ok()?)?;
    let is_intact = crc32c::crc32c(checked) == u32::from_le_bytes(*crc);
    is_intact.then(|| (u32::from_le_bytes(*format), Bytes::copy_from_slice(vote)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_each_damaged_byte() {
        let content = encode(b"for n2").unwrap();
        assert_eq!(content.len(), CONTENT_BYTES);
        assert_eq!(decode(&content), Some((FORMAT, "for n2".into())));
        for at in 0..CONTENT_BYTES {
            let mut damaged = content.to_vec();
            damaged[at] ^= 4;
            assert_eq!(decode(&damaged.into()), None, "byte {at}");
            assert_eq!(decode(&content.slice(..at)), None, "cut at {at}");
        }
        assert!(encode(&[1; VOTE_BYTES_MAX]).is_ok());
        assert!(encode(&[1; VOTE_BYTES_MAX + 1]).is_err());
    }
}
