//! Arguments of `quorate kv`.

use std::{ffi::OsString, path::PathBuf};

use clap::{Args, Subcommand, ValueEnum};
use quorate_backup::BackupId;
use quorate_config::cli::units;

use super::{ConnectionFlags, Output};

const NOTES: &str = "\
In keys, \\xNN stands for a byte, and \\\\ for a backslash. WHEN is a revision (57), a local time (14:05, \
\"2026-01-31 14:05:30\"), one with a zone (2026-01-31T13:05:00Z), or an age (10m).";

/// The default limits of a member.
const TXN_OPS_USUAL: u32 = 128;
const REQUEST_BYTES_USUAL: usize = 1_572_864;

/// Arguments of `quorate kv`.
#[derive(Clone, Debug, Args)]
#[command(after_help = NOTES, mut_args(|flag| flag.global(true)))]
pub struct KvCommand {
    /// What to do
    #[command(subcommand)]
    pub action: KvAction,
    /// Format of the output
    #[arg(
        long,
        short = 'w',
        alias = "write-out",
        value_name = "FORMAT",
        default_value = "text"
    )]
    pub output: Output,
    /// Read what one member has, which may be out of date; needs no leader, unless a password is used
    #[arg(long)]
    pub serializable: bool,
    /// Show the old and new values of the keys that a command changes, even without a terminal
    #[arg(long)]
    pub show_values: bool,
    /// Show Secrets of Kubernetes in differences; implies --show-values
    #[arg(long)]
    pub show_secrets: bool,
    /// The cluster
    #[command(flatten)]
    pub connection: ConnectionFlags,
}

/// A subcommand of `quorate kv`.
#[derive(Clone, Debug, Subcommand)]
pub enum KvAction {
    /// Print the value of a key
    #[command(after_help = NOTES)]
    Get {
        /// The key
        #[arg(value_name = "KEY")]
        name: OsString,
        /// As it was then
        #[arg(long, value_name = "WHEN")]
        at: Option<String>,
        /// What to read
        #[command(flatten)]
        saved: SavedFlags,
    },
    /// Set the value of a key
    #[command(alias = "set")]
    Put {
        /// The key
        #[arg(value_name = "KEY")]
        name: OsString,
        /// The value [default: standard input]
        #[arg(allow_negative_numbers = true)]
        value: Option<OsString>,
    },
    /// Delete a key, or all keys of a prefix
    #[command(aliases = ["delete", "rm"])]
    Del {
        /// A key, or a prefix that ends with /
        #[arg(value_name = "KEY")]
        name: OsString,
        /// How to change keys
        #[command(flatten)]
        flags: ChangeFlags,
    },
    /// List keys and folders, with the time and the author of their last change
    #[command(alias = "list", after_help = NOTES)]
    Ls {
        /// The beginning of the keys
        #[arg(value_name = "PREFIX", default_value = "", hide_default_value = true)]
        name: OsString,
        /// List the keys in folders, too
        #[arg(long, short)]
        recursive: bool,
        /// As they were then
        #[arg(long, value_name = "WHEN")]
        at: Option<String>,
        /// What to read
        #[command(flatten)]
        saved: SavedFlags,
    },
    /// Print changes as they happen
    Watch {
        /// The beginning of the keys
        #[arg(value_name = "PREFIX", default_value = "", hide_default_value = true)]
        name: OsString,
    },
    /// Change a value in $VISUAL or $EDITOR, unless somebody else changes it meanwhile
    Edit {
        /// The key
        #[arg(value_name = "KEY")]
        name: OsString,
    },
    /// Show who has changed which keys and when, newest first
    #[command(after_help = NOTES)]
    Log(LogCommand),
    /// Show how keys have changed since a time or a revision
    #[command(after_help = NOTES)]
    Diff {
        /// The beginning of the keys
        #[arg(value_name = "PREFIX", default_value = "", hide_default_value = true)]
        name: OsString,
        /// The earlier state
        #[arg(long, value_name = "WHEN")]
        since: String,
        /// The later state [default: now]
        #[arg(long, value_name = "WHEN")]
        until: Option<String>,
        /// Show only the names of the keys
        #[arg(long)]
        brief: bool,
    },
    /// Write the keys of a prefix to a file or a directory
    #[command(after_help = NOTES)]
    Export(ExportKeys),
    /// Put the keys of a file or a directory below a prefix
    Import(ImportKeys),
    /// Copy a key, or all keys of a prefix
    #[command(alias = "copy")]
    Cp(CopyKeys),
    /// Rename a key, or all keys of a prefix
    #[command(alias = "move")]
    Mv(CopyKeys),
    /// Make a key, or all keys of a prefix, as they were at a time or a revision
    #[command(after_help = NOTES)]
    Revert(RevertKeys),
    /// Find the keys whose name or value contains a text
    Find(FindCommand),
}

/// The flags with which a subcommand reads a backup or a snapshot instead of the cluster.
#[derive(Clone, Debug, Args)]
pub struct SavedFlags {
    /// Read the backups in this directory or s3://BUCKET/PREFIX, or this snapshot, instead of the cluster
    #[arg(long, value_name = "LOCATION")]
    pub from: Option<PathBuf>,
    /// With --from, use this series of backups, as in 7, or this backup, as in 7.12
    #[arg(long, value_name = "ID", requires = "from")]
    pub backup: Option<BackupId>,
}

/// The flags of all subcommands that may change several keys.
#[derive(Clone, Copy, Debug, Args)]
pub struct ChangeFlags {
    /// Take the keys as prefixes, even if they do not end with /
    #[arg(long)]
    pub prefix: bool,
    /// Show the difference, and change nothing
    #[arg(long, short = 'n')]
    pub dry_run: bool,
    /// Do not ask; without a terminal, nobody is asked anyway
    #[arg(long, short)]
    pub yes: bool,
    /// Show only the names of the keys that change
    #[arg(long)]
    pub brief: bool,
    /// The value of this flag on the members
    #[arg(long, value_name = "COUNT", default_value_t = TXN_OPS_USUAL, value_parser = clap::value_parser!(u32).range(2..))]
    pub max_txn_ops: u32,
    /// The value of this flag on the members
    #[arg(long, value_name = "BYTES", default_value_t = REQUEST_BYTES_USUAL, value_parser = units::size::<usize>)]
    pub max_request_bytes: usize,
}

impl ChangeFlags {
    /// The limits that differ from their defaults, as arguments that each begin with a space.
    pub(crate) fn limit_arguments(self) -> String {
        let (ops, bytes) = (self.max_txn_ops, self.max_request_bytes);
        let ops = (ops != TXN_OPS_USUAL).then(|| format!(" --max-txn-ops {ops}"));
        let bytes = (bytes != REQUEST_BYTES_USUAL).then(|| format!(" --max-request-bytes {bytes}"));
        ops.into_iter().chain(bytes).collect()
    }
}

/// Arguments of `quorate kv log`.
#[derive(Clone, Debug, Args)]
pub struct LogCommand {
    /// The beginning of the keys
    #[arg(value_name = "PREFIX", default_value = "", hide_default_value = true)]
    pub name: OsString,
    /// Only later revisions
    #[arg(long, value_name = "WHEN")]
    pub since: Option<String>,
    /// No later revisions
    #[arg(long, value_name = "WHEN")]
    pub until: Option<String>,
    /// Only the revisions of this user
    #[arg(long, value_name = "NAME")]
    pub author: Option<String>,
    /// Show how the values have changed
    #[arg(long, short)]
    pub patch: bool,
    /// Maximum number of revisions; 0 means all
    #[arg(long, short = 'n', value_name = "COUNT", default_value_t = 20)]
    pub limit: usize,
}

/// Arguments of `quorate kv find`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Exits with 1 if there is no such key.")]
pub struct FindCommand {
    /// The text; it is no pattern
    pub text: OsString,
    /// The beginning of the keys
    #[arg(value_name = "PREFIX", default_value = "", hide_default_value = true)]
    pub name: OsString,
    /// Do not distinguish A-Z from a-z
    #[arg(long, short)]
    pub ignore_case: bool,
    /// Do not search in values
    #[arg(long)]
    pub names: bool,
}

/// Arguments of `quorate kv export`.
#[derive(Clone, Debug, Args)]
pub struct ExportKeys {
    /// The beginning of the keys, which is left out of their names
    #[arg(value_name = "PREFIX")]
    pub name: OsString,
    /// NAME.json, NAME.yaml, or a directory that exists or ends with / [default: standard output]
    pub path: Option<PathBuf>,
    /// The format, if the path does not show it
    #[arg(long)]
    pub format: Option<KeysFormat>,
    /// The keys as they were then
    #[arg(long, value_name = "WHEN")]
    pub at: Option<String>,
    /// What to read
    #[command(flatten)]
    pub saved: SavedFlags,
    /// Also export keys with a lease, without the lease
    #[arg(long)]
    pub leased: bool,
    /// Remove the files of a directory that have no key
    #[arg(long)]
    pub prune: bool,
    /// Accept a prefix that does not end with /
    #[arg(long)]
    pub prefix: bool,
    /// Show how a directory would change, and write nothing
    #[arg(long, short = 'n')]
    pub dry_run: bool,
    /// Do not ask before files in a directory are changed
    #[arg(long, short)]
    pub yes: bool,
}

/// Arguments of `quorate kv import`.
#[derive(Clone, Debug, Args)]
pub struct ImportKeys {
    /// What is put before each name
    #[arg(value_name = "PREFIX")]
    pub name: OsString,
    /// A file in JSON or YAML, a dump of etcdctl or Consul, a directory, or - for standard input
    pub path: PathBuf,
    /// Delete the other keys of the prefix
    #[arg(long)]
    pub prune: bool,
    /// Create only the keys that do not exist, and keep the values of the others
    #[arg(long, conflicts_with = "prune")]
    pub only_missing: bool,
    /// Also import, change and prune keys with a lease
    #[arg(long)]
    pub leased: bool,
    /// Accept keys of Consul that have flags, and drop these
    #[arg(long)]
    pub drop_flags: bool,
    /// How to change keys
    #[command(flatten)]
    pub flags: ChangeFlags,
}

/// Arguments of `quorate kv cp` and `quorate kv mv`.
#[derive(Clone, Debug, Args)]
pub struct CopyKeys {
    /// A key, or a prefix that ends with /
    pub from: OsString,
    /// The new key or prefix
    pub to: OsString,
    /// Also take and overwrite keys with a lease; a new key gets the lease of its source
    #[arg(long)]
    pub leased: bool,
    /// How to change keys
    #[command(flatten)]
    pub flags: ChangeFlags,
}

/// Arguments of `quorate kv revert`.
#[derive(Clone, Debug, Args)]
pub struct RevertKeys {
    /// A key, or a prefix that ends with /
    #[arg(value_name = "PREFIX")]
    pub name: OsString,
    /// The state to go back to
    #[arg(long, value_name = "WHEN")]
    pub to: String,
    /// Undo only the changes until then, and keep later ones [default: now]
    #[arg(long, value_name = "WHEN")]
    pub until: Option<String>,
    /// Also change keys that have or had a lease
    #[arg(long)]
    pub leased: bool,
    /// How to change keys
    #[command(flatten)]
    pub flags: ChangeFlags,
}

/// A form of exported keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum KeysFormat {
    /// One file in JSON
    Json,
    /// One file in YAML
    Yaml,
    /// One file for consul kv import
    Consul,
    /// A file for each key
    Directory,
}
