//! Sends a query to a name server, and receives the answer.

use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
};

use hickory_proto::{
    op::{Header, MessageType},
    serialize::binary::BinDecodable as _,
};
use tokio::net::UdpSocket;

use super::exchange_by_tcp;

/// Maximum size of a message over UDP, in bytes. Servers send at most 512 if not asked for more.
pub(super) const DATAGRAM_BYTES_MAX: usize = 4096;

/// Returns the answer to a query. If it does not fit into a datagram, asks again over TCP.
pub(super) async fn exchange(server: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let any = match server {
        SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
        SocketAddr::V6(_) => SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0)),
    };
    let socket = UdpSocket::bind(any).await?;
    socket.connect(server).await?;
    socket.send(query).await?;
    let id = Header::from_bytes(query)
        .map_err(io::Error::other)?
        .metadata
        .id;
    let mut answer = vec![0; DATAGRAM_BYTES_MAX];
    loop {
        let size = socket.recv(&mut answer).await?;
        let header = Header::from_bytes(&answer[..size])
            .ok()
            .map(|it| it.metadata);
        // Others may guess the port and send datagrams in the name of the server.
        let Some(header) =
            header.filter(|it| it.message_type == MessageType::Response && it.id == id)
        else {
            continue;
        };
        if header.truncation {
            return exchange_by_tcp(server, query).await;
        }
        answer.truncate(size);
        return Ok(answer);
    }
}
