//! Runs disk operations one at a time on a separate thread.

use std::{future::Future, io, pin::Pin, sync::Arc};

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};

use super::{Disk, DiskFile, DiskFuture};

/// Maximum number of queued operations. Further callers wait.
const OPERATIONS_WAITING_MAX: usize = 64;

type Operation = Pin<Box<dyn Future<Output = ()> + Send>>;

/// A disk whose blocking operations run on a separate thread. An operation is completed even if its
/// caller is cancelled. The thread ends when the disk, its clones and its files are dropped.
#[derive(Clone)]
pub struct Offloaded {
    disk: Arc<dyn Disk>,
    operations: mpsc::Sender<Operation>,
}

impl Offloaded {
    /// Wraps a disk. The returned future has to run on a separate thread (see
    /// [`crate::task::spawn_thread`]).
    pub fn new(disk: Arc<dyn Disk>) -> (Self, impl Future<Output = ()> + Send + use<>) {
        let (operations, mut waiting) = mpsc::channel::<Operation>(OPERATIONS_WAITING_MAX);
        let run = async move {
            while let Some(operation) = waiting.recv().await {
                operation.await;
            }
        };
        (Self { disk, operations }, run)
    }

    /// Runs many operations, and the computations between them, on the disk's thread. This is faster
    /// than passing each one to it. `work` receives the wrapped disk.
    ///
    /// # Errors
    /// The thread has stopped.
    pub async fn run<F>(&self, work: impl FnOnce(Arc<dyn Disk>) -> F) -> io::Result<F::Output>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        let work = Box::pin(work(self.disk.clone()));
        run(&self.operations, async { Ok(work.await) }).await
    }
}

async fn run<T: Send + 'static>(
    operations: &mpsc::Sender<Operation>,
    operation: impl Future<Output = io::Result<T>> + Send + 'static,
) -> io::Result<T> {
    let (reply, answer) = oneshot::channel();
    let operation = Box::pin(async move {
        // The caller may have been cancelled.
        let _ = reply.send(operation.await);
    });
    let stopped = || io::Error::other("the disk's thread has stopped");
    operations.send(operation).await.map_err(|_| stopped())?;
    answer.await.map_err(|_| stopped())?
}

impl Disk for Offloaded {
    fn open<'a>(&'a self, name: &'a str, create: bool) -> DiskFuture<'a, Arc<dyn DiskFile>> {
        let (disk, name) = (self.disk.clone(), name.to_owned());
        Box::pin(async move {
            let open = async move { disk.open(&name, create).await };
            let file = run(&self.operations, open).await?;
            let operations = self.operations.clone();
            Ok(Arc::new(OffloadedFile { file, operations }) as Arc<dyn DiskFile>)
        })
    }

    fn list_in<'a>(&'a self, directory: &'a str) -> DiskFuture<'a, Vec<String>> {
        let (disk, name) = (self.disk.clone(), directory.to_owned());
        Box::pin(run(
            &self.operations,
            async move { disk.list_in(&name).await },
        ))
    }

    fn create_dir<'a>(&'a self, name: &'a str) -> DiskFuture<'a, ()> {
        let (disk, name) = (self.disk.clone(), name.to_owned());
        Box::pin(run(&self.operations, async move {
            disk.create_dir(&name).await
        }))
    }

    fn rename<'a>(&'a self, from: &'a str, to: &'a str) -> DiskFuture<'a, ()> {
        let (disk, from, to) = (self.disk.clone(), from.to_owned(), to.to_owned());
        Box::pin(run(&self.operations, async move {
            disk.rename(&from, &to).await
        }))
    }

    fn remove<'a>(&'a self, name: &'a str) -> DiskFuture<'a, ()> {
        let (disk, name) = (self.disk.clone(), name.to_owned());
        Box::pin(run(
            &self.operations,
            async move { disk.remove(&name).await },
        ))
    }

    fn sync_in<'a>(&'a self, directory: &'a str) -> DiskFuture<'a, ()> {
        let (disk, name) = (self.disk.clone(), directory.to_owned());
        Box::pin(run(
            &self.operations,
            async move { disk.sync_in(&name).await },
        ))
    }

    fn free_bytes_in<'a>(&'a self, directory: &'a str) -> DiskFuture<'a, u64> {
        let (disk, name) = (self.disk.clone(), directory.to_owned());
        Box::pin(run(&self.operations, async move {
            disk.free_bytes_in(&name).await
        }))
    }

    fn path(&self, name: &str) -> String {
        self.disk.path(name)
    }
}

struct OffloadedFile {
    file: Arc<dyn DiskFile>,
    operations: mpsc::Sender<Operation>,
}

impl DiskFile for OffloadedFile {
    fn size_bytes(&self) -> DiskFuture<'_, u64> {
        let file = self.file.clone();
        Box::pin(run(
            &self.operations,
            async move { file.size_bytes().await },
        ))
    }

    fn read_at(&self, offset: u64, len: usize) -> DiskFuture<'_, Bytes> {
        let file = self.file.clone();
        Box::pin(run(&self.operations, async move {
            file.read_at(offset, len).await
        }))
    }

    fn read_blocking(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read_blocking(offset, buffer)
    }

    fn read_device(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read_device(offset, buffer)
    }

    fn read_cached(&self, offset: u64, buffer: &mut [u8]) -> bool {
        self.file.read_cached(offset, buffer)
    }

    fn try_lock(&self) -> DiskFuture<'_, bool> {
        let file = self.file.clone();
        Box::pin(run(&self.operations, async move { file.try_lock().await }))
    }

    fn write_at(&self, offset: u64, data: Bytes, sync: bool) -> DiskFuture<'_, ()> {
        let file = self.file.clone();
        Box::pin(run(&self.operations, async move {
            file.write_at(offset, data, sync).await
        }))
    }

    fn overwrite_in_place(&self) -> DiskFuture<'_, bool> {
        let file = self.file.clone();
        Box::pin(run(&self.operations, async move {
            file.overwrite_in_place().await
        }))
    }

    fn truncate(&self, len: u64) -> DiskFuture<'_, ()> {
        let file = self.file.clone();
        Box::pin(run(
            &self.operations,
            async move { file.truncate(len).await },
        ))
    }
}
