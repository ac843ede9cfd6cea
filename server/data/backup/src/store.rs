//! The place where backups are kept.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::ready,
    io,
    ops::Range,
    sync::{Arc, Mutex, MutexGuard},
};

use bytes::Bytes;
use quorate_runtime::BoxFuture;

/// The content of a file, which is encoded while it is written. After an error, no file must appear.
pub type Parts = Box<dyn Iterator<Item = io::Result<Vec<u8>>> + Send>;

/// Files with names such as `a/b`. After an error, an operation may or may not take effect.
pub trait Store: Send + Sync {
    /// Returns the name and the size in bytes of each file.
    fn list(&self) -> BoxFuture<'_, io::Result<Vec<(String, u64)>>>;

    /// Writes a file durably. It must not be listed before it is complete.
    fn write<'a>(&'a self, name: &'a str, parts: Parts) -> BoxFuture<'a, io::Result<()>>;

    /// Reads a part of a file.
    fn read<'a>(&'a self, name: &'a str, range: Range<u64>) -> BoxFuture<'a, io::Result<Bytes>>;

    /// Removes a file, if it exists.
    fn remove<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>>;
}

/// A value of `--backup-to`. It has a store for each generation.
pub trait Location: Send + Sync {
    /// Returns the numbers of the generations after the first that have a folder.
    fn later_generations(&self) -> BoxFuture<'_, io::Result<BTreeSet<u32>>>;

    /// Opens the store of a generation.
    fn store(&self, generation: u32) -> io::Result<Arc<dyn Store>>;
}

/// A store in memory, as the simulator uses it.
#[derive(Debug, Default)]
pub struct MemoryStore(Mutex<BTreeMap<String, Bytes>>);

impl MemoryStore {
    pub(crate) fn files(&self) -> MutexGuard<'_, BTreeMap<String, Bytes>> {
        self.0.lock().expect("no holder of this lock panics")
    }
}

impl Clone for MemoryStore {
    fn clone(&self) -> Self {
        Self(Mutex::new(self.files().clone()))
    }
}

impl Store for MemoryStore {
    fn list(&self) -> BoxFuture<'_, io::Result<Vec<(String, u64)>>> {
        let entry = |(name, content): (&String, &Bytes)| (name.clone(), content.len() as u64);
        Box::pin(ready(Ok(self.files().iter().map(entry).collect())))
    }

    fn write<'a>(&'a self, name: &'a str, parts: Parts) -> BoxFuture<'a, io::Result<()>> {
        let written = parts.collect::<io::Result<Vec<_>>>().map(|parts| {
            self.files().insert(name.to_owned(), parts.concat().into());
        });
        Box::pin(ready(written))
    }

    fn read<'a>(&'a self, name: &'a str, range: Range<u64>) -> BoxFuture<'a, io::Result<Bytes>> {
        let range = range.start as usize..range.end as usize;
        let read = match self.files().get(name) {
            None => Err(io::ErrorKind::NotFound.into()),
            Some(content) if content.len() < range.end => Err(io::ErrorKind::UnexpectedEof.into()),
            Some(content) => Ok(content.slice(range)),
        };
        Box::pin(ready(read))
    }

    fn remove<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>> {
        self.files().remove(name);
        Box::pin(ready(Ok(())))
    }
}
