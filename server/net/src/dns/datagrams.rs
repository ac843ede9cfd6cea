//! Answers queries over UDP.

use std::{io, net::SocketAddr};

use socket2::{Domain, Socket, Type};
use tokio::net::UdpSocket;

use super::{Responder, exchange::DATAGRAM_BYTES_MAX};

/// Room for a burst of queries. The kernel may allow less.
const RECEIVE_BUFFER_BYTES: usize = 1 << 20;

pub(super) fn bind(addr: SocketAddr) -> io::Result<std::net::UdpSocket> {
    let socket = Socket::new(Domain::for_address(addr), Type::DGRAM, None)?;
    if addr.is_ipv6() {
        socket.set_only_v6(!addr.ip().is_unspecified())?;
    }
    socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES)?;
    socket.set_nonblocking(true)?;
    socket.bind(&addr.into())?;
    Ok(socket.into())
}

pub(super) async fn serve(socket: std::net::UdpSocket, responder: &dyn Responder) {
    let socket = match UdpSocket::from_std(socket) {
        Ok(socket) => socket,
        Err(error) => {
            return tracing::error!(%error, "cannot serve DNS over UDP; restart the member");
        }
    };
    let mut query = vec![0; DATAGRAM_BYTES_MAX];
    loop {
        // Errors concern single datagrams, which their clients repeat.
        if let Ok((size, client)) = socket.recv_from(&mut query).await
            && let Some(response) = responder.respond_to_datagram(&query[..size])
        {
            let _ = socket.send_to(&response, client).await;
        }
    }
}
