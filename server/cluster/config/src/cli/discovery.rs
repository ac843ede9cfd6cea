//! Flags by which the members of a new cluster find each other.

use clap::{ArgAction, Args, builder::BoolishValueParser};

use super::{CLUSTERING, GoDuration};

/// Values of the discovery flags.
#[derive(Clone, Debug, Args)]
pub struct DiscoveryFlags {
    /// Find the members by the SRV records of this domain, instead of --initial-cluster
    #[arg(long, value_name = "DOMAIN", help_heading = CLUSTERING, default_value = "",
          hide_default_value = true)]
    pub discovery_srv: String,
    /// Suffix for the service in the SRV records: _etcd-server-NAME._tcp.DOMAIN
    #[arg(long, value_name = "NAME", help_heading = CLUSTERING, default_value = "",
          hide_default_value = true)]
    pub discovery_srv_name: String,
    /// Find the members by this token in another cluster: v3 discovery of etcd 3.6
    #[arg(long, value_name = "TOKEN", help_heading = CLUSTERING, default_value = "",
          hide_default_value = true)]
    pub discovery_token: String,
    /// Client URLs of the cluster for --discovery-token
    #[arg(long, value_name = "ENDPOINTS", help_heading = CLUSTERING, default_value = "",
          hide_default_value = true)]
    pub discovery_endpoints: String,
    /// Time limit for connecting to --discovery-endpoints
    #[arg(long, value_name = "TIME", help_heading = CLUSTERING, default_value = "2s")]
    pub discovery_dial_timeout: GoDuration,
    /// Time limit for requests to --discovery-endpoints; they are repeated
    #[arg(long, value_name = "TIME", help_heading = CLUSTERING, default_value = "5s")]
    pub discovery_request_timeout: GoDuration,
    /// Idle time before --discovery-endpoints are pinged; a time below 10s counts as 10s
    #[arg(long, value_name = "TIME", help_heading = CLUSTERING, default_value = "2s")]
    pub discovery_keepalive_time: GoDuration,
    /// Time to wait for the response to a ping
    #[arg(long, value_name = "TIME", help_heading = CLUSTERING, default_value = "6s")]
    pub discovery_keepalive_timeout: GoDuration,
    /// Connect to --discovery-endpoints that have no scheme without TLS, unless another flag requires it
    #[arg(long, value_name = "BOOL", help_heading = CLUSTERING, default_value_t = true,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub discovery_insecure_transport: bool,
    /// Accept any certificate of --discovery-endpoints; only for tests
    #[arg(long, value_name = "BOOL", help_heading = CLUSTERING, default_value_t = false,
          action = ArgAction::Set, num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub discovery_insecure_skip_tls_verify: bool,
    /// Client certificate for --discovery-endpoints
    #[arg(long, value_name = "FILE", help_heading = CLUSTERING)]
    pub discovery_cert: Option<String>,
    /// Private key of --discovery-cert
    #[arg(long, value_name = "FILE", help_heading = CLUSTERING)]
    pub discovery_key: Option<String>,
    /// CAs that sign the certificates of --discovery-endpoints [default: those of the system]
    #[arg(long, value_name = "FILE", help_heading = CLUSTERING)]
    pub discovery_cacert: Option<String>,
    /// User for --discovery-endpoints, as NAME or NAME:PASSWORD
    #[arg(long, value_name = "USER", help_heading = CLUSTERING, default_value = "",
          hide_default_value = true)]
    pub discovery_user: String,
    /// Password of --discovery-user
    #[arg(long, value_name = "PASSWORD", help_heading = CLUSTERING, default_value = "",
          hide_default_value = true)]
    pub discovery_password: String,
}
