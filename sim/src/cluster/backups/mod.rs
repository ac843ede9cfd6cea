//! The store for the members' backups, and clusters that are restored from it.

mod access;
mod mistakes;

use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
    io,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use madsim::{
    runtime::Handle,
    time::{Instant, sleep},
};
use quorate_backup::{Backup, BackupError, Catalog, Location, MemoryStore, Selection, last, load};
use quorate_core::{Import, Valid, kv::KeyRange, request::RangeRequest, response::RangeResponse};
use quorate_member::RestoredMember;

use self::access::{Access, Place};
use super::{Flags, Start, options};
use crate::{
    disk::{Occupied, SimDisk},
    history::{FIRST_LINEAGE, Incident, What},
    plan::{BackupMistake, Backups, Plan, Stream},
    recorder::Recorder,
};

/// The number of the only member of the first restored cluster.
const FIRST_RESTORED: u64 = 100;

/// More revisions than any run has.
pub const BUMP_REVISION: i64 = 1_000_000;

/// How often the store is listed while a backup is awaited.
const POLL: Duration = Duration::from_millis(200);

/// The term of the cluster that writes foreign backups. No member reaches it.
const FOREIGN_TERM: u64 = u64::MAX;

type Failure = Box<dyn Error + Send + Sync>;

/// The location of the backups of one lineage.
pub struct BackupStore {
    files: Arc<MemoryStore>,
    /// The folder of generation 2, which only a drill uses.
    of_drill: Arc<MemoryStore>,
    /// With [`BackupMistake::OwnDisks`], the files of each member.
    on_own_disks: Mutex<BTreeMap<u64, Arc<MemoryStore>>>,
    made: Mutex<BTreeSet<BackupMistake>>,
    plan: Plan,
    random: Mutex<Stream>,
    recorder: Recorder,
    /// The room that each file takes on the disk of the member that has written it.
    occupied: Mutex<BTreeMap<String, Occupied>>,
}

impl BackupStore {
    pub(super) fn new(plan: &Plan, recorder: &Recorder) -> Self {
        Self {
            files: Arc::default(),
            of_drill: Arc::default(),
            on_own_disks: Mutex::default(),
            made: Mutex::default(),
            plan: plan.clone(),
            random: Mutex::new(Stream::new(plan.seed, "backup-store")),
            recorder: recorder.clone(),
            occupied: Mutex::default(),
        }
    }

    /// The location for a new process of this member.
    pub(super) fn for_process(self: &Arc<Self>, member: u64, disk: SimDisk) -> Arc<dyn Location> {
        let files = match self.plan.has_own_backup_disks() {
            true => {
                self.mislead();
                self.on_own_disks().entry(member).or_default().clone()
            }
            false => self.files.clone(),
        };
        Arc::new(Place(Arc::new(Access {
            store: self.clone(),
            files,
            disk,
            deeds: Mutex::default(),
        })))
    }

    fn settings(&self) -> Backups {
        (self.plan.backups).expect("members make backups only if the plan has them")
    }

    fn occupied(&self) -> MutexGuard<'_, BTreeMap<String, Occupied>> {
        self.occupied.lock().expect("lock is not poisoned")
    }

    fn on_own_disks(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<MemoryStore>>> {
        self.on_own_disks.lock().expect("lock is not poisoned")
    }

    fn made(&self) -> MutexGuard<'_, BTreeSet<BackupMistake>> {
        self.made.lock().expect("lock is not poisoned")
    }

    fn fail(&self, text: String) {
        self.recorder.push(What::NotRestored { text });
    }

    fn record(&self, result: Result<(), Failure>) {
        result.unwrap_or_else(|error| self.fail(error.to_string()));
    }

    fn draw(&self, max: u64) -> u64 {
        self.random
            .lock()
            .expect("lock is not poisoned")
            .between(0, max)
    }

    /// Takes the time of an operation, and decides whether it fails.
    async fn operate(&self) -> io::Result<()> {
        let backups = self.settings();
        sleep(Duration::from_millis(self.draw(backups.store_ms))).await;
        if self.recorder.is_healed() || self.draw(99) >= backups.failures_percent {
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
        let deadline = Instant::now() + Duration::from_millis(self.plan.schedule.quiet_ms);
        loop {
            match self.complete_files(revision).await {
                Ok(files) => return self.record(self.try_restore(&files, 0).await),
                Err(error) if Instant::now() > deadline => return self.fail(error.to_string()),
                Err(_) => sleep(POLL).await,
            }
        }
    }

    /// Returns the files that have this revision, if a restore from any files would take that or ask.
    async fn complete_files(&self, revision: i64) -> Result<Arc<MemoryStore>, Failure> {
        self.check_strangers_are_noticed().await?;
        let all: Vec<_> = self
            .on_own_disks()
            .values()
            .chain([&self.files])
            .cloned()
            .collect();
        let mut complete = None;
        for files in all {
            let catalog = Catalog::read(&*files).await?;
            if self.newest_revision(&catalog) >= Some(revision) {
                complete = Some(files);
            } else if Selection::default().choose(&catalog).is_ok() {
                return Err(format!("the newest backup does not reach revision {revision}").into());
            }
        }
        Ok(complete.ok_or(format!("no backup reaches revision {revision}"))?)
    }

    /// Restores the newest backup without its last `back` revisions, and records the keys of the new
    /// cluster. Does nothing if there is no backup yet, or if this revision was compacted.
    pub async fn restore(&self, back: u64) {
        self.record(self.try_restore(&self.files, back).await);
    }

    /// Reads the newest backup, if there is one.
    pub async fn newest(&self) -> Option<Import> {
        let catalog = Catalog::read(&*self.files).await.ok()?;
        let backups = Selection::default().choose(&catalog).ok()?;
        let data = load(&*self.files, backups, None).await;
        Some(data.expect("a verified backup can be read"))
    }

    /// Selects a backup as an operator does, who names one only when asked to, or when a copy is known to run.
    fn select<'a>(
        &self,
        catalog: &'a Catalog,
        revision: Option<i64>,
    ) -> Result<&'a [Backup], BackupError> {
        let mut selection = Selection {
            revision,
            ..Selection::default()
        };
        let has_foreign = own(catalog).count() < catalog.backups().len();
        let may_be_asked = has_foreign || self.plan.has_own_backup_disks();
        if self.has_copy()
            || may_be_asked && matches!(selection.choose(catalog), Err(BackupError::Doubt(_)))
        {
            selection.id = own(catalog).max_by_key(|it| it.revision).map(Backup::id);
        }
        selection.choose(catalog)
    }

    /// The revision of the backup that the operator restores.
    fn newest_revision(&self, catalog: &Catalog) -> Option<i64> {
        own(catalog).next()?;
        Some(last(self.select(catalog, None).ok()?).revision)
    }

    async fn try_restore(&self, files: &MemoryStore, back: u64) -> Result<(), Failure> {
        // These operations take no time, so the files do not change in between.
        let catalog = Catalog::read(files).await?;
        let Some(newest) = self.newest_revision(&catalog) else {
            return Ok(());
        };
        let promised = newest.saturating_sub_unsigned(back).max(1);
        let revision = (back > 0).then_some(promised);
        let backups = self.select(&catalog, revision)?;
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
