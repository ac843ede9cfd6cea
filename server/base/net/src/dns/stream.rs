//! DNS over TCP, where each message follows its size.

use std::{io, net::SocketAddr, time::Duration};

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::{Endpoint, net};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Sends a query on a new connection, and returns the answer.
///
/// # Errors
/// The connection has failed. There is no time limit for the answer.
pub async fn exchange_by_tcp(server: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = net::connect(&Endpoint::from(server).address, None, CONNECT_TIMEOUT).await?;
    write(&mut stream, query).await?;
    read(&mut stream).await
}

pub(super) async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut message = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut message).await?;
    Ok(message)
}

pub(super) async fn write(
    stream: &mut (impl AsyncWrite + Unpin),
    message: &[u8],
) -> io::Result<()> {
    let size = u16::try_from(message.len()).map_err(io::Error::other)?;
    stream
        .write_all(&[&size.to_be_bytes(), message].concat())
        .await?;
    stream.flush().await
}
