//! Large values, in files of their own. The state and its checkpoints have only references to them.
//!
//! A new value stays in memory until a file can be filled; until then, the log has it. Files are never
//! changed. `FORMAT.md` has the order of writes, and the reasons for the design.
//!
//! * `catalog`: where each value is, and who needs it. `file`: the format.
//! * `read`: verified reads. `write`: new files. `import`: the values of a restore or takeover.
//! * `clean`: frees the space of values that nobody needs. `numbers`: the numbers of files.
//! * `scrub`: finds damage before readers do. `damage`: what has to be repaired.

use std::{
    io,
    sync::{
        Arc, RwLock, RwLockReadGuard, RwLockWriteGuard,
        atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use quorate_core::{
    View,
    values::{NewValues, Reference, StoredValue},
};
use quorate_probe::probe;
use quorate_runtime::{
    BoxFuture, Changes,
    disk::{Disk, Offloaded},
    metrics::Counter,
};

use self::{catalog::Catalog, numbers::Numbers};
pub use self::{catalog::Usage, damage::Unreadable, file::read_value};
pub(super) use self::{file::is_value_file, numbers::NUMBERED_FILE};
use super::{
    background::on_thread,
    error::{Context as _, StorageError},
    metrics::SyncMetrics,
    space::Space,
};

mod catalog;
mod clean;
mod damage;
mod file;
mod import;
mod numbers;
mod read;
mod scrub;
#[cfg(test)]
#[cfg(not(madsim))]
mod tests;
mod write;

/// Shorter values stay in the state. A reference and a read would cost about as much as they do.
const THRESHOLD_BYTES: usize = 512;

/// Limits of the size of a file. Its values wait in memory until it is written.
const FILE_BYTES_MIN: u64 = 1 << 20;
const FILE_BYTES_MAX: u64 = 32 << 20;

/// A file has at most this part of the member's memory (1/32).
const FILE_MEMORY_DIVISOR: u64 = 32;

/// Pause between two passes of the scrubber.
const SCRUB_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// A start opens up to this many times [`ValueOptions::files_max`], so that a member with too many files
/// can still delete keys.
const FILES_AT_START_FACTOR: usize = 4;

/// Number of values that are looked up without releasing the lock.
const LOOKUPS_AT_A_TIME: usize = 256;

/// Limits of the value files. The simulator uses smaller ones.
#[derive(Clone, Copy, Debug)]
pub struct ValueOptions {
    /// Values of more than this many bytes are stored in files.
    pub threshold: usize,
    /// Size of a full file in bytes.
    pub file_bytes: u64,
    /// Number of files from which the disk counts as full, because all of them are open.
    pub files_max: usize,
    /// Pause after all files were verified.
    pub scrub_interval: Duration,
}

/// The limits used in production.
impl Default for ValueOptions {
    fn default() -> Self {
        Self {
            threshold: THRESHOLD_BYTES,
            file_bytes: FILE_BYTES_MAX,
            files_max: usize::MAX,
            scrub_interval: SCRUB_INTERVAL,
        }
    }
}

impl ValueOptions {
    /// Makes files smaller for a member with little memory.
    #[must_use]
    pub fn within(self, memory_bytes: u64) -> Self {
        let fitting = (memory_bytes / FILE_MEMORY_DIVISOR).max(FILE_BYTES_MIN);
        Self {
            file_bytes: self.file_bytes.min(fitting),
            ..self
        }
    }
}

/// What has happened since the start.
#[derive(Debug, Default)]
pub struct ValueMetrics {
    /// The writes of files. A file consists of many.
    pub syncs: SyncMetrics,
    /// Values that could not be read, or did not match their checksums.
    pub failed_reads: Counter,
    /// Damaged values that were replaced, and are durable again.
    pub repaired: Counter,
}

/// The large values of a data directory. Clones share them.
#[derive(Clone)]
pub struct Values(Arc<Shared>);

struct Shared {
    options: ValueOptions,
    catalog: RwLock<Catalog>,
    /// Its thread creates and removes all files, one operation at a time.
    disk: Offloaded,
    space: Space,
    /// Length of the unwritten values that [`Values::make_room`] does not wait for.
    backlog_bytes: AtomicU64,
    /// No checkpoint refers to a value of a later revision.
    checkpointed_revision: AtomicI64,
    /// Whether files are written at a pace that leaves the disk to the log.
    is_paced: AtomicBool,
    /// Announces that a value needs a repair.
    damage: Changes,
    /// Announces that there are enough values for a full file.
    filled: Changes,
    metrics: ValueMetrics,
}

impl Values {
    /// Reads the indexes of all files, and removes incomplete files.
    ///
    /// # Errors
    /// A file cannot be read, or has a newer format. Damage is no error here: it makes values missing.
    pub fn open(
        disk: Arc<dyn Disk>,
        options: ValueOptions,
        space: Space,
    ) -> BoxFuture<'static, Result<Self, StorageError>> {
        Box::pin(async move {
            let (disk, operations) = Offloaded::new(disk);
            on_thread("values", Box::pin(operations))?;
            let found = disk
                .run(|disk| async move { find(&*disk, options).await })
                .await;
            let catalog = found.context("list", &disk.path(""))??;
            Ok(Self(Arc::new(Shared {
                options,
                catalog: RwLock::new(catalog),
                disk,
                space,
                backlog_bytes: AtomicU64::new(0),
                checkpointed_revision: AtomicI64::new(0),
                is_paced: AtomicBool::new(true),
                damage: Changes::default(),
                filled: Changes::default(),
                metrics: ValueMetrics::default(),
            })))
        })
    }

    /// The limits.
    pub fn options(&self) -> &ValueOptions {
        &self.0.options
    }

    /// What has happened since the start.
    pub fn metrics(&self) -> &ValueMetrics {
        &self.0.metrics
    }

    /// Which operations of the data directory lack space.
    pub fn space(&self) -> &Space {
        &self.0.space
    }

    /// How much is stored.
    pub fn usage(&self) -> Usage {
        self.catalog().usage()
    }

    /// Size of the values that are only in memory, in bytes.
    pub fn unwritten_bytes(&self) -> u64 {
        self.catalog().unwritten_bytes()
    }

    /// Lets the values that are only in memory now be written in the background, however many they are.
    pub fn allow_backlog(&self) {
        let bytes = self.unwritten_bytes();
        self.0.backlog_bytes.store(bytes, Relaxed);
    }

    /// Adds the values of new versions. This must happen before anybody can see these versions.
    pub fn add(&self, values: NewValues) {
        for (version, value) in values {
            let reference = version.reference();
            let has_value = self.change().claim(version);
            probe!(ValueKnown if has_value);
            // The entry is applied again. If the copy in the file is damaged, it has the last intact one.
            if has_value && self.read_blocking(reference).is_ok() {
                continue;
            }
            // The original may be a small part of a large buffer.
            let value = Bytes::copy_from_slice(&value);
            self.change().supply(reference, value);
            if self.has_full_file() {
                self.0.filled.announce();
            }
        }
    }

    /// Keeps the values of a restored state as long as it needs them. Returns those that are not
    /// here. Takes long if there are many.
    pub fn claim(&self, state: &View) -> Vec<Reference> {
        let mut versions = state.stored_values().into_iter();
        let mut missing = Vec::new();
        while versions.len() > 0 {
            let mut catalog = self.change();
            let claim = |version: StoredValue| {
                let reference = version.reference();
                (!catalog.claim(version)).then_some(reference)
            };
            missing.extend(versions.by_ref().take(LOOKUPS_AT_A_TIME).filter_map(claim));
        }
        missing
    }

    /// Like [`Self::claim`], for a state that is not restored yet. Keeps its values, whose references must be
    /// in ascending order, as long as this list exists.
    pub fn expect(&self, references: &Arc<Vec<Reference>>) -> Vec<Reference> {
        self.change().expect(references);
        let mut missing = Vec::new();
        for some in references.chunks(LOOKUPS_AT_A_TIME) {
            let mut catalog = self.change();
            missing.extend(some.iter().filter(|it| !catalog.reserve(**it)));
        }
        missing
    }

    fn catalog(&self) -> RwLockReadGuard<'_, Catalog> {
        self.0
            .catalog
            .read()
            .expect("no holder of this lock panics")
    }

    fn change(&self) -> RwLockWriteGuard<'_, Catalog> {
        self.0
            .catalog
            .write()
            .expect("no holder of this lock panics")
    }

    /// Runs `work` on the thread of the files. It is completed even if the caller is dropped.
    async fn on_disk<T, F>(
        &self,
        work: impl FnOnce(Self, Arc<dyn Disk>) -> F,
    ) -> Result<T, StorageError>
    where
        F: Future<Output = Result<T, StorageError>> + Send + 'static,
        T: Send + 'static,
    {
        let done = self.0.disk.run(|disk| work(self.clone(), disk)).await;
        done.context("use", &self.0.disk.path(""))?
    }
}

/// If several files have a value, the newest one counts: it may replace a damaged copy.
async fn find(disk: &dyn Disk, options: ValueOptions) -> Result<Catalog, StorageError> {
    let mut catalog = Catalog::default();
    catalog.numbers = Numbers::read(disk).await?;
    let names = disk.list().await.context("list", &disk.path(""))?;
    let files = names.iter().filter_map(|name| file::number(name)).count();
    if files / FILES_AT_START_FACTOR > options.files_max {
        return Err(too_many_files(files)).context("open the files in", &disk.path(""));
    }
    for name in names {
        match file::number(&name) {
            Some(number) => {
                catalog.numbers.note_used(number);
                if let Some((file, index)) = file::ValueFile::open(disk, number).await? {
                    catalog.add_found(file, index);
                }
            }
            None if is_value_file(&name) => super::file::remove(disk, &name).await,
            None => {}
        }
    }
    Ok(catalog)
}

fn too_many_files(files: usize) -> io::Error {
    let remedy = "raise the hard limit of open files (LimitNOFILE), and restart";
    io::Error::other(format!(
        "{files} value files are too many to keep open; {remedy}"
    ))
}
