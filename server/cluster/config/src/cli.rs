//! Command line: the flags of etcd, which can also be set with `ETCD_…` environment variables.
//! Only single values are parsed here; `config` validates them as a whole.

use std::{net::IpAddr, path::PathBuf};

use clap::{ArgAction, Parser, builder::BoolishValueParser};

mod backup;
mod config_file;
mod discovery;
mod dns;
mod duration;
mod error;
mod feature_gates;
mod go;
mod overrides;
mod parse;
mod reference;
mod secrets;
mod show;
mod tls;
pub mod units;
mod unneeded;
mod values;
mod variables;
pub mod yaml;

pub use backup::BackupFlags;
pub use config_file::text as flag_text;
pub use discovery::DiscoveryFlags;
pub use dns::{ConsulFlags, DnsFlags, SERVICES_PREFIX};
pub use duration::GoDuration;
pub use error::UsageError;
pub(crate) use feature_gates::{COMPACT_HASH_CHECK, INITIAL_CORRUPT_CHECK, SET_MEMBER_LOCAL_ADDR};
pub use feature_gates::{FeatureGates, Gate, Stage};
pub use parse::{Invocation, Sources, command, parse};
pub use reference::reference;
pub use secrets::without_passwords;
pub use show::{check, show};
pub use tls::TlsFlags;
pub use values::{ClusterState, CompactionMode, MetricsLevel, UrlList};
pub use yaml::FILE_BYTES_MAX;

use crate::{
    GenerationConfig, LogFormat, LogLevel, resources::WORKER_THREADS_MAX, version::EtcdVersion,
};

/// Default of `--listen-client-urls` and `--advertise-client-urls`.
pub(crate) const DEFAULT_CLIENT_URL: &str = "http://localhost:2379";

/// Default of `--tls-min-version`, which also applies if it is empty.
pub(crate) const DEFAULT_TLS_MIN_VERSION: &str = "TLS1.2";

/// Default limit for the size of a client request, in bytes.
const DEFAULT_MAX_REQUEST_BYTES: usize = 1536 * 1024;

/// Default limit for the number of operations in a transaction.
const DEFAULT_MAX_TXN_OPS: usize = 128;

/// About a tenth of a second of work for each member.
const DEFAULT_MAX_TXN_KEYS: u64 = 1_000_000;

/// Values of the flags. `None` if the default depends on other flags.
#[derive(Clone, Debug, Parser)]
#[command(name = "quorate", disable_help_flag = true, args_override_self = true)]
pub struct Options {
    /// Name of this member, as in --initial-cluster
    #[arg(long, value_name = "NAME", help_heading = MEMBER, default_value = "default")]
    pub name: String,
    /// Directory for the data of this member [default: <NAME>.etcd]
    #[arg(long, value_name = "DIR", help_heading = MEMBER)]
    pub data_dir: Option<String>,
    /// Take over the data of etcd if --data-dir has it; otherwise such a directory is refused
    #[arg(long, value_name = "BOOL", help_heading = MEMBER, default_value_t = true,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub take_over_etcd: bool,
    /// With write-only-drop-data or write-only-skip-check, take over etcd although its keys of the v2 API are lost
    #[arg(long, value_name = "STAGE", help_heading = MEMBER)]
    pub v2_deprecation: Option<String>,
    /// Bootstrap an empty cluster in --data-dir although a subdirectory has the data of a member
    #[arg(long, value_name = "BOOL", help_heading = MEMBER, default_value_t = false,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub allow_nested_data: bool,
    /// Directory with the log of etcd, which a takeover reads; Quorate's own log is in --data-dir
    #[arg(long, value_name = "DIR", help_heading = MEMBER)]
    pub wal_dir: Option<String>,
    /// URLs to listen on for clients [default: http://localhost:2379]
    #[arg(long, value_name = "URLS", help_heading = MEMBER, value_parser = UrlList::parse)]
    pub listen_client_urls: Option<UrlList>,
    /// More URLs to listen on for clients; they serve HTTP, and also gRPC unless that would get around client
    /// certificates
    #[arg(long, value_name = "URLS", help_heading = MEMBER, value_parser = UrlList::parse)]
    pub listen_client_http_urls: Option<UrlList>,
    /// URLs announced to clients; required with --listen-client-urls [default:
    /// http://localhost:2379]
    #[arg(long, value_name = "URLS", help_heading = MEMBER, value_parser = UrlList::parse)]
    pub advertise_client_urls: Option<UrlList>,
    /// URLs to listen on for other members [default: http://localhost:2380]
    #[arg(long, value_name = "URLS", help_heading = MEMBER, value_parser = UrlList::parse)]
    pub listen_peer_urls: Option<UrlList>,
    /// Allow listening on 0.0.0.0 and on a specific address with the same port
    #[arg(long, value_name = "BOOL", help_heading = MEMBER, default_value_t = false,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub socket_reuse_port: bool,
    /// Interval between heartbeats of the leader, in milliseconds
    #[arg(long, value_name = "MS", help_heading = MEMBER, default_value_t = 100,
          value_parser = units::milliseconds)]
    pub heartbeat_interval: u64,
    /// Time without a leader before an election, in milliseconds; at least 5 heartbeat intervals
    #[arg(long, value_name = "MS", help_heading = MEMBER, default_value_t = 1000,
          value_parser = units::milliseconds)]
    pub election_timeout: u64,
    /// Interval for progress notifications to idle watchers; at least 100ms [default: 10m]
    #[arg(long, value_name = "TIME", help_heading = MEMBER, default_value = "0s",
          hide_default_value = true, alias = "experimental-watch-progress-notify-interval")]
    pub watch_progress_notify_interval: GoDuration,
    /// Number of log entries that are kept for slow members after a checkpoint, if the disk has room
    #[arg(long, value_name = "ENTRIES", help_heading = MEMBER, default_value_t = 5000,
          alias = "experimental-snapshot-catchup-entries",
          value_parser = go::integer::<u64>)]
    pub snapshot_catchup_entries: u64,
    /// Write a checkpoint after this many applied entries, too, if they have written as much as it
    /// will, and the state is below 64 MiB [default: by the size of the log]
    #[arg(long, value_name = "ENTRIES", help_heading = MEMBER,
          value_parser = go::integer::<u64>)]
    pub snapshot_count: Option<u64>,

    /// URLs announced to other members [default: http://localhost:2380, or the default route's address if --listen-peer-urls has 0.0.0.0]
    #[arg(long, value_name = "URLS", help_heading = CLUSTERING, value_parser = UrlList::parse)]
    pub initial_advertise_peer_urls: Option<UrlList>,
    /// IP address of this member, which the others try first; for hosts in peer URLs whose address changes at a restart
    #[arg(long, value_name = "IP", help_heading = CLUSTERING)]
    pub advertise_peer_address: Option<IpAddr>,
    /// All members at the first start, as NAME=URL,NAME=URL [default: only this member]
    #[arg(long, value_name = "MEMBERS", help_heading = CLUSTERING)]
    pub initial_cluster: Option<String>,
    /// Peer URLs of running members; at its first start, this member is added to their cluster
    #[arg(long, value_name = "URLS", help_heading = CLUSTERING, value_parser = UrlList::parse)]
    pub join: Option<UrlList>,
    /// Without data, join the cluster of the members in --initial-cluster, in place of a member that had this name
    /// or URL; bootstrap one only if all of them are empty, and --initial-cluster-state is new
    #[arg(long, value_name = "BOOL", help_heading = CLUSTERING, default_value_t = false,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub auto_join: bool,
    /// With --auto-join, a number that rises with each restore, and its source, as in "2 backup"; each generation has its
    /// own data directory and backups, and older ones are not served again; see docs/start/helm.md
    #[arg(long, value_name = "GENERATION", help_heading = CLUSTERING)]
    pub generation: Option<GenerationConfig>,
    /// Name or ID of a failed member that is removed first; see `quorate member replace`
    #[arg(long, value_name = "MEMBER", help_heading = CLUSTERING, hide = true)]
    pub replace: Option<String>,
    /// Whether to form a new cluster or join an existing one
    #[arg(long, value_name = "STATE", help_heading = CLUSTERING, default_value = "new")]
    pub initial_cluster_state: ClusterState,
    /// Makes the IDs of clusters with the same URLs different
    #[arg(long, value_name = "TOKEN", help_heading = CLUSTERING, default_value = "etcd-cluster")]
    pub initial_cluster_token: String,
    /// Discovery flags.
    #[command(flatten)]
    pub discovery: DiscoveryFlags,
    /// Continue with the data of this member alone, after the majority of a cluster was lost
    #[arg(long, value_name = "BOOL", help_heading = CLUSTERING, default_value_t = false,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub force_new_cluster: bool,
    /// Refuse membership changes that would endanger the quorum
    #[arg(long, value_name = "BOOL", help_heading = CLUSTERING, default_value_t = true,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub strict_reconfig_check: bool,
    /// Maximum number of learners
    #[arg(long, value_name = "COUNT", help_heading = CLUSTERING, default_value_t = 1,
          alias = "experimental-max-learners",
          value_parser = go::integer::<usize>)]
    pub max_learners: usize,
    /// While this member is a learner, answer all calls of clients; with --join, it is added as a learner
    #[arg(long, value_name = "BOOL", help_heading = CLUSTERING, default_value_t = false,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub serve_as_learner: bool,
    /// The healthy voter with the highest priority leads; 0 means only while no other one can
    #[arg(long, value_name = "NUMBER", help_heading = CLUSTERING, default_value_t = 1,
          allow_negative_numbers = true)]
    pub leader_priority: u32,

    /// Data size at which writes are refused and an alarm is raised; 0 means 2 GiB, negative no
    /// limit
    #[arg(long, value_name = "BYTES", help_heading = LIMITS, default_value_t = 0,
          allow_negative_numbers = true,
          value_parser = units::size_of_etcd::<i64>)]
    pub quota_backend_bytes: i64,
    /// Whether old revisions are compacted by time or by number
    #[arg(long, value_name = "MODE", help_heading = LIMITS, default_value = "periodic")]
    pub auto_compaction_mode: CompactionMode,
    /// Time or number of revisions to keep; a time without a unit is in hours, 0 keeps all
    #[arg(long, value_name = "RETENTION", help_heading = LIMITS, default_value = "0")]
    pub auto_compaction_retention: String,
    /// Maximum size of a client request
    #[arg(long, value_name = "BYTES", help_heading = LIMITS,
          default_value_t = DEFAULT_MAX_REQUEST_BYTES,
          value_parser = units::size_of_etcd::<usize>)]
    pub max_request_bytes: usize,
    /// Maximum number of operations in a transaction
    #[arg(long, value_name = "COUNT", help_heading = LIMITS, default_value_t = DEFAULT_MAX_TXN_OPS,
          value_parser = go::integer::<usize>)]
    pub max_txn_ops: usize,
    /// Maximum number of keys that the compares of a transaction may examine; it may read ten times as
    /// many
    #[arg(long, value_name = "COUNT", help_heading = LIMITS,
          default_value_t = DEFAULT_MAX_TXN_KEYS)]
    pub max_txn_keys: u64,
    /// Memory for the state and for responses to clients; 0 means three quarters of the machine's or
    /// container's memory
    #[arg(long, value_name = "BYTES", help_heading = LIMITS, default_value_t = 0,
          value_parser = units::size::<u64>)]
    pub memory_limit: u64,
    /// Number of threads that serve clients, up to 1024; 0 means one for each core, but at most 16, and one for each
    /// 64 MiB of --memory-limit
    #[arg(long, value_name = "COUNT", help_heading = LIMITS, default_value_t = 0,
          value_parser = clap::value_parser!(u16).range(..=WORKER_THREADS_MAX))]
    pub worker_threads: u16,
    /// Maximum number of open calls and streams per client connection
    #[arg(long, value_name = "COUNT", help_heading = LIMITS, default_value_t = u32::MAX,
          value_parser = go::integer::<u32>)]
    pub max_concurrent_streams: u32,
    /// Minimum interval between pings of a client; connections with more pings are closed
    #[arg(long, value_name = "TIME", help_heading = LIMITS, default_value = "5s")]
    pub grpc_keepalive_min_time: GoDuration,
    /// Idle time before the server pings a client; 0 means the default
    #[arg(long, value_name = "TIME", help_heading = LIMITS, default_value = "2h")]
    pub grpc_keepalive_interval: GoDuration,
    /// Time to wait for the response to a ping; 0 means the default
    #[arg(long, value_name = "TIME", help_heading = LIMITS, default_value = "20s")]
    pub grpc_keepalive_timeout: GoDuration,

    /// Flags of scheduled backups.
    #[command(flatten)]
    pub backup: BackupFlags,

    /// Flags of the name server.
    #[command(flatten)]
    pub dns: DnsFlags,
    /// Consul's API
    #[command(flatten)]
    pub consul: ConsulFlags,

    /// Additional URLs for metrics and health checks, which need no client certificate with http
    #[arg(long, value_name = "URLS", help_heading = HTTP, value_parser = UrlList::parse)]
    pub listen_metrics_urls: Option<UrlList>,
    /// Whether /metrics includes the time that calls take
    #[arg(long, value_name = "LEVEL", help_heading = HTTP, default_value = "basic")]
    pub metrics: MetricsLevel,
    /// Show the prefixes of quotas, and the names and hosts of busy users, in /metrics; if false, they are numbered
    #[arg(long, value_name = "BOOL", help_heading = HTTP, default_value_t = false,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub metrics_names: bool,
    /// Serve the JSON gateway at /v3/
    #[arg(long, value_name = "BOOL", help_heading = HTTP, default_value_t = true,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub enable_grpc_gateway: bool,
    /// Serve the web console at /console; it needs the JSON gateway
    #[arg(long, value_name = "BOOL", help_heading = HTTP, default_value_t = true,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub enable_console: bool,
    /// Web pages of other origins that may send requests, as http://HOST:PORT; * means all
    #[arg(long, value_name = "ORIGINS", help_heading = HTTP, default_value = "", hide_default_value = true)]
    pub cors: String,
    /// Host names that HTTP requests without TLS may use; * means all; if empty, only web pages are limited, to IP addresses and the member's own names
    #[arg(long, value_name = "HOSTS", help_heading = HTTP, default_value = "", hide_default_value = true)]
    pub host_whitelist: String,

    /// TLS flags.
    #[command(flatten)]
    pub tls: TlsFlags,

    /// Token type: simple or jwt,sign-method=METHOD,priv-key=FILE,pub-key=FILE,ttl=TIME
    #[arg(long, value_name = "KIND", help_heading = AUTH, default_value = "simple")]
    pub auth_token: String,
    /// Lifetime of unused simple tokens, in seconds; 0 means the default
    #[arg(long, value_name = "SECONDS", help_heading = AUTH, default_value_t = 300,
          value_parser = units::seconds)]
    pub auth_token_ttl: u64,
    /// File with root's password; at each start, the member gives root this password and enables authentication
    #[arg(long, value_name = "FILE", help_heading = AUTH)]
    pub root_password_file: Option<String>,
    /// Cost of password hashes, from 4 to 31; other values mean 10
    #[arg(long, value_name = "COST", help_heading = AUTH, default_value_t = 10,
          value_parser = go::integer::<u32>)]
    pub bcrypt_cost: u32,

    /// Minimum level of logged messages; panic and fatal mean error
    #[arg(long, value_name = "LEVEL", help_heading = LOGGING, default_value = "info",
          ignore_case = true)]
    pub log_level: LogLevel,
    /// Format of the log [default: console on a terminal, otherwise json]
    #[arg(long, value_name = "FORMAT", help_heading = LOGGING)]
    pub log_format: Option<LogFormat>,
    /// Log requests that take longer to read keys or to be applied
    #[arg(long, value_name = "TIME", help_heading = LOGGING, default_value = "100ms",
          alias = "experimental-warning-apply-duration")]
    pub warning_apply_duration: GoDuration,
    /// Log requests that take longer in total
    #[arg(long, value_name = "TIME", help_heading = LOGGING, default_value = "300ms",
          alias = "experimental-warning-unary-request-duration")]
    pub warning_unary_request_duration: GoDuration,
    /// Where to write the log: stderr, stdout, paths or file:// URLs, separated by commas
    #[arg(long, value_name = "OUTPUTS", help_heading = LOGGING, default_value = "default")]
    pub log_outputs: String,
    /// Write a JSON line for each change, administrative call, login and refusal to this file, or to stdout or stderr
    #[arg(long, value_name = "PATH", help_heading = LOGGING, default_value = "")]
    pub audit_log: String,
    /// Replace the log file and the audit log when they are full
    #[arg(long, value_name = "BOOL", help_heading = LOGGING, default_value_t = false,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub enable_log_rotation: bool,
    /// Size in MB, age in days and number of log files; 0 means the default or no limit
    #[arg(long, value_name = "JSON", help_heading = LOGGING,
          default_value = r#"{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}"#)]
    pub log_rotation_config_json: String,

    /// Export traces of requests with the OpenTelemetry protocol
    #[arg(long, value_name = "BOOL", help_heading = TRACES, default_value_t = false,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new(),
          alias = "experimental-enable-distributed-tracing")]
    pub enable_distributed_tracing: bool,
    /// Address of the collector, which must accept gRPC without TLS
    #[arg(long, value_name = "ADDRESS", help_heading = TRACES, default_value = "localhost:4317",
          alias = "experimental-distributed-tracing-address")]
    pub distributed_tracing_address: String,
    /// Name of the service in traces; must be the same for all members
    #[arg(long, value_name = "NAME", help_heading = TRACES, default_value = "etcd",
          alias = "experimental-distributed-tracing-service-name")]
    pub distributed_tracing_service_name: String,
    /// Name of this member in traces; must differ between members
    #[arg(long, value_name = "ID", help_heading = TRACES, default_value = "",
          hide_default_value = true, alias = "experimental-distributed-tracing-instance-id")]
    pub distributed_tracing_instance_id: String,
    /// How many of a million requests are traced; clients decide for those in their own traces
    #[arg(long, value_name = "COUNT", help_heading = TRACES, default_value_t = 0,
          alias = "experimental-distributed-tracing-sampling-rate",
          value_parser = go::integer::<u32>)]
    pub distributed_tracing_sampling_rate: u32,

    /// Feature gates of etcd, as NAME=BOOL,NAME=BOOL; CompactHashCheck, InitialCorruptCheck and SetMemberLocalAddr
    /// have an effect, the others give a warning
    #[arg(long, value_name = "GATES", help_heading = OTHER, value_parser = FeatureGates::parse)]
    feature_gates: Vec<FeatureGates>,
    /// Was replaced by the feature gate CompactHashCheck in etcd 3.6
    #[arg(long, hide = true, action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_value_t = false, default_missing_value = "true",
          value_parser = BoolishValueParser::new())]
    pub experimental_compact_hash_check_enabled: bool,
    /// Was replaced by the feature gate InitialCorruptCheck in etcd 3.6
    #[arg(long, hide = true, action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_value_t = false, default_missing_value = "true",
          value_parser = BoolishValueParser::new())]
    pub experimental_initial_corrupt_check: bool,
    /// Never swap out the server's memory; the limit for locked memory must be unlimited
    #[arg(long, value_name = "BOOL", help_heading = OTHER, default_value_t = false,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new(),
          alias = "experimental-memory-mlock")]
    pub memory_mlock: bool,
    /// Interval in which the leader compares the keys of all members; 0 disables this
    #[arg(long, value_name = "TIME", help_heading = OTHER, default_value = "0s",
          alias = "experimental-corrupt-check-time")]
    pub corrupt_check_time: GoDuration,
    /// The same interval with the feature gate CompactHashCheck; the shorter one counts
    #[arg(long, value_name = "TIME", help_heading = OTHER, default_value = "1m",
          alias = "experimental-compact-hash-check-time")]
    pub compact_hash_check_time: GoDuration,
    /// The version of etcd that this member reports, also with --version
    #[arg(long, value_name = "VERSION", help_heading = OTHER, default_value = "3.7.4")]
    pub report_version: EtcdVersion,
    /// File with flags as YAML; flags on the command line take precedence
    #[arg(long, value_name = "FILE", help_heading = OTHER)]
    pub config_file: Option<String>,
    /// Print this help and exit; -h prints a summary
    #[arg(short, long, help_heading = OTHER, action = ArgAction::HelpShort)]
    help: Option<bool>,
    /// Print version numbers and exit
    #[arg(long, help_heading = OTHER)]
    version: bool,
}

impl Options {
    /// The gates of all `--feature-gates` together.
    pub fn feature_gates(&self) -> FeatureGates {
        FeatureGates::merged(&self.feature_gates)
    }

    /// The data directory, given or by default.
    pub fn data_dir(&self) -> PathBuf {
        let given = self.data_dir.clone().filter(|path| !path.is_empty());
        given
            .unwrap_or_else(|| format!("{}.etcd", self.name))
            .into()
    }
}

const MEMBER: &str = "Member";
const CLUSTERING: &str = "Clustering";
const LIMITS: &str = "Limits";
const BACKUPS: &str = "Backups";
const HTTP: &str = "HTTP";
const AUTH: &str = "Authentication";
const LOGGING: &str = "Logging";
const TRACES: &str = "Traces";
const OTHER: &str = "Other";

#[cfg(test)]
mod tests;
