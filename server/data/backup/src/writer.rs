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

use crate::{
    Backup, BackupError, Catalog, Folder, Series, Store, last, load,
    names::{Marker, Note},
    retention,
    rivals::Rivals,
};

/// A series ends when its incremental backups are larger than the full one, and larger than this. This
/// limits the time and the memory of a restore.
const INCREMENTAL_BYTES_MAX: u64 = 64 << 20;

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
    /// How `--force-new-cluster` has begun this origin, if it has.
    pub forced: Option<Forced>,
    /// The term.
    pub term: u64,
}

/// The beginning of a forced cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Forced {
    /// The random number in the previous origin.
    pub from: u64,
    /// The last revision that the cluster has from that origin. Only the forced member knows it.
    pub revision: Option<i64>,
}

/// Writes the backups of one leader.
pub struct Writer {
    store: Arc<dyn Store>,
    policy: Policy,
    values: Option<ReadValue>,
    leadership: Leadership,
    /// The highest number of a series that this writer has used.
    number: u64,
    rivals: Rivals,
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
    /// Whether it has begun during a conflict.
    has_rival: bool,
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
            rivals: Rivals::new(leadership),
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
    /// The caller must read the `catalog` first, then confirm that it still leads, and then take the view. The catalog
    /// then has nothing from the future of this cluster, so whatever is newer comes from another one. The new files are
    /// added to it.
    ///
    /// # Errors
    /// [`BackupError::Store`], [`BackupError::Export`], [`BackupError::Damaged`] and [`BackupError::Shared`].
    /// The next backup includes the changes of the failed one.
    pub async fn back_up(
        &mut self,
        catalog: &mut Catalog,
        view: View,
        now: Duration,
    ) -> Result<Option<Backup>, BackupError> {
        let (time, summary) = (time_of(now), Summary::of(&view));
        let newest = self.newest(catalog);
        let rivals = self.rivals.find(catalog, summary.revision);
        let has_rival = !rivals.is_empty() || catalog.conflicts().next().is_some();
        self.open.take_if(|open| {
            // An upload of the previous leader may have arrived late. During a conflict, the two clusters would take turns.
            let is_newest = match has_rival {
                true => open.has_rival && !rivals.contains(&open.files[0].series),
                false => newest.is_some_and(|it| it.series == open.files[0].series),
            };
            !is_newest || !open.may_continue(catalog, &self.policy, time)
        });
        if let Some(open) = self.open.as_ref().filter(|it| it.ends_with(&summary)) {
            self.rivals
                .note(&*self.store, catalog, open.files[0].series, &rivals)
                .await?;
            return Ok(None);
        }
        let (series, sequence, export) = self.next_file(catalog, view);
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
        self.rivals.add_own(&backup);
        self.rivals
            .note(&*self.store, catalog, series, &rivals)
            .await?;
        self.write(catalog, &backup, export).await?;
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
                    has_rival,
                })
            }
        }
        Ok(Some(backup))
    }

    /// Records that this cluster still runs, although a `later` generation has backups.
    ///
    /// # Errors
    /// [`BackupError::Store`].
    pub async fn note_outlived(
        &self,
        catalog: &mut Catalog,
        later: &Folder,
    ) -> Result<(), BackupError> {
        let Some(own) = self.open.as_ref().map(|it| it.files[0].series) else {
            return Ok(());
        };
        for Marker { origin, .. } in later.catalog.markers.iter().copied() {
            catalog
                .note(&*self.store, Note::Outlived { own, origin })
                .await?;
        }
        Ok(())
    }

    /// The newest backup with the ID of this cluster that is not marked with another origin.
    fn newest<'a>(&self, catalog: &'a Catalog) -> Option<&'a Backup> {
        let is_own = |origin| Some(origin) == self.leadership.origin;
        catalog.backups().iter().rfind(|it| {
            it.series.cluster_id == self.leadership.cluster_id
                && catalog.origins(it.series).all(is_own)
        })
    }

    /// The previous origin, if this forced cluster has all that is in the backups of that origin.
    fn continued_origin(&self, catalog: &Catalog, origin: u64) -> Option<u64> {
        // Its first series has settled that.
        if let Some(marker) = catalog.markers.iter().find(|it| it.origin == origin) {
            return marker.forced_from;
        }
        let forced = self.leadership.forced?;
        let mut ends = catalog.series_of(forced.from).map(|it| last(it).revision);
        ends.all(|it| Some(it) <= forced.revision)
            .then_some(forced.from)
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

    async fn write(
        &mut self,
        catalog: &mut Catalog,
        backup: &Backup,
        export: Export,
    ) -> Result<(), BackupError> {
        let origin = self.leadership.origin.filter(|_| backup.is_full());
        let marker = origin.map(|origin| Marker {
            series: backup.series,
            origin,
            forced_from: self.continued_origin(catalog, origin),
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
            return verified;
        }
        catalog.markers.extend(marker);
        catalog.backups.push(*backup);
        catalog.backups.sort_unstable();
        Ok(())
    }

    /// Removes the series that are marked with the origin of this cluster, and that the retention time does not
    /// need. Removes nothing during a conflict. `now` is the time since the Unix epoch.
    ///
    /// # Errors
    /// [`BackupError::Store`].
    pub async fn prune(&self, now: Duration) -> Result<(), BackupError> {
        let (Some(_), Some(origin)) = (self.policy.retention, self.leadership.origin) else {
            return Ok(());
        };
        let catalog = Catalog::read(&*self.store).await?;
        if catalog.conflicts().next().is_some() {
            return Ok(());
        }
        let own: Vec<&[Backup]> = catalog.series_of(origin).collect();
        let beginnings: Vec<SystemTime> = own.iter().map(|it| it[0].time).collect();
        let (expired, kept) = own.split_at(retention::expired_count(
            &beginnings,
            &self.policy,
            time_of(now),
        ));
        for backup in expired.iter().flat_map(|it| it.iter().rev()) {
            self.store.remove(&backup.name()).await?;
        }
        // This includes the files of failed uploads. Later ones stay, since their uploads may still arrive.
        let first_kept = kept.first().map(|it| it[0].series);
        let is_unused =
            |series| Some(series) < first_kept && catalog.origins(series).all(|it| it == origin);
        let notes = catalog.notes.iter().map(|it| (it.folder(), it.name()));
        let markers = catalog.markers.iter().map(|it| (it.series, it.name()));
        for (_, name) in notes
            .chain(markers)
            .filter(|it| is_unused(it.0))
            .collect::<Vec<_>>()
        {
            self.store.remove(&name).await?;
        }
        Ok(())
    }
}

/// Rounds up, so that a restore to a time contains no later changes.
fn time_of(now: Duration) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(now.as_secs() + 1)
}

impl OpenSeries {
    fn ends_with(&self, state: &Summary) -> bool {
        let has_failed = self
            .files
            .last()
            .is_some_and(|it| it.sequence < self.sequence);
        !has_failed && self.saved == *state
    }

    fn may_continue(&self, catalog: &Catalog, policy: &Policy, now: SystemTime) -> bool {
        let (full, listed) = (self.files[0], catalog.backups());
        // An operator or a rule of the bucket may have removed files.
        let is_intact = self.files.iter().all(|it| listed.binary_search(it).is_ok());
        let incremental_bytes: u64 = self.files[1..].iter().map(|it| it.bytes).sum();
        is_intact
            && incremental_bytes <= full.bytes.max(INCREMENTAL_BYTES_MAX)
            && now
                .duration_since(full.time)
                .is_ok_and(|age| age < policy.full_interval)
    }
}
