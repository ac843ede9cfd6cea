//! Verifies all files regularly, so that damage is repaired while other members still have the values.

use std::time::Duration;

use quorate_runtime::clock;

use super::{Values, catalog::FileUse};

/// The scrubber pauses after it has read this much, which limits it to about 20 MB/s.
const BURST_BYTES: u64 = 1 << 20;
const REST: Duration = Duration::from_millis(50);

impl Values {
    /// Reads the index and the needed values of each file. Blocks the thread, and takes long.
    pub async fn scrub(&self) {
        let numbers: Vec<u32> = self.catalog().files().map(|it| it.file.number).collect();
        let mut bytes = 0;
        for number in numbers {
            let Some(file) = self.file(number) else {
                continue;
            };
            if let Err(error) = file.file.read_index().await {
                file.file.note_damage(0, &error);
            }
            for (reference, offset) in self.values_in(&file) {
                // A failure is recorded by the read.
                let _ = self.read_in(&file.file, reference, offset).await;
                bytes += u64::from(reference.bytes);
                if bytes >= BURST_BYTES {
                    bytes = 0;
                    clock::sleep(REST).await;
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

    /// An open file keeps its space, so only one is held at a time.
    fn file(&self, number: u32) -> Option<FileUse> {
        let catalog = self.catalog();
        catalog.files().find(|it| it.file.number == number).cloned()
    }
}
