//! Decides which connections a port accepts (with TLS, without, or both) and identifies the client.

use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use http::Version;
use quorate_runtime::clock;
use quorate_tls::{Hosts, Tls, common_name_of, describe};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio_rustls::{TlsAcceptor, TlsStream, rustls::pki_types::CertificateDer};

use super::{
    caller_address::check_address,
    peeked::{HELLO_HEAD_BYTES, Peeked},
    refusals::Refusals,
    transport::{CommonName, Session, Transport},
};

/// Time limit for the TLS handshake, as in etcd 3.7.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The first byte of a TLS handshake (RFC 8446, section 5.1).
const TLS_HANDSHAKE: u8 = 22;

/// The lowest supported version. Clients that support TLS 1.3 also announce 1.2 in their first
/// message.
const TLS_1_2: [u8; 2] = [3, 3];

/// A fatal `protocol_version` alert. The TLS library would send `handshake_failure`.
const PROTOCOL_VERSION_ALERT: [u8; 7] = [21, 3, 1, 0, 2, 2, 70];

/// How long a refused connection stays open, at most, so that the client can read the alert. If the
/// server closed it while there is unread data, the system would discard the alert.
const LINGER: Duration = Duration::from_secs(1);

/// How long a successful check of a member's address is remembered.
const ADDRESS_KNOWN: Duration = Duration::from_secs(60);

/// Follows the error of that check in the log.
const ADDRESS_REMEDY: &str = "add this address to the caller's certificate, or, if members connect through NAT or a \
                              proxy, set --peer-skip-client-san-verification";

/// How the connections of a listener are secured.
#[derive(Clone, Debug, Default)]
pub struct Security {
    secured: Option<Arc<Secured>>,
    pub(super) refuses_plain_grpc: bool,
}

#[derive(Debug)]
struct Secured {
    tls: Arc<Tls>,
    accepts_plain: bool,
    /// `client` or `peer`, for the log.
    endpoint: &'static str,
    refusals: Refusals,
    /// Certificates and the addresses from which their holders have connected.
    known_addresses: Mutex<BTreeMap<(IpAddr, Vec<u8>), clock::Instant>>,
}

impl Security {
    /// Accepts connections with TLS, and without TLS only if `accepts_plain` is set. `endpoint`
    /// names the port in the log.
    pub fn tls(tls: Arc<Tls>, accepts_plain: bool, endpoint: &'static str) -> Self {
        let secured = Secured {
            tls,
            accepts_plain,
            endpoint,
            refusals: Refusals::default(),
            known_addresses: Mutex::default(),
        };
        Self {
            secured: Some(Arc::new(secured)),
            refuses_plain_grpc: false,
        }
    }

    /// Sets whether connections without TLS get only pages.
    #[must_use]
    pub fn refusing_plain_grpc(self, refuses_plain_grpc: bool) -> Self {
        Self {
            refuses_plain_grpc,
            ..self
        }
    }

    /// Does the TLS handshake, if there is one. Returns `None` if the client was refused or has
    /// left. A client that offers both versions of HTTP gets the `preferred` one.
    pub(super) async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
        remote: Option<SocketAddr>,
        preferred: Version,
    ) -> Option<(Transport<S>, Option<CommonName>)> {
        let Some(secured) = &self.secured else {
            return Some((Transport::Plain(stream), None));
        };
        match secured.accept(Peeked::new(stream), remote, preferred).await {
            Ok(accepted) => accepted,
            Err(reason) => {
                secured.refusals.refused(secured.endpoint, remote, &reason);
                None
            }
        }
    }
}

/// `None` if the client has left, as a port scan or a health check does.
type Accepted<S> = Option<(Transport<S>, Option<CommonName>)>;

impl Secured {
    /// Returns the reason if the client is refused.
    async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: Peeked<S>,
        remote: Option<SocketAddr>,
        preferred: Version,
    ) -> Result<Accepted<S>, String> {
        let opened = clock::timeout(HANDSHAKE_TIMEOUT, self.open(stream, preferred)).await;
        let session = match opened {
            Ok(Ok(Some(Transport::Tls(session)))) => session,
            Ok(opened) => return Ok(opened?.map(|stream| (stream, None))),
            Err(clock::Elapsed) => return Err("tls: handshake timeout".to_owned()),
        };
        let certs = session.stream.get_ref().1.peer_certificates();
        let cert = certs.and_then(|certs| certs.first());
        let Some(cert) = cert.map(|cert| cert.clone().into_owned()) else {
            return Ok(Some((Transport::Tls(session), None)));
        };
        match self.identify(cert, remote).await {
            Ok(name) => Ok(Some((Transport::Tls(session), name))),
            Err(reason) => {
                close(session.stream).await;
                Err(reason)
            }
        }
    }

    /// Does the handshake if the client starts one.
    async fn open<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        mut stream: Peeked<S>,
        preferred: Version,
    ) -> Result<Option<Transport<S>>, String> {
        match stream.first(1).await {
            Err(_) | Ok([]) => return Ok(None),
            Ok([TLS_HANDSHAKE, ..]) => {}
            Ok(_) if self.accepts_plain => return Ok(Some(Transport::Peeked(stream))),
            Ok(_) => {
                close(stream).await;
                let reason =
                    "tls: first record does not look like a TLS handshake; use an https:// URL";
                return Err(reason.to_owned());
            }
        }
        if let Ok(&[.., major, minor]) = stream.first(HELLO_HEAD_BYTES).await
            && [major, minor] < TLS_1_2
        {
            let _ = stream.write_all(&PROTOCOL_VERSION_ALERT).await;
            close(stream).await;
            return Err(format!(
                "tls: client offered only unsupported versions: [{major}{minor:02}]"
            ));
        }
        let mut config = self.tls.server().ok_or("tls: there is no certificate")?;
        if preferred != Version::HTTP_2 {
            Arc::make_mut(&mut config).alpn_protocols.reverse();
        }
        let accepted = TlsAcceptor::from(config).accept(stream).into_fallible();
        let (error, stream) = match accepted.await {
            Ok(stream) => {
                return Ok(Some(Transport::Tls(Box::new(Session {
                    stream: TlsStream::Server(stream),
                    server: None,
                }))));
            }
            Err(refused) => refused,
        };
        // The client has been sent an alert.
        close(stream).await;
        match describe(&error) {
            Some(reason) => Err(reason),
            None => Ok(None),
        }
    }

    /// Checks a client's certificate, which has been verified, against the options and returns its
    /// name.
    async fn identify(
        &self,
        cert: CertificateDer<'static>,
        remote: Option<SocketAddr>,
    ) -> Result<Option<CommonName>, String> {
        let options = self.tls.options();
        let name = options.client_cert_auth.then(|| common_name_of(&cert));
        if let Some(remote) = remote.filter(|_| options.check_addresses) {
            self.check_address(cert, remote.ip()).await?;
        }
        Ok(name.map(|name| CommonName(name.into())))
    }

    /// Checks that a member's certificate is valid for its address. DNS lookups can take longer
    /// than the other member waits, so the result is remembered and its next attempt succeeds.
    async fn check_address(&self, cert: CertificateDer<'static>, ip: IpAddr) -> Result<(), String> {
        let key = (ip, cert.to_vec());
        if self.is_known(&key) {
            return Ok(());
        }
        let checked = check_address(Hosts::of(&cert), ip).await;
        checked.map_err(|error| format!("{error}; {ADDRESS_REMEDY}"))?;
        let mut known = self.known_addresses();
        known.retain(|_, since| since.elapsed() < ADDRESS_KNOWN);
        known.insert(key, clock::now());
        Ok(())
    }

    fn is_known(&self, key: &(IpAddr, Vec<u8>)) -> bool {
        let since = self.known_addresses().get(key).copied();
        since.is_some_and(|since| since.elapsed() < ADDRESS_KNOWN)
    }

    fn known_addresses(&self) -> MutexGuard<'_, BTreeMap<(IpAddr, Vec<u8>), clock::Instant>> {
        let known = self.known_addresses.lock();
        known.unwrap_or_else(PoisonError::into_inner)
    }
}

/// Closes a connection so that the client can still read everything that was sent to it.
pub(super) async fn close<S: AsyncRead + AsyncWrite + Unpin>(mut stream: S) {
    let drained = async {
        stream.shutdown().await?;
        let mut ignored = [0; 1024];
        while stream.read(&mut ignored).await? > 0 {}
        io::Result::Ok(())
    };
    let _ = clock::timeout(LINGER, drained).await;
}
