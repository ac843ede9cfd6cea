//! Checks the data directory of etcd, and the data in it.

use std::{
    fs::{File, TryLockError},
    path::Path,
    sync::Arc,
};

use quorate_config::Config;
use quorate_doctor::units::{bytes, counted};
use quorate_member::{Preview, StartError, TakeoverError, Tuning};
use quorate_offline::import::ReadError;
use quorate_proto::insight::{Finding, finding::Severity};
use quorate_runtime::disk::RealDisk;
use quorate_storage::{EtcdFiles, MEMBER_DIRECTORY};
use rustix::fs::{Access, access};

use super::{Check, refused};
use crate::{data_dir, placement, progress::Step, stopped::StoppedDirectory};

/// How often files are read that look damaged, because etcd may have changed them meanwhile.
const READS_MAX: usize = 3;

/// How long writes stop, in seconds: without data, and for each GB (docs/reference/performance.md).
const PAUSE_BASE_S: f64 = 1.0;
const PAUSE_PER_GB_S: f64 = 11.0;

pub(super) fn check_directory(directory: &Path) -> Option<Finding> {
    let (check, shown) = (
        Check("data-directory", Severity::Failure),
        directory.display(),
    );
    if StoppedDirectory(directory).etcd_files() == Some(EtcdFiles::InPlace) {
        let denied = |it: &Path| access(it, Access::READ_OK | Access::WRITE_OK).err();
        let error = denied(directory).or_else(|| denied(&directory.join(MEMBER_DIRECTORY)))?;
        let cause = "A takeover writes its files beside those of etcd.";
        return Some(check.found(
            "The data directory is not writable",
            format!("{shown}: {error}"),
            cause,
            "Run this command, and Quorate, as the user of etcd.",
        ));
    }
    let next_step = match placement::find_nearby(directory) {
        Some(found) => format!("Give --data-dir {:?}.", found.display().to_string()),
        None if data_dir::has_data(directory) => {
            "If this member was switched, use `quorate doctor` without this flag.".to_owned()
        }
        None => {
            "Give the --data-dir of etcd, as its user. A relative path needs its working directory."
                .to_owned()
        }
    };
    let evidence = format!(
        "{shown} has no readable directory {}",
        EtcdFiles::InPlace.snap()
    );
    Some(check.found(
        "The data directory has no data of etcd",
        evidence,
        "There is nothing to take over.",
        &next_step,
    ))
}

pub(super) async fn read(config: &Config) -> Result<Preview, Box<Finding>> {
    let _step = Step::begin("reading the files of etcd");
    let summary = "The data cannot be taken over";
    let tuning = Tuning::production().map_err(|error| refused("data", summary, error))?;
    let mut reads = 0;
    loop {
        reads += 1;
        let finding = match quorate_member::preview(
            config,
            &tuning,
            Arc::new(RealDisk::read_only(&config.data_dir)),
        )
        .await
        {
            Ok(Some(preview)) => return Ok(preview),
            Ok(None) => {
                let (cause, next_step) = (
                    "etcd has never joined a cluster with it.",
                    "Check --data-dir.",
                );
                Check("data", Severity::Failure).found(
                    "The data directory has no data",
                    config.data_dir.display(),
                    cause,
                    next_step,
                )
            }
            Err(StartError::Takeover(TakeoverError::Read(ReadError::File { .. })))
                if reads < READS_MAX =>
            {
                continue;
            }
            Err(error @ StartError::Takeover(TakeoverError::Read(ReadError::File { .. }))) => {
                let cause = "A file is damaged, or etcd has changed it while it was read.";
                Check("data", Severity::Failure).found(
                    summary,
                    error,
                    cause,
                    "Stop etcd on this machine, and run this command again.",
                )
            }
            Err(error @ StartError::Takeover(TakeoverError::NoSpace { .. })) => {
                let cause = "Quorate would stop with this message, unless etcd frees enough space. When etcd stops, it removes a reserve of 64 MB.";
                let next_step = "Do what the message says, or stop etcd on this machine. Then run this command again, because it has skipped the checks of the network.";
                Check("free-space", Severity::Failure).found(summary, error, cause, next_step)
            }
            Err(error @ StartError::Takeover(TakeoverError::V2Keys)) => {
                refused("v2-keys", "Keys of the v2 API would be lost", error)
            }
            Err(error) => refused("data", summary, error),
        };
        return Err(Box::new(finding));
    }
}

pub(super) fn check_data(preview: &Preview) -> Vec<Finding> {
    let mut findings = Vec::new();
    if preview.memory_bytes >= preview.memory_bytes_max {
        findings.push(Check("memory", Severity::Failure).found(
            "The keys do not fit in the memory",
            format!(
                "they need {}, and may use {}",
                bytes(preview.memory_bytes),
                bytes(preview.memory_bytes_max)
            ),
            "The member would raise NOSPACE, and accept no writes.",
            "Compact or delete keys, or give the machine more memory and a higher --memory-limit.",
        ));
    }
    findings
}

/// Whether etcd has the lock of its database.
pub(super) fn is_running(directory: &Path) -> bool {
    let database = File::open(directory.join(EtcdFiles::InPlace.snap()).join("db"));
    database.is_ok_and(|it| matches!(it.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

pub(super) fn forecast(preview: &Preview, read_s: f64, is_network_sound: bool) -> Finding {
    let pause_s = PAUSE_BASE_S + read_s.max(PAUSE_PER_GB_S * preview.size_bytes as f64 / 1e9);
    let (summary, next_step) = match is_network_sound {
        true => (
            format!("This member can be taken over; writes would stop for about {pause_s:.0} s"),
            "If the other machines pass this check, too, stop etcd on one machine after the other, and start Quorate.",
        ),
        false => (
            "The data of this member can be taken over, but the network may prevent or prolong a takeover".to_owned(),
            "Follow the warnings, and run this command again.",
        ),
    };
    Check("takeover", Severity::Note).found(
        &summary,
        format!(
            "{}, revision {}, {} of data, of which {} stay in memory; reading it took {read_s:.1} s",
            counted(preview.members.len() as u64, "member"),
            preview.revision,
            bytes(preview.size_bytes),
            bytes(preview.memory_bytes),
        ),
        "Writes stop while the member that completes the majority reads its data, and a majority stores it.",
        next_step,
    )
}
