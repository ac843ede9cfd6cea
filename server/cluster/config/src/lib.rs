//! Configuration of a member, created from the command-line flags and validated as a whole.

use std::{iter, net::IpAddr, num::NonZeroUsize, path::PathBuf, time::Duration};

use http::uri::Authority;
use quorate_auth::{AuthConfig, AuthConfigError};
use quorate_core::members::Rules;
use quorate_net::url::{ListenAddr, Url, UrlError};

use crate::{
    cli::{FeatureGates, Invocation, MetricsLevel, Options, Sources},
    version::EtcdVersion,
};

pub mod cli;
pub mod ids;
pub mod version;

mod access;
mod backup;
mod cluster;
mod discovery;
mod dns;
pub mod file_kind;
mod generation;
mod port;
mod reporting;
mod resources;
mod retention;
mod timing;
mod urls;

pub use access::AccessConfig;
pub use backup::BackupConfig;
pub use cluster::{ClusterError, Initial, InitialCluster, InitialMember, JoinConfig};
pub use discovery::{Discovery, Registry, RegistryFlagsError, SrvService};
pub use dns::{ConsulConfig, DnsConfig};
pub use generation::{GenerationConfig, GenerationSource};
pub use port::{Listen, PortConfig, PortTlsError};
pub use reporting::{LogFormat, LogLevel, SlowRequestLimits, TraceConfig};
pub use retention::{Retention, RetentionError};
pub use timing::{CorruptionCheckConfig, KeepAlive, ProgressInterval};

pub use urls::default_address;

use port::Ports;
use urls::Urls;

/// Default quota for the size of the data, in bytes.
pub const DEFAULT_QUOTA_BYTES: u64 = 2 * 1024 * 1024 * 1024;

/// Maximum election timeout. After the loss of a leader, the cluster is unavailable for this time.
const ELECTION_TIMEOUT_MAX_MS: u64 = 50_000;

/// Minimum ratio of the election timeout to the heartbeat interval.
const HEARTBEATS_PER_ELECTION_TIMEOUT: u64 = 5;

/// A validated configuration. Member IDs have been derived, listen URLs contain valid addresses,
/// and intervals are consistent.
#[derive(Clone, Debug)]
pub struct Config {
    /// Name of this member.
    pub name: String,
    /// Directory for this member's data. Created if it does not exist.
    pub data_dir: PathBuf,
    /// Whether the data of etcd in that directory is taken over.
    pub takes_over_etcd: bool,
    /// Whether that happens although etcd has keys of the v2 API.
    pub drops_v2_keys: bool,
    /// Whether an empty cluster is founded there although a subdirectory has the data of a member.
    pub allows_nested_data: bool,
    /// Where etcd has its log, unless this is empty.
    pub wal_dir: Option<PathBuf>,
    /// Listeners and TLS settings for clients.
    pub clients: PortConfig,
    /// Listeners and TLS settings for other members.
    pub peers: PortConfig,
    /// The address from which other members are called, unless the system chooses it.
    pub peer_local_addr: Option<IpAddr>,
    /// The address that other members try before the hosts in the peer URLs.
    pub peer_address: Option<IpAddr>,
    /// Additional listeners for metrics and health checks, with the TLS settings of `clients`.
    pub metrics: Vec<Listen>,
    /// URLs that are announced to clients.
    pub advertise_client_urls: Vec<Url>,
    /// Settings for the first start, including the initial members.
    pub initial: Initial,
    /// The cluster to which this member is added at its first start.
    pub join: Option<JoinConfig>,
    /// Whether a member without data chooses between founding, joining and replacing.
    pub auto_joins: bool,
    /// Whether a new member may add itself without root's password, because only members can reach the peer port.
    pub trusts_applicants: bool,
    /// The generation that this member serves.
    pub generation: Option<GenerationConfig>,
    /// Whether it answers all calls while it is a learner.
    pub serves_as_learner: bool,
    /// The healthy voter with the highest priority leads.
    pub leader_priority: u32,
    /// Interval between heartbeats of the leader.
    pub heartbeat_interval: Duration,
    /// Time without contact to a leader after which a member starts an election.
    pub election_timeout: Duration,
    /// Number of applied entries after which a checkpoint is written, even if the log is still
    /// small.
    pub snapshot_count: Option<u64>,
    /// Number of log entries that are kept for slow members after a checkpoint.
    pub catchup_entries: u64,
    /// Size of the data in bytes at which writes are refused and an alarm is raised. `None` means
    /// no limit.
    pub quota_bytes: Option<u64>,
    /// Which revisions are kept. `None` disables automatic compaction.
    pub retention: Option<Retention>,
    /// Maximum size of a client request, in bytes.
    pub max_request_bytes: usize,
    /// Maximum number of operations in a transaction.
    pub max_txn_ops: usize,
    /// Maximum number of keys that the compares of a transaction may examine.
    pub max_txn_keys: u64,
    /// Memory that the state and responses to clients may use together, in bytes.
    pub memory_limit_bytes: u64,
    /// Number of threads that serve clients.
    pub workers: NonZeroUsize,
    /// Maximum number of open streams per client connection. `None` means no limit.
    pub concurrent_streams_max: Option<u32>,
    /// Settings for HTTP/2 pings in both directions.
    pub keep_alive: KeepAlive,
    /// Interval for progress notifications to idle watchers that requested them.
    pub progress: ProgressInterval,
    /// Authentication settings.
    pub auth: AuthConfig,
    /// The file with the password that root gets at each start.
    pub root_password_file: Option<PathBuf>,
    /// Which web pages and host names may use the HTTP pages.
    pub access: AccessConfig,
    /// Which metrics are measured.
    pub metrics_level: MetricsLevel,
    /// Whether their labels have prefixes, users and hosts.
    pub has_names_in_metrics: bool,
    /// Whether to remove all other members, because their majority is lost.
    pub force_new_cluster: bool,
    /// Which changes of the members are refused.
    pub member_rules: Rules,
    /// Whether all changes of the members are refused, as in a local cluster.
    pub has_fixed_members: bool,
    /// Which requests are logged.
    pub slow_requests: SlowRequestLimits,
    /// Whether the memory of the process must not be swapped out.
    pub locks_memory: bool,
    /// When the keys of the members are compared.
    pub corruption_check: CorruptionCheckConfig,
    /// Where traces are sent. `None` disables them.
    pub traces: Option<TraceConfig>,
    /// Scheduled backups. `None` disables them.
    pub backup: Option<BackupConfig>,
    /// The name server. `None` disables it.
    pub dns: Option<DnsConfig>,
    /// Consul's API, if it is served.
    pub consul: Option<ConsulConfig>,
    /// Whether the JSON gateway is served.
    pub has_gateway: bool,
    /// Whether the console is wanted. It is served only together with the gateway.
    pub wants_console: bool,
    /// The version of etcd that clients see.
    pub reported_version: EtcdVersion,
    /// The feature gates, for the metrics. Their effects are in the other fields.
    pub feature_gates: FeatureGates,
    /// Warnings to be logged, about flags that have no effect or an unexpected one.
    pub warnings: Vec<String>,
}

/// Reason why the flags are invalid. The messages are those of etcd where it has one, followed by a
/// remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The name cannot be used in `--initial-cluster`.
    #[error("--name {0:?} must not be empty or contain ',' or '='; choose another")]
    Name(String),
    /// A listen URL contains a host name.
    #[error("{error}; give --{flag} an IP address or localhost")]
    Listen {
        /// Name of the flag.
        flag: &'static str,
        /// The error in its URL.
        error: UrlError,
    },
    /// An advertised URL has no host.
    #[error("--{flag} {:?} must be \"host:port\" ({error}); add the host", .url.as_str())]
    Advertise {
        /// Name of the flag.
        flag: &'static str,
        /// The invalid URL.
        url: Url,
        /// The error in the URL.
        error: UrlError,
    },
    /// Several flags are set that each determine the members.
    #[error(
        "multiple discovery or bootstrap flags are set. Choose one of \"initial-cluster\", \
         \"discovery\", \"discovery-endpoints\" or \"discovery-srv\""
    )]
    SeveralBootstraps,
    /// Invalid flags of v3 discovery.
    #[error(transparent)]
    Registry(#[from] RegistryFlagsError),
    /// Invalid TLS settings.
    #[error(transparent)]
    Tls(#[from] PortTlsError),
    /// Two listeners use the same address.
    #[error("--{one} and --{other} both listen on {addr}; use a different address for each URL")]
    ListenTwice {
        /// The first flag with this address.
        one: &'static str,
        /// The second flag with this address.
        other: &'static str,
        /// The common address.
        addr: ListenAddr,
    },
    /// Clients would be directed to the default URL, where this member does not listen.
    #[error(
        "--advertise-client-urls is required when --listen-client-urls is set explicitly; add the \
         URLs by which clients reach this member"
    )]
    AdvertiseMissing,
    /// An interval is zero.
    #[error("--{0} must be >0 (set to 0ms); omit it to use the default")]
    Zero(&'static str),
    /// Followers could start an election although the leader is running.
    #[error(
        "--election-timeout[{election_ms}ms] should be at least as 5 times as \
         --heartbeat-interval[{heartbeat_ms}ms]; increase the first or decrease the second"
    )]
    ElectionTooShort {
        /// The election timeout, in milliseconds.
        election_ms: u64,
        /// The heartbeat interval, in milliseconds.
        heartbeat_ms: u64,
    },
    /// The cluster would be unavailable for too long after the loss of a leader.
    #[error(
        "--election-timeout[{0}ms] is too long, and should be set less than \
         {ELECTION_TIMEOUT_MAX_MS}ms; lower it"
    )]
    ElectionTooLong(u64),
    /// Two descriptions of the cluster.
    #[error(
        "--join is set together with --initial-cluster or --discovery flags; it needs none of them"
    )]
    JoinAndInitialCluster,
    /// `quorate member replace` knows no member to call.
    #[error(
        "the new member needs a running member to call, but --initial-cluster names no other one; add --join with the \
         peer URL of a running member"
    )]
    ReplaceWithoutPeers,
    /// The members to ask are not known.
    #[error(
        "--auto-join needs --initial-cluster with all members, in place of --join and --discovery flags"
    )]
    AutoJoinWithoutList,
    /// The other members could not join a restored one.
    #[error("--generation needs --auto-join")]
    GenerationWithoutAutoJoin,
    /// The member would get a vote.
    #[error("--serve-as-learner cannot be used with --auto-join, which adds a voter; use --join")]
    LearnerAsVoter,
    /// No other member can dial this address.
    #[error(
        "--advertise-peer-address {0} is not the address of a host; give the one at which other members reach this one"
    )]
    PeerAddress(IpAddr),
    /// Invalid authentication settings.
    #[error(transparent)]
    Auth(#[from] AuthConfigError),
    /// An invalid retention for automatic compaction.
    #[error(transparent)]
    Retention(#[from] RetentionError),
    /// An invalid address of the collector of traces.
    #[error("invalid value {0:?} for --distributed-tracing-address; write it as HOST:PORT")]
    TraceAddress(String),
    /// An invalid flag of the name server.
    #[error("invalid value for --{flag}: {reason}")]
    Dns {
        /// Name of the flag.
        flag: &'static str,
        /// The error and its remedy.
        reason: String,
    },
    /// An origin is not a URL.
    #[error("invalid value for --cors: {0}; write each origin as http://HOST:PORT, or * for all")]
    Cors(UrlError),
}

/// A member either joins a cluster, or gets its members from other flags.
fn check_join(options: &Options, initial: &Initial) -> Result<(), ConfigError> {
    // A replacement keeps the flags of the failed member.
    let only_joins = options.join.is_some() && options.replace.is_none();
    if only_joins && (initial.list.is_some() || initial.discovery.is_some()) {
        return Err(ConfigError::JoinAndInitialCluster);
    }
    if options.auto_join && initial.list.is_none() {
        return Err(ConfigError::AutoJoinWithoutList);
    }
    if options.generation.is_some() && !options.auto_join {
        return Err(ConfigError::GenerationWithoutAutoJoin);
    }
    if options.serve_as_learner && options.auto_join {
        return Err(ConfigError::LearnerAsVoter);
    }
    Ok(())
}

fn join(options: &Options, initial: &Initial) -> Result<Option<JoinConfig>, ConfigError> {
    let urls = match (&options.join, &options.replace) {
        (Some(urls), _) => urls.0.clone(),
        (None, Some(_)) => initial
            .other_urls()
            .ok_or(ConfigError::ReplaceWithoutPeers)?,
        (None, None) => return Ok(None),
    };
    Ok(Some(JoinConfig {
        urls,
        replaced: options.replace.clone(),
        is_learner: options.serve_as_learner,
        learners_max: options.max_learners,
    }))
}

/// Whether this value of `--v2-deprecation` gives up the keys of the v2 API.
fn drops_v2_keys(stage: Option<&str>) -> bool {
    matches!(
        stage,
        Some("write-only-drop-data" | "write-only-skip-check")
    )
}

impl Config {
    /// Validates the flags and derives the settings that depend on several of them.
    pub fn new(options: Options) -> Result<Self, ConfigError> {
        check_name(&options.name)?;
        let (heartbeat_interval, election_timeout) = check_intervals(&options)?;
        let urls = Urls::new(&options)?;
        let (data_dir, mode) = (options.data_dir(), options.auto_compaction_mode);
        let initial = initial(&options, &urls)?;
        check_join(&options, &initial)?;
        let join = join(&options, &initial)?;
        let (has_gateway, token_ttl) = (options.enable_grpc_gateway, options.auth_token_ttl);
        let ports = Ports::new(&options.tls, &data_dir, &urls, &initial, has_gateway)?;
        let access = AccessConfig::new(&options.cors, &options.host_whitelist, urls.advertised());
        Ok(Self {
            traces: traces(&options)?,
            keep_alive: KeepAlive::new(&options),
            slow_requests: slow_requests(&options),
            corruption_check: CorruptionCheckConfig::new(&options),
            feature_gates: options.feature_gates(),
            reported_version: options.report_version,
            data_dir,
            takes_over_etcd: options.take_over_etcd,
            drops_v2_keys: drops_v2_keys(options.v2_deprecation.as_deref()),
            allows_nested_data: options.allow_nested_data,
            wal_dir: options.wal_dir.map(PathBuf::from),
            name: options.name,
            clients: ports.clients,
            trusts_applicants: !ports.peers.is_open(),
            peers: ports.peers,
            peer_local_addr: urls.peer_local_addr,
            peer_address: peer_address(options.advertise_peer_address)?,
            metrics: ports.metrics,
            advertise_client_urls: urls.advertise_client,
            initial,
            join,
            auto_joins: options.auto_join,
            generation: options.generation,
            serves_as_learner: options.serve_as_learner,
            leader_priority: options.leader_priority,
            heartbeat_interval,
            election_timeout,
            snapshot_count: options.snapshot_count.filter(|entries| *entries > 0),
            catchup_entries: options.snapshot_catchup_entries,
            quota_bytes: quota_bytes(options.quota_backend_bytes),
            retention: retention::retention(mode, &options.auto_compaction_retention)?,
            max_request_bytes: options.max_request_bytes,
            max_txn_ops: options.max_txn_ops,
            max_txn_keys: options.max_txn_keys,
            memory_limit_bytes: resources::memory_limit_bytes(options.memory_limit),
            workers: resources::workers(options.worker_threads, options.memory_limit),
            concurrent_streams_max: streams_max(options.max_concurrent_streams),
            progress: ProgressInterval::new(options.watch_progress_notify_interval.0),
            auth: AuthConfig::new(&options.auth_token, token_ttl, options.bcrypt_cost)?,
            root_password_file: path(options.root_password_file),
            access: access.map_err(ConfigError::Cors)?,
            metrics_level: options.metrics,
            has_names_in_metrics: options.metrics_names,
            force_new_cluster: options.force_new_cluster,
            member_rules: Rules {
                is_strict: options.strict_reconfig_check,
                learners_max: options.max_learners,
            },
            has_fixed_members: false,
            locks_memory: options.memory_mlock,
            backup: BackupConfig::new(options.backup)?,
            warnings: [ports.warnings, options.consul.warnings()].concat(),
            consul: ConsulConfig::new(options.consul, &options.dns, ports.consul),
            dns: DnsConfig::new(options.dns)?,
            has_gateway,
            wants_console: options.enable_console,
        })
    }

    /// Creates a configuration from flags, ignoring the environment. For tests and simulations. The
    /// error is the message that the server would print.
    pub fn from_flags<'a>(flags: impl IntoIterator<Item = &'a str>) -> Result<Self, String> {
        let arguments = iter::once("quorate").chain(flags);
        match cli::parse(arguments, &Sources::NONE).map_err(|error| error.to_string())? {
            Invocation::Run { options, .. } => {
                Self::new(*options).map_err(|error| error.to_string())
            }
            Invocation::Help => Err("these flags only print information: the help".to_owned()),
            Invocation::Print(text) => Err(format!("these flags only print information:\n{text}")),
        }
    }
}

fn path(flag: Option<String>) -> Option<PathBuf> {
    flag.filter(|it| !it.is_empty()).map(PathBuf::from)
}

fn peer_address(flag: Option<IpAddr>) -> Result<Option<IpAddr>, ConfigError> {
    match flag {
        Some(ip) if ip.is_unspecified() || ip.is_multicast() => Err(ConfigError::PeerAddress(ip)),
        address => Ok(address),
    }
}

fn slow_requests(options: &Options) -> SlowRequestLimits {
    SlowRequestLimits {
        apply: options.warning_apply_duration.0,
        total: options.warning_unary_request_duration.0,
    }
}

fn streams_max(flag: u32) -> Option<u32> {
    Some(flag).filter(|count| !matches!(*count, 0 | u32::MAX))
}

fn quota_bytes(flag: i64) -> Option<u64> {
    match flag {
        0 => Some(DEFAULT_QUOTA_BYTES),
        bytes => u64::try_from(bytes).ok(),
    }
}

fn initial(options: &Options, urls: &Urls) -> Result<Initial, ConfigError> {
    let list = options.initial_cluster.clone();
    let list = list.filter(|text| !text.is_empty());
    let discovery = Discovery::new(&options.discovery, list.is_some())?;
    let token = match &discovery {
        Some(Discovery::Registry(registry)) => &registry.token,
        _ => &options.initial_cluster_token,
    };
    Ok(Initial {
        name: options.name.clone(),
        advertised: urls.advertise_peer.clone(),
        list,
        token: token.clone(),
        state: options.initial_cluster_state,
        discovery,
    })
}

fn traces(options: &Options) -> Result<Option<TraceConfig>, ConfigError> {
    if !options.enable_distributed_tracing {
        return Ok(None);
    }
    let address = &options.distributed_tracing_address;
    let authority: Option<Authority> = address.parse().ok();
    let authority = authority.filter(|authority| authority.port().is_some());
    Ok(Some(TraceConfig {
        address: authority.ok_or_else(|| ConfigError::TraceAddress(address.clone()))?,
        service_name: options.distributed_tracing_service_name.clone(),
        instance_id: options.distributed_tracing_instance_id.clone(),
        sampled_per_million: options.distributed_tracing_sampling_rate,
    }))
}

fn check_name(name: &str) -> Result<(), ConfigError> {
    if name.is_empty() || name.contains([',', '=']) {
        return Err(ConfigError::Name(name.to_owned()));
    }
    Ok(())
}

fn check_intervals(options: &Options) -> Result<(Duration, Duration), ConfigError> {
    let (heartbeat_ms, election_ms) = (options.heartbeat_interval, options.election_timeout);
    if heartbeat_ms == 0 {
        return Err(ConfigError::Zero("heartbeat-interval"));
    }
    if election_ms == 0 {
        return Err(ConfigError::Zero("election-timeout"));
    }
    if election_ms < heartbeat_ms.saturating_mul(HEARTBEATS_PER_ELECTION_TIMEOUT) {
        return Err(ConfigError::ElectionTooShort {
            election_ms,
            heartbeat_ms,
        });
    }
    if election_ms > ELECTION_TIMEOUT_MAX_MS {
        return Err(ConfigError::ElectionTooLong(election_ms));
    }
    Ok((
        Duration::from_millis(heartbeat_ms),
        Duration::from_millis(election_ms),
    ))
}

#[cfg(test)]
mod tests;
