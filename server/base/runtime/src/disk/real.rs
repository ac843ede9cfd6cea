//! A directory of the host, locked against use by a second process.

use std::{
    fs::{self, DirBuilder, File, OpenOptions, TryLockError},
    io,
    os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt, PermissionsExt},
    path::{Path, PathBuf},
    sync::Arc,
    thread,
    time::Duration,
};

use bytes::Bytes;
use rustix::{
    fs::{Access, AtFlags, CWD},
    io::Errno,
};

use super::{Disk, DiskFile, DiskFuture, direct, in_place};

/// Only the owner may read the data.
const DIRECTORY_MODE: u32 = 0o700;
const FILE_MODE: u32 = 0o600;

/// Pause before a file is opened again while too many files are open.
const OPEN_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Reasons why a data directory cannot be used. Each message contains a remedy.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    /// The path exists, but is not a directory.
    #[error("data directory {0}: not a directory; give another --data-dir")]
    NotADirectory(String),
    /// The directory does not exist and cannot be created.
    #[error(
        "data directory {path}: cannot be created: {source}; create it, or give another --data-dir"
    )]
    NotCreated {
        /// The directory.
        path: String,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The process has no write permission for the directory.
    #[error(
        "data directory {path}: not writable: {source}; give this user write permission, or give another --data-dir"
    )]
    NotWritable {
        /// The directory.
        path: String,
        /// The error of the operating system.
        source: io::Error,
    },
    /// Another process uses the directory.
    #[error(
        "data directory {0}: in use by another process; stop that process, or give another --data-dir"
    )]
    Locked(String),
}

/// A directory of the host. **All operations block** the thread that polls them. Use it on a
/// spawn_thread thread or through [`super::Offloaded`].
pub struct RealDisk {
    directory: PathBuf,
    /// The directory is locked until this is dropped. `None` if it is only read.
    lock: Option<File>,
    /// Whether files can be created without that lock.
    is_shared: bool,
    /// Whether all reads bypass the page cache.
    is_direct: bool,
}

impl RealDisk {
    /// Opens the directory, creating it with mode 0700 if necessary, and locks it until the disk is
    /// dropped. Blocks on the file system.
    pub fn open(directory: &Path) -> Result<Self, DirectoryError> {
        let path = directory.display().to_string();
        match fs::metadata(directory) {
            Ok(found) if !found.is_dir() => return Err(DirectoryError::NotADirectory(path)),
            Ok(found) => warn_if_others_can_read(&path, found.permissions().mode()),
            Err(error) if error.kind() == io::ErrorKind::NotADirectory => {
                return Err(DirectoryError::NotADirectory(path));
            }
            Err(_) => {
                create(directory).map_err(|source| DirectoryError::NotCreated {
                    path: path.clone(),
                    source,
                })?;
            }
        }
        // A file for the lock would keep `etcdutl` from restoring into a directory without data.
        let writable = rustix::fs::accessat(CWD, directory, Access::WRITE_OK, AtFlags::empty());
        let opened = writable.map_err(io::Error::from);
        let lock = match opened.and_then(|()| when_possible(|| File::open(directory))) {
            Ok(lock) => lock,
            Err(source) => return Err(DirectoryError::NotWritable { path, source }),
        };
        match lock.try_lock() {
            Ok(()) => Ok(Self {
                lock: Some(lock),
                ..Self::read_only(directory)
            }),
            Err(TryLockError::WouldBlock) => Err(DirectoryError::Locked(path)),
            Err(TryLockError::Error(source)) => Err(DirectoryError::NotWritable { path, source }),
        }
    }

    /// Lets others open the directory before this is dropped. It must not be written any more.
    pub fn unlock(&self) {
        // After an error, the lock ends when the file is closed.
        let _ = self.lock.as_ref().map(File::unlock);
    }

    /// A directory whose files are opened only for reading. It is neither created nor locked.
    pub fn read_only(directory: &Path) -> Self {
        Self {
            directory: directory.to_owned(),
            lock: None,
            is_shared: false,
            is_direct: false,
        }
    }

    /// Like [`Self::read_only`], but a file that is opened with `create` can be written.
    pub fn shared(directory: &Path) -> Self {
        Self {
            is_shared: true,
            ..Self::read_only(directory)
        }
    }

    /// Makes all reads go to the device, so that they find damage which the page cache would hide.
    #[must_use]
    pub fn bypassing_cache(self) -> Self {
        Self {
            is_direct: true,
            ..self
        }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }
}

fn warn_if_others_can_read(path: &str, mode: u32) {
    let mode = mode & 0o777;
    if mode & !DIRECTORY_MODE != 0 {
        tracing::warn!(
            code = "data-dir-permissions",
            "data directory {path} has mode {mode:o}: other users can access it; mode 700 is recommended"
        );
    }
}

/// Creates the directory and makes its name durable.
fn create(directory: &Path) -> io::Result<()> {
    create_all(directory)?;
    let parent = match directory.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    };
    match File::open(parent) {
        // Syncing a directory requires permission to read it. Without a sync, Linux file systems
        // make the name durable when the first file in the directory is synced.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        opened => opened?.sync_all(),
    }
}

fn create_all(directory: &Path) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    builder
        .recursive(true)
        .mode(DIRECTORY_MODE)
        .create(directory)
}

/// Repeats `open` while too many files are open. Then the member has to wait, but its data is intact,
/// so it must not stop.
fn when_possible<T>(mut open: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let mut has_warned = false;
    loop {
        let error = match open() {
            Err(error) if is_lack_of_files(&error) => error,
            opened => return opened,
        };
        if !has_warned {
            tracing::warn!(
                code = "data-dir-unusable",
                %error,
                "the data directory cannot be used at the moment; retrying"
            );
            has_warned = true;
        }
        thread::sleep(OPEN_RETRY_INTERVAL);
    }
}

fn is_lack_of_files(error: &io::Error) -> bool {
    let codes = [Errno::MFILE, Errno::NFILE].map(Errno::raw_os_error);
    error
        .raw_os_error()
        .is_some_and(|code| codes.contains(&code))
}

impl Disk for RealDisk {
    fn open<'a>(&'a self, name: &'a str, create: bool) -> DiskFuture<'a, Arc<dyn DiskFile>> {
        Box::pin(async move {
            let mut options = OpenOptions::new();
            let is_writable = self.lock.is_some() || self.is_shared && create;
            options.read(true).write(is_writable).create(create);
            let file = when_possible(|| options.mode(FILE_MODE).open(self.file(name)))?;
            let is_direct = self.is_direct;
            Ok(Arc::new(RealFile { file, is_direct }) as Arc<dyn DiskFile>)
        })
    }

    fn list_in<'a>(&'a self, directory: &'a str) -> DiskFuture<'a, Vec<String>> {
        Box::pin(async move {
            let mut names = Vec::new();
            for entry in when_possible(|| fs::read_dir(self.file(directory)))? {
                names.push(entry?.file_name().to_string_lossy().into_owned());
            }
            names.sort();
            Ok(names)
        })
    }

    fn create_dir<'a>(&'a self, name: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move { create_all(&self.file(name)) })
    }

    fn rename<'a>(&'a self, from: &'a str, to: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move { fs::rename(self.file(from), self.file(to)) })
    }

    fn remove<'a>(&'a self, name: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move { fs::remove_file(self.file(name)) })
    }

    fn sync_in<'a>(&'a self, directory: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move { when_possible(|| File::open(self.file(directory)))?.sync_all() })
    }

    fn free_bytes_in<'a>(&'a self, directory: &'a str) -> DiskFuture<'a, u64> {
        Box::pin(async move {
            let found = rustix::fs::statvfs(self.file(directory))?;
            // Some file systems report no sizes.
            let is_known = found.f_blocks > 0;
            let free_bytes = found.f_bavail.saturating_mul(found.f_frsize);
            Ok(if is_known { free_bytes } else { u64::MAX })
        })
    }

    fn path(&self, name: &str) -> String {
        self.file(name).display().to_string()
    }
}

/// Wraps a file that is open already. Its operations block, like those of a [`RealDisk`].
pub fn opened(file: File) -> Arc<dyn DiskFile> {
    let is_direct = false;
    Arc::new(RealFile { file, is_direct })
}

#[cfg(target_os = "linux")]
fn is_on_tmpfs(file: &File) -> bool {
    /// See statfs(2).
    const TMPFS_MAGIC: rustix::fs::FsWord = 0x0102_1994;

    rustix::fs::fstatfs(file).is_ok_and(|found| found.f_type == TMPFS_MAGIC)
}

struct RealFile {
    file: File,
    is_direct: bool,
}

impl DiskFile for RealFile {
    fn size_bytes(&self) -> DiskFuture<'_, u64> {
        Box::pin(async move { Ok(self.file.metadata()?.len()) })
    }

    fn read_at(&self, offset: u64, len: usize) -> DiskFuture<'_, Bytes> {
        Box::pin(async move {
            let mut data = vec![0; len];
            let mut filled = 0;
            while filled < len {
                match self.read_blocking(offset + filled as u64, &mut data[filled..]) {
                    Ok(0) => break,
                    Ok(read) => filled += read,
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                    Err(error) => return Err(error),
                }
            }
            data.truncate(filled);
            Ok(data.into())
        })
    }

    fn read_blocking(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        match self.is_direct {
            true => self.read_device(offset, buffer),
            false => self.file.read_at(buffer, offset),
        }
    }

    fn read_device(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        direct::read_at(&self.file, buffer, offset)
    }

    #[cfg(target_os = "linux")]
    fn read_cached(&self, offset: u64, buffer: &mut [u8]) -> bool {
        use rustix::io::{ReadWriteFlags, preadv2};

        // If the data is not in the page cache, this also starts to read it.
        let (bytes, buffers) = (buffer.len(), &mut [io::IoSliceMut::new(buffer)]);
        match preadv2(&self.file, buffers, offset, ReadWriteFlags::NOWAIT) {
            // tmpfs refuses the flag, but has no device to wait for.
            Err(Errno::OPNOTSUPP) if is_on_tmpfs(&self.file) => {
                self.file.read_exact_at(buffer, offset).is_ok()
            }
            read => read == Ok(bytes),
        }
    }

    /// Other systems cannot tell whether a read would wait.
    #[cfg(not(target_os = "linux"))]
    fn read_cached(&self, _offset: u64, _buffer: &mut [u8]) -> bool {
        false
    }

    fn try_lock(&self) -> DiskFuture<'_, bool> {
        // NFS grants an exclusive lock only for a file that is open for writing.
        let is_read_only = |error: &io::Error| Errno::from_io_error(error) == Some(Errno::BADF);
        Box::pin(async move {
            let locked = match self.file.try_lock() {
                Err(TryLockError::Error(error)) if is_read_only(&error) => {
                    self.file.try_lock_shared()
                }
                locked => locked,
            };
            match locked {
                Ok(()) => Ok(true),
                Err(TryLockError::WouldBlock) => Ok(false),
                Err(TryLockError::Error(error)) => Err(error),
            }
        })
    }

    fn write_at(&self, offset: u64, data: Bytes, sync: bool) -> DiskFuture<'_, ()> {
        Box::pin(async move {
            self.file.write_all_at(&data, offset)?;
            // O_DSYNC, with or without O_DIRECT, is not faster than a write and fdatasync. On
            // macOS, whose fsync leaves data in the disk's cache, Rust's syncs use F_FULLFSYNC.
            if sync { self.file.sync_data() } else { Ok(()) }
        })
    }

    fn overwrite_in_place(&self) -> DiskFuture<'_, bool> {
        Box::pin(async move { Ok(in_place::overwrite_in_place(&self.file)) })
    }

    fn truncate(&self, len: u64) -> DiskFuture<'_, ()> {
        Box::pin(async move { self.file.set_len(len) })
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use rustix::fs::{MemfdFlags, memfd_create};

    use super::*;

    #[test]
    fn a_file_on_tmpfs_counts_as_cached() {
        let file = File::from(memfd_create("values", MemfdFlags::CLOEXEC).unwrap());
        file.write_all_at(b"abcd", 0).unwrap();
        let (file, mut buffer) = (opened(file), [0; 3]);
        assert!(file.read_cached(1, &mut buffer));
        assert_eq!(&buffer, b"bcd");
        assert!(!file.read_cached(2, &mut buffer), "beyond the end");
    }
}
