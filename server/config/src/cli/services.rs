//! Arguments of `quorate register` and `quorate services`.

use std::{ffi::OsString, path::PathBuf, time::Duration};

use clap::{
    ArgAction, Args, Command, FromArgMatches as _, builder::NonEmptyStringValueParser, value_parser,
};
use quorate_dns::{Address, DEFAULT_WEIGHT, Label, Prefix};

use super::{
    ConnectionFlags, GoDuration, Output, config_file,
    dns::SERVICES_PREFIX,
    yaml::{self, Node},
};

/// Limits of the times of a service.
const TIME_MIN: Duration = Duration::from_millis(10);
const TIME_MAX: Duration = Duration::from_secs(24 * 3600);

/// The keys of a service in a file, besides `name`, with their flags.
const KEYS: [(&str, &str); 12] = [
    ("address", "address"),
    ("id", "id"),
    ("tags", "tag"),
    ("weight", "weight"),
    ("checks", "check"),
    ("check-cacert", "check-cacert"),
    ("check-skip-verify", "check-skip-verify"),
    ("interval", "interval"),
    ("timeout", "timeout"),
    ("fall", "fall"),
    ("rise", "rise"),
    ("ttl", "ttl"),
];

const CHECKS: &str = "\
Checks:
  /PATH, http://URL, https://URL        GET returns a status from 200 to 399
  tcp, tcp://HOST:PORT                  a connection is accepted
  grpc, grpc[s]://HOST:PORT[/SERVICE]   gRPC's health service returns SERVING
  cmd:COMMAND                           the shell command exits with 0
The short forms use --address.

Example:
  quorate register web --address 10.0.0.7:8080 --check /health -- ./server";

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
    /// YAML file with several services, in place of NAME and the flags above
    #[arg(long, value_name = "FILE", conflicts_with = "ServiceFlags")]
    pub file: Option<PathBuf>,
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
    /// Also list the instance as TAG.NAME; can be repeated
    #[arg(long = "tag", value_name = "TAG", value_delimiter = ',')]
    pub tags: Vec<Label>,
    /// Its share of the requests, in SRV records
    #[arg(long, default_value_t = DEFAULT_WEIGHT)]
    pub weight: u16,
    /// A check, see below; can be repeated, and all must pass
    #[arg(long = "check", value_name = "CHECK")]
    pub checks: Vec<String>,
    /// CAs for checks with TLS [default: those of the system]
    #[arg(long, value_name = "FILE")]
    pub check_cacert: Option<PathBuf>,
    /// Accept any certificate in checks with TLS
    #[arg(long, value_name = "BOOL", default_value_t = false, action = ArgAction::Set, num_args = 0..=1,
          require_equals = true, default_missing_value = "true")]
    pub check_skip_verify: bool,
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

fn time(text: &str) -> Result<Duration, String> {
    let GoDuration(time) = text
        .parse::<GoDuration>()
        .map_err(|error| error.to_string())?;
    match (TIME_MIN..=TIME_MAX).contains(&time) {
        true => Ok(time),
        false => Err(format!("give a time from {TIME_MIN:?} to {TIME_MAX:?}")),
    }
}

impl ServiceFlags {
    /// Parses the file of `--file`.
    ///
    /// # Errors
    /// The file has another form, an unknown key or an invalid value.
    pub fn of_file(file: &[u8]) -> Result<Vec<Self>, String> {
        if let Node::Map(keys) = yaml::parse_without_duplicates(file)?
            && let [(key, Node::List(services))] = &keys[..]
            && key == "services"
            && !services.is_empty()
        {
            let parse = |(number, node)| {
                Self::of_node(node).map_err(|error| format!("service {number}: {error}"))
            };
            return (1..).zip(services).map(parse).collect();
        }
        Err("it must have only the key `services`, with a list of at least one service".to_owned())
    }

    fn of_node(node: &Node) -> Result<Self, String> {
        let Node::Map(keys) = node else {
            return Err("it must consist of lines with KEY: VALUE".to_owned());
        };
        let (mut flags, mut name) = (Vec::new(), vec!["--".to_owned()]);
        for (key, value) in keys {
            let values = match value {
                Node::List(items) => items,
                Node::Null => return Err(format!("{key:?} has no value; give one, or remove it")),
                single => std::slice::from_ref(single),
            };
            // YAML would turn the ID 1.10 into 1.1.
            let text = |it: &Node| config_file::text(it).filter(|_| !matches!(it, Node::Float(_)));
            let values: Option<Vec<String>> = values.iter().map(text).collect();
            let values =
                values.ok_or_else(|| format!("{key:?} must have text; put quotes around it"))?;
            match KEYS.iter().find(|(known, _)| known == key) {
                Some((_, flag)) => flags.extend(values.iter().map(|it| format!("--{flag}={it}"))),
                None if key == "name" => name.extend(values),
                None => {
                    return Err(format!(
                        "unknown key {key:?}; use name, {}",
                        KEYS.map(|it| it.0).join(", ")
                    ));
                }
            }
        }
        let parser = Self::augment_args(Command::new("service").no_binary_name(true));
        let matches = parser.try_get_matches_from(flags.into_iter().chain(name));
        matches
            .and_then(|it| Self::from_arg_matches(&it))
            .map_err(|error| {
                // The other paragraphs are about the command line.
                let text = error.to_string();
                let first = text.trim_start_matches("error: ").split("\n\n").next();
                first.unwrap_or_default().replace("\n ", "")
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_the_flags_of_each_service() {
        let file = "services:\n- {name: a, address: 'h:1', tags: [x, 2], checks: 'cmd:a,b'}\n- {name: b, address: 'h:2', ttl: 1m}";
        let [a, b] = &ServiceFlags::of_file(file.as_bytes()).unwrap()[..] else {
            panic!("two services")
        };
        assert_eq!(
            (a.tags[1].as_str(), &a.checks[..]),
            ("2", &["cmd:a,b".to_owned()][..])
        );
        assert_eq!((b.name.as_str(), b.ttl.as_secs(), b.fall), ("b", 60, 3));
    }

    #[test]
    fn mistakes_in_a_file_are_named() {
        for (services, expected) in [
            ("", "at least one service"),
            ("a", "service 1: it must consist"),
            ("{name: a, address: 'h:1', id: 1.10}", "quotes"),
            ("{name: a, address: 'h:1', checks: }", "has no value"),
            (
                "{name: a, address: 'h:1', checks: tcp, checks: []}",
                "duplicate",
            ),
            ("{name: a}", "--address"),
            ("{name: a.b, address: 'h:1'}", "DNS name"),
            (
                "{name: a, address: 'h:1', check: tcp}",
                "unknown key \"check\"",
            ),
            ("{name: a, address: 'h:1', checks: [cmd: x]}", "quotes"),
            ("{name: a, address: 'h:1', interval: 5}", "such as 5s"),
        ] {
            let error =
                ServiceFlags::of_file(format!("services: [{services}]").as_bytes()).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
