//! Reads from the device, and not from the page cache. The cache stays as it is: it may have the last intact
//! copy of a damaged sector.

use std::{fs::File, io, os::unix::fs::FileExt as _};

/// Direct reads need offsets, lengths and buffers that are aligned to the sectors of the device.
const BLOCK_BYTES: usize = 4096;

/// Like [`FileExt::read_at`](std::os::unix::fs::FileExt::read_at), which it falls back to if the system has no
/// direct reads for this file.
pub(super) fn read_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
    let Some(direct) = reopen(file) else {
        return file.read_at(buffer, offset);
    };
    let skipped = (offset % BLOCK_BYTES as u64) as usize;
    let length = (skipped + buffer.len()).next_multiple_of(BLOCK_BYTES);
    let mut memory = vec![0; length + BLOCK_BYTES];
    let address = memory.as_ptr().addr();
    let blocks = &mut memory[address.next_multiple_of(BLOCK_BYTES) - address..][..length];
    let read = match direct.read_at(blocks, offset - skipped as u64) {
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
            return file.read_at(buffer, offset);
        }
        read => read?.saturating_sub(skipped).min(buffer.len()),
    };
    buffer[..read].copy_from_slice(&blocks[skipped..][..read]);
    Ok(read)
}

/// This also works for a file that was renamed or removed.
#[cfg(target_os = "linux")]
fn reopen(file: &File) -> Option<File> {
    use std::os::fd::AsRawFd as _;

    use rustix::fs::{Mode, OFlags};

    let path = format!("/proc/self/fd/{}", file.as_raw_fd());
    let flags = OFlags::RDONLY | OFlags::DIRECT | OFlags::CLOEXEC;
    let opened = rustix::fs::open(path, flags, Mode::empty());
    opened.ok().map(File::from)
}

#[cfg(not(target_os = "linux"))]
fn reopen(_: &File) -> Option<File> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_any_part_of_a_file() {
        let path = std::env::current_exe().unwrap();
        let file = File::open(path).unwrap();
        let end = file.metadata().unwrap().len();
        for (offset, len) in [(0, 1), (4095, 2), (1, 10_000), (end - 3, 9), (end + 1, 1)] {
            let (mut direct, mut cached) = (vec![0; len], vec![0; len]);
            assert_eq!(
                read_at(&file, &mut direct, offset).unwrap(),
                file.read_at(&mut cached, offset).unwrap()
            );
            assert_eq!(direct, cached, "at {offset}");
        }
    }
}
