//! Stores backups in a directory or an S3 bucket.

mod bucket;
mod directory;
mod listing;

use std::{
    collections::BTreeSet,
    error::Error,
    fmt::Display,
    fs, io, iter,
    ops::Range,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use bytes::Bytes;
use futures_util::{TryFutureExt as _, TryStreamExt as _};
use object_store::{
    ObjectStore, ObjectStoreExt as _, local::LocalFileSystem, path::Path, prefix::PrefixStore,
};
use quorate_backup::{Location, Parts, Store};
use quorate_runtime::{BoxFuture, task};

/// Size of the parts of an upload. S3 allows 10,000 parts, so a file can have 80 GiB.
const PART_BYTES: usize = 8 << 20;

/// The error of a listing shows its status only in its text.
const FORBIDDEN: &str = "status code: 403";

/// The backups of later generations are in folders with this prefix and their number.
const GENERATION_PREFIX: &str = "generation-";

struct Objects {
    store: Box<dyn ObjectStore>,
    /// Where builds before release 0.1.0 have put the backups, if that is another place: they
    /// percent-encoded the prefix. These are read and removed like the others.
    encoded: Option<Box<dyn ObjectStore>>,
    /// Whether the last listing has found backups there.
    has_encoded: AtomicBool,
    /// `None` for a bucket.
    directory: Option<PathBuf>,
}

/// Creates a directory that does not exist. A bucket needs nothing.
pub fn create(location: &str) -> io::Result<()> {
    match location.contains("://") {
        true => Ok(()),
        false => directory::create_private(location.as_ref()).map_err(|it| unusable(location, it)),
    }
}

/// Opens a directory, or `s3://BUCKET/PREFIX` with the settings in the `AWS_…` environment variables. A
/// bucket is not contacted yet, so that a member can start without it.
pub fn open(location: &str) -> io::Result<Arc<dyn Store>> {
    Ok(Arc::new(objects(location)?))
}

/// The location of the backups of a generation.
pub fn of_generation(location: &str, number: u32) -> String {
    match number {
        1 => location.to_owned(),
        _ => format!(
            "{}/{GENERATION_PREFIX}{number}",
            location.trim_end_matches('/')
        ),
    }
}

/// Like [`open`], but for all generations.
pub fn locate(location: &str) -> io::Result<Arc<dyn Location>> {
    Ok(Arc::new(Root {
        first: Arc::new(objects(location)?),
        location: location.to_owned(),
    }))
}

/// The number of the generation whose folder has this name.
fn generation_of(folder: &str) -> Option<u32> {
    let digits = folder.strip_prefix(GENERATION_PREFIX)?;
    let number: u32 = digits.parse().ok()?;
    (number > 1 && number.to_string() == digits).then_some(number)
}

struct Root {
    location: String,
    first: Arc<Objects>,
}

impl Location for Root {
    fn later_generations(&self) -> BoxFuture<'_, io::Result<BTreeSet<u32>>> {
        Box::pin(async {
            let folders = match self.first.directory.clone() {
                Some(root) => task::run_blocking(move || directory::folders(&root)).await?,
                None => {
                    let listed = self.first.store.list_with_delimiter(None).await;
                    let prefixes = listed.map_err(causes)?.common_prefixes;
                    prefixes.into_iter().map(String::from).collect()
                }
            };
            Ok(folders.iter().filter_map(|it| generation_of(it)).collect())
        })
    }

    fn store(&self, generation: u32) -> io::Result<Arc<dyn Store>> {
        match generation {
            1 => Ok(self.first.clone()),
            _ => open(&of_generation(&self.location, generation)),
        }
    }
}

fn objects(location: &str) -> io::Result<Objects> {
    let objects = match location.split_once("://") {
        None => directory(location),
        Some(("s3", path)) => bucket(path),
        Some(_) => Err(io::Error::other("give a directory or s3://BUCKET/PREFIX")),
    };
    objects.map_err(|error| unusable(location, error))
}

fn unusable(location: &str, error: impl Display) -> io::Error {
    io::Error::other(format!("{location}: {error}"))
}

fn directory(path: &str) -> io::Result<Objects> {
    let directory = fs::canonicalize(path)?;
    let files = LocalFileSystem::new_with_prefix(&directory)?;
    Ok(Objects {
        store: Box::new(files.with_fsync(true).with_automatic_cleanup(true)),
        encoded: None,
        has_encoded: false.into(),
        directory: Some(directory),
    })
}

fn bucket(path: &str) -> io::Result<Objects> {
    let (name, prefix) = path.split_once('/').unwrap_or((path, ""));
    let parts: Vec<_> = prefix.split('/').filter(|part| !part.is_empty()).collect();
    let bucket = bucket::client(name, parts.len())?;
    let below = |prefix| Box::new(PrefixStore::new(bucket.clone(), prefix)) as Box<dyn ObjectStore>;
    let encoded = Path::from(prefix);
    // Parts such as `..` cannot be used as they are.
    let literal = Path::parse(parts.join("/")).unwrap_or_else(|_| encoded.clone());
    Ok(Objects {
        encoded: (encoded != literal).then(|| below(encoded)),
        has_encoded: false.into(),
        store: below(literal),
        directory: None,
    })
}

/// Adds the causes to the text of an error. Those of HTTP say only "error sending request".
fn causes(error: object_store::Error) -> io::Error {
    let mut text = error.to_string();
    for cause in iter::successors(error.source(), |&it| it.source()) {
        let cause = refused_certificate(cause).unwrap_or_else(|| cause.to_string());
        if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    io::Error::new(io::Error::from(error).kind(), text)
}

fn refused_certificate(error: &(dyn Error + 'static)) -> Option<String> {
    let outer = error.downcast_ref::<io::Error>();
    let mut nested = iter::successors(outer, |it| it.get_ref()?.downcast_ref());
    let reason = nested.find_map(quorate_tls::describe)?;
    Some(match reason.ends_with("unknown authority") {
        true => format!("{reason}; set AWS_CA_BUNDLE to a file with its CA"),
        false => reason,
    })
}

async fn list(store: &dyn ObjectStore) -> object_store::Result<Vec<(String, u64)>> {
    let files = store.list(None);
    files
        .map_ok(|file| (file.location.into(), file.size))
        .try_collect()
        .await
}

impl Objects {
    async fn files_in_bucket(&self) -> object_store::Result<Vec<(String, u64)>> {
        let mut files = list(&*self.store).await?;
        if let Some(encoded) = &self.encoded {
            let old = match list(&**encoded).await {
                // The permissions of a new installation need not cover it.
                Err(error) if error.to_string().contains(FORBIDDEN) => Vec::new(),
                old => old?,
            };
            self.has_encoded.store(!old.is_empty(), Relaxed);
            files.extend(old);
        }
        // An operator may have copied backups from the one place to the other.
        files.sort_unstable();
        files.dedup();
        Ok(files)
    }

    async fn upload(&self, name: &str, mut content: Parts) -> io::Result<()> {
        let (path, mut rest) = (&Path::from(name), Vec::new());
        // Some servers require that all parts but the last have the same size.
        let mut next_part = move || {
            let mut part = std::mem::take(&mut rest);
            while part.len() < PART_BYTES
                && let Some(more) = content.next()
            {
                part.extend(more?);
            }
            rest = part.split_off(part.len().min(PART_BYTES));
            io::Result::Ok(part)
        };
        let mut part = next_part()?;
        if part.len() < PART_BYTES {
            self.store.put(path, part.into()).await.map_err(causes)?;
            return Ok(());
        }
        let mut upload = self.store.put_multipart(path).await.map_err(causes)?;
        let sent = async {
            while !part.is_empty() {
                upload.put_part(part.into()).await.map_err(causes)?;
                part = next_part()?;
            }
            upload.complete().await.map_err(causes)
        };
        if let Err(error) = sent.await {
            let _ = upload.abort().await;
            return Err(error);
        }
        Ok(())
    }
}

impl Store for Objects {
    fn list(&self) -> BoxFuture<'_, io::Result<Vec<(String, u64)>>> {
        match self.directory.clone() {
            Some(root) => Box::pin(task::run_blocking(move || directory::files(&root))),
            None => Box::pin(self.files_in_bucket().map_err(causes)),
        }
    }

    fn write<'a>(&'a self, name: &'a str, parts: Parts) -> BoxFuture<'a, io::Result<()>> {
        match &self.directory {
            Some(root) => Box::pin(directory::write(root, name, parts)),
            None => Box::pin(self.upload(name, parts)),
        }
    }

    fn read<'a>(&'a self, name: &'a str, range: Range<u64>) -> BoxFuture<'a, io::Result<Bytes>> {
        Box::pin(async move {
            let path = name.into();
            match (
                self.store.get_range(&path, range.clone()).await,
                &self.encoded,
            ) {
                (Err(object_store::Error::NotFound { .. }), Some(encoded)) => {
                    encoded.get_range(&path, range).await.map_err(causes)
                }
                (read, _) => read.map_err(causes),
            }
        })
    }

    fn remove<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            let encoded = self
                .encoded
                .iter()
                .filter(|_| self.has_encoded.load(Relaxed));
            for store in iter::once(&self.store).chain(encoded) {
                match store.delete(&name.into()).await {
                    Ok(()) | Err(object_store::Error::NotFound { .. }) => {}
                    Err(error) => return Err(causes(error)),
                }
            }
            Ok(())
        })
    }
}
