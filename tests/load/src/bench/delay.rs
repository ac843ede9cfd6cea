//! Makes the disks of members or the links between them slow.

use std::{io, net::SocketAddr, time::Duration};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    sync::mpsc,
    time::{Instant, sleep_until},
};

use crate::{LoadError, background::Background};

/// A link holds at most this many reads of this size in each direction.
const READS_MAX: usize = 4096;
const READ_BYTES: usize = 64 << 10;

/// What is slow in a cluster.
#[derive(Clone, Copy, Debug)]
pub(super) enum Delay {
    Sync(Duration),
    RoundTrip(Duration),
}

/// The flags with which `strace` delays each sync.
pub(super) fn strace_flags(delay: Duration) -> [String; 3] {
    [
        "--follow-forks".to_owned(),
        "--trace=fsync,fdatasync".to_owned(),
        format!("--inject=fsync,fdatasync:delay_exit={}", delay.as_micros()),
    ]
}

/// Forwards the connections to one address to another one.
pub(super) fn link(
    from: SocketAddr,
    to: SocketAddr,
    round_trip: Duration,
) -> Result<Background, LoadError> {
    Background::start(async {
        let listener = TcpListener::bind(from).await;
        let listener = listener.map_err(LoadError::system("listen for other members"))?;
        tokio::spawn(async move {
            while let Ok((caller, _)) = listener.accept().await {
                tokio::spawn(forward(caller, to, round_trip / 2));
            }
        });
        Ok(())
    })
}

async fn forward(caller: TcpStream, to: SocketAddr, delay: Duration) -> io::Result<()> {
    let callee = TcpStream::connect(to).await?;
    caller.set_nodelay(true)?;
    callee.set_nodelay(true)?;
    let (caller, callee) = (caller.into_split(), callee.into_split());
    tokio::spawn(copy(caller.0, callee.1, delay));
    copy(callee.0, caller.1, delay).await
}

async fn copy(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, delay: Duration) -> io::Result<()> {
    let (sender, mut under_way) = mpsc::channel(READS_MAX);
    tokio::spawn(async move {
        let mut buffer = vec![0; READ_BYTES];
        while let Ok(place) = sender.reserve().await
            && let Ok(length @ 1..) = from.read(&mut buffer).await
        {
            place.send((Instant::now() + delay, buffer[..length].to_vec()));
        }
    });
    while let Some((due, bytes)) = under_way.recv().await {
        sleep_until(due).await;
        to.write_all(&bytes).await?;
    }
    Ok(())
}
