//! Settings of scheduled backups.

use std::time::Duration;

use quorate_backup::Policy;

use super::ConfigError;
use crate::cli::BackupFlags;

/// Where and when backups are written.
#[derive(Clone, Debug)]
pub struct BackupConfig {
    /// A directory, or `s3://BUCKET/PREFIX`.
    pub location: String,
    /// Time between two backups.
    pub interval: Duration,
    /// When full backups are written and removed.
    pub policy: Policy,
}

impl BackupConfig {
    /// Returns `None` if backups are disabled.
    pub(super) fn new(flags: BackupFlags) -> Result<Option<Self>, ConfigError> {
        let Some(location) = flags.backup_to.filter(|it| !it.is_empty()) else {
            return Ok(None);
        };
        let positive = |time: Duration| Some(time).filter(|time| !time.is_zero());
        let required = |time, flag| positive(time).ok_or(ConfigError::Zero(flag));
        Ok(Some(Self {
            location,
            interval: required(flags.backup_interval.0, "backup-interval")?,
            policy: Policy {
                full_interval: required(flags.backup_full_interval.0, "backup-full-interval")?,
                retention: positive(flags.backup_retention.0),
            },
        }))
    }
}
