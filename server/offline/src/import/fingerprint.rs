//! Shows whether the files of etcd have changed.

use std::fmt::Write as _;

use quorate_runtime::disk::Disk;

use super::etcd_dir::{EtcdPaths, ReadError, at, list};

/// How much is read at once.
const PIECE_BYTES: usize = 1 << 20;

/// Returns a line with the name, the length and the checksum of each file. Blocks the thread.
///
/// # Errors
/// A file cannot be read.
pub async fn fingerprint(disk: &dyn Disk, paths: &EtcdPaths) -> Result<String, ReadError> {
    let mut lines = String::new();
    for directory in [paths.snap, paths.wal] {
        for name in list(disk, directory).await? {
            let path = format!("{directory}/{name}");
            let file = disk.open(&path, false).await.map_err(at(disk, &path))?;
            let (mut bytes, mut crc) = (0, 0);
            loop {
                let piece = file.read_at(bytes, PIECE_BYTES).await;
                let piece = piece.map_err(at(disk, &path))?;
                if piece.is_empty() {
                    break;
                }
                bytes += piece.len() as u64;
                crc = crc32c::crc32c_append(crc, &piece);
            }
            let _ = writeln!(lines, "{name:?} {bytes} {crc:08x}");
        }
    }
    Ok(lines)
}
