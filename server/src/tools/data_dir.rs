//! Creates the data directory of a restored member.

use std::{
    ffi::OsStr,
    fs::{self, File},
    io,
    path::Path,
    sync::Arc,
};

use quorate_runtime::disk::{LOCK_FILE, RealDisk};
use quorate_server::{cli::NewMemberFlags, config::Config, server::RestoredMember};
use quorate_storage::IDENTITY_FILE;

use super::{Result, at, etcd_dir, say};

/// Directory in the data directory for files while they are written.
const PARTIAL: &str = ".restoring";

/// What an empty data directory may contain: its lock, an interrupted attempt, the data of etcd,
/// automatic certificates, and what the root of a file system has.
const IGNORED: [&str; 5] = [
    LOCK_FILE,
    PARTIAL,
    etcd_dir::MEMBER,
    "fixtures",
    "lost+found",
];

/// Whether a directory contains the data of a member, of Quorate or of etcd.
pub(crate) fn has_data(directory: &Path) -> bool {
    let names = [IDENTITY_FILE, etcd_dir::MEMBER];
    names.iter().any(|name| directory.join(name).exists())
}

/// Returns the configuration of a new member. Its data directory must be empty.
pub(super) fn configuration(member: &NewMemberFlags) -> Result<Config> {
    let config = Config::from_flags(member.to_flags().iter().map(String::as_str))?;
    config.initial.cluster()?;
    let mut files = config.data_dir.read_dir().into_iter().flatten().flatten();
    match files.all(|file| IGNORED.iter().any(|name| file.file_name() == *name)) {
        true => Ok(config),
        false => Err(format!(
            "data-dir {:?} not empty or could not be read",
            config.data_dir
        )
        .into()),
    }
}

/// Writes the data of a member. After an error, no member can start with a part of it.
pub(super) async fn create(directory: &Path, member: &RestoredMember) -> Result {
    let _lock = RealDisk::open(directory)?;
    let partial = directory.join(PARTIAL);
    let clean = || match partial.exists() {
        true => fs::remove_dir_all(&partial).map_err(at(&partial)),
        false => Ok(()),
    };
    clean()?;
    let created = async {
        member.write(Arc::new(RealDisk::open(&partial)?)).await?;
        Ok(publish(&partial, directory).map_err(at(directory))?)
    };
    let created = created.await;
    // What remains is ignored.
    let _ = clean();
    created
}

/// Prints how to start the member.
pub(super) fn say_start(config: &Config) {
    let (name, directory) = (&config.name, config.data_dir.display());
    say(format!(
        "Start the member with its usual URLs: quorate --name {name} --data-dir {directory} …"
    ));
}

/// Moves the files to their place. The identity is the last one, so that a member never starts with a
/// part of the data.
fn publish(partial: &Path, directory: &Path) -> io::Result<()> {
    let sync = || File::open(directory)?.sync_all();
    let move_file = |name: &OsStr| fs::rename(partial.join(name), directory.join(name));
    for file in partial.read_dir()? {
        let name = file?.file_name();
        if name != IDENTITY_FILE && name != LOCK_FILE {
            move_file(&name)?;
        }
    }
    sync()?;
    move_file(IDENTITY_FILE.as_ref())?;
    sync()
}
