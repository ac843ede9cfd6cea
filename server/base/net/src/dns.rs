//! Lookups of DNS SRV records, which tell where a service runs. The resolver functions of the system
//! only find addresses. [`Port`] listens for queries, for `--listen-dns`.

#[cfg(not(madsim))]
mod datagrams;
#[cfg(not(madsim))]
mod exchange;
mod port;
mod stream;
#[cfg(all(test, not(madsim)))]
mod tests;

use std::{
    fs, io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    time::Duration,
};

use hickory_proto::{
    op::{Message, MessageType, OpCode, Query, ResponseCode},
    rr::{Name, RData, Record, RecordType},
};
use quorate_runtime::clock::{self, Elapsed};

pub use self::{
    port::{Port, Responder},
    stream::exchange_by_tcp,
};

/// Configuration of the system's resolver.
const RESOLV_CONF: &str = "/etc/resolv.conf";

const DNS_PORT: u16 = 53;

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
        let mut failure = None;
        for candidate in self.candidates(name) {
            match self.ask(&candidate).await {
                Ok(mut records) => {
                    records.sort();
                    return Ok(records);
                }
                Err(failed) => failure = Some(failed),
            }
        }
        let (server, reason) = failure.expect("at least the name itself was tried");
        Err(LookupError {
            name: name.to_owned(),
            server,
            reason,
        })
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

    /// Asks one server after the other until one knows whether there are records. Otherwise returns
    /// the last error.
    async fn ask(&self, name: &str) -> Result<Vec<SrvRecord>, (SocketAddr, String)> {
        let mut failure = None;
        for _ in 0..self.attempts {
            for server in &self.servers {
                let asked = clock::timeout(self.timeout, query(*server, name)).await;
                let asked = asked.unwrap_or_else(|Elapsed| Err(io::ErrorKind::TimedOut.into()));
                match asked {
                    Ok(records) if records.is_empty() => {
                        return Err((*server, "no such host".to_owned()));
                    }
                    Ok(records) => return Ok(records),
                    Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                        failure = Some((*server, "i/o timeout".to_owned()));
                    }
                    Err(error) => failure = Some((*server, error.to_string())),
                }
            }
        }
        Err(failure.expect("there is a server, and at least one attempt"))
    }
}

/// Asks a server for the records of an absolute name. Returns none if the name does not exist.
async fn query(server: SocketAddr, name: &str) -> io::Result<Vec<SrvRecord>> {
    let id = getrandom::u32().map_err(io::Error::other)? as u16;
    let name = Name::from_ascii(name).map_err(io::Error::other)?;
    let mut query = Message::new(id, MessageType::Query, OpCode::Query);
    query.metadata.recursion_desired = true;
    query.add_query(Query::query(name, RecordType::SRV));
    let message = query.to_vec().map_err(io::Error::other)?;
    let message = exchange::exchange(server, &message).await?;
    let answer = Message::from_vec(&message).map_err(io::Error::other)?;
    match answer.response_code {
        ResponseCode::NoError => Ok(answer.answers.iter().filter_map(record).collect()),
        ResponseCode::NXDomain => Ok(Vec::new()),
        _ => Err(io::Error::other("server misbehaving")),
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

#[cfg(madsim)]
mod exchange {
    use super::{SocketAddr, io};

    /// There are no name servers in the simulator.
    pub(super) async fn exchange(_server: SocketAddr, _query: &[u8]) -> io::Result<Vec<u8>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
