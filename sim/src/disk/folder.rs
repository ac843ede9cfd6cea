//! A directory on a simulated disk that has several data directories.

use std::{io, path::Path, sync::Arc};

use quorate_runtime::disk::{Disk, DiskFile, DiskFuture};

use super::SimDisk;

struct Folder {
    disk: SimDisk,
    path: String,
}

impl SimDisk {
    /// Returns the directory at a path, of which this disk is the root.
    pub fn folder(&self, path: &Path) -> Arc<dyn Disk> {
        let (disk, path) = (self.clone(), path.display().to_string());
        Arc::new(Folder { disk, path })
    }

    /// Like [`Self::folder`], but creates a missing directory in the root, as the program does.
    pub async fn open_folder(&self, path: &Path) -> io::Result<Arc<dyn Disk>> {
        let folder = self.folder(path);
        if folder.list().await.is_err() {
            folder.create_dir("").await?;
            self.sync_dir().await?;
        }
        Ok(folder)
    }
}

impl Disk for Folder {
    fn open<'a>(&'a self, name: &'a str, create: bool) -> DiskFuture<'a, Arc<dyn DiskFile>> {
        Box::pin(async move { self.disk.open(&self.path(name), create).await })
    }

    fn list_in<'a>(&'a self, directory: &'a str) -> DiskFuture<'a, Vec<String>> {
        Box::pin(async move { self.disk.list_in(&self.path(directory)).await })
    }

    fn create_dir<'a>(&'a self, name: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move { self.disk.create_dir(&self.path(name)).await })
    }

    fn rename<'a>(&'a self, from: &'a str, to: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move { self.disk.rename(&self.path(from), &self.path(to)).await })
    }

    fn remove<'a>(&'a self, name: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move { self.disk.remove(&self.path(name)).await })
    }

    fn sync_in<'a>(&'a self, directory: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move { self.disk.sync_in(&self.path(directory)).await })
    }

    fn free_bytes_in<'a>(&'a self, _directory: &'a str) -> DiskFuture<'a, u64> {
        self.disk.free_bytes()
    }

    fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.path).trim_matches('/').to_owned()
    }
}
