//! The files of the generations. With `--data-dir /volume/data`, they are:
//!
//! ```text
//! /volume/data              the data directory of generation 1
//! /volume/data-2            that of generation 2
//! /volume/data.restoring    restored data that has never been served
//! /volume/data.generation   the value of --generation that has begun last; missing for generation 1
//! ```

use std::{
    io::{self, ErrorKind},
    path::{self, Path, PathBuf},
    sync::Arc,
};

use quorate_config::{GenerationConfig, ids};
use quorate_founding::generation::{Generation, Notice, OldLog, Stored};
use quorate_probe::probe;
use quorate_runtime::disk::Disk;
use quorate_storage::{Directory, EtcdFiles, IDENTITY_FILE, MEMBER_DIRECTORY};

use crate::start::random_id;

const RECORD: &str = ".generation";

/// Provides the directory at a path, without creating or locking it.
type Disks = dyn Fn(&Path) -> Arc<dyn Disk> + Send + Sync;

/// The directory that contains the data directories of all generations.
#[derive(Clone)]
pub struct Volume {
    first: PathBuf,
    disks: Arc<Disks>,
}

impl Volume {
    /// The volume of this `--data-dir`.
    pub fn new(data_dir: &Path, disks: Arc<Disks>) -> Self {
        let first = path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned());
        // Without a slash at the end.
        let first = first.components().collect();
        Self { first, disks }
    }

    /// Its path.
    pub fn root(&self) -> &Path {
        self.first.parent().unwrap_or(&self.first)
    }

    /// The name that a path has in the root.
    fn name(&self, path: &Path) -> String {
        let name = path.strip_prefix(self.root()).unwrap_or(path);
        name.display().to_string()
    }

    fn with_suffix(&self, suffix: &str) -> PathBuf {
        let mut path = self.first.clone();
        path.as_mut_os_string().push(suffix);
        path
    }

    /// The data directory of a generation.
    pub fn directory(&self, number: u32) -> PathBuf {
        match number {
            1 => self.first.clone(),
            _ => self.with_suffix(&format!("-{number}")),
        }
    }

    /// The temporary directory.
    pub fn restoring(&self) -> PathBuf {
        self.with_suffix(".restoring")
    }

    /// Returns the recorded generation.
    ///
    /// # Errors
    /// The record cannot be read, or is damaged.
    pub async fn begun(&self) -> Result<Generation, String> {
        let path = self.with_suffix(RECORD);
        let read = async {
            let disk = (self.disks)(self.root());
            let file = disk.open(&self.name(&path), false).await?;
            let bytes = file.read_at(0, file.size_bytes().await? as usize).await?;
            let parsed = io::read_to_string(&*bytes)?.parse::<GenerationConfig>();
            let damaged = "damaged; copy it from another member, or empty this volume";
            parsed.map_err(|_| io::Error::other(damaged))
        };
        match read.await {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Generation::FIRST),
            read => Ok(read.map_err(at(&path))?.generation),
        }
    }

    pub(super) async fn notice(&self, wanted: &Generation) -> Result<Notice, String> {
        let begun = self.begun().await?;
        // The last process may have been killed between a rename and its sync.
        if begun != Generation::FIRST {
            let synced = (self.disks)(self.root()).sync_dir().await;
            synced.map_err(at(self.root()))?;
        }
        Ok(Notice {
            stored: self.stored(begun.number.max(wanted.number)).await,
            wanted: wanted.clone(),
            begun,
            old_log: OldLog::NotReported,
        })
    }

    /// A file system that does not tell counts as large enough.
    pub(super) async fn free_bytes(&self) -> u64 {
        let disk = (self.disks)(self.root());
        disk.free_bytes().await.unwrap_or(u64::MAX)
    }

    /// Returns the newest data up to this generation. A directory that cannot be read counts as data.
    pub(super) async fn stored(&self, number_max: u32) -> Stored {
        for number in (1..=number_max).rev() {
            let path = self.directory(number);
            let (disk, files) = (
                (self.disks)(&path),
                (self.disks)(&path.join(MEMBER_DIRECTORY)),
            );
            let unknown = Stored {
                number,
                ..Stored::default()
            };
            for etcd in [EtcdFiles::Pending, EtcdFiles::InPlace] {
                // The directory of Quorate has a file in that place.
                let error = disk.list_in(etcd.snap()).await.err().map(|it| it.kind());
                if !matches!(error, Some(ErrorKind::NotFound | ErrorKind::NotADirectory)) {
                    return unknown;
                }
            }
            let identity = match (has_identity(&*disk).await, has_identity(&*files).await) {
                (Ok(false), Ok(false)) => continue,
                _ => Directory::identity_of(files).await,
            };
            let Ok(Some(identity)) = identity else {
                return unknown;
            };
            if identity.is_member {
                let owner = identity.owner;
                let began_alone = owner.cluster_id == ids::cluster_id([owner.member_id]);
                return Stored {
                    number,
                    cluster_id: Some(owner.cluster_id),
                    began_alone,
                };
            }
        }
        Stored::default()
    }

    /// Replaces the record in one step. Durable on return.
    pub(super) async fn record(&self, begun: &Generation) -> Result<(), String> {
        let (disk, path) = ((self.disks)(self.root()), self.with_suffix(RECORD));
        let temporary = format!("{}.tmp", self.name(&path));
        let write = async {
            let file = disk.open(&temporary, true).await?;
            file.truncate(0).await?;
            file.write_at(0, format!("{begun}\n").into(), true).await?;
            disk.rename(&temporary, &self.name(&path)).await?;
            disk.sync_dir().await
        };
        write.await.map_err(at(&path))?;
        probe!(GenerationRecorded);
        Ok(())
    }

    /// Makes the restored data that of this generation.
    pub(super) async fn publish(&self, number: u32) -> Result<(), String> {
        let (disk, path) = ((self.disks)(self.root()), self.directory(number));
        let target = self.name(&path);
        let publish = async {
            // An attempt to join has left files.
            if disk.list().await?.contains(&target) {
                let aside = format!("unjoined-{:.6}", random_id()?.to_string());
                disk.rename(&target, &aside).await?;
            }
            disk.rename(&self.name(&self.restoring()), &target).await?;
            probe!(GenerationPublished);
            disk.sync_dir().await
        };
        publish.await.map_err(at(&path))
    }
}

/// Whether the identity of a member is in this directory. A missing directory has none.
async fn has_identity(disk: &dyn Disk) -> io::Result<bool> {
    match disk.open(IDENTITY_FILE, false).await {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        opened => opened.map(|_| true),
    }
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> String {
    move |error| format!("{}: {error}", path.display())
}
