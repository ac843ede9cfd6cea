//! `quorate gateway`: a TCP proxy in front of a cluster, like `etcd gateway`. It does not interpret
//! the connections, so TLS is between the clients and the members.

mod discovery;

use std::{
    convert::Infallible,
    io,
    net::{SocketAddr, ToSocketAddrs as _},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use quorate_net::dns::SrvRecord;
use quorate_runtime::{clock, task};
use rustix::net::sockopt::{set_socket_keepalive, set_tcp_keepidle, set_tcp_keepintvl};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream, lookup_host},
};

use crate::cli::GatewayCommand;

/// Interval between attempts to reach failed endpoints if `--retry-delay` is 0, as in etcd.
const DEFAULT_RETRY_DELAY: Duration = Duration::from_secs(5 * 60);

/// How long an endpoint may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Idle time after which the system checks whether the other end still exists, as in Go.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(15);

/// Pause after a failed accept. Usually the process is out of file descriptors for a moment.
const ACCEPT_RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Why the proxy cannot start. The messages begin like those of etcd.
#[derive(Debug, thiserror::Error)]
pub enum ProxyError {
    /// The SRV records cannot be read.
    #[error("dns lookup errors: {0}; create the SRV records, or list the members in --endpoints")]
    Discovery(String),
    /// The CAs cannot be read.
    #[error("--trusted-ca-file: {0}")]
    Authorities(String),
    /// No member is known.
    #[error("no endpoints found; list the members in --endpoints")]
    NoEndpoints,
    /// The address of a member is invalid.
    #[error("error parsing endpoint {0:?}: {1}; write it as HOST:PORT")]
    Endpoint(String, io::Error),
    /// The own address is invalid.
    #[error("failed to validate listen address: {0}: {1}; write it as HOST:PORT")]
    ListenAddress(String, io::Error),
    /// The proxy would call itself.
    #[error("endpoint {0} should not resolve to the gateway listen addr ({1})")]
    Loop(String, String),
    /// The port cannot be opened.
    #[error("cannot listen on {0}: {1}")]
    Listen(String, io::Error),
    /// The operating system has refused a thread or a signal handler.
    #[error("cannot start: {0}")]
    System(io::Error),
}

/// A proxy that accepts connections.
pub struct TcpProxy {
    listener: TcpListener,
    endpoints: Arc<Endpoints>,
}

struct Endpoints {
    all: Vec<Endpoint>,
    next: AtomicUsize,
    retry_delay: Duration,
}

struct Endpoint {
    address: String,
    /// Endpoints with a higher number are only used if all others have failed.
    priority: u16,
    /// Share of the connections. If all weights are 0, the shares are equal.
    weight: u16,
    /// Not set after a failed attempt to connect, until one succeeds.
    is_active: AtomicBool,
}

impl TcpProxy {
    /// Checks the addresses and starts to listen.
    ///
    /// # Errors
    /// See [`ProxyError`].
    pub async fn bind(command: &GatewayCommand) -> Result<Self, ProxyError> {
        let listen_addr = &command.listen_addr;
        let own: Vec<SocketAddr> = listen_addr
            .to_socket_addrs()
            .map_err(|error| ProxyError::ListenAddress(listen_addr.clone(), error))?
            .collect();
        let all = endpoints(command).await?;
        for Endpoint { address, .. } in &all {
            let is_own = match address.to_socket_addrs() {
                Ok(mut found) => found.any(|found| own.contains(&found)),
                Err(error) => return Err(ProxyError::Endpoint(address.clone(), error)),
            };
            if is_own {
                return Err(ProxyError::Loop(address.clone(), listen_addr.clone()));
            }
        }
        if all.is_empty() {
            return Err(ProxyError::NoEndpoints);
        }
        let listener = TcpListener::bind(&own[..]).await;
        let retry_delay = command.retry_delay.0;
        Ok(Self {
            listener: listener.map_err(|error| ProxyError::Listen(listen_addr.clone(), error))?,
            endpoints: Arc::new(Endpoints {
                all,
                next: AtomicUsize::new(0),
                retry_delay: match retry_delay.is_zero() {
                    true => DEFAULT_RETRY_DELAY,
                    false => retry_delay,
                },
            }),
        })
    }

    /// Forwards connections until the future is dropped.
    pub async fn run(self) -> Infallible {
        let endpoints = self.endpoints;
        let addresses: Vec<_> = endpoints.all.iter().map(|one| &one.address).collect();
        tracing::info!(endpoints = ?addresses, "ready to proxy client requests");
        task::spawn(retry_failed(endpoints.clone()));
        loop {
            match self.listener.accept().await {
                Ok((client, _)) => {
                    let endpoints = endpoints.clone();
                    task::spawn_for_request(async move { endpoints.forward(client).await });
                }
                Err(error) => {
                    tracing::warn!(
                        code = "accept-failed",
                        %error,
                        "cannot accept a connection; retrying"
                    );
                    clock::sleep(ACCEPT_RETRY_PAUSE).await;
                }
            }
        }
    }
}

impl Endpoints {
    /// Returns one of the active endpoints with the best priority: in turn, or at random if they have
    /// weights.
    fn pick(&self) -> Option<&Endpoint> {
        let active = self.all.iter();
        let mut best: Vec<_> = active.filter(|one| one.is_active.load(Relaxed)).collect();
        let priority = best.iter().map(|one| one.priority).min()?;
        best.retain(|one| one.priority == priority);
        let weights: u32 = best.iter().map(|one| u32::from(one.weight)).sum();
        match (weights, getrandom::u32()) {
            (1.., Ok(random)) => {
                let mut rest = random % weights;
                best.into_iter().find(|one| {
                    let next = rest.checked_sub(one.weight.into());
                    rest = next.unwrap_or_default();
                    next.is_none()
                })
            }
            _ => {
                let turn = self.next.fetch_add(1, Relaxed);
                best.get(turn % best.len()).copied()
            }
        }
    }

    /// Connects a client to the first endpoint that accepts it, and copies data until both ends have
    /// closed the connection. Without an active endpoint, the client is disconnected.
    async fn forward(&self, mut client: TcpStream) {
        while let Some(endpoint) = self.pick() {
            match endpoint.connect().await {
                Ok(mut member) => {
                    let copied = async {
                        set_options(&client)?;
                        set_options(&member)?;
                        copy_bidirectional(&mut client, &mut member).await
                    };
                    if let Err(error) = copied.await {
                        tracing::debug!(address = endpoint.address, %error, "connection ended");
                    }
                    return;
                }
                Err(error) => {
                    endpoint.is_active.store(false, Relaxed);
                    let (address, interval) = (&endpoint.address, self.retry_delay);
                    tracing::warn!(
                        code = "gateway-endpoint-down",
                        address,
                        ?interval,
                        %error,
                        "deactivated endpoint"
                    );
                }
            }
        }
    }
}

impl Endpoint {
    async fn connect(&self) -> io::Result<TcpStream> {
        // The time limit begins after the lookup, so that a slow name server deactivates no endpoint.
        let addrs: Vec<SocketAddr> = lookup_host(&self.address).await?.collect();
        let connected = clock::timeout(CONNECT_TIMEOUT, TcpStream::connect(&addrs[..])).await;
        connected.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    }
}

/// Returns the endpoints that were found, or if there are none, those that are listed.
async fn endpoints(command: &GatewayCommand) -> Result<Vec<Endpoint>, ProxyError> {
    let endpoint = |address, priority, weight| Endpoint {
        address,
        priority,
        weight,
        is_active: AtomicBool::new(true),
    };
    if !command.discovery_srv.is_empty() {
        let found = discovery::find(command).await?;
        if !found.is_empty() {
            let endpoint = |record: SrvRecord| {
                let address = format!("{}:{}", record.host, record.port);
                endpoint(address, record.priority, record.weight)
            };
            return Ok(found.into_iter().map(endpoint).collect());
        }
        tracing::warn!(
            code = "gateway-discovery",
            "no valid endpoints were found; using --endpoints"
        );
    }
    let given = command.endpoints.iter().map(|endpoint| host_of(endpoint));
    let given = given.filter(|address| !address.is_empty());
    Ok(given
        .map(|address| endpoint(address.to_owned(), 0, 0))
        .collect())
}

/// Activates failed endpoints when they accept connections again.
async fn retry_failed(endpoints: Arc<Endpoints>) {
    let interval = endpoints.retry_delay;
    loop {
        clock::sleep(interval).await;
        for endpoint in &endpoints.all {
            if endpoint.is_active.load(Relaxed) {
                continue;
            }
            let address = &endpoint.address;
            match endpoint.connect().await {
                Ok(_) => {
                    endpoint.is_active.store(true, Relaxed);
                    tracing::info!(address, "activated");
                }
                Err(error) => tracing::warn!(
                    code = "gateway-endpoint-down",
                    address, ?interval, %error,
                    "failed to activate endpoint (stay inactive for another interval)"
                ),
            }
        }
    }
}

/// Returns `HOST:PORT` of a URL. Other texts are returned unchanged.
fn host_of(endpoint: &str) -> &str {
    let (_, host) = endpoint.split_once("://").unwrap_or(("", endpoint));
    host.split('/').next().unwrap_or_default()
}

fn set_options(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    set_socket_keepalive(stream, true)?;
    set_tcp_keepidle(stream, KEEP_ALIVE_INTERVAL)?;
    set_tcp_keepintvl(stream, KEEP_ALIVE_INTERVAL)?;
    Ok(())
}
