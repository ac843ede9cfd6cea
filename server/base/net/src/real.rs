//! Connections of the operating system: TCP and Unix sockets.

use std::{
    env,
    error::Error,
    fs, io, iter,
    net::{IpAddr, Ipv6Addr, SocketAddr},
    os::unix,
    path::Path,
    time::Duration,
};

use http::{Uri, uri::Authority};
use hyper_util::{client::legacy::connect::HttpConnector, rt::TokioIo};
use socket2::{Domain, Protocol, SockRef, TcpKeepalive, Type};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tower::Service;

use super::{connections::CONNECTIONS_WAITING_MAX, endpoint::Address, socket::Socket};
use crate::url::{ListenAddr, ZONE_SEPARATOR};

/// TCP keep-alive: how long a connection is idle before the first probe, and the time between
/// probes, as in Go. Without it, nobody would notice that a firewall has dropped the connection.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(30);

/// The variables that make etcd and etcdctl connect through a proxy.
const PROXY_VARIABLES: [&str; 4] = ["HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy"];

pub(super) type Stream = Socket;

/// A bound socket that accepts connections.
#[derive(Debug)]
pub struct Listener {
    socket: Bound,
    addr: ListenAddr,
}

#[derive(Debug)]
enum Bound {
    Tcp(TcpListener),
    Unix(UnixListener),
}

impl Listener {
    /// Binds to `addr`; port 0 selects a free port. As in Go, `0.0.0.0` means all addresses,
    /// including IPv6. As in etcd, an existing file of a Unix socket is replaced, because a killed
    /// process leaves it behind.
    ///
    /// # Errors
    /// The address is in use, does not belong to this machine, or needs a privilege.
    pub async fn bind(addr: impl Into<ListenAddr>) -> io::Result<Self> {
        Self::bind_with(addr.into(), false).await
    }

    /// Like [`Self::bind`]. If both set `shares_port`, a listener on `0.0.0.0` and one on a specific address can have the
    /// same port. The second one then gets the connections to its address.
    ///
    /// # Errors
    /// As for [`Self::bind`].
    pub async fn bind_with(addr: ListenAddr, shares_port: bool) -> io::Result<Self> {
        match addr {
            ListenAddr::Tcp(addr) => {
                let socket = TcpListener::from_std(listen_to_all(addr, shares_port)?)?;
                let addr = socket.local_addr()?.into();
                let socket = Bound::Tcp(socket);
                Ok(Self { socket, addr })
            }
            ListenAddr::Unix(path) => {
                remove(&path)?;
                let socket = Bound::Unix(UnixListener::bind(&path)?);
                let addr = ListenAddr::Unix(path);
                Ok(Self { socket, addr })
            }
        }
    }

    /// The bound address, with the actual port if port 0 was requested.
    pub fn local_addr(&self) -> ListenAddr {
        self.addr.clone()
    }

    pub(super) async fn accept(&self) -> io::Result<Accepted> {
        match &self.socket {
            Bound::Tcp(socket) => {
                let (stream, remote) = socket.accept().await?;
                Ok(Accepted {
                    stream: Unowned::Tcp(stream.into_std()?),
                    // A dual-stack socket reports IPv4 clients with mapped addresses.
                    remote: Some(SocketAddr::new(remote.ip().to_canonical(), remote.port())),
                })
            }
            Bound::Unix(socket) => {
                let (stream, _) = socket.accept().await?;
                Ok(Accepted {
                    stream: Unowned::Unix(stream.into_std()?),
                    remote: None,
                })
            }
        }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        if let ListenAddr::Unix(path) = &self.addr
            && let Err(error) = remove(path)
        {
            tracing::debug!(%error, path = %path.display(), "cannot remove the file of a socket");
        }
    }
}

/// Removes the file of a Unix socket, if there is one.
fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// Errors of the operating system if IPv6 is missing or disabled.
const NO_IPV6: [i32; 2] = [
    rustix::io::Errno::AFNOSUPPORT.raw_os_error(),
    rustix::io::Errno::ADDRNOTAVAIL.raw_os_error(),
];

/// Listens on `addr`, or on all addresses of both families if it is unspecified.
fn listen_to_all(addr: SocketAddr, shares_port: bool) -> io::Result<std::net::TcpListener> {
    if !addr.ip().is_unspecified() {
        return listen(addr, shares_port);
    }
    let any = SocketAddr::from((Ipv6Addr::UNSPECIFIED, addr.port()));
    listen(any, shares_port).or_else(|error| match error.raw_os_error() {
        // The kernel may not support IPv6.
        Some(code) if NO_IPV6.contains(&code) => listen(addr, shares_port),
        _ => Err(error),
    })
}

fn listen(addr: SocketAddr, shares_port: bool) -> io::Result<std::net::TcpListener> {
    let socket =
        socket2::Socket::new(Domain::for_address(addr), Type::STREAM, Some(Protocol::TCP))?;
    if addr.is_ipv6() {
        socket.set_only_v6(!addr.ip().is_unspecified())?;
    }
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(shares_port)?;
    socket.set_nonblocking(true)?;
    socket.bind(&addr.into())?;
    socket.listen(i32::try_from(CONNECTIONS_WAITING_MAX).unwrap_or(i32::MAX))?;
    Ok(socket.into())
}

/// Sets the options for both ends of a connection.
fn set_up(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let keep_alive = TcpKeepalive::new()
        .with_time(KEEP_ALIVE_INTERVAL)
        .with_interval(KEEP_ALIVE_INTERVAL);
    SockRef::from(stream).set_tcp_keepalive(&keep_alive)
}

/// An accepted connection that is not registered with a runtime yet, so that it can move to a
/// worker.
pub(super) struct Accepted {
    stream: Unowned,
    remote: Option<SocketAddr>,
}

enum Unowned {
    Tcp(std::net::TcpStream),
    Unix(unix::net::UnixStream),
}

impl Accepted {
    /// The client's address; `None` for a Unix socket.
    pub(super) fn remote(&self) -> Option<SocketAddr> {
        self.remote
    }

    /// The address to which the client has connected; `None` for a Unix socket.
    pub(super) fn local(&self) -> Option<SocketAddr> {
        match &self.stream {
            Unowned::Tcp(stream) => stream.local_addr().ok(),
            Unowned::Unix(_) => None,
        }
    }

    /// Registers the connection with the current runtime.
    pub(super) fn into_stream(self) -> io::Result<Stream> {
        match self.stream {
            Unowned::Tcp(stream) => {
                let stream = TcpStream::from_std(stream)?;
                set_up(&stream)?;
                Ok(Socket::Tcp(stream))
            }
            Unowned::Unix(stream) => UnixStream::from_std(stream).map(Socket::Unix),
        }
    }
}

/// Returns the name of a variable that asks for a proxy. Connections are direct anyway, so that an upgrade of Quorate
/// reroutes nothing. The value is not returned, because it may contain a password.
pub fn ignored_proxy_variable() -> Option<&'static str> {
    let is_set = |name: &&str| env::var_os(name).is_some_and(|it| !it.is_empty());
    PROXY_VARIABLES.into_iter().find(is_set)
}

/// Connects to one of the addresses of a host. If those of one family do not answer soon, the
/// others are tried in parallel (RFC 8305). `timeout` covers all of them, but not the lookup, which
/// has the time limits of the system's resolver.
///
/// # Errors
/// [`io::ErrorKind::TimedOut`], or the system's error for the last address or for the lookup.
pub(super) async fn connect(
    address: &Address,
    local_addr: Option<IpAddr>,
    timeout: Duration,
) -> io::Result<Stream> {
    match address {
        Address::Host(authority) => {
            let mut connector = HttpConnector::new();
            connector.set_local_address(local_addr);
            connect_by(connector, authority, timeout).await
        }
        Address::Unix(path) => UnixStream::connect(path).await.map(Socket::Unix),
    }
}

async fn connect_by<R>(
    mut connector: HttpConnector<R>,
    authority: &Authority,
    timeout: Duration,
) -> io::Result<Stream>
where
    HttpConnector<R>: Service<Uri, Response = TokioIo<TcpStream>, Error: Error + 'static>,
{
    connector.set_connect_timeout(Some(timeout));
    // The resolver takes the zone of an IPv6 address without the escape.
    let authority = authority.as_str().replace(ZONE_SEPARATOR, "%");
    let uri = Uri::builder().scheme("http").authority(authority);
    let uri = uri.path_and_query("/").build().map_err(io::Error::other)?;
    let connected = connector.call(uri).await;
    let stream = connected.map_err(|error| cause(&error))?.into_inner();
    set_up(&stream)?;
    Ok(Socket::Tcp(stream))
}

/// Returns the system's error. The connector's own text only names the step that failed.
fn cause(error: &(dyn Error + 'static)) -> io::Error {
    let mut causes = iter::successors(Some(error), |&error| error.source());
    match causes.find_map(|error| error.downcast_ref::<io::Error>()) {
        Some(error) => io::Error::new(error.kind(), error.to_string()),
        None => io::Error::other(error.to_string()),
    }
}

#[cfg(test)]
mod tests;
