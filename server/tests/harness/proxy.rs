//! A TCP proxy in front of a peer port, which can be slow, or make the two sides of a connection disagree.

use std::{
    net::Ipv4Addr,
    path::Path,
    sync::{Arc, OnceLock},
    time::Duration,
};

use quorate_runtime::Signal;
use tokio::{
    io::{self, AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    sync::Mutex,
    task::{JoinHandle, JoinSet},
    time::sleep,
};

use super::{Cluster, Port};

/// More than a request with the mark has, so that it is read at once.
const READ_BYTES: usize = 16 << 10;

/// Forwards connections to a port.
pub(crate) struct Proxy {
    port: Port,
    /// Apply to the connections on which the caller has sent [`Self::MARK`].
    pub(crate) marked: Marked,
    bandwidth: Bandwidth,
    /// How long each new connection waits before it is forwarded.
    delay: Duration,
    accepting: JoinHandle<()>,
}

/// The bits per second that all callers share, if there is a limit.
type Bandwidth = Arc<OnceLock<Mutex<u64>>>;

/// The steps in the life of a marked connection.
#[derive(Clone, Default)]
pub(crate) struct Marked {
    /// Raised by the proxy when the mark passes. From then on, it holds back what the callee sends.
    pub(crate) is_held: Signal,
    /// Closes the connection to the callee. The caller notices nothing, and what it sends is lost.
    pub(crate) end_for_callee: Signal,
    /// After that, delivers what was held back.
    pub(crate) release: Signal,
}

impl Proxy {
    pub(crate) const MARK: &str = "hold the answers to this";

    /// Starts a proxy that accepts each connection at once, and connects to the port `to` after the `delay`.
    pub(crate) async fn start(to: u16, delay: Duration) -> Self {
        let (port, marked) = (Port::free(), Marked::default());
        let bandwidth = Bandwidth::default();
        let accepting = accept(&port, to, marked.clone(), bandwidth.clone(), delay).await;
        Self {
            port,
            marked,
            accepting,
            bandwidth,
            delay,
        }
    }

    pub(crate) fn url(&self) -> String {
        self.port.url()
    }

    /// Limits what callers send, for good.
    pub(crate) fn throttle(&self, mbit_per_s: u64) {
        self.bandwidth
            .get_or_init(|| Mutex::new(mbit_per_s * 1_000_000));
    }

    /// Closes all connections, and refuses new ones.
    pub(crate) fn refuse(&self) {
        self.accepting.abort();
    }

    /// Accepts connections again, some time after [`Self::refuse`].
    pub(crate) async fn resume(&mut self, to: u16) {
        let (marked, bandwidth) = (self.marked.clone(), self.bandwidth.clone());
        self.accepting = accept(&self.port, to, marked, bandwidth, self.delay).await;
    }
}

async fn accept(
    port: &Port,
    to: u16,
    steps: Marked,
    bandwidth: Bandwidth,
    delay: Duration,
) -> JoinHandle<()> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port.number())).await;
    let listener = listener.expect("the port is reserved");
    tokio::spawn(async move {
        let mut connections = JoinSet::new();
        while let Ok((caller, _)) = listener.accept().await {
            let forwarding = forward(caller, to, steps.clone(), bandwidth.clone());
            connections.spawn(async move {
                sleep(delay).await;
                forwarding.await
            });
        }
    })
}

impl Cluster {
    /// Starts members that reach each other through proxies, and waits until all serve. Returns the proxies in
    /// the same order.
    pub(crate) async fn behind_proxies(
        directory: &Path,
        count: usize,
        flags: &[&str],
    ) -> (Self, Vec<Proxy>) {
        let mut cluster = Self::stopped(directory, count, flags);
        let (mut proxies, mut named) = (Vec::new(), Vec::new());
        for member in &cluster.members {
            let proxy = Proxy::start(member.peer_port(), Duration::ZERO).await;
            named.push(format!("{}={}", member.name(), proxy.url()));
            proxies.push(proxy);
        }
        for (member, proxy) in cluster.members.iter_mut().zip(&proxies) {
            let advertised = format!("--initial-advertise-peer-urls={}", proxy.url());
            member.add_flags(&[
                &advertised,
                &format!("--initial-cluster={}", named.join(",")),
            ]);
            member.start();
        }
        cluster.serves().await;
        (cluster, proxies)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.refuse();
    }
}

async fn forward(
    mut caller: TcpStream,
    to: u16,
    marked: Marked,
    bandwidth: Bandwidth,
) -> io::Result<()> {
    let mut callee = TcpStream::connect((Ipv4Addr::LOCALHOST, to)).await?;
    caller.set_nodelay(true)?;
    callee.set_nodelay(true)?;
    let (mut requests, mut answers, mut is_marked) = (Vec::new(), Vec::new(), false);
    loop {
        let read = tokio::select! {
            read = caller.read_buf(&mut requests) => read?,
            read = callee.read_buf(&mut answers) => read?,
            () = marked.end_for_callee.raised(), if is_marked => break,
        };
        if read == 0 {
            return Ok(());
        }
        let mark = Proxy::MARK.as_bytes();
        if !marked.is_held.is_raised() && requests.windows(mark.len()).any(|it| it == mark) {
            is_marked = true;
            marked.is_held.raise();
        }
        if let Some(link) = bandwidth.get().filter(|_| !requests.is_empty()) {
            let bits_per_s = link.lock().await;
            sleep(Duration::from_secs_f64(
                8.0 * requests.len() as f64 / *bits_per_s as f64,
            ))
            .await;
        }
        callee.write_all(&requests).await?;
        requests = Vec::with_capacity(READ_BYTES);
        if !is_marked {
            caller.write_all(&answers).await?;
            answers.clear();
        }
    }
    drop(callee);
    marked.release.raised().await;
    caller.write_all(&answers).await?;
    io::copy(&mut caller, &mut io::sink()).await.map(drop)
}
