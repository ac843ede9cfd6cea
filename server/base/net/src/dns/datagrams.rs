//! Answers queries over UDP, each from the address to which it was sent.

use std::{
    io::{self, IoSliceMut},
    iter,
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

/// Maximum number of datagrams that one system call receives.
const BATCH_MAX: usize = 16;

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
                return tracing::error!(
                    code = "dns-port-failed",
                    %error,
                    "cannot serve DNS over UDP; restart the member"
                );
            }
        };
        let mut memory = vec![0; BATCH_MAX * JOINED_BYTES_MAX];
        let mut buffers: Vec<_> = memory
            .chunks_mut(JOINED_BYTES_MAX)
            .map(IoSliceMut::new)
            .collect();
        let mut metas = [RecvMeta::default(); BATCH_MAX];
        loop {
            let receive = || self.state.recv((&socket).into(), &mut buffers, &mut metas);
            // Errors concern single datagrams, which their clients repeat.
            let count = socket
                .async_io(Interest::READABLE, receive)
                .await
                .unwrap_or(0);
            for (buffer, meta) in iter::zip(&buffers, &metas).take(count) {
                let asked = meta.dst_ip.unwrap_or(self.addr.ip()).to_canonical();
                for query in buffer[..meta.len].chunks(meta.stride.max(1)) {
                    let Some(response) = responder.respond_to_datagram(query, asked) else {
                        continue;
                    };
                    let transmit = Transmit {
                        destination: meta.addr,
                        ecn: None,
                        contents: &response,
                        segment_size: None,
                        src_ip: meta.dst_ip.filter(|_| self.addr.ip().is_unspecified()),
                    };
                    let send = || self.state.try_send((&socket).into(), &transmit);
                    let _ = socket.async_io(Interest::WRITABLE, send).await;
                }
            }
        }
    }
}
