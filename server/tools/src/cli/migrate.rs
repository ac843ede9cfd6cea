//! Arguments of `quorate migrate`.

use std::path::PathBuf;

use clap::Args;
use quorate_config::cli::UrlList;

use super::NewMemberFlags;

/// Arguments of `quorate migrate`.
#[derive(Clone, Debug, Args)]
#[command(
    after_help = "Copies a snapshot and follows the changes while clients write. When it has caught up, \
                  it stops all writes to etcd, and verifies the copy."
)]
pub struct MigrateCommand {
    /// Client URLs of etcd; the first member that answers is copied
    #[arg(long, value_name = "URLS", value_parser = UrlList::parse)]
    pub from: UrlList,
    /// CAs that sign the certificates of etcd [default: those of the system]
    #[arg(long, value_name = "FILE")]
    pub cacert: Option<PathBuf>,
    /// Client certificate for etcd
    #[arg(long, value_name = "FILE")]
    pub cert: Option<PathBuf>,
    /// Private key of --cert
    #[arg(long, value_name = "FILE")]
    pub key: Option<PathBuf>,
    /// User with the role root, as NAME:PASSWORD, if authentication is enabled
    #[arg(long, value_name = "USER")]
    pub user: Option<String>,
    /// Only copy and catch up; do not stop writes, and create no data directory
    #[arg(long)]
    pub dry_run: bool,
    /// File for the snapshot from which the other members are restored, if there are any
    #[arg(long, value_name = "FILE", default_value = "migration.db")]
    pub snapshot: PathBuf,
    /// The member
    #[command(flatten)]
    pub member: NewMemberFlags,
}
