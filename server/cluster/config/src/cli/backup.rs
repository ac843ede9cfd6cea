//! Flags of scheduled backups.

use clap::Args;

use super::{BACKUPS, GoDuration};

/// Values of the `--backup-…` flags.
#[derive(Clone, Debug, Args)]
pub struct BackupFlags {
    /// Directory or s3://BUCKET/PREFIX to which this member writes backups while it is the leader
    #[arg(long, value_name = "LOCATION", help_heading = BACKUPS)]
    pub backup_to: Option<String>,
    /// Time between two backups; most contain only the changes
    #[arg(long, value_name = "TIME", help_heading = BACKUPS, default_value = "1m")]
    pub backup_interval: GoDuration,
    /// Maximum time between two full backups
    #[arg(long, value_name = "TIME", help_heading = BACKUPS, default_value = "6h")]
    pub backup_full_interval: GoDuration,
    /// How far back a restore must be possible; 0 keeps all backups
    #[arg(long, value_name = "TIME", help_heading = BACKUPS, default_value = "168h")]
    pub backup_retention: GoDuration,
}
