//! Overwriting blocks in place on copy-on-write file systems.
//!
//! btrfs writes changed blocks to a new location, which needs space, unless the attribute "no copy
//! on write" (`chattr +C`) was set while the file was empty. Even then, the first write to a block
//! that is shared with a snapshot or a reflink creates a copy. ext4 and xfs always overwrite in
//! place and reject the attribute. ZFS always writes copies and has no such attribute.

use std::fs::File;

/// See [`DiskFile::overwrite_in_place`](super::DiskFile::overwrite_in_place).
#[cfg(target_os = "linux")]
pub(super) fn overwrite_in_place(file: &File) -> bool {
    use rustix::fs::{IFlags, fstatfs, ioctl_getflags, ioctl_setflags};

    /// Type of btrfs in `statfs`.
    const BTRFS_SUPER_MAGIC: u64 = 0x9123_683e;

    let has_attribute = || ioctl_getflags(file).map(|flags| flags.contains(IFlags::NOCOW));
    let Ok(flags) = ioctl_getflags(file) else {
        return true;
    };
    if flags.contains(IFlags::NOCOW) || ioctl_setflags(file, flags | IFlags::NOCOW).is_err() {
        return true;
    }
    // btrfs ignores the attribute for files with content.
    let is_btrfs = fstatfs(file).is_ok_and(|found| found.f_type as u64 == BTRFS_SUPER_MAGIC);
    !is_btrfs || has_attribute().unwrap_or(true)
}

/// Other systems have no such attribute.
#[cfg(not(target_os = "linux"))]
pub(super) fn overwrite_in_place(_file: &File) -> bool {
    true
}
