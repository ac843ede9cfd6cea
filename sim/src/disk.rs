//! The simulated disk of a member: a [`MemoryDisk`], which loses unsynced data in a power failure,
//! with configurable sync times. It outlives the member's processes.

use std::{
    collections::BTreeSet,
    future::{self, Future},
    io,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard},
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use madsim::time::{Instant, Sleep, TimeHandle};
use quorate_runtime::disk::{
    Disk, DiskFile, DiskFuture,
    memory::{Files, MemoryDisk, MemoryFile},
};

use crate::plan::{FileKind, Span, Stream};

mod damage;
mod folder;
mod space;
mod values;

pub use damage::Rot;
pub use space::Occupied;
pub use values::BadReads;

/// How the paths of log segments and of checkpoints begin.
const SEGMENTS: &str = "member/log-";
const CHECKPOINTS: &str = "member/checkpoint-";

/// Offset of the first batch in a log segment (`server/data/storage/FORMAT.md`).
const SEGMENT_HEADER_BYTES: u64 = 512;

/// The disk of one member. Clones share the same disk.
#[derive(Clone)]
pub struct SimDisk {
    content: MemoryDisk,
    space: Arc<Mutex<space::Space>>,
    timing: Arc<Mutex<Timing>>,
    health: Arc<Mutex<Health>>,
}

struct Timing {
    stream: Stream,
    fsync_us: Span,
    /// Sync times set by faults, with the number of the fault. The newest one applies.
    slow: Vec<(u64, Span)>,
    /// No sync completes before this time of the run.
    stalled_until: Duration,
    /// The same for the files whose paths have these beginnings.
    stalled_files: Vec<(&'static str, Duration)>,
}

struct Health {
    /// Selects the bits that flip.
    rot: Stream,
    /// Decides about each read of a value.
    reads: Stream,
    /// Set by faults, with the number of the fault. The newest one applies.
    bad_reads: Vec<(u64, BadReads)>,
    /// Names of damaged files.
    rotten: BTreeSet<String>,
    /// Sectors whose reads fail until they are written again: the file, and the number of the sector.
    unreadable: BTreeSet<(String, u64)>,
    /// Whether a log batch could not be written. The process must stop then.
    log_failed: bool,
    has_power: bool,
}

/// What has failed because of an injected fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// Nothing, because nothing was written.
    None,
    /// The write of a log batch. The process must stop.
    Log,
    /// Another write. The process may notice it later.
    Other,
}

impl SimDisk {
    /// Creates an empty disk for member `member` in the run with seed `seed`. Syncs take `fsync_us`
    /// microseconds.
    pub fn new(seed: u64, member: u64, fsync_us: Span) -> Self {
        let mut crashes = Stream::new(seed, &format!("disk/n{member}/crashes"));
        let timing = Timing {
            stream: Stream::new(seed, &format!("disk/n{member}/latencies")),
            fsync_us,
            slow: Vec::new(),
            stalled_until: Duration::ZERO,
            stalled_files: Vec::new(),
        };
        let health = Health {
            rot: Stream::new(seed, &format!("disk/n{member}/rot")),
            reads: Stream::new(seed, &format!("disk/n{member}/reads")),
            bad_reads: Vec::new(),
            rotten: BTreeSet::new(),
            unreadable: BTreeSet::new(),
            log_failed: false,
            has_power: true,
        };
        Self {
            content: MemoryDisk::new(move |below| crashes.between(0, below - 1)),
            space: Arc::default(),
            timing: Arc::new(Mutex::new(timing)),
            health: Arc::new(Mutex::new(health)),
        }
    }

    /// Simulates a power failure: unsynced data is lost or torn. Kill the member first. Its pending
    /// disk operations never complete.
    pub fn crash(&self) {
        self.health().has_power = false;
        self.content.crash();
    }

    /// Restores power, when a new process starts.
    pub fn power_on(&self) {
        self.health().has_power = true;
    }

    /// Never returns if the disk has no power.
    async fn power(&self) {
        if !self.health().has_power {
            future::pending().await
        }
    }

    /// Removes and returns all files. Kill the member and call [`Self::crash`] first.
    pub fn take_files(&self) -> Files {
        self.health().unreadable.clear();
        self.content.take_files()
    }

    /// Whether the path of a file begins with this text.
    pub fn has_file(&self, prefix: &str) -> bool {
        self.content.names().iter().any(|it| it.starts_with(prefix))
    }

    /// The content of a file, also without power.
    pub fn content(&self, name: &str) -> Option<Vec<u8>> {
        self.content.content(name)
    }

    /// Returns a copy of the current files.
    pub fn copy(&self) -> Files {
        self.content.copy()
    }

    /// Restores files from [`Self::take_files`] or [`Self::copy`].
    pub fn restore_files(&self, files: Files) {
        self.health().unreadable.clear();
        self.content.restore_files(files);
    }

    /// Makes syncs take this long, until [`Self::end_slow`] is called with the same number.
    pub fn begin_slow(&self, fault: u64, fsync_us: Span) {
        self.timing().slow.push((fault, fsync_us));
    }

    /// Ends the effect of [`Self::begin_slow`].
    pub fn end_slow(&self, fault: u64) {
        self.timing().slow.retain(|slow| slow.0 != fault);
    }

    /// Syncs that begin from now on complete no earlier than at this time of the run.
    pub fn stall_until(&self, time: Duration) {
        let mut timing = self.timing();
        timing.stalled_until = timing.stalled_until.max(time);
    }

    /// Like [`Self::stall_until`], for one kind of file.
    pub fn stall_files_until(&self, files: FileKind, time: Duration) {
        let prefix = match files {
            FileKind::Log => SEGMENTS,
            FileKind::Values => values::VALUES,
            FileKind::Checkpoints => CHECKPOINTS,
        };
        self.timing().stalled_files.push((prefix, time));
    }

    /// The size of all files.
    pub fn used_bytes(&self) -> u64 {
        self.content.used_bytes()
    }

    /// Makes the next sync fail. The data that it covers is never written.
    pub fn fail_next_sync(&self) {
        self.content.fail_next_sync();
    }

    /// Makes the next write fail after a part of the data.
    pub fn fail_next_write(&self) {
        self.content.fail_next_write();
    }

    /// Stops the injection of failures, and returns what has failed.
    pub fn end_failure(&self) -> Failure {
        let log = std::mem::take(&mut self.health().log_failed);
        if self.content.cancel_failures() {
            Failure::None
        } else if log {
            Failure::Log
        } else {
            Failure::Other
        }
    }

    fn health(&self) -> MutexGuard<'_, Health> {
        self.health
            .lock()
            .expect("no thread panics while it holds this lock")
    }

    fn timing(&self) -> MutexGuard<'_, Timing> {
        self.timing
            .lock()
            .expect("no thread panics while it holds this lock")
    }

    /// Returns a future that takes as long as a sync.
    fn sync_time(&self, path: &str) -> Pause {
        let mut timing = self.timing();
        let span = timing.slow.last().map_or(timing.fsync_us, |slow| slow.1);
        let time = Duration::from_micros(timing.stream.within(span));
        let own = timing
            .stalled_files
            .iter()
            .filter(|(prefix, _)| path.starts_with(prefix));
        let stalled = own
            .map(|(_, until)| *until)
            .fold(timing.stalled_until, Duration::max)
            .saturating_sub(TimeHandle::current().elapsed());
        Pause::new(time.max(stalled))
    }
}

impl Disk for SimDisk {
    fn open<'a>(&'a self, name: &'a str, create: bool) -> DiskFuture<'a, Arc<dyn DiskFile>> {
        Box::pin(async move {
            self.power().await;
            let file = self.content.open_file(name, create)?;
            let disk = self.clone();
            let is_log = name.starts_with(SEGMENTS);
            let has_values = name.starts_with(values::VALUES);
            Ok(Arc::new(SimFile {
                name: name.to_owned(),
                file,
                disk,
                is_log,
                has_values,
            }) as Arc<dyn DiskFile>)
        })
    }

    fn list_in<'a>(&'a self, directory: &'a str) -> DiskFuture<'a, Vec<String>> {
        Box::pin(async move {
            self.power().await;
            self.content.list_in(directory).await
        })
    }

    fn create_dir<'a>(&'a self, name: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move {
            self.power().await;
            self.content.create_dir(name).await
        })
    }

    fn rename<'a>(&'a self, from: &'a str, to: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move {
            self.power().await;
            self.content.rename(from, to).await?;
            self.forget_sectors(&[from, to]);
            Ok(())
        })
    }

    fn remove<'a>(&'a self, name: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move {
            self.power().await;
            self.content.remove(name).await?;
            self.forget_sectors(&[name]);
            Ok(())
        })
    }

    fn sync_in<'a>(&'a self, directory: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move {
            self.power().await;
            let mark = self.content.begin_sync_names();
            self.sync_time(directory).await;
            self.content.finish_sync_names(directory, mark)
        })
    }

    fn free_bytes_in<'a>(&'a self, directory: &'a str) -> DiskFuture<'a, u64> {
        self.content.free_bytes_in(directory)
    }

    fn path(&self, name: &str) -> String {
        name.to_owned()
    }
}

struct SimFile {
    /// Its name when it was opened.
    name: String,
    file: MemoryFile,
    disk: SimDisk,
    is_log: bool,
    has_values: bool,
}

impl SimFile {
    async fn write(&self, offset: u64, data: Bytes, sync: bool) -> io::Result<()> {
        self.disk.power().await;
        if !data.is_empty() {
            self.disk.remap_sectors(&self.name, offset, data.len());
            self.file.write(offset, data)?;
        }
        if sync {
            let mark = self.file.begin_sync();
            self.disk.sync_time(&self.name).await;
            self.file.finish_sync(mark)?;
        }
        Ok(())
    }
}

impl DiskFile for SimFile {
    fn size_bytes(&self) -> DiskFuture<'_, u64> {
        self.file.size_bytes()
    }

    fn read_at(&self, offset: u64, len: usize) -> DiskFuture<'_, Bytes> {
        if let Err(error) = self.disk.check_sectors(&self.name, offset, len) {
            return Box::pin(future::ready(Err(error)));
        }
        // The index is at offset 0. Only a bad sector makes it unreadable.
        if !self.has_values || offset == 0 {
            return self.file.read_at(offset, len);
        }
        Box::pin(async move {
            if let Some(pause) = self.disk.read_time() {
                pause.await;
            }
            self.disk.check_read()?;
            self.file.read(offset, len)
        })
    }

    fn read_blocking(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.disk.check_sectors(&self.name, offset, buffer.len())?;
        if self.has_values {
            self.disk.check_read()?;
        }
        self.file.read_blocking(offset, buffer)
    }

    fn read_cached(&self, offset: u64, buffer: &mut [u8]) -> bool {
        self.disk.is_cached() && self.file.read_cached(offset, buffer)
    }

    fn try_lock(&self) -> DiskFuture<'_, bool> {
        self.file.try_lock()
    }

    fn write_at(&self, offset: u64, data: Bytes, sync: bool) -> DiskFuture<'_, ()> {
        Box::pin(async move {
            let written = self.write(offset, data, sync).await;
            let failed = written
                .as_ref()
                .is_err_and(|error| error.kind() != io::ErrorKind::StorageFull);
            // Batches follow the segment header.
            if failed && sync && self.is_log && offset >= SEGMENT_HEADER_BYTES {
                self.disk.health().log_failed = true;
            }
            written
        })
    }

    fn overwrite_in_place(&self) -> DiskFuture<'_, bool> {
        self.file.overwrite_in_place()
    }

    fn truncate(&self, len: u64) -> DiskFuture<'_, ()> {
        Box::pin(async move {
            self.disk.power().await;
            self.file.truncate(len).await
        })
    }
}

/// A sleep with microsecond precision. madsim's own sleeps take at least a millisecond, which is
/// longer than a sync on a fast disk.
struct Pause {
    duration: Duration,
    sleep: Option<Sleep>,
}

impl Pause {
    fn new(duration: Duration) -> Self {
        Self {
            duration,
            sleep: None,
        }
    }
}

impl Future for Pause {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let duration = self.duration;
        let sleep = self.sleep.get_or_insert_with(|| {
            let time = TimeHandle::current();
            let deadline: Instant = time.now_instant() + duration;
            let mut sleep = time.sleep(duration);
            Pin::new(&mut sleep).reset(deadline);
            sleep
        });
        Pin::new(sleep).poll(cx)
    }
}
