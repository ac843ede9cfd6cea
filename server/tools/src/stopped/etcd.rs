//! Reads the data of etcd in a data directory, without changing it.

use std::path::Path;

use quorate_core::members::Member;
use quorate_ids::MemberId;
use quorate_offline::import::{EtcdDirectory, EtcdPaths, Imported};
use quorate_runtime::disk::RealDisk;
use quorate_storage::{EtcdFiles, ValueOptions};

use super::Stopped;
use crate::{Result, at, progress::Step, say};

/// The default of etcd's `--max-learners`. Learners do not matter for the subcommands.
const LEARNERS_MAX: usize = 1;

pub(super) fn locate(directory: &Path) -> Option<EtcdFiles> {
    let mut places = [EtcdFiles::Pending, EtcdFiles::InPlace].into_iter();
    places.find(|it| directory.join(it.snap()).is_dir())
}

pub(super) async fn find(directory: &Path) -> Result<Option<EtcdDirectory>> {
    let Some(files) = locate(directory) else {
        return Ok(None);
    };
    let (disk, paths) = (RealDisk::read_only(directory), EtcdPaths::new(files, None));
    let threshold = ValueOptions::default().threshold;
    let _step = Step::begin("reading the files of etcd");
    Ok(EtcdDirectory::read(&disk, &paths, LEARNERS_MAX, threshold).await?)
}

pub(super) async fn import(
    directory: &Path,
    members_max: usize,
) -> Result<(MemberId, Stopped, Imported)> {
    let missing = "has no member/snap/db; give the --data-dir of etcd, or use `quorate export` for that of Quorate, \
                   or `quorate backup restore` for a location of backups";
    let read = find(directory)
        .await?
        .ok_or(missing)
        .map_err(at(directory))?;
    // etcd ignores --initial-cluster after its first start, so the flag is often outdated. With it, the
    // members could form several clusters.
    if read.log.after.voters().count() > members_max {
        let voters = read.log.after.iter().filter(|member| member.is_voter());
        let all = voters.flat_map(listed).collect::<Vec<_>>().join(",");
        return Err(format!(
            "etcd had more members; give --initial-cluster {all}, or --force-new-cluster"
        )
        .into());
    }
    let (later, last) = (read.replayed, read.log.last);
    say(format!(
        "{}: read the database and {later} later entries; the log ends at term {}, index {}",
        directory.display(),
        last.term,
        last.index
    ));
    let (id, member) = Stopped::of_etcd(directory, &read);
    Ok((id, member, read.data))
}

/// Returns the parts of `--initial-cluster` for a member.
fn listed(member: &Member) -> impl Iterator<Item = String> {
    member
        .peer_urls
        .iter()
        .map(|url| format!("{}={url}", member.name))
}
