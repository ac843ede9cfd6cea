//! Bit rot: flips single bits in files.

use quorate_storage::DAMAGED_PREFIX;

use super::{CHECKPOINTS, SEGMENT_HEADER_BYTES, SEGMENTS, SimDisk};

/// First bytes of a log batch.
pub(super) const BATCH_MAGIC: &[u8] = b"QBAT";

/// Probability, in percent, that the newest checkpoint is damaged if there is an older one.
const NEWEST_ROTS_PERCENT: u64 = 50;

/// A flipped bit.
pub struct Rot {
    /// Name of the damaged file.
    pub name: String,
    /// Offset of the damaged byte.
    pub offset: usize,
    /// Log index of the damaged checkpoint, if it is the newest one and the one before it is
    /// intact.
    pub newest_of_two: Option<u64>,
    mask: u8,
}

impl SimDisk {
    /// Flips a bit in a checkpoint, or in a log segment that is not one of the last two: damage at
    /// the very end of the log looks like a write that was interrupted by a power failure. Returns
    /// `None` if there is no such file.
    pub fn rot(&self) -> Option<Rot> {
        let (checkpoints, mut segments) = self.sound_files();
        segments.truncate(segments.len().saturating_sub(2));
        // Only the last two checkpoints matter: the log need not reach back to older ones.
        let mut all = self.content.names();
        all.retain(|name| checkpoint_index(name).is_some());
        let newest_of_two = match &all[..] {
            [.., older, newest] if checkpoints.ends_with(&[older.clone(), newest.clone()]) => {
                checkpoint_index(newest)
            }
            _ => None,
        };
        let mut health = self.health();
        let newest_rots = newest_of_two.is_some() && health.rot.chance(NEWEST_ROTS_PERCENT);
        let name = if newest_rots {
            checkpoints.last()?.clone()
        } else {
            let candidates = [&checkpoints[..], &segments[..]].concat();
            if candidates.is_empty() {
                return None;
            }
            health.rot.pick(&candidates)
        };
        let content = self.content.content(&name)?;
        let used = content.iter().rposition(|byte| *byte != 0)?;
        let rot = Rot {
            offset: health.rot.between(0, used as u64) as usize,
            mask: 1 << health.rot.between(0, 7),
            newest_of_two: newest_of_two.filter(|_| checkpoints.last() == Some(&name)),
            name,
        };
        health.rotten.insert(rot.name.clone());
        self.flip(&rot);
        Some(rot)
    }

    /// Returns the intact checkpoints, with the newest one last, and the intact log segments in
    /// use, in order.
    pub(super) fn sound_files(&self) -> (Vec<String>, Vec<String>) {
        let mut names = self.content.names();
        names.retain(|name| !self.health().rotten.contains(name));
        let in_use = |name: &&String| {
            name.starts_with(SEGMENTS)
                && self
                    .content
                    .content(name)
                    .is_some_and(|content| has_batches(&content))
        };
        let segments = names.iter().filter(in_use).cloned().collect();
        names.retain(|name| checkpoint_index(name).is_some());
        (names, segments)
    }

    /// Returns the last log index in the newest intact checkpoint.
    pub fn newest_checkpoint(&self) -> Option<u64> {
        let names = self.content.names().into_iter();
        let intact = names.filter(|name| !self.health().rotten.contains(name));
        intact.filter_map(|name| checkpoint_index(&name)).max()
    }

    /// Repairs the damage of [`Self::rot`], unless the member has set the file aside.
    pub fn restore(&self, rot: &Rot) {
        let aside = rot.name.replacen('/', &format!("/{DAMAGED_PREFIX}"), 1);
        if self.content.content(&aside).is_none() {
            self.health().rotten.remove(&rot.name);
            self.flip(rot);
        }
    }

    /// Whether the member has stored what it needs for a repair.
    pub fn is_repairable(&self) -> bool {
        let identity = self.content.content("member/identity");
        identity.is_some_and(|text| String::from_utf8_lossy(&text).contains("\npeer "))
    }

    fn flip(&self, rot: &Rot) {
        self.content.flip_bits(&rot.name, rot.offset, rot.mask);
    }
}

/// Returns the last log index in a checkpoint, taken from its name `checkpoint-INDEX-TERM`. Returns
/// `None` for other files and for incomplete checkpoints.
fn checkpoint_index(name: &str) -> Option<u64> {
    let (index, term) = name.strip_prefix(CHECKPOINTS)?.split_once('-')?;
    let number = |digits| u64::from_str_radix(digits, 16).ok();
    number(term).and(number(index))
}

fn has_batches(segment: &[u8]) -> bool {
    let batches = segment.get(SEGMENT_HEADER_BYTES as usize..);
    batches.is_some_and(|batches| batches.starts_with(BATCH_MAGIC))
}
