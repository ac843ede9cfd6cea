//! Reserves ports.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
};

use socket2::{Domain, Socket, Type};

/// A port of 127.0.0.1, chosen by the kernel. A bound socket that does not listen reserves it: the
/// kernel does not assign the port to other sockets or outgoing connections, but a server that sets
/// `SO_REUSEADDR` can listen on it.
pub struct Port {
    addr: SocketAddr,
    _held: Option<Socket>,
}

impl Port {
    /// Reserves a port.
    pub fn reserve() -> io::Result<Self> {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        socket.set_reuse_address(true)?;
        socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into())?;
        let addr = socket.local_addr()?.as_socket();
        Ok(Self {
            addr: addr.ok_or(io::ErrorKind::AddrNotAvailable)?,
            _held: Some(socket),
        })
    }

    /// A port in a network namespace that only its member uses. It needs no reservation.
    pub fn elsewhere(addr: SocketAddr) -> Self {
        Self { addr, _held: None }
    }

    /// Like [`Self::reserve`], for tests: it panics instead of failing.
    pub fn free() -> Self {
        Self::reserve().expect("a free port")
    }

    /// A free client port and peer port for each member of a cluster.
    pub fn pairs(members: usize) -> Vec<(Self, Self)> {
        (0..members).map(|_| (Self::free(), Self::free())).collect()
    }

    /// The port with its host.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// The port without its host.
    pub fn number(&self) -> u16 {
        self.addr.port()
    }

    /// Its URL without TLS.
    pub fn url(&self) -> String {
        format!("http://{}", self.addr)
    }
}
