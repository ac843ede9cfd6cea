//! Arguments of `quorate gateway`.

use clap::{ArgAction, Args, ValueEnum, builder::BoolishValueParser};
use quorate_config::cli::GoDuration;

/// Arguments of `quorate gateway`, with the names and defaults of `etcd gateway`.
#[derive(Clone, Debug, Args)]
pub struct GatewayCommand {
    /// What to do
    pub action: GatewayAction,
    /// Address to listen on
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:23790")]
    pub listen_addr: String,
    /// Client addresses of the members, separated by commas
    #[arg(
        long,
        value_name = "ADDRESSES",
        value_delimiter = ',',
        default_value = "127.0.0.1:2379"
    )]
    pub endpoints: Vec<String>,
    /// Time after which a failed endpoint is tried again
    #[arg(long, value_name = "TIME", default_value = "1m")]
    pub retry_delay: GoDuration,
    /// Find the members by the SRV records of this domain
    #[arg(
        long,
        value_name = "DOMAIN",
        default_value = "",
        hide_default_value = true
    )]
    pub discovery_srv: String,
    /// Suffix for the service in the SRV records: _etcd-client-NAME._tcp.DOMAIN
    #[arg(
        long,
        value_name = "NAME",
        default_value = "",
        hide_default_value = true
    )]
    pub discovery_srv_name: String,
    /// Use members in SRV records even if they have no valid certificate for the domain
    #[arg(long, value_name = "BOOL", default_value_t = false, action = ArgAction::Set,
          num_args = 0..=1, require_equals = true, default_missing_value = "true",
          value_parser = BoolishValueParser::new())]
    pub insecure_discovery: bool,
    /// CAs that sign the certificates of members in SRV records [default: those of the system]
    #[arg(long, value_name = "FILE")]
    pub trusted_ca_file: Option<String>,
}

/// The only action, which etcd requires as well.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum GatewayAction {
    /// Run the proxy
    Start,
}
