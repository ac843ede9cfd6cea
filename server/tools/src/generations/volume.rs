//! The files of the generations. With `--data-dir /volume/data`, they are:
//!
//! ```text
//! /volume/data              the data directory of generation 1
//! /volume/data-2            that of generation 2
//! /volume/data.restoring    restored data that has never been served
//! /volume/data.generation   the value of --generation that has begun last; missing for generation 1
//! ```

use std::{
    fs::{self, File},
    io,
    path::{self, Path, PathBuf},
    sync::Arc,
};

use quorate_config::{Config, GenerationConfig, ids};
use quorate_founding::generation::{Generation, Notice, Stored};
use quorate_runtime::disk::RealDisk;
use quorate_storage::{Directory, MEMBER_DIRECTORY};

use crate::{Result, at, data_dir, stopped::StoppedDirectory};

const RECORD: &str = ".generation";

/// Says so if a later generation has taken the place of this data directory.
pub fn superseded(directory: &Path) -> Option<String> {
    let given = directory.canonicalize().ok()?;
    let name = given.file_name()?.to_str()?;
    let numbered = name
        .rsplit_once('-')
        .and_then(|(first, number)| Some((first, number.parse::<u32>().ok()?)));
    numbered
        .into_iter()
        .chain([(name, 1)])
        .find_map(|(first, number)| {
            let volume = Volume(given.with_file_name(first));
            let begun = volume.begun().ok().filter(|it| it.number > number.max(1))?;
            let (old, new) = (directory.display(), volume.directory(begun.number));
            Some(format!(
                "{old} has old data: generation \"{begun}\" has begun, in {}",
                new.display()
            ))
        })
}

/// Has the path of the first data directory.
pub(super) struct Volume(PathBuf);

impl Volume {
    pub(super) fn of(given: &Config) -> Self {
        let first = path::absolute(&given.data_dir).unwrap_or_else(|_| given.data_dir.clone());
        // Without a slash at the end.
        Self(first.components().collect())
    }

    pub(super) fn root(&self) -> &Path {
        self.0.parent().unwrap_or(&self.0)
    }

    fn with_suffix(&self, suffix: &str) -> PathBuf {
        let mut path = self.0.clone();
        path.as_mut_os_string().push(suffix);
        path
    }

    pub(super) fn directory(&self, number: u32) -> PathBuf {
        match number {
            1 => self.0.clone(),
            _ => self.with_suffix(&format!("-{number}")),
        }
    }

    pub(super) fn restoring(&self) -> PathBuf {
        self.with_suffix(".restoring")
    }

    fn begun(&self) -> Result<Generation> {
        let path = self.with_suffix(RECORD);
        let damaged = |_| at(&path)("damaged; copy it from another member, or empty this volume");
        match fs::read_to_string(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Generation::FIRST),
            text => Ok(text
                .map_err(at(&path))?
                .parse::<GenerationConfig>()
                .map_err(damaged)?
                .generation),
        }
    }

    pub(super) async fn notice(&self, wanted: &Generation) -> Result<Notice> {
        fs::create_dir_all(self.root()).map_err(at(self.root()))?;
        let begun = self.begun()?;
        Ok(Notice {
            stored: self.stored(begun.number.max(wanted.number)).await,
            wanted: wanted.clone(),
            begun,
        })
    }

    /// Returns the newest data up to this generation. A directory that cannot be read counts as data.
    pub(super) async fn stored(&self, number_max: u32) -> Stored {
        for number in (1..=number_max).rev() {
            let path = self.directory(number);
            let (files, directory) = (path.join(MEMBER_DIRECTORY), StoppedDirectory(&path));
            let unknown = Stored {
                number,
                ..Stored::default()
            };
            if directory.etcd_files().is_some() || files.try_exists().is_err() {
                return unknown;
            }
            if !directory.has_identity() {
                continue;
            }
            let Ok(Some(identity)) =
                Directory::identity_of(Arc::new(RealDisk::read_only(&files))).await
            else {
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

    pub(super) fn record(&self, begun: &Generation) -> Result {
        data_dir::replace_file(&self.with_suffix(RECORD), &format!("{begun}\n"))
    }

    /// Makes the restored data that of this generation.
    pub(super) fn publish(&self, number: u32) -> Result {
        let target = self.directory(number);
        let publish = || {
            // An attempt to join has left files.
            if target.exists() {
                let aside = tempfile::Builder::new()
                    .prefix("unjoined-")
                    .tempdir_in(self.root())?;
                fs::rename(&target, aside.keep())?;
            }
            fs::rename(self.restoring(), &target)?;
            File::open(self.root())?.sync_all()
        };
        Ok(publish().map_err(at(&target))?)
    }
}
