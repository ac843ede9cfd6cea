//! Verifies all files regularly, so that damage is repaired while other members still have the values.
//!
//! It reads the device. A value that is still intact in the page cache is then repaired from there.

use std::{io, time::Duration};

use quorate_runtime::clock;

use super::{Values, file};

/// The scrubber pauses after it has read this much, which limits it to about 20 MB/s.
const BURST_BYTES: usize = 1 << 20;
pub(super) const REST: Duration = Duration::from_millis(50);

impl Values {
    /// Reads the index and the needed values of each file. Blocks the thread, and takes long.
    pub async fn scrub(&self) {
        self.read_all(Some(REST), |_| {}).await;
    }

    /// Like [`Self::scrub`], without pauses. Calls `progress` with the length of each value.
    pub async fn verify(&self, progress: impl FnMut(usize)) {
        self.read_all(None, progress).await;
    }

    async fn read_all(&self, rest: Option<Duration>, mut progress: impl FnMut(usize)) {
        let numbers: Vec<u32> = self.catalog().files().map(|it| it.file.number).collect();
        let mut bytes = 0;
        for number in numbers {
            // An open file keeps its space, so only one is held at a time.
            let Some(used) = self.catalog().file(number) else {
                continue;
            };
            let mut reader = used.file.reader(BURST_BYTES).bypassing_cache();
            if let Err(error) = used.file.read_index(&mut reader).await {
                used.file.note_damage(0, &error);
            }
            for (reference, offset) in self.values_in(&used) {
                reader.offset = offset;
                let read = reader.peek(reference.value_bytes()).await;
                let read = read.map_err(|error| io::Error::other(error.finding()));
                let read = read.and_then(|value| file::verified(reference, value));
                // A failure is recorded there.
                let _ = self.checked(&used.file, reference, offset, read);
                progress(reference.value_bytes());
                bytes += reference.value_bytes();
                if let Some(rest) = rest.filter(|_| bytes >= BURST_BYTES) {
                    bytes = 0;
                    clock::sleep(rest).await;
                }
            }
        }
    }

    /// The paths of the files in which damage was found so far.
    pub fn damaged_files(&self) -> Vec<String> {
        let catalog = self.catalog();
        let damaged = catalog.files().filter(|it| it.file.is_damaged());
        damaged.map(|it| it.file.path.clone()).collect()
    }
}
