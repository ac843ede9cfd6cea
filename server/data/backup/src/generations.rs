//! The backups of all generations below one `--backup-to`, and the choice between them.

use std::sync::Arc;

use quorate_core::raise;

use crate::{BackupError, Catalog, Doubt, Location, Selection, Store};

/// Each generation begins at a multiple of this revision, or later. So one that goes back to old data does not repeat
/// the revisions of those in between, which clients use as fencing tokens.
const REVISIONS_PER_GENERATION: i64 = 100_000_000_000;

/// The lowest revision that a generation can have.
pub fn first_revision(generation: u32) -> i64 {
    (i64::from(generation) - 1).saturating_mul(REVISIONS_PER_GENERATION)
}

/// The revision with which a generation continues data that has this `revision`. Data from elsewhere can be beyond the
/// range of the generation. The floors then keep no revisions apart, so the clock does, as in any other restore.
pub fn begins_at(generation: u32, revision: i64, wall_ms: u64) -> i64 {
    let increased = revision.saturating_add((i64::from(generation) - 1) * raise::FIXED_INCREASE);
    let floor = match revision < first_revision(generation.saturating_add(1)) {
        true => first_revision(generation),
        false => raise::raised(revision, wall_ms, None),
    };
    increased.max(floor)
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
        let is_noted = later
            .catalog
            .markers
            .iter()
            .any(|it| self.catalog.has_outlived(it.origin));
        let mut both = self
            .catalog
            .backups
            .last()
            .into_iter()
            .zip(later.catalog.backups.first());
        is_noted || both.any(|(end, beginning)| end.time > beginning.time)
    }
}

/// The folders of the generations in a location.
pub struct Generations {
    /// Those with any file of a member, oldest first.
    used: Vec<Folder>,
    /// The numbers of the other folders after the first.
    empty: Vec<u32>,
}

impl Generations {
    /// Lists the generations from this one on.
    ///
    /// # Errors
    /// [`BackupError::Store`].
    pub async fn read(location: &dyn Location, from: u32) -> Result<Self, BackupError> {
        let mut numbers = location.later_generations().await?;
        numbers.insert(1);
        let (mut used, mut empty) = (Vec::new(), Vec::new());
        for number in numbers.range(from..) {
            let folder = Folder::read(location, *number).await?;
            let Catalog {
                backups,
                markers,
                notes,
            } = &folder.catalog;
            match backups.is_empty() && markers.is_empty() && notes.is_empty() {
                true => empty.extend(Some(*number).filter(|it| *it > 1)),
                false => used.push(folder),
            }
        }
        Ok(Self { used, empty })
    }

    /// Those in which members have written files, oldest first.
    pub fn folders(&self) -> &[Folder] {
        &self.used
    }

    /// The later generations whose folders have no files of a member.
    pub fn empty_folders(&self) -> &[u32] {
        &self.empty
    }

    /// Returns the generation for an operator who has named only the location. That is the first one, whose backups are
    /// directly in the location. The ID of a backup also refers to it.
    ///
    /// # Errors
    /// [`BackupError::NotFound`], and [`Doubt::LaterGeneration`] if the selection may mean another one.
    pub fn first(&self, selection: &Selection) -> Result<&Folder, BackupError> {
        let first = self.used.first().filter(|it| it.generation == 1);
        let ends = first.and_then(|it| it.catalog.backups.last());
        let is_before_the_end = selection
            .time
            .zip(ends)
            .is_some_and(|(time, it)| time < it.time);
        let may_be_meant = |it: &&Folder| {
            let is_too_late = is_before_the_end && selection.candidates(&it.catalog).is_empty();
            it.generation > 1 && it.may_have(selection) && !is_too_late
        };
        match self.used.iter().rfind(may_be_meant) {
            Some(later) if selection.id.is_none() => {
                let doubt = self.outlived(later);
                Err(doubt
                    .unwrap_or(Doubt::LaterGeneration(later.generation))
                    .into())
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
        let found = self.used.iter().rfind(|it| it.may_have(selection));
        let found = found.ok_or(BackupError::NotFound)?;
        let later = found.generation;
        // Each generation numbers its own backups.
        if selection.id.is_some() && self.used.len() > 1 {
            return Err(BackupError::WhichGeneration);
        }
        match stored {
            _ if selection.revision.is_some() => Ok(found),
            Some(stored) if stored == later => Ok(found),
            Some(stored) => Err(BackupError::OtherGeneration { later, stored }),
            None => self.outlived(found).map_or(Ok(found), |it| Err(it.into())),
        }
    }

    /// Says so if an earlier generation still ran beside this one.
    pub fn outlived(&self, later: &Folder) -> Option<Doubt> {
        let mut earlier = self
            .used
            .iter()
            .filter(|it| it.generation < later.generation);
        Some(Doubt::Outlived {
            earlier: earlier.rfind(|it| it.has_outlived(later))?.generation,
            later: later.generation,
        })
    }
}
