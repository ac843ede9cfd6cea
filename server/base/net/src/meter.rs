//! Tells a slow transfer from one that hangs. Calls see only whole messages, which can take many seconds.

use std::{
    io,
    pin::{Pin, pin},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use quorate_runtime::{
    Signal,
    clock::{self, Elapsed, Instant, Sleep},
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::heads::HeadTimer;

/// A read of this size belongs to a transfer. Heartbeats and pings are smaller, and a full packet is larger.
const TRANSFER_BYTES_MIN: usize = 1 << 10;

/// Time without progress is counted in these steps, because a process that was paused has not listened.
const STEP: Duration = Duration::from_secs(1);

/// Counts the bytes of transfers that have arrived. Clones share the count.
#[derive(Clone, Debug, Default)]
pub struct Meter(Arc<AtomicU64>);

impl Meter {
    /// The count.
    pub fn bytes(&self) -> u64 {
        self.0.load(Relaxed)
    }

    /// Counts bytes, which may also have arrived at the other side.
    pub fn add(&self, bytes: u64) {
        self.0.fetch_add(bytes, Relaxed);
    }

    /// Waits for `work` as long as bytes arrive.
    ///
    /// # Errors
    /// None have arrived for `limit`, rounded up to seconds.
    pub async fn while_flowing<T>(
        &self,
        limit: Duration,
        work: impl Future<Output = T>,
    ) -> Result<T, Elapsed> {
        let (mut work, mut idle) = (pin!(work), Idle::new(self));
        loop {
            let result = clock::timeout(STEP, &mut work).await;
            if result.is_ok() || idle.step(self) >= limit {
                return result;
            }
        }
    }
}

/// How long a meter has not moved.
struct Idle {
    bytes: u64,
    time: Duration,
}

impl Idle {
    fn new(meter: &Meter) -> Self {
        Self {
            bytes: meter.bytes(),
            time: Duration::ZERO,
        }
    }

    fn step(&mut self, meter: &Meter) -> Duration {
        match meter.bytes() == self.bytes {
            true => self.time += STEP,
            false => *self = Self::new(meter),
        }
        self.time
    }
}

/// A connection whose reads are counted, if it has a meter.
pub(super) struct Metered<S> {
    io: S,
    meter: Option<Meter>,
    watchdog: Option<Box<Watchdog>>,
    heads: Option<HeadTimer>,
    greeted: Option<Signal>,
}

struct Watchdog {
    limit: Duration,
    idle: Idle,
    step: Pin<Box<Sleep>>,
    /// Since when a write has waited for room in the send buffer.
    blocked_since: Option<Instant>,
}

impl Watchdog {
    /// Fails when the connection has shown no sign of life for too long. Call this whenever a read or a write waits.
    fn poll_silence<T>(&mut self, meter: &Meter, cx: &mut Context<'_>) -> Poll<io::Result<T>> {
        while self.idle.time < self.limit {
            ready!(self.step.as_mut().poll(cx));
            self.step.set(clock::sleep(STEP));
            self.idle.step(meter);
        }
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl<S> Metered<S> {
    pub(super) fn new(io: S, meter: Option<Meter>) -> Self {
        Self {
            io,
            meter,
            watchdog: None,
            heads: None,
            greeted: None,
        }
    }

    /// Tells this timer about all reads and writes.
    pub(super) fn with_heads(self, heads: HeadTimer) -> Self {
        let heads = Some(heads);
        Self { heads, ..self }
    }

    /// Raises this signal when the first bytes arrive.
    pub(super) fn with_greeting(self, greeted: Signal) -> Self {
        let greeted = Some(greeted);
        Self { greeted, ..self }
    }

    /// Lets the connection fail when nothing has arrived, and the meter has not moved, for `limit`.
    pub(super) fn with_silence_max(self, limit: Duration) -> Self {
        let watchdog = self.meter.as_ref().map(|meter| {
            Box::new(Watchdog {
                limit,
                idle: Idle::new(meter),
                step: Box::pin(clock::sleep(STEP)),
                blocked_since: None,
            })
        });
        Self { watchdog, ..self }
    }

    /// Lets a write or a flush fail, too. h2 does not read while a ping waits for room in a full send buffer. So new
    /// room in that buffer after a long wait also counts as a sign of life.
    fn watch_write<T>(
        &mut self,
        written: Poll<io::Result<T>>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<T>> {
        let (Some(meter), Some(watchdog)) = (&self.meter, &mut self.watchdog) else {
            return written;
        };
        if written.is_pending() {
            watchdog.blocked_since.get_or_insert_with(clock::now);
            return watchdog.poll_silence(meter, cx);
        }
        let blocked_since = watchdog.blocked_since.take();
        if blocked_since.is_some_and(|it| it.elapsed() >= STEP) {
            watchdog.idle = Idle::new(meter);
        }
        written
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Metered<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (this, before) = (self.get_mut(), buf.filled().len());
        let read = Pin::new(&mut this.io).poll_read(cx, buf);
        if buf.filled().len() > before {
            this.heads.iter().for_each(HeadTimer::note_read);
            this.greeted.take().inspect(Signal::raise);
        }
        let Some(meter) = &this.meter else {
            return read;
        };
        if let bytes @ TRANSFER_BYTES_MIN.. = buf.filled().len() - before {
            meter.add(bytes as u64);
        }
        let Some(watchdog) = &mut this.watchdog else {
            return read;
        };
        if read.is_ready() {
            watchdog.idle = Idle::new(meter);
            return read;
        }
        watchdog.poll_silence(meter, cx)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Metered<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.heads.iter().for_each(HeadTimer::note_write);
        let written = Pin::new(&mut self.io).poll_write(cx, bytes);
        self.watch_write(written, cx)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.io).poll_flush(cx);
        self.watch_write(flushed, cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
