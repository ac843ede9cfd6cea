//! The store for the members' backups, and clusters that are restored from it.

use std::{
    collections::BTreeMap,
    error::Error,
    io,
    ops::Range,
    sync::{Arc, Mutex, MutexGuard},
    time::{Duration, UNIX_EPOCH},
};

use bytes::Bytes;
use madsim::{
    runtime::Handle,
    time::{sleep, timeout},
};
use quorate_backup::{
    Backup, BackupError, Catalog, Leadership, MemoryStore, Parts, Policy, Selection, Store, Writer,
    load,
};
use quorate_core::{
    Import, StateMachine, Valid, kv::KeyRange, request::RangeRequest, response::RangeResponse,
};
use quorate_member::RestoredMember;
use quorate_runtime::BoxFuture;

use super::{Flags, Start, options};
use crate::{
    disk::{Occupied, SimDisk},
    history::{FIRST_LINEAGE, Incident, What},
    plan::{Plan, Stream},
    recorder::Recorder,
};

/// The number of the only member of the first restored cluster.
const FIRST_RESTORED: u64 = 100;

/// More revisions than any run has.
pub const BUMP_REVISION: i64 = 1_000_000;

/// Maximum delay of an upload that arrives after it has failed, in milliseconds.
const LATE_MS_MAX: u64 = 3_000;

/// How often the store is listed while a backup is awaited.
const POLL: Duration = Duration::from_millis(200);

/// The term of the cluster that writes foreign backups. No member reaches it.
const FOREIGN_TERM: u64 = u64::MAX;

type Failure = Box<dyn Error + Send + Sync>;

/// A slow store whose operations may fail. A failed upload may arrive later.
pub struct BackupStore {
    files: Arc<MemoryStore>,
    plan: Plan,
    random: Mutex<Stream>,
    recorder: Recorder,
    /// The room that each file takes on the disk of the member that has written it.
    occupied: Mutex<BTreeMap<String, Occupied>>,
}

/// The store as one member uses it. A backup needs room on the disk of that member, as one in a local folder does.
pub(super) struct SharedDisk {
    pub(super) store: Arc<BackupStore>,
    pub(super) disk: SimDisk,
}

impl BackupStore {
    pub(super) fn new(plan: &Plan, recorder: &Recorder) -> Self {
        Self {
            files: Arc::default(),
            plan: plan.clone(),
            random: Mutex::new(Stream::new(plan.seed, "backup-store")),
            recorder: recorder.clone(),
            occupied: Mutex::default(),
        }
    }

    fn occupied(&self) -> MutexGuard<'_, BTreeMap<String, Occupied>> {
        self.occupied.lock().expect("lock is not poisoned")
    }

    fn draw(&self, max: u64) -> u64 {
        self.random
            .lock()
            .expect("lock is not poisoned")
            .between(0, max)
    }

    /// Takes the time of an operation, and decides whether it fails.
    async fn operate(&self) -> io::Result<()> {
        let backups = self
            .plan
            .backups
            .expect("members make backups only if the plan has them");
        sleep(Duration::from_millis(self.draw(backups.store_ms))).await;
        if self.recorder.is_quiet() || self.draw(99) >= backups.failures_percent {
            return Ok(());
        }
        self.recorder.fault(Incident::BackupStoreFails);
        Err(io::ErrorKind::TimedOut.into())
    }

    /// Waits until the newest backup contains all that is committed now, and restores it. All faults
    /// must be over.
    pub async fn restore_everything(&self) {
        if self.plan.backups.is_none() {
            return;
        }
        let revision = self.recorder.revision();
        let complete = async {
            while newest(&self.files).await < Some(revision) {
                sleep(POLL).await;
            }
        };
        match timeout(Duration::from_millis(self.plan.schedule.quiet_ms), complete).await {
            Ok(()) => self.restore(0).await,
            Err(_) => {
                let text = format!("the newest backup does not reach revision {revision}");
                self.recorder.push(What::NotRestored { text });
            }
        }
    }

    /// Restores the newest backup without its last `back` revisions, and records the keys of the new
    /// cluster. Does nothing if there is no backup yet, or if this revision was compacted.
    pub async fn restore(&self, back: u64) {
        if let Err(error) = self.try_restore(back).await {
            let text = error.to_string();
            self.recorder.push(What::NotRestored { text });
        }
    }

    /// Writes and prunes the backups of an empty cluster with the same ID, unless the store is empty.
    pub async fn add_foreign(&self, series: u8) {
        if let Err(error) = self.try_add_foreign(series).await {
            let text = error.to_string();
            self.recorder.push(What::NotRestored { text });
        }
    }

    async fn try_add_foreign(&self, series: u8) -> Result<(), Failure> {
        let before = Catalog::read(&*self.files).await?;
        let Some(real) = own(&before).next_back() else {
            return Ok(());
        };
        self.recorder
            .harmless("another cluster writes backups".to_owned());
        let leadership = Leadership {
            cluster_id: real.series.cluster_id,
            origin: Some(1),
            forced_from: None,
            term: FOREIGN_TERM,
        };
        let policy = Policy {
            full_interval: Duration::ZERO,
            retention: Some(Duration::ZERO),
        };
        let mut writer = Writer::new(self.files.clone(), policy, leadership);
        let mut data = Import::of(&StateMachine::new());
        data.bump_revision(BUMP_REVISION);
        let (state, now) = (
            data.finish(Vec::new())?,
            real.time.duration_since(UNIX_EPOCH)?,
        );
        for _ in 0..series {
            writer.back_up(state.view(), now).await?;
        }
        writer.prune(2 * now).await?;
        match own(&Catalog::read(&*self.files).await?).eq(own(&before)) {
            true => Ok(()),
            false => Err("another cluster has removed backups".into()),
        }
    }

    /// Reads the newest backup, if there is one.
    pub async fn newest(&self) -> Option<Import> {
        let catalog = Catalog::read(&*self.files).await.ok()?;
        let backups = catalog.select(&Selection::default()).ok()?;
        let data = load(&*self.files, backups, None).await;
        Some(data.expect("a verified backup can be read"))
    }

    async fn try_restore(&self, back: u64) -> Result<(), Failure> {
        // These operations take no time, so the files do not change in between.
        let files = &*self.files;
        let Some(newest) = newest(files).await else {
            return Ok(());
        };
        let promised = newest.saturating_sub_unsigned(back).max(1);
        let revision = (back > 0).then_some(promised);
        let catalog = Catalog::read(files).await?;
        let backups = select(&catalog, revision)?;
        let mut data = match load(files, backups, revision).await {
            Err(BackupError::Compacted { .. }) => return Ok(()),
            loaded => loaded?,
        };
        data.bump_revision(BUMP_REVISION);
        let number = FIRST_RESTORED + self.recorder.next_restore();
        let node = Handle::current()
            .create_node()
            .ip(options::ip(number))
            .build();
        let read = node
            .spawn(start_and_read(self.plan.clone(), number, data))
            .await;
        Handle::current().kill(node.id());
        let RangeResponse { revision, kvs, .. } = read??;
        self.recorder.push(What::Restored {
            promised,
            revision,
            kvs,
        });
        Ok(())
    }
}

/// The backups that the members have written.
fn own(catalog: &Catalog) -> impl DoubleEndedIterator<Item = &Backup> {
    catalog
        .backups()
        .iter()
        .filter(|it| it.series.term != FOREIGN_TERM)
}

/// Selects a backup as an operator does, who names one only when asked to.
fn select(catalog: &Catalog, revision: Option<i64>) -> Result<&[Backup], BackupError> {
    let mut selection = Selection {
        revision,
        ..Selection::default()
    };
    let has_foreign = own(catalog).count() < catalog.backups().len();
    if has_foreign && matches!(catalog.select(&selection), Err(BackupError::SeveralOrigins)) {
        selection.id = own(catalog).next_back().map(Backup::id);
    }
    catalog.select(&selection)
}

/// The revision of the backup that is restored by default.
async fn newest(files: &MemoryStore) -> Option<i64> {
    let catalog = Catalog::read(files).await.ok()?;
    own(&catalog).next()?;
    Some(select(&catalog, None).ok()?.last()?.revision)
}

/// Restores a member, which loses its power before its first start. Returns all of its keys.
async fn start_and_read(plan: Plan, number: u64, data: Import) -> Result<RangeResponse, Failure> {
    let config = Flags::new(Start::New(vec![number])).config(&plan, number, FIRST_LINEAGE);
    let disk = SimDisk::new(plan.seed, number, plan.cluster.fsync_us);
    disk.power_on();
    RestoredMember::new(&config, data)?
        .write(Arc::new(disk.clone()), options::SEGMENT_BYTES)
        .await?;
    disk.crash();
    disk.power_on();
    let hooks = options::unobserved(|reason| panic!("a restored member fails: {reason}"));
    let server = quorate_member::start(
        &config,
        Arc::new(disk),
        options::tuning(&plan, number),
        hooks,
    )
    .await?;
    // Leases begin to expire when the member leads.
    let view = server.node().view().await;
    server.node().read_barrier().await?;
    let all = RangeRequest::new(KeyRange::From("\0".into()));
    let mut read = view.range(&Valid::<RangeRequest>::check(all)?)?;
    server.node().values().load(&mut read).await?;
    Ok(read)
}

impl Store for BackupStore {
    fn list(&self) -> BoxFuture<'_, io::Result<Vec<(String, u64)>>> {
        Box::pin(async {
            self.operate().await?;
            self.files.list().await
        })
    }

    fn write<'a>(&'a self, name: &'a str, parts: Parts) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            let Err(error) = self.operate().await else {
                return self.files.write(name, parts).await;
            };
            if self.draw(1) == 0 {
                let (files, name) = (self.files.clone(), name.to_owned());
                let delay = Duration::from_millis(self.draw(LATE_MS_MAX));
                madsim::task::spawn(async move {
                    sleep(delay).await;
                    files.write(&name, parts).await
                });
            }
            Err(error)
        })
    }

    fn read<'a>(&'a self, name: &'a str, range: Range<u64>) -> BoxFuture<'a, io::Result<Bytes>> {
        Box::pin(async move {
            self.operate().await?;
            self.files.read(name, range).await
        })
    }

    fn remove<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            self.operate().await?;
            self.occupied().remove(name);
            self.files.remove(name).await
        })
    }
}

impl Store for SharedDisk {
    fn list(&self) -> BoxFuture<'_, io::Result<Vec<(String, u64)>>> {
        self.store.list()
    }

    fn write<'a>(&'a self, name: &'a str, parts: Parts) -> BoxFuture<'a, io::Result<()>> {
        if self.store.plan.surroundings.disk_bytes.is_none() {
            return self.store.write(name, parts);
        }
        Box::pin(async move {
            let parts: Vec<Vec<u8>> = parts.collect::<io::Result<_>>()?;
            let room = (self.disk).occupy(parts.iter().map(|it| it.len() as u64).sum())?;
            let parts = Box::new(parts.into_iter().map(Ok));
            self.store.write(name, parts).await?;
            self.store.occupied().insert(name.to_owned(), room);
            Ok(())
        })
    }

    fn read<'a>(&'a self, name: &'a str, range: Range<u64>) -> BoxFuture<'a, io::Result<Bytes>> {
        self.store.read(name, range)
    }

    fn remove<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>> {
        self.store.remove(name)
    }
}
