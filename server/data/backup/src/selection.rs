//! Chooses the backup to restore. If it is in doubt which one the operator means, nothing is chosen.

use std::time::{Duration, SystemTime};

use crate::{Backup, BackupError, BackupId, Catalog, catalog::twin, last, names::Note};

/// The clocks of two members may differ by this much without a doubt.
const CLOCK_DIFFERENCE_MAX: Duration = Duration::from_secs(60);

/// Why the newest backup may not be the right one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Doubt {
    /// Clusters with different IDs have written to the store.
    #[error("there are backups of several clusters")]
    SeveralClusters,
    /// Clusters with the same ID but different data have written to the store.
    #[error(
        "there are backups of several origins, because the cluster was bootstrapped again, restored or forced"
    )]
    SeveralOrigins,
    /// The series with these numbers have the same origin, but different histories.
    #[error(
        "series {0} and {1} have different histories, because a copy of the cluster has written here, or because the \
         members were rolled back"
    )]
    Conflict(u64, u64),
    /// A member has written this backup to another store.
    #[error(
        "another member has written the series {} from revision {} on, which is missing here, so the members do not share \
         this location",
        .0.series.name(), .0.revision
    )]
    Elsewhere(Backup),
    /// The leader that has written the backup knew that other members have other stores.
    #[error(
        "the members do not share this location, so a later leader may have written newer backups to another one"
    )]
    Unshared,
    /// The first of these backups was written before the second, but has a later time.
    #[error(
        "backup {0} has a later time than the newer backup {1}, so the clock of a leader was wrong"
    )]
    Clock(BackupId, BackupId),
    /// This generation has backups, but the operator has named the location of the first one.
    #[error("generation {0} has backups, too")]
    LaterGeneration(u32),
    /// The directory of this generation is empty.
    #[error(
        "the folder of generation {0} has no backups, so they were deleted, or none has succeeded"
    )]
    Emptied(u32),
    /// The cluster of the `earlier` generation still ran when the `later` one had backups.
    #[error(
        "the cluster of generation {earlier} still ran after generation {later} had begun, so one of the two is a copy, \
         as in a restore drill"
    )]
    Outlived {
        /// The lower number.
        earlier: u32,
        /// The higher number.
        later: u32,
    },
}

impl Doubt {
    /// What the operator of a running cluster does to end the doubt.
    pub fn remedy(self) -> &'static str {
        match self {
            Self::SeveralClusters | Self::SeveralOrigins => {
                "give this cluster a new --backup-to; or stop the others, and move the series that have another origin than \
                 its own out of the location"
            }
            Self::Conflict(..) => {
                "no old backups are removed meanwhile; stop the copy or give it another --backup-to, and then move its \
                 series out of the location"
            }
            Self::Elsewhere(_) => {
                "give all members one --backup-to that they share, such as a bucket or a network file system; if that member \
                 belongs to a copy of the cluster, remove the folder of that series here"
            }
            Self::Unshared => {
                "give all members one --backup-to that they share, such as a bucket or a network file system"
            }
            Self::Clock(..) => {
                "synchronize the clocks of all members, and restore by revision instead of by time"
            }
            Self::Emptied(_) => "if that generation has never served, remove the folder",
            Self::LaterGeneration(_) | Self::Outlived { .. } => {
                "stop the copy or give it another --backup-to, and then remove the folder of its generation"
            }
        }
    }
}

/// What to restore. The default is the newest backup.
#[derive(Clone, Copy, Debug, Default)]
pub struct Selection {
    /// Only this backup, or those of this series.
    pub id: Option<BackupId>,
    /// Only backups up to this time.
    pub time: Option<SystemTime>,
    /// The first backup that contains this revision.
    pub revision: Option<i64>,
}

impl Selection {
    fn allows(&self, backup: &Backup) -> bool {
        self.id.is_none_or(|id| id.names(backup))
            && self.time.is_none_or(|time| backup.time <= time)
            && self
                .revision
                .is_none_or(|revision| backup.revision >= revision)
    }

    /// The backup that this selection allows in each series, after the earlier ones of that series. The newest series
    /// comes first.
    pub fn candidates<'a>(&self, catalog: &'a Catalog) -> Vec<&'a [Backup]> {
        let allows = |backup: &Backup| self.allows(backup);
        let candidates = catalog.series().rev().filter_map(|series| {
            let last = match self.revision {
                Some(_) => series.iter().position(allows)?,
                None => series.iter().rposition(allows)?,
            };
            Some(&series[..=last])
        });
        candidates.collect()
    }

    /// Returns the selected backup, after the earlier ones of its series.
    ///
    /// # Errors
    /// [`BackupError::NotFound`], [`BackupError::Doubt`] and [`BackupError::Mixed`].
    pub fn choose<'a>(&self, catalog: &'a Catalog) -> Result<&'a [Backup], BackupError> {
        let candidates = self.candidates(catalog);
        let Some(&oldest) = candidates.last() else {
            let elsewhere = self
                .newer_elsewhere(catalog, None)
                .filter(|_| self.id.is_none());
            return Err(elsewhere.map_or(BackupError::NotFound, BackupError::Doubt));
        };
        if (self.id.is_none() || candidates.len() > 1)
            && let Some(doubt) = self.several_histories(catalog, &candidates)
        {
            return Err(doubt.into());
        }
        let chosen = match self.revision {
            None => with_newest_data(catalog, &candidates),
            // A series that began after the revision contains it only if it was not compacted then.
            Some(revision) => {
                let began_before = candidates.iter().find(|it| it[0].revision <= revision);
                began_before.unwrap_or(&oldest)
            }
        };
        if self.id.is_none() && self.revision.is_none() {
            let elsewhere = self.newer_elsewhere(catalog, Some(last(chosen)));
            let unshared = || ends_unshared(catalog, last(chosen)).then_some(Doubt::Unshared);
            let clock = || wrong_time(catalog, last(chosen), self.time?);
            if let Some(doubt) = elsewhere.or_else(unshared).or_else(clock) {
                return Err(doubt.into());
            }
        }
        twin(chosen).map_or(Ok(chosen), |it| Err(BackupError::Mixed(it.id())))
    }

    /// The `candidates` begin with the newest.
    fn several_histories(&self, catalog: &Catalog, candidates: &[&[Backup]]) -> Option<Doubt> {
        let marked = candidates.iter().flat_map(|files| {
            let markers = catalog.markers_of(files[0].series);
            markers.map(move |it| (it, files))
        });
        // The origin may change only where a forced cluster has succeeded its source.
        let has_one_origin = marked.is_sorted_by(|(new, new_files), (old, old_files)| {
            let has_ended = old_files.iter().all(|it| it.time <= new_files[0].time)
                && !catalog.has_outlived(new.origin);
            new.origin == old.origin || (new.forced_from == Some(old.origin) && has_ended)
        });
        let cluster = |series: &[Backup]| series[0].series.cluster_id;
        let is_candidate = |series| candidates.iter().any(|it| it[0].series == series);
        if candidates
            .windows(2)
            .any(|it| cluster(it[0]) != cluster(it[1]))
        {
            Some(Doubt::SeveralClusters)
        } else if candidates.len() > 1 && !has_one_origin || has_unmarked_rival(catalog, candidates)
        {
            Some(Doubt::SeveralOrigins)
        } else {
            let (own, rival) = catalog
                .conflicts()
                .find(|it| self.id.is_none() || is_candidate(it.1))?;
            Some(Doubt::Conflict(
                own.min(rival).number,
                own.max(rival).number,
            ))
        }
    }

    /// Looks for a note of a missing backup that would be chosen in place of the `best` one in the store.
    pub(crate) fn newer_elsewhere(
        &self,
        catalog: &Catalog,
        best: Option<&Backup>,
    ) -> Option<Doubt> {
        catalog.notes.iter().find_map(|note| match note {
            Note::Elsewhere(it) if self.allows(it) && supersedes(it, best) && !catalog.has(it) => {
                Some(Doubt::Elsewhere(*it))
            }
            _ => None,
        })
    }
}

/// Whether an older candidate has a higher revision than the newest one, and no origin tells whether both are from one
/// cluster. The `candidates` begin with the newest.
fn has_unmarked_rival(catalog: &Catalog, candidates: &[&[Backup]]) -> bool {
    let is_candidate = |it: &&[Backup]| candidates.iter().any(|files| files[0] == it[0]);
    let mut ends = catalog.series().rev().filter(is_candidate).map(last);
    let is_unmarked = |it: &Backup| catalog.origins(it.series).next().is_none();
    ends.next().is_some_and(|newest| {
        ends.any(|it| it.revision > newest.revision && (is_unmarked(it) || is_unmarked(newest)))
    })
}

/// Whether this is the last backup of a leader that has noted that the members do not share the store.
fn ends_unshared(catalog: &Catalog, backup: &Backup) -> bool {
    let is_own = |it: &&Backup| it.series.has_leader_of(backup.series);
    catalog.unshared_notes(backup.series).next().is_some()
        && catalog.backups.iter().rfind(is_own) == Some(backup)
}

/// Whether a series that begins with `full` may have later changes than another backup. The numbers of series cannot
/// show that, because each store has its own.
pub(crate) fn supersedes(full: &Backup, other: Option<&Backup>) -> bool {
    other.is_none_or(|it| (full.series.term, full.revision) >= (it.series.term, it.revision))
}

/// What would keep a restore from choosing the newest backup, or one of a recent time.
pub fn doubt(catalog: &Catalog) -> Option<Doubt> {
    if let Err(BackupError::Doubt(doubt)) = Selection::default().choose(catalog) {
        return Some(doubt);
    }
    let mut newest = catalog.series().rev();
    let (newer, older) = (newest.next()?, newest.next()?);
    goes_back(last(older), &newer[0])
}

/// Returns the series with the highest revision among those that share the origin of `series[0]`, the latest one.
/// A replaced leader can extend its series while its successor uploads the next one.
fn with_newest_data<'a>(catalog: &Catalog, series: &[&'a [Backup]]) -> &'a [Backup] {
    let origin = |files: &[Backup]| catalog.origins(files[0].series).next();
    let newest = origin(series[0]);
    series
        .iter()
        .rev()
        .filter(|files| newest.is_some() && origin(files) == newest)
        .max_by_key(|files| last(files).revision)
        .unwrap_or(&series[0])
}

/// Checks the times that have led to the `chosen` backup: its own, and that of the first one which is too late.
fn wrong_time(catalog: &Catalog, chosen: &Backup, time: SystemTime) -> Option<Doubt> {
    let origin = |it: &Backup| (it.series.cluster_id, catalog.origins(it.series).next());
    let all = catalog.backups.iter();
    let (before, after): (Vec<&Backup>, Vec<&Backup>) = all
        .filter(|it| origin(it) == origin(chosen) && it.revision != chosen.revision)
        .partition(|it| it.revision < chosen.revision);
    let is_later = |it: &&&Backup| it.time > time || goes_back(it, chosen).is_some();
    if let Some(older) = before.iter().find(is_later) {
        return Some(Doubt::Clock(older.id(), chosen.id()));
    }
    let next = after.iter().min_by_key(|it| it.revision)?;
    after
        .iter()
        .find_map(|it| goes_back(next, it).filter(|_| it > next))
}

fn goes_back(older: &Backup, newer: &Backup) -> Option<Doubt> {
    let difference = older.time.duration_since(newer.time).ok()?;
    (difference > CLOCK_DIFFERENCE_MAX).then(|| Doubt::Clock(older.id(), newer.id()))
}
