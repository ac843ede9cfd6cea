//! Stores backups in a directory or an S3 bucket.

use std::{
    fmt::Display,
    fs::{self, DirBuilder},
    io,
    ops::Range,
    os::unix::fs::DirBuilderExt as _,
    path::PathBuf,
    sync::Arc,
};

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use object_store::{
    ObjectStore, ObjectStoreExt as _, aws::AmazonS3Builder, local::LocalFileSystem, path::Path,
    prefix::PrefixStore,
};
use quorate_backup::{Parts, Store};
use quorate_runtime::BoxFuture;

/// Size of the parts of an upload. S3 allows 10,000 parts, so a file can have 80 GiB.
const PART_BYTES: usize = 8 << 20;

/// Backups contain all secrets of a cluster.
const DIRECTORY_MODE: u32 = 0o700;

struct Objects {
    store: Box<dyn ObjectStore>,
    /// `None` for a bucket.
    directory: Option<PathBuf>,
}

/// Like [`open`], but creates a directory that does not exist.
pub(crate) fn create(location: &str) -> io::Result<Arc<dyn Store>> {
    if !location.contains("://") {
        create_private(location.as_ref()).map_err(|error| unusable(location, error))?;
    }
    open(location)
}

/// Opens a directory, or `s3://BUCKET/PREFIX` with the settings in the `AWS_…` environment variables. A
/// bucket is not contacted yet, so that a member can start without it.
pub(crate) fn open(location: &str) -> io::Result<Arc<dyn Store>> {
    let objects = match location.split_once("://") {
        None => directory(location),
        Some(("s3", path)) => bucket(path),
        Some(_) => Err(io::Error::other("give a directory or s3://BUCKET/PREFIX")),
    };
    Ok(Arc::new(
        objects.map_err(|error| unusable(location, error))?,
    ))
}

fn unusable(location: &str, error: impl Display) -> io::Error {
    io::Error::other(format!("{location}: {error}"))
}

fn create_private(directory: &std::path::Path) -> io::Result<()> {
    DirBuilder::new()
        .recursive(true)
        .mode(DIRECTORY_MODE)
        .create(directory)
}

fn directory(path: &str) -> io::Result<Objects> {
    let directory = fs::canonicalize(path)?;
    let files = LocalFileSystem::new_with_prefix(&directory)?;
    Ok(Objects {
        store: Box::new(files.with_fsync(true).with_automatic_cleanup(true)),
        directory: Some(directory),
    })
}

fn bucket(path: &str) -> io::Result<Objects> {
    let (name, prefix) = path.split_once('/').unwrap_or((path, ""));
    if name.is_empty() {
        return Err(io::Error::other("the name of the bucket is missing"));
    }
    // As in other tools for S3, the scheme of AWS_ENDPOINT_URL decides whether TLS is used.
    let bucket = AmazonS3Builder::from_env()
        .with_allow_http(true)
        .with_bucket_name(name)
        .build()?;
    Ok(Objects {
        store: Box::new(PrefixStore::new(bucket, prefix)),
        directory: None,
    })
}

impl Objects {
    async fn files(&self) -> io::Result<Vec<(String, u64)>> {
        let mut prefixes = vec![Path::default()];
        if self.directory.is_some() {
            // Other directories than those of series, such as lost+found, may not be readable.
            prefixes = self.store.list_with_delimiter(None).await?.common_prefixes;
            prefixes.retain(|it| {
                it.as_ref()
                    .starts_with(|first: char| first.is_ascii_digit())
            });
        }
        let mut files = Vec::new();
        for prefix in prefixes {
            let mut listed = self.store.list(Some(&prefix));
            while let Some(file) = listed.try_next().await? {
                files.push((file.location.into(), file.size));
            }
        }
        Ok(files)
    }

    async fn upload(&self, path: Path, mut content: Parts) -> io::Result<()> {
        if let Some((directory, series)) = self.directory.as_ref().zip(path.parts().next()) {
            create_private(&directory.join(series.as_ref()))?;
            fs::File::open(directory)?.sync_all()?;
        }
        let mut rest = Vec::new();
        // Some servers require that all parts but the last have the same size.
        let mut next_part = move || {
            let mut part = std::mem::take(&mut rest);
            while part.len() < PART_BYTES
                && let Some(more) = content.next()
            {
                part.extend(more);
            }
            rest = part.split_off(part.len().min(PART_BYTES));
            part
        };
        let mut part = next_part();
        if part.len() < PART_BYTES {
            self.store.put(&path, part.into()).await?;
            return Ok(());
        }
        let mut upload = self.store.put_multipart(&path).await?;
        let sent = async {
            while !part.is_empty() {
                upload.put_part(part.into()).await?;
                part = next_part();
            }
            upload.complete().await
        };
        if let Err(error) = sent.await {
            let _ = upload.abort().await;
            return Err(error.into());
        }
        Ok(())
    }
}

impl Store for Objects {
    fn list(&self) -> BoxFuture<'_, io::Result<Vec<(String, u64)>>> {
        Box::pin(self.files())
    }

    fn write<'a>(&'a self, name: &'a str, parts: Parts) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(self.upload(name.into(), parts))
    }

    fn read<'a>(&'a self, name: &'a str, range: Range<u64>) -> BoxFuture<'a, io::Result<Bytes>> {
        Box::pin(async move { Ok(self.store.get_range(&name.into(), range).await?) })
    }

    fn remove<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            match self.store.delete(&name.into()).await {
                Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
                Err(error) => Err(error.into()),
            }
        })
    }
}
