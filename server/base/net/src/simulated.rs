//! Connections between simulated nodes: madsim's TCP, changed to behave like that of an operating
//! system.
//!
//! madsim's streams learn about the other end without the network: a dial over a cut link is
//! refused at once, and the death of a peer is noticed at once even behind a partition. Here both
//! are delayed until a packet could have arrived. madsim also sends a packet on every flush and
//! takes a millisecond for each. Here a flush without data sends nothing, and there is at most one
//! packet per millisecond. Finally, madsim keeps a port open while connections to it exist. Here it
//! is open only while there is a listener.

use std::{
    cell::RefCell,
    io,
    net::SocketAddr,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use madsim::{
    net::{NetSim, TcpListener, TcpStream},
    time::{Sleep, sleep},
};
use quorate_runtime::{backoff::Backoff, clock};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::{
    endpoint::Address,
    links::{self, End, Side},
    send_buffer::{self, SendBuffers},
};
use crate::url::ListenAddr;

pub(super) type Stream = SimStream;

/// Minimum time that madsim needs for a packet. Flushes within this time share one packet.
const PACKET_TIME: Duration = Duration::from_millis(1);
/// Duration of a dial, which takes no time in madsim.
const DIAL_TIME: Duration = Duration::from_millis(5);
/// Pauses between checks whether a cut link works again.
const PROBE_PAUSE_MIN: Duration = Duration::from_millis(5);
const PROBE_PAUSES: Backoff = Backoff::new(PROBE_PAUSE_MIN, Duration::from_secs(1));

/// The connections of a link with a bandwidth take turns.
const TURNS_PER_S: u64 = 100;
const TURN_BYTES_MIN: u64 = 1_500;
const TURN_BYTES_MAX: u64 = 1 << 20;

thread_local! {
    // A simulation runs on one thread.
    static LISTENING: RefCell<Vec<SocketAddr>> = RefCell::default();
}

/// A bound socket that accepts connections.
#[derive(Debug)]
pub struct Listener {
    socket: TcpListener,
    addr: SocketAddr,
}

impl Listener {
    /// Binds to `addr`; port 0 selects a free port.
    ///
    /// # Errors
    /// The address is in use on this simulated node, or belongs to another node.
    pub async fn bind(addr: impl Into<ListenAddr>) -> io::Result<Self> {
        let ListenAddr::Tcp(addr) = addr.into() else {
            return Err(io::ErrorKind::Unsupported.into());
        };
        let socket = TcpListener::bind(addr).await?;
        let addr = socket.local_addr()?;
        LISTENING.with_borrow_mut(|listening| listening.push(addr));
        Ok(Self { socket, addr })
    }

    /// Like [`Self::bind`]: simulated listeners cannot overlap.
    ///
    /// # Errors
    /// As for [`Self::bind`].
    pub async fn bind_with(addr: ListenAddr, _shares_port: bool) -> io::Result<Self> {
        Self::bind(addr).await
    }

    /// The bound address, with the actual port if port 0 was requested.
    pub fn local_addr(&self) -> ListenAddr {
        self.addr.into()
    }

    pub(super) async fn accept(&self) -> io::Result<Accepted> {
        let (stream, remote) = self.socket.accept().await?;
        let buffers = SendBuffers::accepted(remote, stream.local_addr()?);
        Ok(Accepted {
            stream,
            remote,
            buffers,
        })
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        LISTENING.with_borrow_mut(|listening| {
            let own = listening.iter().position(|addr| *addr == self.addr);
            own.map(|own| listening.swap_remove(own))
        });
        send_buffer::drop_backlog(|callee| !is_listened_to(callee));
    }
}

/// Returns whether there is a listener at `to`, or at the unspecified address with the same port.
fn is_listened_to(to: SocketAddr) -> bool {
    let covers = |addr: &SocketAddr| *addr == to || addr.ip().is_unspecified();
    LISTENING.with_borrow(|listening| {
        let mut at_port = listening.iter().filter(|addr| addr.port() == to.port());
        at_port.any(covers)
    })
}

/// An accepted connection.
pub(super) struct Accepted {
    stream: TcpStream,
    remote: SocketAddr,
    buffers: SendBuffers,
}

impl Accepted {
    pub(super) fn remote(&self) -> Option<SocketAddr> {
        Some(self.remote)
    }

    pub(super) fn local(&self) -> Option<SocketAddr> {
        self.stream.local_addr().ok()
    }

    pub(super) fn into_stream(self) -> io::Result<Stream> {
        SimStream::new(self.stream, Side::Callee, self.buffers)
    }
}

/// Connects to a host. Like a real dial, it retries while the link is cut. It is refused only if a
/// packet arrives and there is no listener.
pub(super) async fn connect(
    address: &Address,
    _local_addr: Option<std::net::IpAddr>,
    timeout: Duration,
) -> io::Result<Stream> {
    let Address::Host(authority) = address else {
        return Err(io::ErrorKind::Unsupported.into());
    };
    let other = authority.as_str().parse().ok().and_then(links::misdirected);
    let reached = other.map_or_else(|| authority.to_string(), |it| it.to_string());
    let connected = clock::timeout(timeout, dial(&reached)).await;
    connected.map_err(|clock::Elapsed| io::ErrorKind::TimedOut)?
}

/// A simulation does not depend on the environment of its process.
pub fn ignored_proxy_variable() -> Option<&'static str> {
    None
}

async fn dial(host_and_port: &str) -> io::Result<Stream> {
    let mut pauses = PROBE_PAUSES;
    loop {
        let mut dial = pin!(TcpStream::connect(host_and_port));
        let (connected, arrived) = std::future::poll_fn(|cx| {
            let (polled, arrived) = watch_for_packet(|| dial.as_mut().poll(cx));
            polled.map(|connected| (connected, arrived))
        })
        .await;
        if connected.is_err() && !arrived {
            sleep(pauses.advance()).await;
            continue;
        }
        let stream = match connected {
            Ok(stream) => stream,
            Err(error) => {
                sleep(DIAL_TIME).await;
                return Err(error);
            }
        };
        let (from, to) = (stream.local_addr()?, stream.peer_addr()?);
        // From now on, a listener can accept the connection, even if this dial fails.
        let buffers = is_listened_to(to).then(|| SendBuffers::dialed(from, to));
        let is_unresolved = links::cannot_dial(from.ip());
        let is_refused = links::is_refused((from.ip(), to.ip()));
        sleep(DIAL_TIME).await;
        if is_unresolved {
            return Err(io::Error::other("the name cannot be resolved"));
        }
        let Some(buffers) = buffers.filter(|_| !is_refused) else {
            return Err(io::ErrorKind::ConnectionRefused.into());
        };
        let stream = SimStream::new(stream, Side::Caller, buffers)?;
        // A dial needs both directions of the link.
        let link = stream.end.link;
        while links::is_held(link) || links::is_held(links::back(link)) {
            sleep(PROBE_PAUSE_MIN).await;
        }
        return Ok(stream);
    }
}

/// Runs a synchronous step and returns whether a packet passed the link meanwhile. madsim counts a
/// packet once the link has let it through, before it looks for a socket at the other end.
fn watch_for_packet<R>(step: impl FnOnce() -> R) -> (R, bool) {
    let net = NetSim::current();
    let before = net.stat().msg_count;
    let result = step();
    (result, net.stat().msg_count != before)
}

/// A madsim stream that behaves like a socket of an operating system.
pub(super) struct SimStream {
    io: TcpStream,
    end: Arc<End>,
    buffers: SendBuffers,
    /// Whether bytes were written since the last flush.
    unsent: bool,
    gate: Gate,
    news: Option<HeldNews>,
    passing: Option<Passing>,
}

/// Data on a link with a bandwidth.
struct Passing {
    bytes: Vec<u8>,
    arrival: Pin<Box<Sleep>>,
}

impl SimStream {
    fn new(io: TcpStream, side: Side, buffers: SendBuffers) -> io::Result<Self> {
        Ok(Self {
            end: End::new((io.local_addr()?.ip(), io.peer_addr()?.ip()), side),
            buffers,
            io,
            unsent: false,
            gate: Gate::default(),
            news: None,
            passing: None,
        })
    }

    /// Reads no faster than the link's bandwidth.
    fn poll_receive(
        &mut self,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let link = links::back(self.end.link);
        let passing = match (&mut self.passing, links::bandwidth(link)) {
            (Some(passing), _) => passing,
            (None, None) => return Pin::new(&mut self.io).poll_read(cx, buf),
            (next, Some(bytes_per_s)) => {
                let mut bytes = vec![
                    0;
                    (bytes_per_s / TURNS_PER_S).clamp(TURN_BYTES_MIN, TURN_BYTES_MAX)
                        as usize
                ];
                let mut part = ReadBuf::new(&mut bytes);
                ready!(Pin::new(&mut self.io).poll_read(cx, &mut part))?;
                let length = part.filled().len();
                bytes.truncate(length);
                let time = Duration::from_secs_f64(length as f64 / bytes_per_s as f64);
                let arrival = Box::pin(sleep(links::occupy(link, time)));
                next.insert(Passing { bytes, arrival })
            }
        };
        ready!(passing.arrival.as_mut().poll(cx));
        let length = passing.bytes.len().min(buf.remaining());
        buf.put_slice(passing.bytes.drain(..length).as_slice());
        self.passing.take_if(|it| it.bytes.is_empty());
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for SimStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        this.end.check_reset()?;
        this.end.note_reader(cx);
        if this.end.is_held() {
            return Poll::Pending;
        }
        if this.news.is_none() {
            let filled = buf.filled().len();
            ready!(this.poll_receive(cx, buf))?;
            if buf.filled().len() > filled {
                this.buffers.note_read(buf.filled().len() - filled);
                return Poll::Ready(Ok(()));
            }
        }
        let news = this.news.get_or_insert_default();
        match this.end.is_left_alone() {
            true => Poll::Pending,
            false => news.poll(&mut this.io, cx).map(Ok),
        }
    }
}

impl AsyncWrite for SimStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.end.check_reset()?;
        let Some(length) = self.buffers.take_room(bytes.len(), cx) else {
            // A reset must wake this task. What is in the buffer must be on its way, or there will never be room.
            self.end.note_reader(cx);
            ready!(self.poll_flush(cx))?;
            return Poll::Pending;
        };
        self.unsent = true;
        Pin::new(&mut self.io).poll_write(cx, &bytes[..length])
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.end.check_reset()?;
        if !self.unsent {
            return Poll::Ready(Ok(()));
        }
        let delay = links::delay(self.end.link);
        ready!(self.gate.poll_pass(cx, delay));
        self.unsent = false;
        links::count_packet(self.end.link.0);
        // Fails if the peer has closed the connection. An operating system accepts the data
        // nevertheless, and the reader receives everything that the peer sent before, followed by
        // the end of the stream.
        let _ = ready!(Pin::new(&mut self.io).poll_flush(cx));
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.as_mut().poll_flush(cx))?;
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

/// Allows one flush per [`PACKET_TIME`]. Data written in between shares the next packet.
#[derive(Default)]
struct Gate {
    closed: Option<Pin<Box<Sleep>>>,
    /// The delay of the packet that is being sent over a slow link.
    held: Option<Pin<Box<Sleep>>>,
}

impl Gate {
    fn poll_pass(&mut self, cx: &mut Context<'_>, delay: Duration) -> Poll<()> {
        if let Some(closed) = &mut self.closed {
            ready!(closed.as_mut().poll(cx));
            self.closed = None;
        }
        if self.held.is_none() && !delay.is_zero() {
            self.held = Some(Box::pin(sleep(delay)));
        }
        if let Some(held) = &mut self.held {
            ready!(held.as_mut().poll(cx));
            self.held = None;
        }
        self.closed = Some(Box::pin(sleep(PACKET_TIME)));
        Poll::Ready(())
    }
}

/// Delays the end of the peer's stream until a packet can pass between the two nodes.
struct HeldNews {
    pauses: Backoff,
    waiting: Option<Pin<Box<Sleep>>>,
    told: bool,
}

impl Default for HeldNews {
    fn default() -> Self {
        Self {
            pauses: PROBE_PAUSES,
            waiting: None,
            told: false,
        }
    }
}

impl HeldNews {
    fn poll(&mut self, io: &mut TcpStream, cx: &mut Context<'_>) -> Poll<()> {
        while !self.told {
            if let Some(waiting) = &mut self.waiting {
                ready!(waiting.as_mut().poll(cx));
            }
            (_, self.told) = watch_for_packet(|| Pin::new(&mut *io).poll_flush(cx));
            self.waiting = Some(Box::pin(sleep(self.pauses.advance())));
        }
        Poll::Ready(())
    }
}
