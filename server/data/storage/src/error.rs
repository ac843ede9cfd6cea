//! Errors of storage: each names the problem, the file and a remedy.

use std::io;

/// An error of the log, the checkpoints or the data directory. It cannot be retried; the process
/// has to exit. The message is a single line that ends with a remedy.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// The operating system reported an error. It is unknown which data is durable.
    #[error("{action} {file}: {source}; {}", remedy_of(source))]
    Io {
        /// The failed operation, as a verb.
        action: &'static str,
        /// The file or directory.
        file: String,
        /// The error of the operating system.
        source: io::Error,
    },

    /// Data that was durable has changed or is missing.
    #[error("{file}: corrupt at offset {offset}: {cause}; {REPLACE_REMEDY}")]
    Corrupt {
        /// The damaged file.
        file: String,
        /// Offset of the damage in the file, in bytes.
        offset: u64,
        /// Description of the damage.
        cause: String,
    },

    /// The log is readable, but has lost entries or a vote that were durable.
    #[error(
        "data directory {directory}: the end of the log is lost, and may have had acknowledged writes; \
         {REPLACE_REMEDY}"
    )]
    EndLost {
        /// The directory.
        directory: String,
    },

    /// A log segment is missing.
    #[error("{file}: missing, and its entries are still needed; {REPLACE_REMEDY}")]
    SegmentMissing {
        /// The missing file.
        file: String,
    },

    /// Entries between the newest readable checkpoint and the start of the log are missing.
    #[error(
        "the log starts after index {purged_index}, but the newest readable checkpoint is \
         {checkpoint}; {REPLACE_REMEDY}"
    )]
    Gap {
        /// Index of the last entry that is no longer in the log.
        purged_index: u64,
        /// The checkpoint's name, or "none".
        checkpoint: String,
    },

    /// The file was written by a version with another format.
    #[error(
        "{file}: format version {found} is not supported (supported: {supported}); start the version that wrote it"
    )]
    UnsupportedFormat {
        /// The file.
        file: String,
        /// Its format version.
        found: u32,
        /// The supported version.
        supported: u32,
    },

    /// Another member refused this directory at an earlier start.
    #[error("data directory {directory}: refused at an earlier start: {reason}")]
    Refused {
        /// The directory.
        directory: String,
        /// The recorded reason, with its remedy.
        reason: String,
    },

    /// The member was removed from its cluster.
    #[error(
        "data directory {directory}: the member has been permanently removed from the cluster; move the data directory \
         away before this machine is added again with --join; see docs/recover/emergency.md#a-member-was-removed"
    )]
    Retired {
        /// The directory.
        directory: String,
    },

    /// Another process has locked a file of the directory.
    #[error(
        "data directory {0}: in use by another process; stop that process, or give another --data-dir"
    )]
    Locked(String),

    /// The directory has two sets of data.
    #[error(
        "the data directory has the files of Quorate ({own}) and other data ({other}), and either may be \
         the newer one; move the one that is not wanted out of the data directory"
    )]
    Ambiguous {
        /// Where the files of Quorate are.
        own: String,
        /// Where the others are.
        other: String,
    },

    /// The directory contains data, but its identity file is missing.
    #[error("{file}: missing, but {data} exists; {REPLACE_REMEDY}")]
    IdentityMissing {
        /// The identity file.
        file: String,
        /// A file that shows that the directory has been used.
        data: String,
    },
}

impl StorageError {
    pub(super) fn corrupt(file: &str, offset: u64, cause: &str) -> Self {
        Self::Corrupt {
            file: file.to_owned(),
            offset,
            cause: cause.to_owned(),
        }
    }

    /// Whether data that was durable has changed or is missing.
    pub fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::Corrupt { .. }
                | Self::EndLost { .. }
                | Self::SegmentMissing { .. }
                | Self::Gap { .. }
        )
    }

    /// The message without its remedy.
    pub fn finding(&self) -> String {
        let mut text = self.to_string();
        text.truncate(text.find("; ").unwrap_or(text.len()));
        text
    }

    /// Whether the cause is a lack of disk space, which may be temporary.
    pub fn is_out_of_space(&self) -> bool {
        matches!(self, Self::Io { source, .. } if is_out_of_space(source))
    }
}

impl From<StorageError> for io::Error {
    /// Keeps the error kind of the operating system, if there is one.
    fn from(error: StorageError) -> Self {
        let kind = match &error {
            StorageError::Io { source, .. } => source.kind(),
            StorageError::Corrupt { .. } => io::ErrorKind::InvalidData,
            _ => io::ErrorKind::Other,
        };
        Self::new(kind, error)
    }
}

/// Whether the disk is full or the user's disk quota is exceeded.
pub fn is_out_of_space(error: &io::Error) -> bool {
    use io::ErrorKind::{QuotaExceeded, StorageFull};
    matches!(error.kind(), StorageFull | QuotaExceeded)
}

/// The remedy for damaged or lost data. An older copy of the data directory is no remedy: the
/// member would forget votes and entries that it has acknowledged, and the cluster could lose
/// acknowledged writes.
pub const REPLACE_REMEDY: &str = "keep the data directory, and check with `quorate doctor` whether the other members serve; see \
         docs/recover/emergency.md#a-data-directory-is-damaged";

fn remedy_of(error: &io::Error) -> &'static str {
    match error.kind() {
        _ if is_out_of_space(error) => {
            "free space on the file system; no acknowledged write is lost"
        }
        io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => {
            "grant this user write permission and restart"
        }
        _ => "check the disk and the system log, then restart; no acknowledged write is lost",
    }
}

/// File name in errors that concern the log as a whole.
pub(super) const THE_LOG: &str = "the log";

/// Checks the format version that was found in a file.
pub(super) fn check_format(file: &str, found: u32, supported: u32) -> Result<(), StorageError> {
    if found == supported {
        return Ok(());
    }
    Err(StorageError::UnsupportedFormat {
        file: file.to_owned(),
        found,
        supported,
    })
}

/// The error of a sector that the disk cannot read, or that fails the checksum of the file system.
pub const UNREADABLE_ERRNO: i32 = 5;

/// Converts the error of a read at `offset`. No restart helps with an unreadable sector, so it is damage.
pub(super) fn read_failure(file: &str, offset: u64, source: io::Error) -> StorageError {
    if source.raw_os_error() == Some(UNREADABLE_ERRNO) {
        let cause = format!("the disk cannot read this part: {source}");
        return StorageError::corrupt(file, offset, &cause);
    }
    StorageError::Io {
        action: "read",
        file: file.to_owned(),
        source,
    }
}

/// Converts the error of opening a file that exists. The disk may be unable to read its inode.
pub(super) fn open_failure(file: &str, source: io::Error) -> StorageError {
    match source.raw_os_error() {
        Some(UNREADABLE_ERRNO) => read_failure(file, 0, source),
        _ => StorageError::Io {
            action: "open",
            file: file.to_owned(),
            source,
        },
    }
}

/// Adds the operation and the file to an error of the disk.
pub(super) trait Context<T> {
    fn context(self, action: &'static str, file: &str) -> Result<T, StorageError>;
}

impl<T> Context<T> for io::Result<T> {
    fn context(self, action: &'static str, file: &str) -> Result<T, StorageError> {
        self.map_err(|source| StorageError::Io {
            action,
            file: file.to_owned(),
            source,
        })
    }
}
