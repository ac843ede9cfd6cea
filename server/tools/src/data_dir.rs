//! Creates the data directory of a restored member.

use std::{
    ffi::OsStr,
    fs::{self, DirEntry, File},
    io::{self, Write as _},
    path::Path,
    sync::Arc,
};

use quorate_config::Config;
use quorate_founding::InitialData;
use quorate_member::RestoredMember;
use quorate_offline::import::{EtcdPaths, fingerprint};
use quorate_runtime::disk::{Disk as _, RealDisk};
use quorate_storage::{
    Directory, ETCD_WAL, EtcdFiles, FENCE_FILE, IDENTITY_FILE, LOCK_FILE, MEMBER_DIRECTORY,
    REPLACES_FILE, SEGMENT_BYTES,
};

use super::{Result, at, cli::NewMemberFlags, new_member, progress::Step, say};

/// Directory for files while they are written.
const PARTIAL: &str = ".restoring";

/// The file that says which backup was restored.
const SOURCE_FILE: &str = "restored-from";

/// What an empty data directory may contain: the lock of an early build, an interrupted attempt,
/// the data of etcd, automatic certificates, and what the root of a file system has.
const IGNORED: [&str; 7] = [
    LOCK_FILE,
    REPLACES_FILE,
    PARTIAL,
    SOURCE_FILE,
    MEMBER_DIRECTORY,
    "fixtures",
    "lost+found",
];

/// Whether a directory contains the data of a member, of Quorate or of etcd.
pub fn has_data(directory: &Path) -> bool {
    let names = [IDENTITY_FILE, MEMBER_DIRECTORY];
    names.iter().any(|name| directory.join(name).exists())
}

/// Returns the configuration of a new member. Its data directory must be empty.
pub(super) fn configuration(member: &NewMemberFlags) -> Result<Config> {
    let config = new_member::config(member)?;
    config.initial.cluster()?;
    let mut files = config.data_dir.read_dir().into_iter().flatten().flatten();
    let is_ignored = |file: DirEntry| IGNORED.iter().any(|name| file.file_name() == *name);
    let own = [FENCE_FILE, &format!("{MEMBER_DIRECTORY}/{IDENTITY_FILE}")];
    match files.all(is_ignored) && !own.iter().any(|it| config.data_dir.join(it).is_file()) {
        true => Ok(config),
        false => Err(format!(
            "data-dir {:?} not empty or could not be read; give a new --data-dir, or move this one away",
            config.data_dir
        )
        .into()),
    }
}

/// Whether the data directory was created by a restore for this member, which may have run since. Fails if
/// that restore has recorded another `source`.
pub(super) async fn is_restored(member: &NewMemberFlags, source: &str) -> Result<bool> {
    let config = new_member::config(member)?;
    let files = config.data_dir.join(MEMBER_DIRECTORY);
    if !files.join(IDENTITY_FILE).is_file() {
        return Ok(false);
    }
    if let Ok(recorded) = fs::read_to_string(config.data_dir.join(SOURCE_FILE))
        && recorded != source
    {
        let problem = format!(
            "not empty: it was restored from {recorded:?}, not from {source:?}; give another --data-dir"
        );
        return Err(at(&config.data_dir)(problem).into());
    }
    let member_id = config.initial.cluster()?.member_id;
    let identity = Directory::identity_of(Arc::new(RealDisk::open(&files)?)).await?;
    Ok(identity.is_some_and(|it| {
        it.owner.member_id == member_id
            && matches!(it.origin_state().data(), Some(InitialData::Restored(_)))
    }))
}

/// Records which backup is about to be restored, durably and in one step.
pub(super) fn record_source(directory: &Path, source: &str) -> Result {
    let _locked = RealDisk::open(directory)?;
    let path = &directory.join(SOURCE_FILE);
    let write = || {
        let mut file = tempfile::NamedTempFile::new_in(directory)?;
        file.write_all(source.as_bytes())?;
        file.as_file().sync_all()?;
        file.persist(path)?;
        File::open(directory)?.sync_all()
    };
    Ok(write().map_err(at(path))?)
}

/// Writes the data of a member. After an error, no member can start with a part of it.
pub(super) async fn create(directory: &Path, member: &RestoredMember) -> Result {
    let disk = RealDisk::open(directory)?;
    let files = directory.join(MEMBER_DIRECTORY);
    // `member/` may be on another file system.
    let partial = if files.is_dir() { &files } else { directory }.join(PARTIAL);
    let clean = || match partial.exists() {
        true => fs::remove_dir_all(&partial).map_err(at(&partial)),
        false => Ok(()),
    };
    clean()?;
    let created = async {
        let step = Step::begin("writing the data directory");
        let target = Arc::new(RealDisk::open(&partial)?);
        member.write(target, SEGMENT_BYTES).await?;
        drop(step);
        let has_etcd = [FENCE_FILE, ETCD_WAL]
            .iter()
            .any(|it| directory.join(it).exists());
        if has_etcd {
            // etcd may still run, or be needed again. The first start sets its files aside.
            let replaced = fingerprint(&disk, &EtcdPaths::new(EtcdFiles::InPlace, None)).await;
            let record = || {
                fs::remove_file(partial.join(FENCE_FILE))?;
                let mut file = File::create(directory.join(REPLACES_FILE))?;
                file.write_all(replaced.unwrap_or_default().as_bytes())?;
                file.sync_all()
            };
            record().map_err(at(directory))?;
        }
        disk.create_dir(MEMBER_DIRECTORY)
            .await
            .map_err(at(directory))?;
        disk.sync_dir().await.map_err(at(directory))?;
        publish(&partial.join(MEMBER_DIRECTORY), &files).map_err(at(directory))?;
        if has_etcd {
            say("The first start moves the files of etcd to member/etcd.");
        }
        Ok(())
    };
    let created = created.await;
    // What remains is ignored.
    let _ = clean();
    created
}

/// Moves the files to their place. The identity is the last one, so that a member never starts with a
/// part of the data.
fn publish(partial: &Path, directory: &Path) -> io::Result<()> {
    let sync = || File::open(directory)?.sync_all();
    let move_file = |name: &OsStr| fs::rename(partial.join(name), directory.join(name));
    for file in partial.read_dir()? {
        let name = file?.file_name();
        if name != IDENTITY_FILE {
            move_file(&name)?;
        }
    }
    sync()?;
    move_file(IDENTITY_FILE.as_ref())?;
    sync()
}
