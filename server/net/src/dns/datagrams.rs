//! Answers queries over UDP, each from the address to which it was sent.

use std::{
    io::{self, IoSliceMut},
    net::SocketAddr,
};

use quinn_udp::{RecvMeta, Transmit, UdpSocketState};
use socket2::{Domain, Socket, Type};
use tokio::{io::Interest, net::UdpSocket};

use super::Responder;

/// Room for a burst of queries. The kernel may allow less.
const RECEIVE_BUFFER_BYTES: usize = 1 << 20;

/// The kernel joins datagrams of one client up to this size.
const JOINED_BYTES_MAX: usize = 1 << 16;

/// A socket that tells the destination of each datagram.
pub(super) struct Datagrams {
    addr: SocketAddr,
    socket: std::net::UdpSocket,
    state: UdpSocketState,
}

impl Datagrams {
    pub(super) fn bind(addr: SocketAddr) -> io::Result<Self> {
        let socket = Socket::new(Domain::for_address(addr), Type::DGRAM, None)?;
        if addr.is_ipv6() {
            socket.set_only_v6(!addr.ip().is_unspecified())?;
        }
        socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES)?;
        let state = UdpSocketState::new((&socket).into())?;
        socket.bind(&addr.into())?;
        Ok(Self {
            addr,
            socket: socket.into(),
            state,
        })
    }

    pub(super) async fn serve(self, responder: &dyn Responder) {
        let socket = match UdpSocket::from_std(self.socket) {
            Ok(socket) => socket,
            Err(error) => {
                return tracing::error!(%error, "cannot serve DNS over UDP; restart the member");
            }
        };
        let (mut queries, mut meta) = (vec![0; JOINED_BYTES_MAX], [RecvMeta::default()]);
        loop {
            let receive = || {
                let buffers = &mut [IoSliceMut::new(&mut queries)];
                self.state.recv((&socket).into(), buffers, &mut meta)
            };
            // Errors concern single datagrams, which their clients repeat.
            if socket.async_io(Interest::READABLE, receive).await.is_err() {
                continue;
            }
            let [meta] = meta;
            let asked = meta.dst_ip.unwrap_or(self.addr.ip()).to_canonical();
            for query in queries[..meta.len].chunks(meta.stride.max(1)) {
                let Some(response) = responder.respond_to_datagram(query, asked) else {
                    continue;
                };
                let transmit = Transmit {
                    destination: meta.addr,
                    ecn: None,
                    contents: &response,
                    segment_size: None,
                    src_ip: meta.dst_ip,
                };
                let send = || self.state.try_send((&socket).into(), &transmit);
                let _ = socket.async_io(Interest::WRITABLE, send).await;
            }
        }
    }
}
