//! Arguments of `quorate inspect`.

use std::{ffi::OsString, path::PathBuf};

use clap::{Args, Subcommand, value_parser};
use quorate_backup::BackupId;

/// Arguments of `quorate inspect`.
#[derive(Clone, Debug, Args)]
#[command(
    after_help = "Nothing is changed. In keys and values, \\xNN stands for a byte, and \\\\ for a backslash."
)]
pub struct InspectCommand {
    /// Data directory of a stopped member or of etcd, snapshot, or location of backups
    pub path: PathBuf,
    /// Use this series of backups, as in 7, or this backup, as in 7.12 [default: the newest]
    #[arg(long, value_name = "ID", global = true)]
    pub backup: Option<BackupId>,
    /// What to show
    #[command(subcommand)]
    pub inspection: Option<Inspection>,
}

/// What `quorate inspect` shows.
#[derive(Clone, Debug, Subcommand)]
pub enum Inspection {
    /// Print revisions, sizes and members; this is the default
    Summary,
    /// Print the largest folders, up to two levels below a prefix
    Sizes {
        /// Only keys with this prefix
        prefix: Option<OsString>,
        /// Number of folders
        #[arg(long, value_name = "N", default_value_t = 20)]
        limit: usize,
    },
    /// Print the keys with a prefix
    Keys {
        /// Only keys with this prefix
        prefix: Option<OsString>,
        /// As they were at this revision
        #[arg(long, value_parser = value_parser!(i64).range(1..))]
        revision: Option<i64>,
    },
    /// Print the history and the value of a key
    Key {
        /// The key
        key: OsString,
        /// The value at this revision
        #[arg(long, value_parser = value_parser!(i64).range(1..))]
        revision: Option<i64>,
        /// Write only the value, byte for byte
        #[arg(long)]
        raw: bool,
    },
    /// Print the keys that differ between two revisions
    Diff {
        /// The first revision
        #[arg(value_parser = value_parser!(i64).range(1..))]
        from: i64,
        /// The second revision [default: the newest]
        #[arg(value_parser = value_parser!(i64).range(1..))]
        to: Option<i64>,
        /// Only keys with this prefix
        #[arg(long)]
        prefix: Option<OsString>,
        /// Also print the values
        #[arg(long)]
        values: bool,
    },
    /// Print the entries of a member's log, without values and secrets
    Log {
        /// Index of the first entry [default: so that the last ones are printed]
        #[arg(long, value_name = "INDEX")]
        from: Option<u64>,
        /// Number of entries
        #[arg(long, value_name = "N", default_value_t = 50)]
        limit: u64,
    },
    /// Check all checksums; exits with 1 if anything is damaged
    Verify,
}
