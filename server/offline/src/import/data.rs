//! Imported data whose large values stay in the files that they come from, until they are copied.

use std::{collections::BTreeMap, io, mem, sync::Arc};

use bytes::Bytes;
use quorate_core::{
    Import,
    values::{NotLoaded, Reference},
};
use quorate_runtime::disk::DiskFile;
use quorate_snapshot::{ReadValue, Snapshot};
use quorate_storage::read_value;

/// The data of another cluster.
#[derive(Clone, Default)]
pub struct Imported {
    /// Everything except the large values.
    pub data: Import,
    /// The values that `data` refers to.
    pub values: ImportedValues,
}

/// The large values of imported data.
#[derive(Clone, Default)]
pub struct ImportedValues {
    in_file: Option<Arc<InFile>>,
    /// Those of later changes.
    in_memory: BTreeMap<Reference, Bytes>,
}

struct InFile {
    file: Arc<dyn DiskFile>,
    /// Ordered by reference.
    offsets: Vec<(Reference, u64)>,
}

/// For data without a threshold.
impl From<Import> for Imported {
    fn from(data: Import) -> Self {
        let values = ImportedValues::default();
        Self { data, values }
    }
}

impl Imported {
    /// Takes the data of a snapshot that was read from `file`. The file must not change any more.
    pub fn take(snapshot: &mut Snapshot, file: Arc<dyn DiskFile>) -> Self {
        let mut offsets = mem::take(&mut snapshot.offsets);
        offsets.sort_unstable();
        Self {
            data: mem::take(&mut snapshot.data),
            values: ImportedValues {
                in_file: Some(Arc::new(InFile { file, offsets })),
                in_memory: BTreeMap::new(),
            },
        }
    }
}

impl ImportedValues {
    /// Keeps a value that is not in the file.
    pub fn add(&mut self, reference: Reference, value: Bytes) {
        self.in_memory.insert(reference, value);
    }

    /// Reads a value, and verifies it. Blocks the thread.
    ///
    /// # Errors
    /// The file cannot be read, or has changed.
    pub fn read(&self, reference: Reference) -> io::Result<Bytes> {
        if let Some(value) = self.in_memory.get(&reference) {
            return Ok(value.clone());
        }
        let find = |it: &Arc<InFile>| {
            let position = it
                .offsets
                .binary_search_by_key(&reference, |(known, _)| *known)
                .ok()?;
            Some(read_value(&*it.file, reference, it.offsets[position].1))
        };
        let read = self.in_file.as_ref().and_then(find);
        read.unwrap_or_else(|| Err(io::Error::other(NotLoaded(reference))))
    }

    /// Like [`Self::read`], for the state machine.
    ///
    /// # Errors
    /// As [`Self::read`].
    pub fn load(&self, reference: Reference) -> Result<Bytes, NotLoaded> {
        self.read(reference).map_err(|_| NotLoaded(reference))
    }

    /// Returns these values as the source of a snapshot.
    pub fn into_source(self) -> ReadValue {
        Arc::new(move |reference| self.read(reference))
    }
}
