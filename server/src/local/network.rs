//! The ports of a cluster in this process, and the links between its members.
//!
//! Each member reaches another one through a relay of its own, which can hold all data back. The peer URLs
//! are only names for these routes, so stored data does not depend on any port.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use quorate_replication::peers::Routes;
use quorate_runtime::{Changes, clock, task};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use super::{Error, member::name};

/// Pause after a connection could not be accepted, for example for lack of open files.
const ACCEPT_RETRY_PAUSE: Duration = Duration::from_millis(100);

pub(super) fn peer_url(member: usize) -> String {
    format!("http://{}.invalid:2380", name(member))
}

pub(super) struct Network {
    hosts: Vec<Host>,
    changes: Changes,
}

struct Host {
    clients: Port,
    peers: Port,
    /// By the number of the member that connects to this one.
    relays: Vec<Port>,
    is_isolated: AtomicBool,
}

/// A bound socket that does not listen keeps the system from giving its port away while a member is down.
struct Port {
    addr: SocketAddr,
    _reservation: Option<TcpSocket>,
}

impl Port {
    fn reserve(number: u16) -> Result<Self, Error> {
        let reserved = TcpSocket::new_v4().and_then(|socket| {
            socket.set_reuseaddr(true)?;
            socket.bind((Ipv4Addr::LOCALHOST, number).into())?;
            // Only Linux lets another socket listen on this port.
            Ok(Self {
                addr: socket.local_addr()?,
                _reservation: cfg!(target_os = "linux").then_some(socket),
            })
        });
        reserved.map_err(Error::system(format!("use port {number}")))
    }
}

impl Network {
    pub(super) fn reserve(members: usize, first_port: u16) -> Result<Self, Error> {
        let host = |number: usize| {
            let port = if first_port == 0 {
                0
            } else {
                usize::from(first_port) + number
            };
            let port = port.try_into().map_err(|_| {
                Error::Settings(format!("there is no port {port}; begin with a lower one"))
            })?;
            Ok(Host {
                clients: Port::reserve(port)?,
                peers: Port::reserve(0)?,
                relays: (0..members)
                    .map(|_| Port::reserve(0))
                    .collect::<Result<_, _>>()?,
                is_isolated: AtomicBool::new(false),
            })
        };
        Ok(Self {
            hosts: (0..members).map(host).collect::<Result<_, _>>()?,
            changes: Changes::default(),
        })
    }

    pub(super) fn client_addrs(&self) -> impl Iterator<Item = SocketAddr> {
        self.hosts.iter().map(|it| it.clients.addr)
    }

    /// For clients and for peers.
    pub(super) fn listen_urls(&self, member: usize) -> [String; 2] {
        let host = &self.hosts[member];
        [&host.clients, &host.peers].map(|port| format!("http://{}", port.addr))
    }

    pub(super) fn routes_from(&self, member: usize) -> Routes {
        self.hosts
            .iter()
            .enumerate()
            .map(|(to, host)| (peer_url(to), host.relays[member].addr))
            .collect()
    }

    pub(super) fn is_isolated(&self, member: usize) -> bool {
        self.hosts[member].is_isolated.load(SeqCst)
    }

    pub(super) fn set_isolated(&self, member: usize, is_isolated: bool) {
        self.hosts[member].is_isolated.store(is_isolated, SeqCst);
        self.changes.announce();
    }

    /// Starts the relays to a member on its own runtime, so that connections are refused while it is down.
    pub(super) async fn relay_to(self: &Arc<Self>, to: usize) -> io::Result<()> {
        for (from, port) in self.hosts[to].relays.iter().enumerate() {
            let (listener, network) = (TcpListener::bind(port.addr).await?, self.clone());
            task::spawn(async move {
                loop {
                    match listener.accept().await {
                        Ok((stream, _)) => {
                            drop(task::spawn(network.clone().relay(stream, from, to)))
                        }
                        Err(_) => clock::sleep(ACCEPT_RETRY_PAUSE).await,
                    }
                }
            });
        }
        Ok(())
    }

    async fn relay(
        self: Arc<Self>,
        mut incoming: TcpStream,
        from: usize,
        to: usize,
    ) -> io::Result<()> {
        let mut outgoing = TcpStream::connect(self.hosts[to].peers.addr).await?;
        incoming.set_nodelay(true)?;
        outgoing.set_nodelay(true)?;
        let mut copying = pin!(tokio::io::copy_bidirectional(&mut incoming, &mut outgoing));
        let is_cut = || self.is_isolated(from) || self.is_isolated(to);
        loop {
            tokio::select! {
                biased;
                () = self.changes.until(|| is_cut().then_some(())) => {}
                copied = &mut copying => return copied.map(drop),
            }
            self.changes.until(|| (!is_cut()).then_some(())).await;
        }
    }
}
