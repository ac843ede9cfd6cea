//! Finds out whether the members share their store. With a directory on each machine's own disk, every leader writes
//! valid backups, but each directory ends where its member has stopped leading.

use crate::{
    Backup, BackupError, Catalog, Doubt, Selection, Store, names::Note, retention::SERIES_KEPT_MIN,
    selection::supersedes,
};

/// Checks that the store has a `full` backup which another member has written. If it is missing and newer than those in
/// the store, a note keeps a restore from taking these for the newest.
///
/// # Errors
/// [`BackupError::Store`].
pub async fn check_is_shared(
    store: &dyn Store,
    full: &Backup,
) -> Result<Option<Doubt>, BackupError> {
    let mut catalog = Catalog::read(store).await?;
    if catalog.has(full) {
        return Ok(None);
    }
    let newest = catalog.backups.last().copied();
    if supersedes(full, newest.as_ref()) {
        let noted = Selection::default().newer_elsewhere(&catalog, newest.as_ref());
        if noted.is_none() {
            let note = Note::Elsewhere(Backup { bytes: 0, ..*full });
            catalog.note(store, note).await?;
        }
    } else if is_expired(&catalog, full) {
        return Ok(None);
    }
    Ok(Some(Doubt::Elsewhere(*full)))
}

/// Records whether the other members share the store of the leader that has written this `full` backup. A leader that has
/// died cannot note the later series of the others, so it must leave the doubt beforehand.
///
/// # Errors
/// [`BackupError::Store`].
pub async fn note_sharing(
    store: &dyn Store,
    full: &Backup,
    is_shared: bool,
) -> Result<(), BackupError> {
    let mut catalog = Catalog::read(store).await?;
    if !is_shared {
        return catalog.note(store, Note::Unshared(full.series)).await;
    }
    // A network file system can show new files late.
    for note in catalog.unshared_notes(full.series).collect::<Vec<_>>() {
        store.remove(&note.name()).await?;
    }
    Ok(())
}

fn is_expired(catalog: &Catalog, full: &Backup) -> bool {
    let later = catalog.series().filter(|it| it[0].series > full.series);
    later.count() >= SERIES_KEPT_MIN
}
