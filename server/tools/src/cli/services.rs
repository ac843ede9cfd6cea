//! Arguments of `quorate register` and `quorate services`.

use std::{ffi::OsString, path::PathBuf, time::Duration};

use clap::{ArgAction, Args, builder::NonEmptyStringValueParser, value_parser};
use http::{HeaderName, HeaderValue};
use quorate_config::cli::{GoDuration, SERVICES_PREFIX};
use quorate_dns::{Address, DEFAULT_WEIGHT, Domain, Label, Prefix};

use super::{ConnectionFlags, Output};

/// Limits of the times of a service.
const TIME_MIN: Duration = Duration::from_millis(10);
const TIME_MAX: Duration = Duration::from_secs(24 * 3600);

const CHECKS: &str = "\
Checks:
  /PATH, http://URL, https://URL        GET returns a status from 200 to 399
  tcp, tcp://HOST:PORT                  a connection is accepted
  grpc, grpc[s]://HOST:PORT[/SERVICE]   gRPC's health service returns SERVING
  cmd:COMMAND                           the shell command exits with 0
The short forms use --address, without TLS.";

/// Arguments of `quorate register`.
#[derive(Clone, Debug, Args)]
#[command(
    after_help = CHECKS,
    override_usage = "quorate register <NAME> --address <HOST:PORT> [OPTIONS] [-- <COMMAND>...]\n       \
                      quorate register --file <FILE> [OPTIONS] [-- <COMMAND>...]"
)]
pub struct RegisterCommand {
    /// The service, unless there is a file
    #[command(flatten)]
    pub service: Option<ServiceFlags>,
    /// A file or a directory with services, in YAML or in Consul's JSON, in place of NAME and the flags above
    #[arg(long, value_name = "FILE", conflicts_with = "ServiceFlags")]
    pub file: Option<PathBuf>,
    /// This host, for Consul's files [default: the address of each service, or that of the default route]
    #[arg(long, value_name = "HOST", conflicts_with = "ServiceFlags", value_parser = host)]
    pub node_address: Option<String>,
    /// The --services-prefix of the members
    #[arg(long, default_value = SERVICES_PREFIX)]
    pub prefix: Prefix,
    /// Time between the deregistration and the signal that stops COMMAND [default: none]
    #[arg(long, value_name = "TIME", value_parser = time, requires = "command")]
    pub drain: Option<Duration>,
    /// A program to run; it is registered while it runs
    #[arg(last = true)]
    pub command: Vec<OsString>,
    /// The cluster
    #[command(flatten)]
    pub connection: ConnectionFlags,
}

/// One instance of a service, and its checks.
#[derive(Clone, Debug, Args)]
pub struct ServiceFlags {
    /// Name of the service
    pub name: Label,
    /// Where clients reach this instance
    #[arg(long, value_name = "HOST:PORT")]
    pub address: Address,
    /// Name of this instance [default: its address]
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub id: Option<String>,
    /// Tags, separated by commas up to the first =; can be repeated. DNS also lists the instance as TAG.NAME
    #[arg(long = "tag", value_name = "TAG", value_parser = tags)]
    tags: Vec<String>,
    /// One tag that may contain commas; can be repeated
    #[arg(long = "literal-tag", value_name = "TAG", value_parser = tag)]
    literal_tags: Vec<String>,
    /// Metadata for Consul's API; can be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = meta)]
    pub meta: Vec<(String, String)>,
    /// Its share of the requests, in SRV records
    #[arg(long, default_value_t = DEFAULT_WEIGHT)]
    pub weight: u16,
    /// A check, see below; can be repeated, and all must pass
    #[arg(long = "check", value_name = "CHECK")]
    pub checks: Vec<String>,
    /// CAs for checks with TLS [default: those of the system]
    #[arg(long, value_name = "FILE")]
    pub check_cacert: Option<PathBuf>,
    /// Client certificate for checks with TLS
    #[arg(long, value_name = "FILE", requires = "check_key")]
    pub check_cert: Option<PathBuf>,
    /// The key of --check-cert
    #[arg(long, value_name = "FILE", requires = "check_cert")]
    pub check_key: Option<PathBuf>,
    /// The name that checks with TLS ask for and verify, in place of their host
    #[arg(long, value_name = "NAME")]
    pub check_server_name: Option<Domain>,
    /// A header for HTTP and gRPC checks; can be repeated
    #[arg(long = "check-header", value_name = "NAME: VALUE", value_parser = header)]
    pub check_headers: Vec<(HeaderName, HeaderValue)>,
    /// Accept any certificate in checks with TLS
    #[arg(long, value_name = "BOOL", default_value_t = false, action = ArgAction::Set, num_args = 0..=1,
          require_equals = true, default_missing_value = "true")]
    pub check_skip_verify: bool,
    /// HTTP checks follow up to nine redirects, and judge the last response
    #[arg(long, value_name = "BOOL", default_value_t = false, action = ArgAction::Set, num_args = 0..=1,
          require_equals = true, default_missing_value = "true")]
    pub check_follow_redirects: bool,
    /// Time between the starts of two checks
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = time)]
    pub interval: Duration,
    /// Time after which a check has failed
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = time)]
    pub timeout: Duration,
    /// Number of failed checks in a row after which the instance is failing
    #[arg(long, value_name = "COUNT", default_value_t = 3, value_parser = value_parser!(u32).range(1..))]
    pub fall: u32,
    /// Number of passed checks in a row after which it is passing again
    #[arg(long, value_name = "COUNT", default_value_t = 2, value_parser = value_parser!(u32).range(1..))]
    pub rise: u32,
    /// Time after which the instance disappears if this process or its host dies
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = time)]
    pub ttl: Duration,
}

/// Arguments of `quorate services`.
#[derive(Clone, Debug, Args)]
pub struct ServicesCommand {
    /// List only the instances of this service
    pub name: Option<Label>,
    /// The --services-prefix of the members
    #[arg(long, default_value = SERVICES_PREFIX)]
    pub prefix: Prefix,
    /// Format of the list
    #[arg(
        long,
        short = 'w',
        alias = "write-out",
        value_name = "FORMAT",
        default_value = "text"
    )]
    pub output: Output,
    /// The cluster
    #[command(flatten)]
    pub connection: ConnectionFlags,
}

fn host(text: &str) -> Result<String, String> {
    Address::new(text, 1)
        .map(|it| it.host())
        .map_err(|_| "give an IP address or a host name, without a port".to_owned())
}

/// Parses a time of a service.
pub(crate) fn time(text: &str) -> Result<Duration, String> {
    let GoDuration(time) = text
        .parse::<GoDuration>()
        .map_err(|error| error.to_string())?;
    match (TIME_MIN..=TIME_MAX).contains(&time) {
        true => Ok(time),
        false => Err(format!("give a time from {TIME_MIN:?} to {TIME_MAX:?}")),
    }
}

impl ServiceFlags {
    /// The tags of `--tag` and `--literal-tag`.
    pub fn all_tags(&self) -> Vec<String> {
        let split = self.tags.iter().flat_map(|it| it.split(','));
        let all = split.chain(self.literal_tags.iter().map(String::as_str));
        all.map(Into::into).collect()
    }
}

fn tag(text: &str) -> Result<String, String> {
    match text.is_empty() || text.trim() != text || text.contains(char::is_control) {
        true => Err("a tag is one line of text, without a space at its ends".into()),
        false => Ok(text.to_owned()),
    }
}

fn tags(text: &str) -> Result<String, String> {
    if text.split_once('=').is_some_and(|it| it.1.contains(',')) {
        return Err(
            "the comma could end the tag or be part of it; give each tag by itself, or keep the comma with \
             --literal-tag (in a file: literal-tags)"
                .into(),
        );
    }
    text.split(',').try_for_each(|it| tag(it).map(drop))?;
    Ok(text.to_owned())
}

fn meta(text: &str) -> Result<(String, String), String> {
    let pair = text.split_once('=').filter(|(name, _)| !name.is_empty());
    let (name, value) = pair.ok_or("write NAME=VALUE, such as version=1.2")?;
    Ok((name.to_owned(), value.to_owned()))
}

fn header(text: &str) -> Result<(HeaderName, HeaderValue), String> {
    let pair = text.split_once(':');
    let pair = pair.and_then(|(name, value)| name.parse().ok().zip(value.trim().parse().ok()));
    pair.ok_or_else(|| "write one line with NAME: VALUE, such as 'Host: web.example.org'".into())
}
