//! The backups of all generations below one `--backup-to`, and the choice between them.

use std::sync::Arc;

use crate::{BackupError, Catalog, Doubt, Location, Selection, Store, names::Note};

/// Each generation begins at a multiple of this revision, or later. So one that goes back to old data does not repeat
/// the revisions of those in between, which clients use as fencing tokens.
const REVISIONS_PER_GENERATION: i64 = 100_000_000_000;

/// The lowest revision that a generation can have.
pub fn first_revision(generation: u32) -> i64 {
    (i64::from(generation) - 1).saturating_mul(REVISIONS_PER_GENERATION)
}

/// The backups of one generation.
#[derive(Clone)]
pub struct Folder {
    /// The number of the generation.
    pub generation: u32,
    /// Its files.
    pub store: Arc<dyn Store>,
    /// Their list.
    pub catalog: Catalog,
}

impl Folder {
    /// Lists the backups of a generation.
    ///
    /// # Errors
    /// [`BackupError::Store`].
    pub async fn read(location: &dyn Location, generation: u32) -> Result<Self, BackupError> {
        let store = location.store(generation)?;
        Ok(Self {
            generation,
            catalog: Catalog::read(&*store).await?,
            store,
        })
    }

    /// Whether this generation has begun early enough to have the selected revision.
    fn may_have(&self, selection: &Selection) -> bool {
        (selection.revision).is_none_or(|it| first_revision(self.generation) <= it)
    }

    /// Whether this cluster still ran when the `later` one had backups. The times show that if no member has noted it.
    fn has_outlived(&self, later: &Self) -> bool {
        let is_noted = self.catalog.notes.iter().any(|note| {
            let mut origins = later.catalog.markers.iter().map(|it| it.origin);
            matches!(note, Note::Outlived { origin, .. } if origins.any(|it| it == *origin))
        });
        let mut both = self
            .catalog
            .backups
            .last()
            .into_iter()
            .zip(later.catalog.backups.first());
        is_noted || both.any(|(end, beginning)| end.time > beginning.time)
    }
}

/// The generations that have written backups, oldest first.
pub struct Generations(Vec<Folder>);

impl Generations {
    /// Lists the generations from this one on.
    ///
    /// # Errors
    /// [`BackupError::Store`].
    pub async fn read(location: &dyn Location, from: u32) -> Result<Self, BackupError> {
        let mut numbers = location.later_generations().await?;
        numbers.insert(1);
        let mut all = Vec::new();
        for number in numbers.range(from..) {
            all.push(Folder::read(location, *number).await?);
        }
        // A marker remains if only the backups were deleted. A restore that was given up leaves an empty folder.
        all.retain(|it| !it.catalog.backups.is_empty() || !it.catalog.markers.is_empty());
        Ok(Self(all))
    }

    /// All of them.
    pub fn folders(&self) -> &[Folder] {
        &self.0
    }

    /// Returns the generation for an operator who has named only the location. That is the first one, whose backups are
    /// directly in the location. The ID of a backup also refers to it.
    ///
    /// # Errors
    /// [`BackupError::NotFound`], and [`Doubt::LaterGeneration`] if the selection may mean another one.
    pub fn first(&self, selection: &Selection) -> Result<&Folder, BackupError> {
        let first = self.0.first().filter(|it| it.generation == 1);
        let ends = first.and_then(|it| it.catalog.backups.last());
        let is_before_the_end = selection
            .time
            .zip(ends)
            .is_some_and(|(time, it)| time < it.time);
        let may_be_meant = |it: &&Folder| {
            let is_too_late = is_before_the_end && selection.candidates(&it.catalog).is_empty();
            it.generation > 1 && it.may_have(selection) && !is_too_late
        };
        match self.0.iter().rfind(may_be_meant) {
            Some(later) if selection.id.is_none() => {
                Err(Doubt::LaterGeneration(later.generation).into())
            }
            _ => first.ok_or(BackupError::NotFound),
        }
    }

    /// Returns the generation that a new one continues: the newest one, or the one with the selected revision. `stored`
    /// is the generation that has written here from the volume of the restoring member, if that is known.
    ///
    /// # Errors
    /// [`BackupError::NotFound`], and [`BackupError::Doubt`] if the operator must name the generation.
    pub fn newest(
        &self,
        selection: &Selection,
        stored: Option<u32>,
    ) -> Result<&Folder, BackupError> {
        let found = self.0.iter().rfind(|it| it.may_have(selection));
        let found = found.ok_or(BackupError::NotFound)?;
        let later = found.generation;
        let mut earlier = self.0.iter().filter(|it| it.generation < later);
        // Each generation numbers its own backups.
        if selection.id.is_some() && self.0.len() > 1 {
            return Err(BackupError::WhichGeneration);
        }
        match stored {
            _ if selection.revision.is_some() => Ok(found),
            Some(stored) if stored == later => Ok(found),
            Some(stored) => Err(BackupError::OtherGeneration { later, stored }),
            None => match earlier.rfind(|it| it.has_outlived(found)) {
                Some(Folder { generation, .. }) => Err(Doubt::Outlived {
                    earlier: *generation,
                    later,
                }
                .into()),
                None => Ok(found),
            },
        }
    }
}
