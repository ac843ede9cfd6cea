//! A disk in memory that loses unsynced data in a crash, as real disks do.
//!
//! It is used by tests and by the simulator, which adds latencies (`sim/src/disk.rs`). To simulate
//! a crash, keep a clone of the disk, call [`MemoryDisk::crash`] and open the files again. All
//! random decisions are made by the [`RandomBelow`] passed to the constructor, so runs are reproducible.
//!
//! A power failure keeps a *prefix* of the unsynced name changes, because journalling file systems
//! order them. But the sync of a directory covers only its own names, as POSIX has it. For each file, it keeps none, all, or a random part of the unsynced sectors, in any
//! order. Sectors are atomic. After a failed sync, the data can still be read but is never written,
//! even if a later sync succeeds; Linux behaves in the same way. Disks that lose synced data are
//! not simulated, except for damaged bytes ([`MemoryDisk::flip_bits`]).

use std::{
    io,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard},
    task::{Context, Poll},
};

use super::{Disk, DiskFile, DiskFuture};
use crate::Signal;

mod file;
mod inode;
mod names;
#[cfg(test)]
mod tests;

pub use file::MemoryFile;

use inode::Inode;
use names::{Journal, NameChange, Names};

/// Returns a random number below its argument.
pub type RandomBelow = Box<dyn FnMut(u64) -> u64 + Send>;

/// The simulated disk. Clones share the state.
#[derive(Clone)]
pub struct MemoryDisk {
    state: Arc<Mutex<State>>,
}

struct State {
    dice: RandomBelow,
    names: Names,
    durable_names: Names,
    unsynced_names: Journal,
    /// Sequence number of the last change. Determines which changes a sync covers.
    changes: u64,
    /// Number of crashes. File handles from an earlier epoch are invalid.
    epoch: u64,
    capacity_bytes: Option<u64>,
    copies_on_write: bool,
    fail_next_sync: bool,
    fail_next_write: bool,
    /// Syncs of files wait until this is raised.
    stalled_until: Option<Signal>,
}

/// The files of a disk.
pub struct Files(Names);

/// Marks the start of a sync. The sync does not cover later changes.
#[derive(Clone, Copy, Debug)]
pub struct SyncMark(u64);

impl MemoryDisk {
    /// Creates an empty disk.
    pub fn new(dice: impl FnMut(u64) -> u64 + Send + 'static) -> Self {
        let state = State {
            dice: Box::new(dice),
            names: Names::new(),
            durable_names: Names::new(),
            unsynced_names: Journal::default(),
            changes: 0,
            epoch: 0,
            capacity_bytes: None,
            copies_on_write: false,
            fail_next_sync: false,
            fail_next_write: false,
            stalled_until: None,
        };
        Self {
            state: Arc::new(Mutex::new(state)),
        }
    }

    /// Simulates a power failure. Unsynced data is lost, kept, or partly written. Open files become
    /// invalid.
    pub fn crash(&self) {
        let state = &mut *self.lock();
        state.epoch += 1;
        state.fail_next_sync = false;
        state.fail_next_write = false;
        let kept = (state.dice)(state.unsynced_names.len() as u64 + 1) as usize;
        std::mem::take(&mut state.unsynced_names).replay(kept, &mut state.durable_names);
        state.names = state.durable_names.clone();
        for inode in state.names.values() {
            lock(inode).crash(&mut state.dice);
        }
    }

    /// Removes and returns all files. Open files become invalid.
    pub fn take_files(&self) -> Files {
        let state = &mut *self.lock();
        state.epoch += 1;
        state.unsynced_names = Journal::default();
        state.durable_names.clear();
        Files(std::mem::take(&mut state.names))
    }

    /// Copies all files, including unsynced data.
    pub fn copy(&self) -> Files {
        let copy = |(name, inode): (&String, &Arc<Mutex<Inode>>)| {
            let copy = Inode::of(lock(inode).cached.clone());
            (name.clone(), Arc::new(Mutex::new(copy)))
        };
        Files(self.lock().names.iter().map(copy).collect())
    }

    /// Replaces all files of the disk by `files`, which are then durable.
    pub fn restore_files(&self, files: Files) {
        drop(self.take_files());
        let state = &mut *self.lock();
        state.durable_names = files.0.clone();
        state.names = files.0;
    }

    /// Makes the next sync of a file or the directory fail. The data that it covers is never
    /// written.
    pub fn fail_next_sync(&self) {
        self.lock().fail_next_sync = true;
    }

    /// Makes the next write fail after half of its data.
    pub fn fail_next_write(&self) {
        self.lock().fail_next_write = true;
    }

    /// Cancels failures requested by [`Self::fail_next_sync`] and [`Self::fail_next_write`] that
    /// have not occurred yet. Returns whether there were any.
    pub fn cancel_failures(&self) -> bool {
        let state = &mut *self.lock();
        let was_to_come = state.fail_next_sync || state.fail_next_write;
        (state.fail_next_sync, state.fail_next_write) = (false, false);
        was_to_come
    }

    /// Lets syncs of files wait until the returned signal is raised.
    pub fn stall(&self) -> Signal {
        self.lock().stalled_until.insert(Signal::new()).clone()
    }

    /// Total length of all files, which [`Self::set_capacity_bytes`] limits.
    pub fn used_bytes(&self) -> u64 {
        self.lock().used_bytes()
    }

    /// Limits the total length of all files. Writes beyond the limit fail with
    /// [`io::ErrorKind::StorageFull`].
    pub fn set_capacity_bytes(&self, capacity_bytes: Option<u64>) {
        self.lock().capacity_bytes = capacity_bytes;
    }

    /// Sets whether overwriting temporarily needs as much space as the written data, as on
    /// copy-on-write file systems.
    pub fn set_copies_on_write(&self, copies_on_write: bool) {
        self.lock().copies_on_write = copies_on_write;
    }

    /// Simulates bit rot: inverts the bits of `mask` in one stored byte. Returns `false` if the
    /// byte does not exist.
    pub fn flip_bits(&self, name: &str, offset: usize, mask: u8) -> bool {
        let state = self.lock();
        let Some(inode) = state.names.get(name) else {
            return false;
        };
        let inode = &mut *lock(inode);
        if offset >= inode.cached.len() {
            return false;
        }
        inode.cached[offset] ^= mask;
        if let Some(byte) = inode.durable.get_mut(offset) {
            *byte ^= mask;
        }
        true
    }

    /// Makes reads of the sector with this offset fail with EIO.
    pub fn set_unreadable(&self, name: &str, offset: u64) {
        if let Some(inode) = self.lock().names.get(name) {
            lock(inode).unreadable = Some(offset / inode::SECTOR_BYTES);
        }
    }

    /// Returns the content of a file, including unsynced data, or `None` if it does not exist.
    pub fn content(&self, name: &str) -> Option<Vec<u8>> {
        self.lock()
            .names
            .get(name)
            .map(|inode| lock(inode).cached.clone())
    }

    /// Returns the paths of all files and directories, sorted. Those of directories end with a slash.
    pub fn names(&self) -> Vec<String> {
        self.lock().names.keys().cloned().collect()
    }

    /// Same as [`Disk::open`], without waiting.
    pub fn open_file(&self, name: &str, create: bool) -> io::Result<MemoryFile> {
        let state = &mut *self.lock();
        let inode = match state.names.get(name) {
            Some(inode) => inode.clone(),
            None if create => {
                names::check_free(&state.names, name)?;
                let inode = Arc::<Mutex<Inode>>::default();
                state.change_names(NameChange::Create(name.to_owned(), inode.clone()));
                inode
            }
            None => return Err(io::ErrorKind::NotFound.into()),
        };
        Ok(MemoryFile {
            disk: self.clone(),
            inode,
            epoch: state.epoch,
        })
    }

    /// Same as [`Disk::rename`], without waiting.
    pub fn rename_file(&self, from: &str, to: &str) -> io::Result<()> {
        let state = &mut *self.lock();
        let directory = names::directory(from);
        if state.names.contains_key(&directory) {
            names::check_free(&state.names, to)?;
            state.change_names(NameChange::Rename(directory, names::directory(to)));
            return Ok(());
        }
        if !state.names.contains_key(to) {
            names::check_free(&state.names, to)?;
        }
        state.change_existing(from, NameChange::Rename(from.to_owned(), to.to_owned()))
    }

    /// Same as [`Disk::remove`], without waiting.
    pub fn remove_file(&self, name: &str) -> io::Result<()> {
        self.lock()
            .change_existing(name, NameChange::Remove(name.to_owned()))
    }

    /// Starts a sync of a directory.
    pub fn begin_sync_names(&self) -> SyncMark {
        SyncMark(self.lock().changes)
    }

    /// Completes a sync of a directory: the changes of its names before `mark` are durable.
    pub fn finish_sync_names(&self, directory: &str, mark: SyncMark) -> io::Result<()> {
        let state = &mut *self.lock();
        state.check_sync()?;
        state
            .unsynced_names
            .sync(directory, mark.0, &mut state.durable_names);
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("lock is not poisoned")
}

impl State {
    fn change_names(&mut self, change: NameChange) {
        change.apply_to(&mut self.names);
        self.changes += 1;
        self.unsynced_names.push(self.changes, change);
    }

    fn change_existing(&mut self, name: &str, change: NameChange) -> io::Result<()> {
        if !self.names.contains_key(name) {
            return Err(io::ErrorKind::NotFound.into());
        }
        self.change_names(change);
        Ok(())
    }

    fn check_sync(&mut self) -> io::Result<()> {
        if std::mem::take(&mut self.fail_next_sync) {
            return Err(io::Error::other("injected: sync failed"));
        }
        Ok(())
    }

    fn check_room(&self, more_bytes: u64) -> io::Result<()> {
        if more_bytes > 0 && more_bytes > self.free_bytes() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    fn free_bytes(&self) -> u64 {
        self.capacity_bytes.map_or(u64::MAX, |capacity_bytes| {
            capacity_bytes.saturating_sub(self.used_bytes())
        })
    }

    fn used_bytes(&self) -> u64 {
        let lengths = self.names.values();
        lengths.map(|inode| lock(inode).cached.len() as u64).sum()
    }
}

impl Disk for MemoryDisk {
    fn open<'a>(&'a self, name: &'a str, create: bool) -> DiskFuture<'a, Arc<dyn DiskFile>> {
        Box::pin(async move {
            Turn::default().await;
            Ok(Arc::new(self.open_file(name, create)?) as Arc<dyn DiskFile>)
        })
    }

    fn list_in<'a>(&'a self, directory: &'a str) -> DiskFuture<'a, Vec<String>> {
        Box::pin(async move { names::list(&self.lock().names, directory) })
    }

    fn create_dir<'a>(&'a self, name: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move {
            Turn::default().await;
            let (state, directory) = (&mut *self.lock(), names::directory(name));
            if !state.names.contains_key(&directory) {
                names::check_free(&state.names, name)?;
                state.change_names(NameChange::Create(directory, Arc::default()));
            }
            Ok(())
        })
    }

    fn rename<'a>(&'a self, from: &'a str, to: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move {
            Turn::default().await;
            self.rename_file(from, to)
        })
    }

    fn remove<'a>(&'a self, name: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move {
            Turn::default().await;
            self.remove_file(name)
        })
    }

    fn sync_in<'a>(&'a self, directory: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move {
            let mark = self.begin_sync_names();
            Turn::default().await;
            self.finish_sync_names(directory, mark)
        })
    }

    fn free_bytes_in<'a>(&'a self, _directory: &'a str) -> DiskFuture<'a, u64> {
        Box::pin(async move { Ok(self.lock().free_bytes()) })
    }

    fn path(&self, name: &str) -> String {
        name.to_owned()
    }
}

/// Yields once to other tasks. Operations that take time on a real disk do this, so that a crash
/// can interrupt them.
#[derive(Default)]
struct Turn(bool);

impl Future for Turn {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if std::mem::replace(&mut self.0, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    }
}
