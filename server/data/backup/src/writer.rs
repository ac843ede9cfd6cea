//! Writes backups, and removes old ones.

use std::{
    collections::BTreeMap,
    iter,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, SystemTime},
};

use bytes::Bytes;
use quorate_core::{View, kv::LeaseId};
use quorate_snapshot::{DIGEST_BYTES, Export, ExportError, ReadValue};

use crate::{Backup, BackupError, Catalog, Series, Store, catalog::Marker, load};

/// A series ends when its incremental backups are larger than the full one, and larger than this. This
/// limits the time and the memory of a restore.
const INCREMENTAL_BYTES_MAX: u64 = 64 << 20;

/// This many series are kept however old they are, since a clock may jump ahead.
const SERIES_KEPT_MIN: usize = 3;

/// When full backups are written and removed.
#[derive(Clone, Copy, Debug)]
pub struct Policy {
    /// Maximum time between two full backups.
    pub full_interval: Duration,
    /// How far back a restore must be possible. `None` keeps all backups.
    pub retention: Option<Duration>,
}

/// One term of one cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leadership {
    /// The ID of the cluster. One that is founded again with the same flags has the same ID.
    pub cluster_id: u64,
    /// The random number in its origin. A cluster of an early release has none until it is upgraded.
    pub origin: Option<u64>,
    /// That of its previous origin, if `--force-new-cluster` has begun this one.
    pub forced_from: Option<u64>,
    /// The term.
    pub term: u64,
}

/// Writes the backups of one leader.
pub struct Writer {
    store: Arc<dyn Store>,
    policy: Policy,
    values: Option<ReadValue>,
    leadership: Leadership,
    /// The highest number of a series that this writer has used.
    number: u64,
    open: Option<OpenSeries>,
}

/// The series that the next backup may continue.
struct OpenSeries {
    /// The highest sequence number that was used.
    sequence: u64,
    /// The verified files, beginning with the full backup.
    files: Vec<Backup>,
    /// The state in the last of them.
    saved: Summary,
}

/// Differs between two states of a cluster if their backups would restore different data.
#[derive(PartialEq)]
struct Summary {
    revision: i64,
    compact_revision: i64,
    auth: (bool, u64),
    leases: Vec<(LeaseId, i64)>,
    quotas: BTreeMap<Bytes, u64>,
}

impl Summary {
    fn of(view: &View) -> Self {
        Self {
            revision: view.revision(),
            compact_revision: view.compact_revision(),
            auth: (view.auth_enabled(), view.auth_revision()),
            leases: view.leases().map(|(id, ttl_s, _)| (id, ttl_s)).collect(),
            quotas: view.quota_limits(),
        }
    }
}

impl Writer {
    /// Creates the writer of a leader.
    pub fn new(store: Arc<dyn Store>, policy: Policy, leadership: Leadership) -> Self {
        Self {
            store,
            policy,
            values: None,
            leadership,
            number: 0,
            open: None,
        }
    }

    /// Sets the source of the values that the states refer to.
    #[must_use]
    pub fn with_values(self, read: ReadValue) -> Self {
        Self {
            values: Some(read),
            ..self
        }
    }

    /// Writes a backup of `view`, and reads it again to verify it. `now` is the time since the Unix
    /// epoch. Returns `None` if the last backup is up to date. Blocks the thread while it encodes.
    ///
    /// # Errors
    /// [`BackupError::Store`], [`BackupError::Export`], [`BackupError::Damaged`], [`BackupError::Shared`] and
    /// [`BackupError::Behind`]. The next backup includes the changes of the failed one.
    pub async fn back_up(
        &mut self,
        view: View,
        now: Duration,
    ) -> Result<Option<Backup>, BackupError> {
        // Rounded up, so that a restore to a time contains no later changes.
        let time = SystemTime::UNIX_EPOCH + Duration::from_secs(now.as_secs() + 1);
        let catalog = Catalog::read(&*self.store).await?;
        let summary = Summary::of(&view);
        let newest = self.newest(&catalog);
        // The cluster has probably lost its data, and the operator must learn of that.
        if let Some(newest) = newest
            && newest.revision > summary.revision
        {
            return Err(BackupError::Behind(newest.revision, newest.id()));
        }
        self.open
            .take_if(|open| !open.may_continue(&catalog, newest, &self.policy, time));
        if self
            .open
            .as_ref()
            .is_some_and(|open| open.ends_with(&summary))
        {
            return Ok(None);
        }
        let (series, sequence, export) = self.next_file(&catalog, view);
        let export = match self.values.clone() {
            Some(read) => export?.with_values(read),
            None => export?,
        };
        let backup = Backup {
            series,
            sequence,
            time,
            revision: summary.revision,
            bytes: export.bytes() + DIGEST_BYTES,
        };
        self.write(&backup, export).await?;
        match &mut self.open {
            Some(open) => {
                open.files.push(backup);
                open.saved = summary;
            }
            None => {
                self.open = Some(OpenSeries {
                    sequence,
                    files: vec![backup],
                    saved: summary,
                })
            }
        }
        Ok(Some(backup))
    }

    /// The newest backup with the ID of this cluster. Once the cluster has begun a series here, backups of other
    /// origins do not count, so that they cannot stop its own.
    fn newest<'a>(&self, catalog: &'a Catalog) -> Option<&'a Backup> {
        let is_own = |origin| Some(origin) == self.leadership.origin;
        let has_written = catalog.markers.iter().any(|it| is_own(it.origin));
        catalog.backups().iter().rfind(|it| {
            it.series.cluster_id == self.leadership.cluster_id
                && (!has_written || catalog.origins(it.series).all(is_own))
        })
    }

    /// Continues the open series. Begins another one if there is none, or if changes since its last
    /// backup are compacted.
    fn next_file(
        &mut self,
        catalog: &Catalog,
        view: View,
    ) -> (Series, u64, Result<Export, ExportError>) {
        if let Some(open) = &mut self.open
            && let Some(export) = Export::incremental(&view, open.saved.revision)
        {
            open.sequence += 1;
            return (open.files[0].series, open.sequence, export);
        }
        self.open = None;

        self.number = self.number.max(catalog.last_number()).saturating_add(1);
        let series = Series {
            number: self.number,
            cluster_id: self.leadership.cluster_id,
            term: self.leadership.term,
        };
        (series, 0, Export::new(&view))
    }

    /// Records the origin of a new series. Of two clusters that choose the same number, at least one sees the other
    /// here, and gives up.
    async fn mark(&self, own: Marker) -> Result<(), BackupError> {
        self.store
            .write(&own.name(), Box::new(iter::empty()))
            .await?;
        let markers = Catalog::read(&*self.store).await?.markers;
        let is_rival =
            |it: &Marker| it.series.number == own.series.number && it.origin != own.origin;
        if markers.iter().any(is_rival) {
            self.store.remove(&own.name()).await?;
            return Err(BackupError::Shared);
        }
        Ok(())
    }

    async fn write(&mut self, backup: &Backup, export: Export) -> Result<(), BackupError> {
        let origin = self.leadership.origin.filter(|_| backup.is_full());
        let marker = origin.map(|origin| Marker {
            series: backup.series,
            origin,
            forced_from: self.leadership.forced_from,
        });
        if let Some(marker) = marker {
            self.mark(marker).await?;
        }
        let (name, is_broken) = (backup.name(), Arc::new(AtomicBool::new(false)));
        let noted = is_broken.clone();
        let parts = export.inspect(move |it| _ = noted.fetch_or(it.is_err(), Relaxed));
        let written = self.store.write(&name, Box::new(parts)).await;
        // After any other error, the file may still arrive, and needs its marker.
        if let Some(marker) = marker.filter(|_| is_broken.load(Relaxed)) {
            let _ = self.store.remove(&marker.name()).await;
        }
        written?;
        let verified = load::read(&*self.store, backup, &mut |_| Ok(())).await;
        if verified.is_err() {
            // If the file cannot be removed, no later backup depends on it.
            self.open = None;
            let _ = self.store.remove(&name).await;
        }
        verified
    }

    /// Removes the series that are marked with the origin of this cluster, and that the retention time does not
    /// need. `now` is the time since the Unix epoch.
    ///
    /// # Errors
    /// [`BackupError::Store`].
    pub async fn prune(&self, now: Duration) -> Result<(), BackupError> {
        let Some((retention, origin)) = self.policy.retention.zip(self.leadership.origin) else {
            return Ok(());
        };
        let oldest_needed = SystemTime::UNIX_EPOCH + now.saturating_sub(retention);
        let catalog = Catalog::read(&*self.store).await?;
        let own = catalog
            .series()
            .filter(|it| catalog.origins(it[0].series).eq([origin]));
        let own: Vec<&[Backup]> = own.collect();
        let mut kept: Vec<Series> = own.iter().map(|it| it[0].series).collect();
        for position in 0..own.len().saturating_sub(SERIES_KEPT_MIN) {
            // A series covers the time until the next one begins.
            if own[position + 1][0].time <= oldest_needed {
                for backup in own[position].iter().rev() {
                    self.store.remove(&backup.name()).await?;
                }
                kept.retain(|it| *it != own[position][0].series);
            }
        }
        // This includes the markers of failed uploads. Later ones stay, since their uploads may still arrive.
        let is_unused = |it: &&Marker| {
            Some(&it.series) < kept.first() && catalog.origins(it.series).eq([origin])
        };
        for marker in catalog.markers.iter().filter(is_unused) {
            self.store.remove(&marker.name()).await?;
        }
        Ok(())
    }
}

impl OpenSeries {
    fn ends_with(&self, state: &Summary) -> bool {
        let has_failed = self
            .files
            .last()
            .is_some_and(|it| it.sequence < self.sequence);
        !has_failed && self.saved == *state
    }

    fn may_continue(
        &self,
        catalog: &Catalog,
        newest: Option<&Backup>,
        policy: &Policy,
        now: SystemTime,
    ) -> bool {
        let (full, listed) = (self.files[0], catalog.backups());
        // An operator or a rule of the bucket may have removed files.
        let is_intact = self.files.iter().all(|it| listed.binary_search(it).is_ok());
        // An upload of the previous leader may have arrived late.
        let is_newest = newest.is_some_and(|newest| newest.series == full.series);
        let incremental_bytes: u64 = self.files[1..].iter().map(|it| it.bytes).sum();
        is_intact
            && is_newest
            && incremental_bytes <= full.bytes.max(INCREMENTAL_BYTES_MAX)
            && now
                .duration_since(full.time)
                .is_ok_and(|age| age < policy.full_interval)
    }
}
