//! A file that is created again if somebody moves or removes it, as logrotate does.

use std::{
    fs,
    io::{self, Write},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use super::{Rotation, Writer, open_file};

/// Looks at its path before each write, so it is meant for large writes.
pub(super) struct FollowedFile {
    path: PathBuf,
    rotation: Option<Rotation>,
    mode: u32,
    file: Writer,
    /// The device and the inode of the open file.
    identity: Option<(u64, u64)>,
}

impl FollowedFile {
    pub(super) fn open(path: &Path, rotation: Option<&Rotation>, mode: u32) -> io::Result<Self> {
        Ok(Self {
            file: open_file(path, rotation, mode)?,
            identity: identity(path),
            path: path.to_owned(),
            rotation: rotation.cloned(),
            mode,
        })
    }
}

fn identity(path: &Path) -> Option<(u64, u64)> {
    fs::metadata(path).ok().map(|it| (it.dev(), it.ino()))
}

impl Write for FollowedFile {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        if identity(&self.path).is_none_or(|now| Some(now) != self.identity) {
            *self = Self::open(&self.path, self.rotation.as_ref(), self.mode)?;
        }
        self.file.write(lines)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}
