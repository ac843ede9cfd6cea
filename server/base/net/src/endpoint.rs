//! The address of a server and how to connect to it.

use std::{
    fmt, io,
    net::{IpAddr, SocketAddr},
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use http::{Version, uri::Authority};
use quorate_runtime::clock;
use quorate_tls::{Tls, describe};
use tokio_rustls::{TlsConnector, TlsStream, rustls::pki_types::ServerName};

use super::{
    net,
    peeked::Peeked,
    refusals::Refusals,
    transport::{Session, Transport},
};
use crate::url::{Url, without_zone};

/// The `:authority` of requests over a Unix socket.
const LOCALHOST: &str = "localhost";

/// An address, with or without TLS.
#[derive(Clone, Debug)]
pub struct Endpoint {
    pub(super) address: Address,
    pub(super) tls: Option<Arc<Tls>>,
    /// What is dialed in place of `address`.
    detour: Option<Address>,
    local_addr: Option<IpAddr>,
    handshake_timeout: Option<Duration>,
    refusals: Arc<Refusals>,
    refusal: Arc<Mutex<Option<String>>>,
}

/// A host and its port, or a Unix socket.
#[derive(Clone, Debug)]
pub(super) enum Address {
    Host(Authority),
    Unix(PathBuf),
}

/// Error for a URL that cannot be dialed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EndpointError {
    /// The URL requires TLS, but no certificates are configured.
    #[error("{0} needs TLS, for which this member has no certificates")]
    NoTls(Url),
    /// The URL's host is invalid.
    #[error("{0} has no valid host")]
    Host(Url),
}

impl Endpoint {
    /// Returns the endpoint for a URL. `tls` is used if the URL requires it.
    ///
    /// # Errors
    /// See [`EndpointError`].
    pub fn of(url: &Url, tls: Option<&Arc<Tls>>) -> Result<Self, EndpointError> {
        let address = match url.socket_file() {
            Some(path) => Address::Unix(path.to_owned()),
            None => {
                let authority = url.authority().parse();
                Address::Host(authority.map_err(|_| EndpointError::Host(url.clone()))?)
            }
        };
        let tls = match url.is_tls() {
            true => Some(
                tls.ok_or_else(|| EndpointError::NoTls(url.clone()))?
                    .clone(),
            ),
            false => None,
        };
        Ok(Self {
            address,
            tls,
            detour: None,
            local_addr: None,
            handshake_timeout: None,
            refusals: Arc::default(),
            refusal: Arc::default(),
        })
    }

    /// Sets the source address of connections. With `None`, the system chooses it.
    #[must_use]
    pub fn with_local_addr(self, local_addr: Option<IpAddr>) -> Self {
        Self { local_addr, ..self }
    }

    /// Gives the TLS handshake its own time limit. By default, the limit for connecting also applies to the handshake.
    #[must_use]
    pub fn with_handshake_timeout(mut self, timeout: Duration) -> Self {
        self.handshake_timeout = Some(timeout);
        self
    }

    /// Returns the endpoint that dials `ip` instead of resolving the host. The port stays, and so does the
    /// name that the certificate must have. Returns `None` for a Unix socket.
    pub fn at(&self, ip: IpAddr) -> Option<Self> {
        let Address::Host(authority) = &self.address else {
            return None;
        };
        let addr = SocketAddr::new(ip, authority.port_u16()?);
        Some(Self {
            detour: Some(Self::from(addr).address),
            ..self.clone()
        })
    }

    /// Returns the endpoint that dials the address of `other`, but keeps its own name for requests and certificates.
    #[must_use]
    pub fn via(self, other: Self) -> Self {
        let detour = Some(other.address);
        Self { detour, ..self }
    }

    pub(super) fn has_detour(&self) -> bool {
        self.detour.is_some()
    }

    fn dialed(&self) -> &Address {
        self.detour.as_ref().unwrap_or(&self.address)
    }

    /// The `:authority` of requests.
    pub(super) fn authority(&self) -> Authority {
        match &self.address {
            Address::Host(authority) => authority.clone(),
            Address::Unix(_) => Authority::from_static(LOCALHOST),
        }
    }

    /// Connects and does the TLS handshake for this `version` of HTTP. `timeout` applies to each of the two, unless
    /// the handshake has [its own limit](Self::with_handshake_timeout).
    ///
    /// # Errors
    /// [`io::ErrorKind::TimedOut`], the system's error, or the reason why either side rejects the
    /// other's certificate.
    pub(super) async fn connect(
        &self,
        timeout: Duration,
        version: Version,
    ) -> io::Result<Transport<net::Stream>> {
        *self.last_refusal() = None;
        let stream = net::connect(self.dialed(), self.local_addr, timeout).await?;
        let Some(tls) = &self.tls else {
            return Ok(Transport::Plain(stream));
        };
        let authority = self.authority();
        let host = without_zone(authority.host().trim_matches(['[', ']'])).to_owned();
        let name = ServerName::try_from(host).map_err(io::Error::other)?;
        let mut config = tls.client();
        if version != Version::HTTP_2 {
            // A proxy would take the offer of HTTP/2 at its word.
            Arc::make_mut(&mut config).alpn_protocols.clear();
        }
        let handshake = TlsConnector::from(config).connect(name, Peeked::new(stream));
        let connected = clock::timeout(self.handshake_timeout.unwrap_or(timeout), handshake).await;
        let connected = connected.map_err(|clock::Elapsed| io::ErrorKind::TimedOut)?;
        let stream = connected.map_err(|error| match describe(&error) {
            Some(reason) => {
                self.refuses(&reason);
                io::Error::other(reason)
            }
            None => error,
        })?;
        Ok(Transport::Tls(Box::new(Session {
            stream: TlsStream::Client(stream),
            server: Some(self.clone()),
        })))
    }

    /// Whether the host answers in time that nothing listens at this address.
    pub(super) async fn is_closed(&self, timeout: Duration) -> bool {
        use io::ErrorKind::{ConnectionRefused, NotFound};
        match (
            net::connect(self.dialed(), self.local_addr, timeout).await,
            &self.address,
        ) {
            (Ok(_), _) => false,
            (Err(error), Address::Host(_)) => error.kind() == ConnectionRefused,
            (Err(error), Address::Unix(_)) => matches!(error.kind(), ConnectionRefused | NotFound),
        }
    }

    /// Logs a TLS error. With TLS 1.3, a client learns only after the handshake that the server
    /// rejects its certificate.
    pub(super) fn refuses(&self, reason: &str) {
        *self.last_refusal() = Some(reason.to_owned());
        self.refusals.refused_by(self, reason);
    }

    /// The TLS error of the newest connection. Calls on it fail with errors that do not name it.
    pub(super) fn refusal(&self) -> Option<String> {
        self.last_refusal().clone()
    }

    fn last_refusal(&self) -> MutexGuard<'_, Option<String>> {
        self.refusal.lock().expect("no holder of this lock panics")
    }
}

impl From<SocketAddr> for Endpoint {
    /// Without TLS.
    fn from(addr: SocketAddr) -> Self {
        let authority: Result<Authority, _> = addr.to_string().parse();
        authority.expect("an address is an authority").into()
    }
}

impl From<Authority> for Endpoint {
    /// Without TLS.
    fn from(authority: Authority) -> Self {
        Self {
            address: Address::Host(authority),
            tls: None,
            detour: None,
            local_addr: None,
            handshake_timeout: None,
            refusals: Arc::default(),
            refusal: Arc::default(),
        }
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.address {
            Address::Host(authority) => authority.fmt(f)?,
            Address::Unix(path) => path.display().fmt(f)?,
        }
        match &self.detour {
            Some(Address::Host(detour)) => write!(f, " at {}", detour.host()),
            _ => Ok(()),
        }
    }
}
