//! Lookups that the resolver functions of the system do not support: SRV records, which tell where a service runs,
//! and all names of an address. [`Port`] listens for queries, for `--listen-dns`.

#[cfg(not(madsim))]
mod datagrams;
mod port;
#[cfg(not(madsim))]
mod sources;
mod stream;
#[cfg(all(test, not(madsim)))]
mod tests;

use std::{
    fs, io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    time::Duration,
};

use hickory_proto::{
    op::Query,
    rr::{Name, RData, Record, RecordType},
};

pub use self::{
    port::{Port, Responder},
    stream::exchange_by_tcp,
};

/// Configuration of the system's resolver.
const RESOLV_CONF: &str = "/etc/resolv.conf";

const DNS_PORT: u16 = 53;

/// The reason of a [`LookupError`] if no answer has arrived.
const TIMEOUT: &str = "i/o timeout";

/// A record with the host and the port of a service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SrvRecord {
    /// Hosts with the lowest number are used first.
    pub priority: u16,
    /// Share of the connections among hosts with the same priority.
    pub weight: u16,
    /// Name of the host, without a dot at the end.
    pub host: String,
    /// Port of the service.
    pub port: u16,
}

/// Why a lookup has failed, in the words of Go.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("lookup {name} on {server}: {reason}")]
pub struct LookupError {
    name: String,
    server: SocketAddr,
    reason: String,
}

impl LookupError {
    /// Whether the name server has not answered in time, so the records may exist.
    pub fn is_timeout(&self) -> bool {
        self.reason == TIMEOUT
    }
}

/// Asks name servers.
#[derive(Clone, Debug)]
pub struct Resolver {
    servers: Vec<SocketAddr>,
    /// Suffixes for names that are not found, or have few dots.
    search: Vec<String>,
    /// Number of dots from which on a name is first tried without a suffix.
    dots_min: usize,
    /// Time limit for an answer.
    timeout: Duration,
    /// How often each server is asked.
    attempts: u32,
}

impl Resolver {
    /// Uses the name servers of the system.
    pub fn of_system() -> Self {
        // Go also ignores a missing file and invalid lines.
        let text = fs::read(RESOLV_CONF).unwrap_or_default();
        let (config, _) = resolv_conf::Config::parse_with_errors(&text);
        let addrs = config.nameservers.iter().cloned().map(IpAddr::from);
        let mut servers: Vec<_> = addrs.map(|ip| SocketAddr::new(ip, DNS_PORT)).collect();
        if servers.is_empty() {
            servers.push((Ipv4Addr::LOCALHOST, DNS_PORT).into());
        }
        Self {
            servers,
            search: config.get_last_search_or_domain().cloned().collect(),
            dots_min: config.ndots as usize,
            timeout: Duration::from_secs(config.timeout.max(1).into()),
            attempts: config.attempts.max(1),
        }
    }

    /// Returns the records of this name, sorted by priority.
    ///
    /// # Errors
    /// See [`LookupError`].
    pub async fn srv(&self, name: &str) -> Result<Vec<SrvRecord>, LookupError> {
        let mut failure: Option<LookupError> = None;
        for candidate in self.candidates(name) {
            let error = match self.ask(name, &candidate, RecordType::SRV).await {
                Ok(records) => {
                    let mut records: Vec<SrvRecord> = records.iter().filter_map(record).collect();
                    records.sort();
                    return Ok(records);
                }
                Err(error) => error,
            };
            // A name without an answer may exist, although the later candidates do not.
            failure = failure.filter(LookupError::is_timeout).or(Some(error));
        }
        Err(failure.expect("at least the name itself was tried"))
    }

    /// Returns all names of an address, without a dot at the end. As in Go, these are the names in `/etc/hosts`, or, if
    /// that file has none, those in the PTR records.
    ///
    /// # Errors
    /// See [`LookupError`].
    pub async fn names(&self, address: IpAddr) -> Result<Vec<String>, LookupError> {
        let name = Name::from(address);
        let mut records = sources::hosts_file(&Query::query(name.clone(), RecordType::PTR));
        if records.is_empty() {
            let name = name.to_ascii();
            records = self.ask(&name, &name, RecordType::PTR).await?;
        }
        let names = records.iter().filter_map(|record| match &record.data {
            RData::PTR(name) => Some(name.to_ascii().trim_end_matches('.').to_owned()),
            _ => None,
        });
        Ok(names.collect())
    }

    /// Returns the absolute names that a name can mean, in the order in which they are tried.
    fn candidates(&self, name: &str) -> Vec<String> {
        if let Some(absolute) = name.strip_suffix('.') {
            return vec![absolute.to_owned()];
        }
        let suffixes = self.search.iter().map(|suffix| suffix.trim_matches('.'));
        let suffixes = suffixes.filter(|suffix| !suffix.is_empty());
        let mut names: Vec<_> = suffixes.map(|suffix| format!("{name}.{suffix}")).collect();
        let has_dots = name.matches('.').count() >= self.dots_min;
        names.insert(if has_dots { 0 } else { names.len() }, name.to_owned());
        names
    }

    /// Asks one server after the other until one knows whether the `absolute` name has records of this kind. Otherwise
    /// returns the last error, which shows the name as it was `given`.
    async fn ask(
        &self,
        given: &str,
        absolute: &str,
        kind: RecordType,
    ) -> Result<Vec<Record>, LookupError> {
        let error = |server: &SocketAddr, reason: &str| LookupError {
            name: given.to_owned(),
            server: *server,
            reason: reason.to_owned(),
        };
        let mut name =
            Name::from_ascii(absolute).map_err(|it| error(&self.servers[0], &it.to_string()))?;
        name.set_fqdn(true);
        let mut failure = None;
        for server in (0..self.attempts).flat_map(|_| &self.servers) {
            let query = Query::query(name.clone(), kind);
            match sources::name_server(*server, query, self.timeout).await {
                Ok(records) if records.iter().any(|it| it.record_type() == kind) => {
                    return Ok(records);
                }
                Ok(_) => return Err(error(server, "no such host")),
                Err(failed) if failed.kind() == io::ErrorKind::TimedOut => {
                    failure = Some(error(server, TIMEOUT));
                }
                Err(failed) => failure = Some(error(server, &failed.to_string())),
            }
        }
        Err(failure.expect("there is a server, and at least one attempt"))
    }
}

/// Returns a record, except those of other types, and those without a valid host.
fn record(record: &Record) -> Option<SrvRecord> {
    let RData::SRV(srv) = &record.data else {
        return None;
    };
    let host = srv.target.to_ascii().trim_end_matches('.').to_owned();
    let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    (!host.is_empty() && host.chars().all(is_valid)).then_some(SrvRecord {
        priority: srv.priority,
        weight: srv.weight,
        host,
        port: srv.port,
    })
}

/// The simulator has no name servers and no hosts file.
#[cfg(madsim)]
mod sources {
    use super::{Duration, Query, Record, SocketAddr, io};

    pub(super) async fn name_server(
        _server: SocketAddr,
        _query: Query,
        _timeout: Duration,
    ) -> io::Result<Vec<Record>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) fn hosts_file(_query: &Query) -> Vec<Record> {
        Vec::new()
    }
}
