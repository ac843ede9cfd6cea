//! A disk that keeps all changes in memory, so that a data directory can be recovered without being changed.

use std::{
    collections::BTreeMap,
    io::{self, ErrorKind},
    sync::{Arc, Mutex, MutexGuard},
};

use bytes::Bytes;

use super::{Disk, DiskFile, DiskFuture};

/// The free space that is reported, in bytes.
const FREE_BYTES: u64 = 1 << 40;

/// Reads from another disk, and never writes to it. Directories cannot be renamed.
pub struct Overlay {
    base: Arc<dyn Disk>,
    names: Mutex<BTreeMap<String, Entry>>,
}

/// What a name refers to, if it was used. Other names are looked up in the base.
#[derive(Clone)]
enum Entry {
    File(Arc<File>),
    Directory,
    Removed,
}

struct File {
    /// Its name before any rename, so that errors name the real file.
    first_name: String,
    base: Option<Arc<dyn DiskFile>>,
    content: Mutex<Content>,
}

#[derive(Default)]
struct Content {
    bytes: u64,
    /// The length of the base that was not truncated.
    base_bytes: u64,
    /// Offsets and data, oldest first.
    writes: Vec<(u64, Bytes)>,
}

impl Overlay {
    /// Creates an overlay without changes.
    pub fn new(base: Arc<dyn Disk>) -> Self {
        Self {
            base,
            names: Mutex::default(),
        }
    }

    fn names(&self) -> MutexGuard<'_, BTreeMap<String, Entry>> {
        self.names.lock().expect("no holder of this lock panics")
    }

    fn entry(&self, name: &str) -> Option<Entry> {
        self.names().get(name).cloned()
    }

    async fn file(&self, name: &str, create: bool) -> io::Result<Arc<File>> {
        let base = match self.entry(name) {
            Some(Entry::File(file)) => return Ok(file),
            Some(Entry::Directory) => return Err(ErrorKind::IsADirectory.into()),
            Some(Entry::Removed) => Err(ErrorKind::NotFound.into()),
            None => self.base.open(name, false).await,
        };
        let (base, bytes) = match base {
            Ok(file) => (Some(file.clone()), file.size_bytes().await?),
            Err(error) if create && error.kind() == ErrorKind::NotFound => (None, 0),
            Err(error) => return Err(error),
        };
        let content = Mutex::new(Content {
            bytes,
            base_bytes: bytes,
            writes: Vec::new(),
        });
        let file = Arc::new(File {
            first_name: name.to_owned(),
            base,
            content,
        });
        let mut names = self.names();
        // Another thread may have opened it meanwhile.
        if let Some(Entry::File(other)) = names.get(name) {
            return Ok(other.clone());
        }
        names.insert(name.to_owned(), Entry::File(file.clone()));
        Ok(file)
    }
}

impl Disk for Overlay {
    fn open<'a>(&'a self, name: &'a str, create: bool) -> DiskFuture<'a, Arc<dyn DiskFile>> {
        Box::pin(async move { Ok(self.file(name, create).await? as Arc<dyn DiskFile>) })
    }

    fn list_in<'a>(&'a self, directory: &'a str) -> DiskFuture<'a, Vec<String>> {
        Box::pin(async move {
            let mut listed = match self.entry(directory) {
                Some(Entry::File(_)) => return Err(ErrorKind::NotADirectory.into()),
                Some(Entry::Removed) => return Err(ErrorKind::NotFound.into()),
                Some(Entry::Directory) => Vec::new(),
                None => self.base.list_in(directory).await?,
            };
            for (path, entry) in &*self.names() {
                let (parent, name) = path.rsplit_once('/').unwrap_or(("", path));
                if parent == directory {
                    listed.retain(|it| it != name);
                    listed.extend((!matches!(entry, Entry::Removed)).then(|| name.to_owned()));
                }
            }
            listed.sort();
            Ok(listed)
        })
    }

    fn create_dir<'a>(&'a self, name: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move {
            if self.list_in(name).await.is_err() {
                self.names().insert(name.to_owned(), Entry::Directory);
            }
            Ok(())
        })
    }

    fn rename<'a>(&'a self, from: &'a str, to: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move {
            if self.list_in(from).await.is_ok() {
                let advice = "a takeover or restore is unfinished; start the member once";
                return Err(io::Error::new(ErrorKind::Unsupported, advice));
            }
            let file = self.file(from, false).await?;
            let mut names = self.names();
            names.insert(from.to_owned(), Entry::Removed);
            names.insert(to.to_owned(), Entry::File(file));
            Ok(())
        })
    }

    fn remove<'a>(&'a self, name: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move {
            self.file(name, false).await?;
            self.names().insert(name.to_owned(), Entry::Removed);
            Ok(())
        })
    }

    fn sync_in<'a>(&'a self, _directory: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    fn free_bytes_in<'a>(&'a self, _directory: &'a str) -> DiskFuture<'a, u64> {
        Box::pin(async { Ok(FREE_BYTES) })
    }

    fn path(&self, name: &str) -> String {
        match self.entry(name) {
            Some(Entry::File(file)) => self.base.path(&file.first_name),
            _ => self.base.path(name),
        }
    }
}

impl File {
    fn content(&self) -> MutexGuard<'_, Content> {
        self.content.lock().expect("no holder of this lock panics")
    }
}

/// Number of bytes of a read at `offset` that are before `end`.
fn before(end: u64, offset: u64, len: usize) -> usize {
    end.saturating_sub(offset).min(len as u64) as usize
}

impl DiskFile for File {
    fn size_bytes(&self) -> DiskFuture<'_, u64> {
        Box::pin(async { Ok(self.content().bytes) })
    }

    fn read_at(&self, offset: u64, len: usize) -> DiskFuture<'_, Bytes> {
        Box::pin(async move {
            let mut buffer = vec![0; before(self.content().bytes, offset, len)];
            let read = self.read_blocking(offset, &mut buffer)?;
            buffer.truncate(read);
            Ok(buffer.into())
        })
    }

    fn read_blocking(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let content = self.content();
        let len = before(content.bytes, offset, buffer.len());
        let stored = match &self.base {
            Some(base) => base.read_blocking(
                offset,
                &mut buffer[..before(content.base_bytes, offset, len)],
            )?,
            None => 0,
        };
        buffer[stored..len].fill(0);
        for (at, data) in &content.writes {
            let (start, end) = (
                before(*at, offset, len),
                before(at + data.len() as u64, offset, len),
            );
            let skipped = before(offset, *at, data.len());
            buffer[start..end].copy_from_slice(&data[skipped..skipped + end - start]);
        }
        Ok(len)
    }

    fn read_cached(&self, _offset: u64, _buffer: &mut [u8]) -> bool {
        false
    }

    fn try_lock(&self) -> DiskFuture<'_, bool> {
        match &self.base {
            Some(base) => base.try_lock(),
            None => Box::pin(async { Ok(true) }),
        }
    }

    fn write_at(&self, offset: u64, data: Bytes, _sync: bool) -> DiskFuture<'_, ()> {
        Box::pin(async move {
            let mut content = self.content();
            content.bytes = content.bytes.max(offset + data.len() as u64);
            content.writes.push((offset, data));
            Ok(())
        })
    }

    fn overwrite_in_place(&self) -> DiskFuture<'_, bool> {
        Box::pin(async { Ok(true) })
    }

    fn truncate(&self, len: u64) -> DiskFuture<'_, ()> {
        Box::pin(async move {
            let mut content = self.content();
            (content.bytes, content.base_bytes) = (len, content.base_bytes.min(len));
            for (at, data) in &mut content.writes {
                data.truncate(before(len, *at, data.len()));
            }
            Ok(())
        })
    }
}

#[cfg(test)]
#[cfg(not(madsim))]
mod tests {
    use super::{super::memory::MemoryDisk, *};

    async fn read(disk: &dyn Disk, name: &str, offset: u64) -> io::Result<Bytes> {
        disk.open(name, false).await?.read_at(offset, 100).await
    }

    async fn change(base: Arc<dyn Disk>) -> io::Result<()> {
        for name in ["a", "b"] {
            base.open(name, true)
                .await?
                .write_at(0, "012345".into(), true)
                .await?;
        }
        let overlay = Overlay::new(base.clone());
        let file = overlay.open("a", false).await?;
        file.write_at(2, "xyz".into(), true).await?;
        file.truncate(4).await?;
        file.write_at(6, "!".into(), true).await?;
        overlay.rename("a", "c").await?;
        overlay.remove("b").await?;
        overlay.open("d", true).await?;
        assert_eq!(overlay.list().await?, ["c", "d"]);
        assert_eq!(read(&overlay, "c", 0).await?, "01xy\0\0!");
        assert_eq!(read(&overlay, "c", 3).await?, "y\0\0!");
        assert_eq!(read(&overlay, "c", 9).await?, "");
        assert!(read(&overlay, "b", 0).await.is_err());
        assert_eq!(base.list().await?, ["a", "b"]);
        assert_eq!(read(&*base, "a", 0).await?, "012345");
        Ok(())
    }

    #[test]
    fn changes_are_visible_only_in_the_overlay() {
        let runtime = crate::task::main_thread().expect("a runtime");
        let changed = runtime.block_on(change(Arc::new(MemoryDisk::new(|_| 0))));
        changed.expect("all operations succeed");
    }
}
