//! The flags with which subcommands connect to a cluster, and the arguments of `console` and `doctor`.

use std::path::PathBuf;

use clap::{ArgAction, Args, ValueEnum, builder::BoolishValueParser};
use quorate_config::cli::GoDuration;

/// The connection flags and variables of `etcdctl`.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Connection")]
pub struct ConnectionFlags {
    /// Client URLs or HOST:PORT of the members; console and doctor find further ones [default: 127.0.0.1:2379]
    #[arg(
        long,
        env = "ETCDCTL_ENDPOINTS",
        value_name = "URLS",
        value_delimiter = ','
    )]
    pub endpoints: Vec<String>,
    /// CAs that sign the certificates of the members [default: those of the system]
    #[arg(long, env = "ETCDCTL_CACERT", value_name = "FILE")]
    pub cacert: Option<PathBuf>,
    /// Client certificate
    #[arg(long, env = "ETCDCTL_CERT", value_name = "FILE")]
    pub cert: Option<PathBuf>,
    /// Private key of --cert
    #[arg(long, env = "ETCDCTL_KEY", value_name = "FILE")]
    pub key: Option<PathBuf>,
    /// NAME or NAME:PASSWORD; without a password, it is asked for
    #[arg(long, env = "ETCDCTL_USER", hide_env_values = true)]
    pub user: Option<String>,
    /// Password of --user, which is then only a name
    #[arg(long, env = "ETCDCTL_PASSWORD", hide_env_values = true)]
    pub password: Option<String>,
    /// A JSON web token, in place of --user
    #[arg(
        long,
        env = "ETCDCTL_AUTH_JWT_TOKEN",
        hide_env_values = true,
        value_name = "TOKEN",
        conflicts_with = "user"
    )]
    pub auth_jwt_token: Option<String>,
    /// Use no TLS for endpoints without a scheme, unless certificates are given
    #[arg(long, env = "ETCDCTL_INSECURE_TRANSPORT", value_name = "BOOL", default_value_t = true,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub insecure_transport: bool,
    /// Accept any certificate of a member
    #[arg(long, env = "ETCDCTL_INSECURE_SKIP_TLS_VERIFY", value_name = "BOOL", default_value_t = false,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub insecure_skip_tls_verify: bool,
    /// Domain whose SRV records have the endpoints
    #[arg(
        long,
        short,
        env = "ETCDCTL_DISCOVERY_SRV",
        value_name = "DOMAIN",
        conflicts_with = "endpoints"
    )]
    pub discovery_srv: Option<String>,
    /// Suffix for the service in the SRV records: _etcd-client-NAME._tcp.DOMAIN
    #[arg(long, env = "ETCDCTL_DISCOVERY_SRV_NAME", value_name = "NAME")]
    pub discovery_srv_name: Option<String>,
    /// Also use SRV records of ports without TLS
    #[arg(long, env = "ETCDCTL_INSECURE_DISCOVERY", value_name = "BOOL", default_value_t = true,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub insecure_discovery: bool,
    /// Time limit for connecting
    #[arg(
        long,
        env = "ETCDCTL_DIAL_TIMEOUT",
        value_name = "TIME",
        default_value = "2s"
    )]
    pub dial_timeout: GoDuration,
    /// Time limit for a call
    #[arg(
        long,
        env = "ETCDCTL_COMMAND_TIMEOUT",
        value_name = "TIME",
        default_value = "5s"
    )]
    pub command_timeout: GoDuration,
    /// Idle time after which a member is pinged; at least 10s are used
    #[arg(
        long,
        env = "ETCDCTL_KEEPALIVE_TIME",
        value_name = "TIME",
        default_value = "10s"
    )]
    pub keepalive_time: GoDuration,
    /// Time limit for the answer to a ping
    #[arg(
        long,
        env = "ETCDCTL_KEEPALIVE_TIMEOUT",
        value_name = "TIME",
        default_value = "6s"
    )]
    pub keepalive_timeout: GoDuration,
}

/// Arguments of `quorate console`.
#[derive(Clone, Debug, Args)]
#[command(
    after_help = "The printed address has a secret token. Whoever has it acts with these credentials."
)]
pub struct ConsoleCommand {
    /// Port on 127.0.0.1 [default: a free one]
    #[arg(long)]
    pub port: Option<u16>,
    /// The cluster
    #[command(flatten)]
    pub connection: ConnectionFlags,
}

/// Arguments of `quorate doctor`.
#[derive(Clone, Debug, Args)]
#[command(
    after_help = "Exits with 0 if there is no failure, with 1 if there is one or the cluster cannot be \
                        examined, and with 2 for wrong arguments."
)]
pub struct DoctorCommand {
    /// Format of the findings
    #[arg(
        long,
        short = 'w',
        alias = "write-out",
        value_name = "FORMAT",
        default_value = "text"
    )]
    pub output: Output,
    /// Exit with 1 for warnings, too
    #[arg(long)]
    pub strict: bool,
    /// Do not compare the keys of the members, for which each reads all of them
    #[arg(long)]
    pub skip_hashes: bool,
    /// Check whether the etcd on this machine could be taken over, and change nothing; all further arguments are its flags
    #[arg(long, value_name = "FLAG", num_args = 0.., allow_hyphen_values = true)]
    pub before_takeover: Option<Vec<std::ffi::OsString>>,
    /// The cluster
    #[command(flatten)]
    pub connection: ConnectionFlags,
}

/// A format of the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// For people
    Text,
    /// For scripts
    Json,
}
