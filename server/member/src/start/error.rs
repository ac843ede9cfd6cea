//! Errors at startup.

use std::{
    io,
    path::{Path, PathBuf},
};

use quorate_admission::{AdmissionError, OpenError};
use quorate_config::ClusterError;
use quorate_net::url::ListenAddr;
use quorate_runtime::disk::DirectoryError;
use quorate_storage::{REPLACE_REMEDY, StorageError};
use quorate_tls::TlsError;

use super::{RootPasswordError, TakeoverError, discovery::DiscoveryError, joining::JoinError};

/// Why a member cannot start. The message is a single line and contains a remedy.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory cannot be used.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// The data in the directory cannot be used.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The data is damaged, and the other members have not helped.
    #[error(
        "the data is damaged ({}), and a repair needs a majority without this member ({reason}); start the other \
         members, and then this one again; see docs/recover/emergency.md#a-data-directory-is-damaged",
        damage.finding()
    )]
    NotRepaired {
        /// The damage, with its remedy.
        damage: StorageError,
        /// The last error of a peer.
        reason: String,
    },
    /// The files do not fit together, and nothing has repaired them.
    #[error(
        "{problem}. A directory that was copied while its member was running, as by rsync or a cron job, has such \
         damage, and `quorate export --salvage {directory:?} --output salvaged.db` recovers its data; see \
         docs/recover/emergency.md#a-data-directory-is-damaged"
    )]
    PossibleCopy {
        /// The damage, with its next step, but without its page.
        problem: String,
        /// The data directory.
        directory: PathBuf,
    },
    /// The directory contains data of etcd that is not taken over.
    #[error(transparent)]
    Takeover(#[from] TakeoverError),
    /// The directory is empty, but one next to it has the data of a member.
    #[error(
        "{given} has no data, but {found} has that of a member; give that as --data-dir; to bootstrap an empty \
         cluster here, give --allow-nested-data"
    )]
    Nested {
        /// The value of `--data-dir`.
        given: PathBuf,
        /// The directory with the data.
        found: PathBuf,
    },
    /// The data directory is that of a program which needs the files of etcd.
    #[error(
        "{directory} is the directory of {launcher}, which needs the files of etcd, and would {fate}; go back to etcd, \
         and run Quorate as an external etcd; see docs/recover/troubleshooting.md#takeover-of-etcd"
    )]
    Launcher {
        /// The value of `--data-dir`.
        directory: PathBuf,
        /// The name of the program.
        launcher: &'static str,
        /// What it does with the directory of Quorate.
        fate: &'static str,
    },
    /// The record of the generation cannot be read, or the flag is missing.
    #[error("--generation: {0}")]
    Generation(String),
    /// The location of backups cannot be used.
    #[error("--backup-to {0}")]
    BackupStore(io::Error),
    /// The member has lost acknowledged data, or has an older copy of its data directory.
    #[error(transparent)]
    AdmissionError(#[from] AdmissionError),
    /// The flags that describe the cluster are invalid. They are checked only when they are needed.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The other members of a new cluster were not found.
    #[error(transparent)]
    Discovery(#[from] DiscoveryError),
    /// The cluster that the member is to join was not found.
    #[error(transparent)]
    Join(#[from] JoinError),
    /// A listen address cannot be used.
    #[error("{flag}: cannot listen on {addr}: {error}; {remedy}")]
    Listen {
        /// The flag that contains the address.
        flag: &'static str,
        /// The address.
        addr: ListenAddr,
        /// Error of the operating system.
        error: io::Error,
        /// Remedy.
        remedy: &'static str,
    },
    /// Certificates cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The keys for signing tokens cannot be used.
    #[error(transparent)]
    Auth(#[from] quorate_auth::StartError),
    /// The password of root cannot be read.
    #[error(transparent)]
    RootPassword(#[from] RootPasswordError),
    /// The stored data is inconsistent.
    #[error("cannot restore this member's state: {0}; {REPLACE_REMEDY}")]
    Restore(io::Error),
    /// The memory cannot be locked.
    #[error(
        "--memory-mlock: {0}; the limit for locked memory must be unlimited, because reserved memory counts; for example LimitMEMLOCK=infinity"
    )]
    LockMemory(io::Error),
    /// Too few files can be open.
    #[error(
        "the limit of open files is too low: {limit}, but the server itself needs {needed}; raise it, for \
         example with `ulimit -n 65536` or LimitNOFILE=65536"
    )]
    FileLimit {
        /// The hard limit.
        limit: u64,
        /// What the log, checkpoints and other members may need.
        needed: u64,
    },
    /// Threads cannot be started, or random numbers are not available.
    #[error("cannot start threads: {0}; raise the limits on processes and memory")]
    System(io::Error),
}

impl From<OpenError> for StartError {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::Storage(error) => error.into(),
            OpenError::Refused(error) => error.into(),
            OpenError::NotRepaired(damage, reason) => Self::NotRepaired { damage, reason },
        }
    }
}

impl StartError {
    /// Whether the member does not start because it was removed from the cluster. This is no
    /// failure.
    pub fn is_removal(&self) -> bool {
        matches!(
            self,
            Self::AdmissionError(AdmissionError::Removed)
                | Self::Takeover(TakeoverError::Removed {
                    is_forced: false,
                    ..
                })
                | Self::Storage(StorageError::Retired { .. })
        )
    }

    /// Whether a forced member has removed this one, which may have writes that the forced cluster lacks.
    pub fn is_left_behind(&self) -> bool {
        matches!(
            self,
            Self::AdmissionError(AdmissionError::LeftBehind)
                | Self::Takeover(TakeoverError::Removed {
                    is_forced: true,
                    ..
                })
        )
    }

    /// Adds a likely cause to an error about damaged files in this data `directory`.
    #[must_use]
    pub fn with_advice_for_copies(self, directory: &Path) -> Self {
        let is_damage = match &self {
            Self::Storage(error) => error.is_damage(),
            error => matches!(error, Self::NotRepaired { .. } | Self::Restore(_)),
        };
        let text = self.to_string();
        let problem = text.rsplit_once("; see docs/").map_or(&*text, |it| it.0);
        match is_damage {
            true => Self::PossibleCopy {
                problem: problem.to_owned(),
                directory: directory.to_owned(),
            },
            false => self,
        }
    }

    pub(super) fn listen(flag: &'static str, addr: &ListenAddr, error: io::Error) -> Self {
        let remedy = match error.kind() {
            io::ErrorKind::AddrInUse => "stop the process that uses it, or give another URL",
            io::ErrorKind::AddrNotAvailable => "give an address of this machine",
            io::ErrorKind::PermissionDenied => "give a port above 1023, or grant the permission",
            _ => "give another URL",
        };
        Self::Listen {
            flag,
            addr: addr.clone(),
            error,
            remedy,
        }
    }
}
