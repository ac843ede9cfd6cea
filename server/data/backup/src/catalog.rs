//! The backups in a store, as their names describe them.

use std::collections::BTreeSet;

use crate::{
    Backup, BackupError, Series, Store,
    names::{Marker, Note},
};

/// All backups in a store, oldest first. Other files are ignored.
#[derive(Clone, Debug)]
pub struct Catalog {
    pub(crate) backups: Vec<Backup>,
    pub(crate) markers: BTreeSet<Marker>,
    pub(crate) notes: BTreeSet<Note>,
}

impl Catalog {
    /// Lists a store.
    ///
    /// # Errors
    /// [`BackupError::Store`].
    pub async fn read(store: &dyn Store) -> Result<Self, BackupError> {
        let files = store.list().await?;
        let mut backups: Vec<_> = files
            .iter()
            .filter_map(|(name, bytes)| Backup::parse(name, *bytes))
            .collect();
        backups.sort_unstable();
        Ok(Self {
            backups,
            markers: files.iter().filter_map(|it| Marker::parse(&it.0)).collect(),
            notes: files.iter().filter_map(|it| Note::parse(&it.0)).collect(),
        })
    }

    /// All backups.
    pub fn backups(&self) -> &[Backup] {
        &self.backups
    }

    /// The backups of each series. None is empty.
    pub fn series(&self) -> impl DoubleEndedIterator<Item = &[Backup]> {
        self.backups.chunk_by(|a, b| a.series == b.series)
    }

    /// The origins that a series is marked with. One of release 0.2.0 or earlier has none. It can have two if two
    /// clusters tried to begin it at once.
    pub fn origins(&self, series: Series) -> impl Iterator<Item = u64> {
        self.markers_of(series).map(|it| it.origin)
    }

    pub(crate) fn markers_of(&self, series: Series) -> impl Iterator<Item = &Marker> {
        let first = Marker {
            series,
            origin: 0,
            forced_from: None,
        };
        self.markers
            .range(first..)
            .take_while(move |it| it.series == series)
    }

    /// The series that are marked with this origin, and no other.
    pub(crate) fn series_of(&self, origin: u64) -> impl DoubleEndedIterator<Item = &[Backup]> {
        self.series()
            .filter(move |it| self.origins(it[0].series).eq([origin]))
    }

    /// The highest number of a series, even of one that has no backup, or that only a conflict still names.
    pub(crate) fn last_number(&self) -> u64 {
        let rivals = self.notes.iter().filter_map(|it| match it {
            Note::Conflict { rival, .. } => Some(*rival),
            Note::Outlived { .. } | Note::Elsewhere(_) | Note::Unshared(_) => None,
        });
        let all = rivals
            .chain(self.markers.last().map(|it| it.series))
            .chain(self.backups.last().map(|it| it.series));
        all.map(|it| it.number).max().unwrap_or(0)
    }

    /// The pairs of series with different histories. A conflict ends when one of its series is removed.
    pub(crate) fn conflicts(&self) -> impl Iterator<Item = (Series, Series)> {
        let exists = |series| {
            let found = self.backups.binary_search_by_key(&series, |it| it.series);
            found.is_ok()
        };
        self.notes.iter().filter_map(move |it| match *it {
            Note::Conflict { own, rival } if exists(own) && exists(rival) => Some((own, rival)),
            _ => None,
        })
    }

    /// Whether a cluster of this store has noted that it still ran beside a supposed successor with this origin.
    pub(crate) fn has_outlived(&self, successor: u64) -> bool {
        let is_it =
            |note: &Note| matches!(note, Note::Outlived { origin, .. } if *origin == successor);
        self.notes.iter().any(is_it)
    }

    /// The notes in which the leader of this series has said that the members do not share the store. They also count for
    /// its later series, which may have begun just before it was lost.
    pub(crate) fn unshared_notes(&self, series: Series) -> impl Iterator<Item = Note> {
        let is_own = move |it: &Note| matches!(it, Note::Unshared(it) if it.has_leader_of(series));
        self.notes.iter().copied().filter(is_own)
    }

    /// Whether the store has a file with the name of this backup.
    pub(crate) fn has(&self, backup: &Backup) -> bool {
        let without_size = |it: &Backup| Backup { bytes: 0, ..*it };
        let wanted = without_size(backup);
        self.backups.iter().any(|it| without_size(it) == wanted)
    }

    /// Writes a note, unless the store has it.
    pub(crate) async fn note(&mut self, store: &dyn Store, note: Note) -> Result<(), BackupError> {
        if !self.notes.contains(&note) {
            let empty = Box::new(std::iter::empty());
            store.write(&note.name(), empty).await?;
            self.notes.insert(note);
        }
        Ok(())
    }
}

/// The last backup of a series, or of its beginning.
///
/// # Panics
/// If the slice is empty. Those of a [`Catalog`] never are.
pub fn last(backups: &[Backup]) -> &Backup {
    backups.last().expect("no series is empty")
}

/// Returns a backup that has the sequence number of the next one. Only two clusters that write the same series cause that.
pub(crate) fn twin(series: &[Backup]) -> Option<&Backup> {
    let twins = series
        .windows(2)
        .find(|it| it[0].sequence == it[1].sequence);
    twins.map(|it| &it[0])
}
