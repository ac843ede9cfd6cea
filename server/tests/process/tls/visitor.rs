//! Clients that send an HTTP request to a TLS port and report the result.

use std::{io, net::Ipv4Addr, path::Path, sync::Arc, time::Duration};

use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpStream, UnixStream},
    time::timeout,
};
use tokio_rustls::{
    TlsConnector,
    rustls::{
        self, ClientConfig, RootCertStore, SupportedProtocolVersion,
        crypto::aws_lc_rs,
        pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject as _},
        version::{TLS12, TLS13},
    },
};

/// Time limit for a visit. It is long because the server may wait for an unreachable name server.
const ANSWER_LIMIT: Duration = Duration::from_secs(90);

/// How long a client waits for data before it sends its request. A server that refuses the client
/// sends an alert in this time. If it is slower, the kernel may discard the alert and reset the
/// connection; then the client tries again and waits twice as long.
const PATIENCE: Duration = Duration::from_millis(100);
const VISITS_MAX: u32 = 8;

const REQUEST: &[u8] = b"GET /version HTTP/1.1\r\nhost: test\r\nconnection: close\r\n\r\n";

/// How a client connects.
#[derive(Clone, Copy, Debug)]
pub(super) enum Visitor {
    /// TLS 1.3, with the client certificate of this name, if any.
    Tls13(Option<&'static str>),
    /// TLS 1.2, with the client certificate of this name, if any.
    Tls12(Option<&'static str>),
    /// At most TLS 1.1.
    Tls11,
    /// No TLS.
    Plain,
}

/// Sends the request to a Unix socket.
pub(super) async fn visit_socket(path: &Path) -> io::Result<String> {
    ask(UnixStream::connect(path).await?, PATIENCE).await
}

/// Whether a client with this configuration is served.
pub(super) async fn is_served(config: Arc<ClientConfig>, port: u16) -> bool {
    let visit = async {
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
        let name = ServerName::from(std::net::IpAddr::from(Ipv4Addr::LOCALHOST));
        let mut config = ClientConfig::clone(&config);
        config.alpn_protocols.clear();
        let stream = TlsConnector::from(Arc::new(config))
            .connect(name, stream)
            .await?;
        ask(stream, Duration::ZERO).await
    };
    let answer = timeout(ANSWER_LIMIT, visit)
        .await
        .expect("an answer in time");
    answer.is_ok_and(|answer| answer == "served")
}

impl Visitor {
    /// Returns `served`, the alert of the server, or how else the connection ended.
    pub(super) async fn visit(self, certs: &Path, port: u16) -> String {
        for visit in 0..VISITS_MAX {
            let patience = PATIENCE * 2_u32.pow(visit);
            let visited = timeout(ANSWER_LIMIT, self.try_visit(certs, port, patience)).await;
            match visited.expect("an answer in time") {
                // An alert may have been lost.
                Err(error) if is_reset(&error) => {}
                Err(error) => return refusal(&error),
                Ok(answer) => return answer,
            }
        }
        "reset".to_owned()
    }

    async fn try_visit(self, certs: &Path, port: u16, patience: Duration) -> io::Result<String> {
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
        let (version, cert) = match self {
            Self::Tls13(cert) => (&TLS13, cert),
            Self::Tls12(cert) => (&TLS12, cert),
            Self::Tls11 => {
                stream.write_all(&tls11_hello()).await?;
                let mut alert = [0; 7];
                stream.read_exact(&mut alert).await?;
                return Ok(format!("alert {}", alert[6]));
            }
            Self::Plain => return ask(stream, patience).await,
        };
        let connector = TlsConnector::from(Arc::new(config(certs, cert, version)));
        let name = ServerName::from(std::net::IpAddr::from(Ipv4Addr::LOCALHOST));
        ask(connector.connect(name, stream).await?, patience).await
    }
}

/// Waits for `patience`, in case the server refuses the client, and then sends the request.
async fn ask(
    mut stream: impl AsyncRead + tokio::io::AsyncWrite + Unpin,
    patience: Duration,
) -> io::Result<String> {
    let mut answer = [0; 12];
    if let Ok(read) = timeout(patience, stream.read(&mut answer)).await {
        return Ok(if read? == 0 {
            "closed"
        } else {
            "unexpected data"
        }
        .to_owned());
    }
    stream.write_all(REQUEST).await?;
    match stream.read_exact(&mut answer).await {
        Ok(_) if answer == *b"HTTP/1.1 200" => Ok("served".to_owned()),
        Ok(_) => Ok(String::from_utf8_lossy(&answer).into_owned()),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok("closed".to_owned()),
        Err(error) => Err(error),
    }
}

fn is_reset(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe
    )
}

fn refusal(error: &io::Error) -> String {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
    match cause {
        Some(rustls::Error::AlertReceived(alert)) => format!("alert {}", u8::from(*alert)),
        _ => error.to_string(),
    }
}

fn config(
    certs: &Path,
    cert: Option<&str>,
    version: &'static SupportedProtocolVersion,
) -> ClientConfig {
    let mut roots = RootCertStore::empty();
    let authority = CertificateDer::from_pem_file(certs.join("ca.pem")).expect("a CA");
    roots.add(authority).expect("a CA");
    let builder = ClientConfig::builder_with_provider(aws_lc_rs::default_provider().into())
        .with_protocol_versions(&[version])
        .expect("a version")
        .with_root_certificates(roots);
    match cert {
        None => builder.with_no_client_auth(),
        Some(name) => {
            let cert = CertificateDer::from_pem_file(certs.join(format!("{name}.pem")));
            let key = PrivateKeyDer::from_pem_file(certs.join(format!("{name}.key")));
            builder
                .with_client_auth_cert(vec![cert.expect("PEM")], key.expect("PEM"))
                .expect("a pair")
        }
    }
}

/// A ClientHello of a client that supports TLS 1.0 and 1.1 (RFC 4346, section 7.4.1.2).
fn tls11_hello() -> Vec<u8> {
    const VERSION: [u8; 2] = [3, 2];
    const CIPHER_SUITES: [u8; 6] = [0, 4, 0xc0, 0x14, 0, 0x2f];
    let mut hello = VERSION.to_vec();
    hello.extend([7; 32]);
    hello.push(0);
    hello.extend(CIPHER_SUITES);
    hello.extend([1, 0]);
    let length = hello.len() as u8;
    [&[22, 3, 1, 0, length + 4, 1, 0, 0, length][..], &hello].concat()
}
