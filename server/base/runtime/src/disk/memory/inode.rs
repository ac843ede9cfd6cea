//! The content of a file in the cache and on the simulated disk.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::RandomBelow;

/// Unit that a power failure does not split.
pub(super) const SECTOR_BYTES: u64 = 512;

#[derive(Default)]
pub(super) struct Inode {
    /// Content as seen by reads.
    pub(super) cached: Vec<u8>,
    pub(super) durable: Vec<u8>,
    /// Changes that are not durable, with their sequence numbers.
    pub(super) unsynced: Vec<(u64, Change)>,
    /// The number of a sector whose reads fail.
    pub(super) unreadable: Option<u64>,
}

pub(super) enum Change {
    Write(u64, Bytes),
    Truncate(u64),
}

impl Change {
    pub(super) fn apply_to(&self, content: &mut Vec<u8>) {
        match self {
            Self::Truncate(len) => content.resize(*len as usize, 0),
            Self::Write(offset, data) => {
                let (start, end) = (*offset as usize, *offset as usize + data.len());
                if content.len() < end {
                    content.resize(end, 0);
                }
                content[start..end].copy_from_slice(data);
            }
        }
    }
}

impl Inode {
    /// A file with durable content.
    pub(super) fn of(content: Vec<u8>) -> Self {
        Self {
            cached: content.clone(),
            durable: content,
            ..Self::default()
        }
    }

    pub(super) fn crash(&mut self, dice: &mut RandomBelow) {
        let unsynced = std::mem::take(&mut self.unsynced);
        match dice(3) {
            0 => {}
            1 => unsynced
                .iter()
                .for_each(|(_, change)| change.apply_to(&mut self.durable)),
            _ => self.keep_some(unsynced, dice),
        }
        self.cached = self.durable.clone();
    }

    /// Keeps a random part of the changes: for each sector, a prefix of its writes. All changes
    /// after a lost truncation are lost.
    fn keep_some(&mut self, unsynced: Vec<(u64, Change)>, dice: &mut RandomBelow) {
        let mut lost = BTreeSet::new();
        for (_, change) in unsynced {
            let Change::Write(offset, data) = change else {
                if dice(2) == 0 {
                    return;
                }
                change.apply_to(&mut self.durable);
                continue;
            };
            let mut position = 0;
            while position < data.len() {
                let absolute = offset + position as u64;
                let sector = absolute / SECTOR_BYTES;
                let in_sector = ((sector + 1) * SECTOR_BYTES - absolute) as usize;
                let end = data.len().min(position + in_sector);
                if !lost.contains(&sector) && dice(2) == 0 {
                    Change::Write(absolute, data.slice(position..end)).apply_to(&mut self.durable);
                } else {
                    lost.insert(sector);
                }
                position = end;
            }
        }
    }
}
