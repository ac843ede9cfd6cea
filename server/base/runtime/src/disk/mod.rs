//! Access to the file system, with a simulated implementation for tests.
//!
//! A [`Disk`] is a directory. Data is only durable after a sync: the content and length of a
//! file after a synced write to this file, and names (created, renamed or removed) after
//! [`Disk::sync_in`]. A power failure may undo everything else, in units of sectors.
//!
//! * [`RealDisk`] is a directory of the host. Its operations block the thread that polls them.
//! * [`Offloaded`] runs the operations of a disk on a separate thread, for callers that must not
//!   block.
//! * [`Overlay`] reads another disk, and keeps all changes in memory.
//! * [`memory::MemoryDisk`] loses unsynced data in a simulated crash. Tests and the simulator use
//!   it.

use std::{future::Future, io, pin::Pin, sync::Arc};

use bytes::Bytes;

mod direct;
mod in_place;
pub mod memory;
mod offload;
mod overlay;
mod real;

pub use offload::Offloaded;
pub use overlay::Overlay;
pub use real::{DirectoryError, RealDisk, opened};

/// The future returned by disk operations.
pub type DiskFuture<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// A directory. Names are paths that are relative to it, such as `member/identity`, or absolute. The
/// empty name is that of the directory itself.
pub trait Disk: Send + Sync {
    /// Opens a file for reading and writing. If it does not exist, it is created with `create`;
    /// otherwise the result is [`io::ErrorKind::NotFound`].
    fn open<'a>(&'a self, name: &'a str, create: bool) -> DiskFuture<'a, Arc<dyn DiskFile>>;

    /// Lists all names in a directory, sorted. Fails with [`io::ErrorKind::NotADirectory`] for a file.
    fn list_in<'a>(&'a self, directory: &'a str) -> DiskFuture<'a, Vec<String>>;

    /// Lists all names in the directory itself.
    fn list(&self) -> DiskFuture<'_, Vec<String>> {
        self.list_in("")
    }

    /// Creates a directory, unless it exists.
    fn create_dir<'a>(&'a self, name: &'a str) -> DiskFuture<'a, ()>;

    /// Renames a file or a directory. An existing file with the new name is replaced.
    fn rename<'a>(&'a self, from: &'a str, to: &'a str) -> DiskFuture<'a, ()>;

    /// Removes a file. Open handles remain usable.
    fn remove<'a>(&'a self, name: &'a str) -> DiskFuture<'a, ()>;

    /// Makes all earlier creations, renames and removals in a directory durable.
    fn sync_in<'a>(&'a self, directory: &'a str) -> DiskFuture<'a, ()>;

    /// Syncs the directory itself.
    fn sync_dir(&self) -> DiskFuture<'_, ()> {
        self.sync_in("")
    }

    /// Free space for a directory in bytes, as reported by the file system. Less may be available
    /// because of quotas or metadata.
    fn free_bytes_in<'a>(&'a self, directory: &'a str) -> DiskFuture<'a, u64>;

    /// Free space for the directory itself.
    fn free_bytes(&self) -> DiskFuture<'_, u64> {
        self.free_bytes_in("")
    }

    /// Returns the path of a file, for messages.
    fn path(&self, name: &str) -> String;
}

/// An open file. Buffers are owned, so operations can run on another thread.
pub trait DiskFile: Send + Sync {
    /// Length of the file in bytes.
    fn size_bytes(&self) -> DiskFuture<'_, u64>;

    /// Reads `len` bytes, or fewer at the end of the file.
    fn read_at(&self, offset: u64, len: usize) -> DiskFuture<'_, Bytes>;

    /// Reads into `buffer`, and returns the number of bytes. Blocks the calling thread.
    ///
    /// # Errors
    /// Those of the operating system.
    fn read_blocking(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize>;

    /// Like [`Self::read_blocking`], but from the device, even if the page cache has the data.
    ///
    /// # Errors
    /// Those of the operating system.
    fn read_device(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.read_blocking(offset, buffer)
    }

    /// Fills `buffer` if that is possible without waiting for the device, and returns whether it was.
    /// Never blocks.
    fn read_cached(&self, offset: u64, buffer: &mut [u8]) -> bool;

    /// Locks the file until it is dropped. Returns `false` if another process has locked it.
    fn try_lock(&self) -> DiskFuture<'_, bool>;

    /// Writes all of `data`. With `sync`, then makes all earlier writes to this file durable; this
    /// is the same operation to save a switch between threads. After an error it is unknown which
    /// data is durable. Never retry a failed sync: it can succeed without writing the data.
    fn write_at(&self, offset: u64, data: Bytes, sync: bool) -> DiskFuture<'_, ()>;

    /// Asks a copy-on-write file system to overwrite the blocks of this file in place, so that
    /// overwriting needs no space. Call this while the file is empty. Returns `false` if the file
    /// system supports this, but not for a file that already has content.
    fn overwrite_in_place(&self) -> DiskFuture<'_, bool>;

    /// Truncates the file to `len` bytes, or extends it with zeros.
    fn truncate(&self, len: u64) -> DiskFuture<'_, ()>;
}
