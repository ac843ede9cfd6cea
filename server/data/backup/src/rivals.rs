//! Finds the backups that a copy of the cluster has written. They have the same cluster ID and origin as its own.

use std::{cmp::Ordering, collections::BTreeMap};

use crate::{
    Backup, BackupError, Catalog, Leadership, Series, Store,
    catalog::twin,
    names::{Marker, Note},
};

/// What one leader knows about the files of its term.
pub(crate) struct Rivals {
    leadership: Leadership,
    /// The highest number in the store when this leader first saw it.
    first_number: Option<u64>,
    /// The highest sequence number that this leader has used in each of its series.
    sequences: BTreeMap<Series, u64>,
}

impl Rivals {
    pub(crate) fn new(leadership: Leadership) -> Self {
        Self {
            leadership,
            first_number: None,
            sequences: BTreeMap::new(),
        }
    }

    /// Call this before each upload, because one that fails may still arrive.
    pub(crate) fn add_own(&mut self, backup: &Backup) {
        self.sequences.insert(backup.series, backup.sequence);
    }

    /// The series with the origin of this cluster that it cannot have written, when it has this revision.
    pub(crate) fn find(&mut self, catalog: &Catalog, revision: i64) -> Vec<Series> {
        let first_number = *self.first_number.get_or_insert(catalog.last_number());
        let is_foreign = |it: &Backup| match it.series.term.cmp(&self.leadership.term) {
            _ if it.revision > revision => true,
            Ordering::Less => false,
            // A member can lead the same term again after a restart.
            Ordering::Equal if it.series.number <= first_number => false,
            Ordering::Equal => self.sequences.get(&it.series) < Some(&it.sequence),
            Ordering::Greater => true,
        };
        let all = self
            .leadership
            .origin
            .into_iter()
            .flat_map(|it| catalog.series_of(it));
        let rivals = all.filter(|files| files.iter().any(is_foreign) || twin(files).is_some());
        rivals.map(|files| files[0].series).collect()
    }

    /// Writes the missing notes about these `rivals` and about forced copies to the folder of the `own` series.
    pub(crate) async fn note(
        &self,
        store: &dyn Store,
        catalog: &mut Catalog,
        own: Series,
        rivals: &[Series],
    ) -> Result<(), BackupError> {
        let unknown = rivals
            .iter()
            .filter(|rival| !catalog.conflicts().any(|it| it.1 == **rival));
        let conflicts = unknown.map(|rival| Note::Conflict { own, rival: *rival });
        // A cluster that was forced from this one is no successor, since this one still runs.
        let is_forced_copy =
            |it: &&Marker| it.forced_from.is_some() && it.forced_from == self.leadership.origin;
        let forced = catalog.markers.iter().filter(is_forced_copy);
        let outlived = forced.map(|it| Note::Outlived {
            own,
            origin: it.origin,
        });
        for note in Vec::from_iter(conflicts.chain(outlived)) {
            catalog.note(store, note).await?;
        }
        Ok(())
    }
}
