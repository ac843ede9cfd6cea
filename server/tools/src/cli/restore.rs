//! Arguments of `quorate restore`.

use std::path::PathBuf;

use clap::Args;

/// Arguments of `quorate restore`, with the names of `etcdutl snapshot restore`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "All members of the new cluster need the same data.")]
pub struct RestoreCommand {
    /// The snapshot, for example from `etcdctl snapshot save`, or the data directory of a stopped etcd
    #[arg(value_name = "FILE")]
    pub snapshot: PathBuf,
    /// The data directories of further members of that etcd. Together they must be a majority
    #[arg(value_name = "DIRECTORY")]
    pub others: Vec<PathBuf>,
    /// The member
    #[command(flatten)]
    pub member: NewMemberFlags,
    /// Accept a database that was copied from a data directory and has no checksum
    #[arg(long)]
    pub skip_hash_check: bool,
    /// Accept a data directory of etcd although the new cluster has fewer members
    #[arg(long)]
    pub force_new_cluster: bool,
    /// Accept the directories of a minority, although the last writes may be missing in them
    #[arg(long)]
    pub allow_minority: bool,
    /// The new revision
    #[command(flatten)]
    pub bump: BumpFlags,
}

/// Flags that determine the revision after a restore.
#[derive(Clone, Copy, Debug, Args)]
pub struct BumpFlags {
    /// Increase the revision by this number, and mark all earlier ones as compacted. 0 keeps the revision and the
    /// history [default: the first leader chooses a revision that no earlier cluster has reached]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i64).range(0..=i64::MAX / 4))]
    pub bump_revision: Option<i64>,
    /// Always the case, unless --bump-revision is 0
    #[arg(long, hide = true)]
    mark_compacted: bool,
}

/// Flags of a member whose data directory is created without starting it.
#[derive(Clone, Debug, Args)]
pub struct NewMemberFlags {
    /// The member's configuration file, which gives the defaults of the next five flags
    #[arg(long, value_name = "FILE")]
    pub config_file: Option<String>,
    /// Directory to create [default: NAME.etcd]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<String>,
    /// Name of the member [default: default]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// All members of the new cluster, as NAME=URL,… [default: only this one]
    #[arg(long, value_name = "MEMBERS")]
    initial_cluster: Option<String>,
    /// Distinguishes the new cluster from others [default: etcd-cluster]
    #[arg(long, value_name = "TOKEN")]
    initial_cluster_token: Option<String>,
    /// URLs of this member for other members [default: http://localhost:2380]
    #[arg(long, value_name = "URLS")]
    initial_advertise_peer_urls: Option<String>,
}

impl NewMemberFlags {
    /// Returns the flags as a member takes them.
    pub fn to_flags(&self) -> Vec<String> {
        let flags = [
            ("config-file", &self.config_file),
            ("data-dir", &self.data_dir),
            ("name", &self.name),
            ("initial-cluster", &self.initial_cluster),
            ("initial-cluster-token", &self.initial_cluster_token),
            (
                "initial-advertise-peer-urls",
                &self.initial_advertise_peer_urls,
            ),
        ];
        let flags = flags.into_iter().filter_map(|(name, value)| {
            let value = value.as_deref()?;
            Some(format!("--{name}={value}"))
        });
        flags.collect()
    }
}
