//! URLs of a member, validated as in etcd: `http://host:port`, `https://host:port`, `unix://path`
//! and `unixs://path`.

use std::{
    fmt,
    net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs as _},
    path::{Path, PathBuf},
};

/// Precedes the zone of an IPv6 address in a URL (RFC 6874).
pub(crate) const ZONE_SEPARATOR: &str = "%25";

/// A peer or client URL. The original text is kept because member IDs are hashes of it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Url {
    text: String,
    is_tls: bool,
    place: Place,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Place {
    Tcp {
        /// IPv6 addresses have no brackets here, and their zone follows a `%`.
        host: String,
        port: u16,
    },
    Unix(PathBuf),
}

/// An address on which a member listens.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ListenAddr {
    /// An IP address and a port. For port 0, the operating system chooses one.
    Tcp(SocketAddr),
    /// The file of a Unix socket. An existing file is replaced.
    Unix(PathBuf),
}

/// Reason why a URL is invalid. The messages are those of etcd where it has one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// The scheme is missing or not supported.
    #[error("URL scheme must be http, https, unix, or unixs: {0}")]
    Scheme(String),
    /// The path of a Unix socket is missing or contains a forbidden character.
    #[error("URL of a Unix socket must be a scheme and a path without %, ? and #: {0}")]
    Unix(String),
    /// The port is missing, or an IPv6 address has no brackets.
    #[error(r#"URL address does not have the form "host:port": {0}"#)]
    HostPort(String),
    /// The port is not a number below 65536.
    #[error("URL has an invalid port: {0}")]
    Port(String),
    /// The URL has a path, even if it is only `/`.
    #[error("URL must not contain a path: {0}")]
    Path(String),
    /// The URL contains a user, a query, a fragment, or a character that is invalid in a host.
    #[error("URL must be a scheme, a host and a port, nothing else: {0}")]
    Extra(String),
    /// A listen URL contains a host name instead of an IP address.
    #[error("expected IP in URL for binding ({0})")]
    BindByName(String),
    /// An advertised URL has no host.
    #[error("unexpected empty host ({0})")]
    EmptyHost(String),
}

/// The host of a URL has no address at the moment.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot look up the host of {url}: {reason}")]
pub struct UnresolvedHost {
    url: Url,
    reason: String,
}

impl Url {
    /// Parses a URL. The host may be empty; [`Url::listen_addr`] and [`Url::require_host`] reject
    /// this with the corresponding messages of etcd.
    pub fn parse(text: &str) -> Result<Self, UrlError> {
        let text = text.trim();
        let (given_scheme, rest) =
            split_scheme(text).ok_or_else(|| UrlError::Scheme(text.to_owned()))?;
        let scheme = given_scheme.to_ascii_lowercase();
        let (is_tls, place) = match &*scheme {
            "http" => (false, parse_host(text, rest)?),
            "https" => (true, parse_host(text, rest)?),
            "unix" => (false, parse_path(text, rest)?),
            "unixs" => (true, parse_path(text, rest)?),
            _ => return Err(UrlError::Scheme(text.to_owned())),
        };
        Ok(Self {
            text: format!("{scheme}{}", &text[given_scheme.len()..]),
            is_tls,
            place,
        })
    }

    /// Parses an endpoint of a client, which may end with `/`. `HOST:PORT` gets this scheme.
    pub fn parse_endpoint(text: &str, scheme: &str) -> Result<Self, UrlError> {
        match text.contains("://") {
            true => Self::parse(text.trim_end_matches('/')),
            false => Self::parse(&format!("{scheme}://{text}")),
        }
    }

    /// The original text, with the scheme in lower case.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Whether connections use TLS.
    pub fn is_tls(&self) -> bool {
        self.is_tls
    }

    /// The file of a Unix socket, or `None` for other URLs.
    pub fn socket_file(&self) -> Option<&Path> {
        match &self.place {
            Place::Tcp { .. } => None,
            Place::Unix(path) => Some(path),
        }
    }

    /// The address or name of the host, without brackets and zone. `None` for a Unix socket.
    pub fn host(&self) -> Option<&str> {
        match &self.place {
            Place::Tcp { host, .. } => Some(without_zone(host)),
            Place::Unix(_) => None,
        }
    }

    /// The original `host:port`, or the path of a Unix socket.
    pub fn authority(&self) -> &str {
        split_scheme(&self.text).map_or("", |(_, authority)| authority)
    }

    /// The address to listen on. The host has to be an IP address or `localhost`.
    pub fn listen_addr(&self) -> Result<ListenAddr, UrlError> {
        match &self.place {
            Place::Tcp { host, port } => known_ip(host)
                .map(|ip| ListenAddr::Tcp(SocketAddr::new(ip, *port)))
                .ok_or_else(|| UrlError::BindByName(self.text.clone())),
            Place::Unix(path) => Ok(ListenAddr::Unix(path.clone())),
        }
    }

    /// Whether a connection to this URL stays on the machine that makes it. Host names are not resolved.
    pub fn is_local(&self) -> bool {
        let is_local = |ip: IpAddr| ip.is_loopback() || ip.is_unspecified();
        self.host()
            .is_none_or(|host| known_ip(host).is_some_and(is_local))
    }

    /// Returns an error if the URL has no host, because other members could not connect to it.
    pub fn require_host(&self) -> Result<(), UrlError> {
        match self.host() {
            Some("") => Err(UrlError::EmptyHost(self.text.clone())),
            _ => Ok(()),
        }
    }

    /// Whether both URLs refer to the same address. Host names are compared without resolving them.
    pub fn is_equivalent(&self, other: &Self) -> bool {
        let is_same_place = match (&self.place, &other.place) {
            (
                Place::Tcp { host, port },
                Place::Tcp {
                    host: other_host,
                    port: other_port,
                },
            ) => {
                let is_same_host = match (known_ip(host), known_ip(other_host)) {
                    (Some(one), Some(another)) => one == another,
                    (None, None) => host.eq_ignore_ascii_case(other_host),
                    _ => false,
                };
                is_same_host && port == other_port
            }
            (one, another) => one == another,
        };
        is_same_place && self.is_tls == other.is_tls
    }

    /// Whether the hosts of both URLs resolve to a common address. Blocks on the system's resolver.
    pub fn resolves_to_same_address(&self, other: &Self) -> bool {
        self.shares_address(other).unwrap_or(false)
    }

    /// Whether one of the `others` is equivalent to this URL, or leads to the same address. Blocks on the system's
    /// resolver only if none is equivalent.
    ///
    /// # Errors
    /// The answer depends on a host that has no address.
    pub fn is_among(&self, others: &[Self]) -> Result<bool, UnresolvedHost> {
        if others.iter().any(|other| other.is_equivalent(self)) {
            return Ok(true);
        }
        let mut answer = Ok(false);
        for other in others {
            match self.shares_address(other) {
                Ok(true) => return Ok(true),
                Ok(false) => {}
                unresolved @ Err(_) => answer = unresolved,
            }
        }
        answer
    }

    fn shares_address(&self, other: &Self) -> Result<bool, UnresolvedHost> {
        let port = |url: &Self| match url.place {
            Place::Tcp { port, .. } => Some(port),
            Place::Unix(_) => None,
        };
        if self.is_tls != other.is_tls || port(self) != port(other) {
            return Ok(false);
        }
        let (own, others) = (self.addresses()?, other.addresses()?);
        Ok(own.iter().any(|addr| others.contains(addr)))
    }

    /// Looks up the host. Blocks on the system's resolver. A Unix socket has no addresses.
    ///
    /// # Errors
    /// The name does not exist, or no name server has answered.
    pub fn addresses(&self) -> Result<Vec<SocketAddr>, UnresolvedHost> {
        let Place::Tcp { host, port } = &self.place else {
            return Ok(Vec::new());
        };
        let found = (host.as_str(), *port).to_socket_addrs();
        found
            .map(Iterator::collect)
            .map_err(|error| UnresolvedHost {
                url: self.clone(),
                reason: error.to_string(),
            })
    }
}

impl ListenAddr {
    /// The IP address and port. `None` for a Unix socket.
    pub fn tcp(&self) -> Option<SocketAddr> {
        match self {
            Self::Tcp(addr) => Some(*addr),
            Self::Unix(_) => None,
        }
    }
}

impl From<SocketAddr> for ListenAddr {
    fn from(addr: SocketAddr) -> Self {
        Self::Tcp(addr)
    }
}

impl fmt::Display for ListenAddr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(addr) => addr.fmt(f),
            Self::Unix(path) => path.display().fmt(f),
        }
    }
}

impl fmt::Debug for ListenAddr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl fmt::Debug for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Returns the IP address of a host if no name resolution is necessary.
fn known_ip(host: &str) -> Option<IpAddr> {
    if host == "localhost" {
        return Some(IpAddr::V4(Ipv4Addr::LOCALHOST));
    }
    host.parse().ok()
}

/// Returns the scheme, and what follows its `://`. An absolute path may also be written as `unix:/path`.
fn split_scheme(text: &str) -> Option<(&str, &str)> {
    let is_socket = |(scheme, rest): &(&str, &str)| {
        matches!(*scheme, "unix" | "unixs") && rest.starts_with('/')
    };
    text.split_once("://")
        .or_else(|| text.split_once(':').filter(is_socket))
}

/// Parses the part after `http://`.
fn parse_host(text: &str, rest: &str) -> Result<Place, UrlError> {
    if let Some(end) = rest.find(['/', '?', '#']) {
        split_host_port(text, &rest[..end])?;
        return Err(if rest[end..].starts_with('/') {
            UrlError::Path(text.to_owned())
        } else {
            UrlError::Extra(text.to_owned())
        });
    }
    let (host, port) = split_host_port(text, rest)?;
    let parts: Vec<&str> = match host.contains(':') {
        true => host.splitn(2, ZONE_SEPARATOR).collect(),
        false => vec![host],
    };
    if host.ends_with(ZONE_SEPARATOR) || !parts.concat().chars().all(is_host_character) {
        return Err(UrlError::Extra(text.to_owned()));
    }
    let port = parse_port(port).ok_or_else(|| UrlError::Port(text.to_owned()))?;
    Ok(Place::Tcp {
        host: parts.join("%"),
        port,
    })
}

/// Parses the part after `unix://`. As in etcd, all of it is the path: `unix://localhost:1` is a
/// file in the working directory.
fn parse_path(text: &str, rest: &str) -> Result<Place, UrlError> {
    match rest.is_empty() || rest.contains(['%', '?', '#', '\0']) {
        true => Err(UrlError::Unix(text.to_owned())),
        false => Ok(Place::Unix(rest.into())),
    }
}

/// Splits at the last colon. An IPv6 address must have brackets, which are removed.
fn split_host_port<'a>(text: &str, authority: &'a str) -> Result<(&'a str, &'a str), UrlError> {
    let parts = match authority.strip_prefix('[') {
        Some(bracketed) => bracketed
            .split_once("]:")
            .filter(|(host, _)| without_zone(host).parse::<std::net::Ipv6Addr>().is_ok()),
        None => authority
            .rsplit_once(':')
            .filter(|(host, _)| !host.contains(':')),
    };
    parts.ok_or_else(|| UrlError::HostPort(text.to_owned()))
}

/// Removes the zone from an IPv6 address.
pub(crate) fn without_zone(host: &str) -> &str {
    host.split_once('%').map_or(host, |(address, _)| address)
}

fn is_host_character(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_' | ':')
}

/// Accepts only decimal digits; `u16::from_str` would also accept a plus sign.
fn parse_port(digits: &str) -> Option<u16> {
    digits
        .bytes()
        .all(|digit| digit.is_ascii_digit())
        .then(|| digits.parse().ok())?
}

#[cfg(test)]
mod tests;
