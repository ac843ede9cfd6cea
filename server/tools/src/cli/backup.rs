//! Arguments of `quorate backup`.

use std::time::SystemTime;

use clap::{Args, Subcommand};
use quorate_backup::BackupId;

use super::{BumpFlags, NewMemberFlags};

/// Arguments of `quorate backup`.
#[derive(Clone, Debug, Subcommand)]
pub enum BackupCommand {
    /// Print a line for each series: a full backup and the incremental ones after it
    List {
        /// Directory or s3://BUCKET/PREFIX
        location: String,
        /// Print a line for each backup
        #[arg(long)]
        all: bool,
    },
    /// Restore each series of each generation on trial, and report those that fail
    Verify {
        /// Directory or s3://BUCKET/PREFIX
        location: String,
        /// Only this series, as in 7, or this backup, as in 7.12
        #[arg(long, value_name = "ID")]
        backup: Option<BackupId>,
    },
    /// Create the data directory of a member, by default from the newest backup
    Restore(Box<RestoreBackup>),
}

/// Arguments of `quorate backup restore`.
#[derive(Clone, Debug, Args)]
pub struct RestoreBackup {
    /// Directory or s3://BUCKET/PREFIX
    pub location: String,
    /// Use this series, as in 7, or this backup, as in 7.12
    #[arg(long, value_name = "ID")]
    pub backup: Option<BackupId>,
    /// Restore the keys as they were at this revision
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i64).range(1..))]
    pub revision: Option<i64>,
    /// Use the last backup up to this time: a local one (14:05), one with a zone (2026-01-31T13:05:00Z), or an age (10m)
    #[arg(long, value_name = "TIME", conflicts_with = "revision", value_parser = crate::moment::time)]
    pub time: Option<SystemTime>,
    /// Succeed without a change if the directory comes from a restore with the same source, URLs and cluster token
    #[arg(long)]
    pub once: bool,
    /// The member
    #[command(flatten)]
    pub member: NewMemberFlags,
    /// The new revision
    #[command(flatten)]
    pub bump: BumpFlags,
}
