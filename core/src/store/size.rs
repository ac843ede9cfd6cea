//! The size of the stored versions.

use super::record::Record;

/// Estimated memory overhead of a version in bytes, measured with many small keys.
const VERSION_OVERHEAD_BYTES: usize = 128;

/// Estimated memory for a value that is stored outside of the state: its reference, and its place in
/// a file.
const REFERENCE_OVERHEAD_BYTES: u64 = 72;

/// The size of a version: key, value and overhead.
pub(super) fn version_bytes(record: &Record) -> u64 {
    (record.key().len() + record.value_bytes() + VERSION_OVERHEAD_BYTES) as u64
}

/// The size of the version that deletes a key.
pub(crate) fn deletion_bytes(key: &[u8]) -> u64 {
    (key.len() + VERSION_OVERHEAD_BYTES) as u64
}

/// The sum of some versions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Size {
    /// Keys, values and overhead. It does not depend on where the values are.
    pub(crate) bytes: u64,
    /// Total length of the values that are stored outside of the state.
    pub(crate) stored_bytes: u64,
    stored_values: u64,
}

impl Size {
    pub(crate) fn add(&mut self, record: &Record) {
        self.change(record, |sum, part| *sum += part);
    }

    pub(super) fn remove(&mut self, record: &Record) {
        self.change(record, |sum, part| *sum -= part);
    }

    fn change(&mut self, record: &Record, change: impl Fn(&mut u64, u64)) {
        change(&mut self.bytes, version_bytes(record));
        if record.is_stored() {
            change(&mut self.stored_bytes, record.value_bytes() as u64);
            change(&mut self.stored_values, 1);
        }
    }

    /// Estimated memory use.
    pub(crate) fn memory_bytes(self) -> u64 {
        self.bytes - self.stored_bytes + self.stored_values * REFERENCE_OVERHEAD_BYTES
    }
}
