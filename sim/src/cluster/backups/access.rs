//! The store as one process of a member uses it: slowly, with failures, and under observation.

use std::{
    collections::BTreeSet,
    future::ready,
    io,
    ops::Range,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use bytes::Bytes;
use madsim::time::sleep;
use quorate_backup::{Backup, Location, MemoryStore, Parts, Store};
use quorate_runtime::BoxFuture;

use super::BackupStore;
use crate::disk::SimDisk;

/// Maximum delay of an upload that arrives after it has failed, in milliseconds.
const LATE_MS_MAX: u64 = 3_000;

/// No run is as long as this retention, in milliseconds.
const FOR_EVER_MS: u64 = 24 * 3_600_000;

/// The `--backup-to` of one process.
pub(in crate::cluster) struct Place(pub(super) Arc<Access>);

/// A backup needs room on the disk of its member, as one in a local folder does.
pub(super) struct Access {
    pub(super) store: Arc<BackupStore>,
    pub(super) files: Arc<MemoryStore>,
    pub(super) disk: SimDisk,
    pub(super) deeds: Mutex<Deeds>,
}

/// What the process has written.
#[derive(Default)]
pub(super) struct Deeds {
    last_backup: String,
    has_noted_conflict: bool,
}

impl Location for Place {
    fn later_generations(&self) -> BoxFuture<'_, io::Result<BTreeSet<u32>>> {
        Box::pin(ready(Ok(BTreeSet::from([2]))))
    }

    fn store(&self, generation: u32) -> io::Result<Arc<dyn Store>> {
        Ok(match generation {
            1 => self.0.clone(),
            _ => self.0.store.of_drill.clone(),
        })
    }
}

impl Access {
    fn deeds(&self) -> MutexGuard<'_, Deeds> {
        self.deeds.lock().expect("lock is not poisoned")
    }

    /// A failed upload may arrive later.
    async fn upload(&self, name: &str, parts: Parts) -> io::Result<()> {
        let Err(error) = self.store.operate().await else {
            return self.files.write(name, parts).await;
        };
        if self.store.draw(1) == 0 {
            let (files, name) = (self.files.clone(), name.to_owned());
            let delay = Duration::from_millis(self.store.draw(LATE_MS_MAX));
            madsim::task::spawn(async move {
                sleep(delay).await;
                files.write(&name, parts).await
            });
        }
        Err(error)
    }

    /// A member may always remove a backup that it has just failed to verify.
    fn check_removal(&self, name: &str) {
        let deeds = self.deeds();
        if Backup::parse(name, 0).is_none() || name == deeds.last_backup {
            return;
        }
        if deeds.has_noted_conflict && self.store.has_copy() {
            self.store
                .fail(format!("{name} was removed during a conflict"));
        } else if self.store.settings().retention_ms >= FOR_EVER_MS {
            self.store
                .fail(format!("{name} was removed before its time"));
        }
    }
}

impl Store for Access {
    fn list(&self) -> BoxFuture<'_, io::Result<Vec<(String, u64)>>> {
        Box::pin(async {
            self.store.operate().await?;
            self.files.list().await
        })
    }

    fn write<'a>(&'a self, name: &'a str, parts: Parts) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            if Backup::parse(name, 0).is_some() {
                name.clone_into(&mut self.deeds().last_backup);
            }
            if self.store.plan.surroundings.disk_bytes.is_none() {
                self.upload(name, parts).await?;
            } else {
                let parts: Vec<Vec<u8>> = parts.collect::<io::Result<_>>()?;
                let room = self
                    .disk
                    .occupy(parts.iter().map(|it| it.len() as u64).sum())?;
                self.upload(name, Box::new(parts.into_iter().map(Ok)))
                    .await?;
                self.store.occupied().insert(name.to_owned(), room);
            }
            self.deeds().has_noted_conflict |= name.ends_with(".conflict");
            Ok(())
        })
    }

    fn read<'a>(&'a self, name: &'a str, range: Range<u64>) -> BoxFuture<'a, io::Result<Bytes>> {
        Box::pin(async move {
            self.store.operate().await?;
            self.files.read(name, range).await
        })
    }

    fn remove<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            self.store.operate().await?;
            self.check_removal(name);
            self.store.occupied().remove(name);
            self.files.remove(name).await
        })
    }
}
