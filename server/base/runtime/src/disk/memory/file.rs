use std::{
    io,
    sync::{Arc, Mutex, MutexGuard},
};

use bytes::Bytes;

use super::{
    MemoryDisk, State, SyncMark, Turn,
    inode::{Change, Inode, SECTOR_BYTES},
    lock,
};
use crate::disk::{DiskFile, DiskFuture};

/// An open file of a [`MemoryDisk`].
pub struct MemoryFile {
    pub(super) disk: MemoryDisk,
    pub(super) inode: Arc<Mutex<Inode>>,
    pub(super) epoch: u64,
}

impl MemoryFile {
    /// Writes to the cache; not durable without a sync.
    pub fn write(&self, offset: u64, data: Bytes) -> io::Result<()> {
        let length = self.length()?;
        let state = &mut *self.alive()?;
        let kept_bytes = if state.copies_on_write {
            offset
        } else {
            length
        };
        state.check_room((offset + data.len() as u64).saturating_sub(kept_bytes))?;
        if std::mem::take(&mut state.fail_next_write) {
            let half = data.slice(..data.len() / 2);
            self.change(state, Change::Write(offset, half));
            return Err(io::Error::other("injected: write failed"));
        }
        self.change(state, Change::Write(offset, data));
        Ok(())
    }

    /// Starts a sync of all earlier writes.
    pub fn begin_sync(&self) -> SyncMark {
        self.disk.begin_sync_names()
    }

    /// Completes a sync: writes before `mark` are durable.
    pub fn finish_sync(&self, mark: SyncMark) -> io::Result<()> {
        let state = &mut *self.alive()?;
        let inode = &mut *lock(&self.inode);
        let covered = inode
            .unsynced
            .partition_point(|(ordinal, _)| *ordinal <= mark.0);
        let covered: Vec<_> = inode.unsynced.drain(..covered).collect();
        // Even if the sync fails, these changes count as written, so a retried sync does not write
        // them.
        state.check_sync()?;
        for (_, change) in covered {
            change.apply_to(&mut inode.durable);
        }
        Ok(())
    }

    /// Same as [`DiskFile::size_bytes`], without waiting.
    pub fn length(&self) -> io::Result<u64> {
        let _alive = self.alive()?;
        Ok(lock(&self.inode).cached.len() as u64)
    }

    /// Same as [`DiskFile::read_at`], without waiting.
    pub fn read(&self, offset: u64, len: usize) -> io::Result<Bytes> {
        let _alive = self.alive()?;
        let inode = lock(&self.inode);
        let start = inode.cached.len().min(offset as usize);
        let end = inode.cached.len().min(start + len);
        let sectors = start as u64 / SECTOR_BYTES..(end as u64).div_ceil(SECTOR_BYTES);
        if inode.unreadable.is_some_and(|it| sectors.contains(&it)) {
            return Err(rustix::io::Errno::IO.into());
        }
        Ok(Bytes::copy_from_slice(&inode.cached[start..end]))
    }

    /// Same as [`DiskFile::truncate`], without waiting.
    pub fn set_length(&self, len: u64) -> io::Result<()> {
        let state = &mut *self.alive()?;
        self.change(state, Change::Truncate(len));
        Ok(())
    }

    fn change(&self, state: &mut State, change: Change) {
        state.changes += 1;
        let inode = &mut *lock(&self.inode);
        change.apply_to(&mut inode.cached);
        inode.unsynced.push((state.changes, change));
    }

    fn alive(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = self.disk.lock();
        if state.epoch == self.epoch {
            Ok(state)
        } else {
            Err(io::Error::other("the file was opened before the crash"))
        }
    }
}

impl DiskFile for MemoryFile {
    fn size_bytes(&self) -> DiskFuture<'_, u64> {
        Box::pin(async move { self.length() })
    }

    fn read_at(&self, offset: u64, len: usize) -> DiskFuture<'_, Bytes> {
        Box::pin(async move { self.read(offset, len) })
    }

    fn read_blocking(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let data = self.read(offset, buffer.len())?;
        buffer[..data.len()].copy_from_slice(&data);
        Ok(data.len())
    }

    fn read_cached(&self, offset: u64, buffer: &mut [u8]) -> bool {
        let read = self.read_blocking(offset, buffer);
        read.is_ok_and(|read| read == buffer.len())
    }

    fn try_lock(&self) -> DiskFuture<'_, bool> {
        Box::pin(async { Ok(true) })
    }

    fn write_at(&self, offset: u64, data: Bytes, sync: bool) -> DiskFuture<'_, ()> {
        Box::pin(async move {
            if !data.is_empty() {
                self.write(offset, data)?;
            }
            if sync {
                let mark = self.begin_sync();
                Turn::default().await;
                let stalled_until = self.disk.lock().stalled_until.clone();
                if let Some(end) = stalled_until {
                    end.raised().await;
                }
                self.finish_sync(mark)?;
            }
            Ok(())
        })
    }

    fn overwrite_in_place(&self) -> DiskFuture<'_, bool> {
        Box::pin(async { Ok(true) })
    }

    fn truncate(&self, len: u64) -> DiskFuture<'_, ()> {
        Box::pin(async move { self.set_length(len) })
    }
}
