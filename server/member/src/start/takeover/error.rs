//! Errors for directories of etcd that are not taken over.

use std::{io, path::PathBuf};

use quorate_admission::PROXY_REMEDY;
use quorate_config::Config;
use quorate_founding::takeover::Mark;
use quorate_ids::MemberId;
use quorate_offline::import::ReadError;
use quorate_proto::refusal::MEMBER_REMOVED;

/// Why the data of etcd is not taken over.
#[derive(Debug, thiserror::Error)]
pub enum TakeoverError {
    /// The operator has turned the takeover off.
    #[error(
        "data directory holds the data of an etcd member, and --take-over-etcd is false; remove that \
         flag, give another --data-dir, or import the data with: {0}"
    )]
    TurnedOff(String),
    /// Clients have used the v2 API, whose keys would be lost.
    #[error(
        "cannot take over the data of etcd: it has keys of the v2 API, or had some recently, and Quorate would drop them; \
         go back to etcd, and move the programs that use them to the v3 API; when nothing needs those keys, give \
         --v2-deprecation=write-only-drop-data; see docs/recover/troubleshooting.md#takeover-of-etcd"
    )]
    V2Keys,
    /// The files cannot be read.
    #[error("cannot take over the data of etcd: {0}")]
    Read(#[from] ReadError),
    /// The data may be damaged or outdated.
    #[error(
        "cannot take over the data of etcd: it has the alarm CORRUPT, which `quorate migrate` raises, too; check that \
         --data-dir is the directory that you mean; see docs/recover/troubleshooting.md#takeover-of-etcd"
    )]
    Corrupt,
    /// The files of both do not fit on the disk.
    #[error(
        "cannot take over the data of etcd: that needs {needed_mb} MB beside its files, but only \
         {free_mb} MB are free; free space on the file system, or use `quorate migrate` with another one"
    )]
    NoSpace {
        /// An estimate, in megabytes.
        needed_mb: u64,
        /// Free space, in megabytes.
        free_mb: u64,
    },
    /// The directory has data of Quorate, and data of etcd that may be newer.
    #[error(
        "{0}/member has the files of Quorate, and also has data of etcd that is not known to be what they were imported \
         from; to keep the data of Quorate, move snap/ and wal/ out of that directory, and to keep the data of etcd, \
         move everything else out of it"
    )]
    Both(PathBuf),
    /// The cluster has continued an older log.
    #[error(
        "this member has writes that etcd has committed (up to revision {}, index {}), but the cluster of member \
         {peer_id:x} has continued an older log (index {}), so its members were started on older copies; \
         the files of etcd are kept, and may have the only copy; \
         save them with `quorate export DIRECTORY --allow-minority --output saved.db`; see \
         docs/recover/troubleshooting.md#takeover-of-etcd",
        committed.revision,
        committed.index,
        chosen.index
    )]
    Ahead {
        /// A member of that cluster.
        peer_id: MemberId,
        /// The end of its log of etcd.
        chosen: Mark,
        /// What this member knows to be committed.
        committed: Mark,
    },
    /// The member is to go on alone, but another one has more data.
    #[error(
        "--force-new-cluster: member {peer_id:x} has a later log of etcd (index {index}) than this one (index \
         {own_index}); remove the flag here, and start that member with it; see \
         docs/move/moving.md#when-a-majority-does-not-come"
    )]
    Behind {
        /// That member.
        peer_id: MemberId,
        /// The end of its log.
        index: u64,
        /// The end of this member's log.
        own_index: u64,
    },
    /// `--force-new-cluster` is set, but an unreachable member is running and may have newer data.
    #[error(
        "--force-new-cluster: member {peer_id:x} calls this one, but does not report its log of etcd, which may be \
         later ({errors}); remove the flag, and allow the peer port of that member in the firewall, or correct its \
         --listen-peer-urls; see docs/move/moving.md#when-a-majority-does-not-come"
    )]
    Unreachable {
        /// That member.
        peer_id: MemberId,
        /// Those of the last calls, with the peer URLs.
        errors: String,
    },
    /// `--force-new-cluster` is set, but another member has not reported its log yet.
    #[error(
        "--force-new-cluster: the member at {peer_urls} is still reading the data of etcd, and may have a later log; \
         set the flag on only one member, and start this one again when that one waits for the others; see \
         docs/move/moving.md#when-a-majority-does-not-come"
    )]
    StillReading {
        /// Those of that member.
        peer_urls: String,
    },
    /// `--force-new-cluster` is set, but a member runs behind a proxy.
    #[error(
        "--force-new-cluster: member {0:x} is running, but an HTTP proxy does not forward the calls to it; remove the \
         flag, and {PROXY_REMEDY}"
    )]
    Proxy(MemberId),
    /// The cluster does not list the member.
    #[error(
        "{MEMBER_REMOVED}{}; the files of etcd are kept (up to revision {revision}), \
         and may have writes that the cluster lacks; save them with `quorate export DIRECTORY \
         --allow-minority --output saved.db`; see docs/recover/emergency.md#a-member-was-removed",
        if *.is_forced { ", because another member was started with --force-new-cluster" } else { "" }
    )]
    Removed {
        /// The last revision in this member's log.
        revision: i64,
        /// Whether a forced member has removed this one.
        is_forced: bool,
    },
    /// The files of Quorate cannot be written.
    #[error("cannot store the data of etcd: {0}")]
    Write(io::Error),
}

impl TakeoverError {
    /// Fails if this configuration allows no takeover.
    pub(super) fn check(config: &Config) -> Result<(), Self> {
        if config.takes_over_etcd {
            return Ok(());
        }
        let (directory, flags) = (config.data_dir.display(), config.initial.to_flags());
        Err(Self::TurnedOff(format!(
            "quorate restore {directory} --data-dir {directory} --bump-revision 0 {flags}"
        )))
    }
}
