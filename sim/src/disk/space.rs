//! The size of a disk, and the room that other files than those of the member take on it.

use std::{io, sync::MutexGuard};

use super::SimDisk;

#[derive(Default)]
pub(super) struct Space {
    /// `None` for a disk without a limit.
    size_bytes: Option<u64>,
    /// The lower limit while a fault fills the disk.
    filled_bytes: Option<u64>,
    /// The sum of all [`Occupied`].
    foreign_bytes: u64,
}

/// Room that a foreign file, such as a backup, takes on a disk. Dropping this frees the room.
pub struct Occupied {
    disk: SimDisk,
    bytes: u64,
}

impl Space {
    /// What the files of the member may have together.
    fn capacity_bytes(&self) -> Option<u64> {
        let limit_bytes = self.filled_bytes.or(self.size_bytes)?;
        Some(limit_bytes.saturating_sub(self.foreign_bytes))
    }
}

impl SimDisk {
    /// Limits the size of all files together.
    #[must_use]
    pub fn with_size(self, size_bytes: Option<u64>) -> Self {
        self.change_space(|space| space.size_bytes = size_bytes);
        self
    }

    /// Limits how many bytes all files together may still grow by; `None` leaves only the size of the disk. With
    /// `copies`, overwriting needs space, too, as on copy-on-write file systems.
    pub fn set_room_bytes(&self, room_bytes: Option<u64>, copies: bool) {
        self.content.set_copies_on_write(copies);
        let used_bytes = self.content.used_bytes();
        self.change_space(|space| {
            space.filled_bytes = room_bytes.map(|room| used_bytes + space.foreign_bytes + room);
        });
    }

    /// Takes room for a foreign file, or fails as a full disk does.
    pub fn occupy(&self, bytes: u64) -> io::Result<Occupied> {
        let needed_bytes = self.content.used_bytes() + bytes;
        if (self.space().capacity_bytes()).is_some_and(|it| it < needed_bytes) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.change_space(|space| space.foreign_bytes += bytes);
        let disk = self.clone();
        Ok(Occupied { disk, bytes })
    }

    fn change_space(&self, change: impl FnOnce(&mut Space)) {
        let mut space = self.space();
        change(&mut space);
        self.content.set_capacity_bytes(space.capacity_bytes());
    }

    fn space(&self) -> MutexGuard<'_, Space> {
        self.space.lock().expect("no holder of this lock panics")
    }
}

impl Drop for Occupied {
    fn drop(&mut self) {
        (self.disk).change_space(|space| space.foreign_bytes -= self.bytes);
    }
}
