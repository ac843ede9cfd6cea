//! Shows the progress of a long step: as a bar on a terminal, and as lines elsewhere.

use std::{
    fmt::Display,
    io::{self, IsTerminal as _, Write as _},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
        mpsc::{self, RecvTimeoutError},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use quorate_doctor::units::bytes;
use quorate_runtime::clock::{self, Instant};

/// Width of the bar, characters.
const WIDTH: usize = 30;

/// Minimum time between two updates.
const BAR_INTERVAL: Duration = Duration::from_millis(100);
const LINE_INTERVAL: Duration = Duration::from_secs(2);

const CLEAR_LINE: &str = "\r\x1b[K";

/// The progress of one step, on standard error. Dropping it removes the bar.
pub(super) struct Progress {
    step: &'static str,
    is_terminal: bool,
    next: Instant,
}

impl Progress {
    pub(super) fn new(step: &'static str) -> Self {
        Self {
            step,
            is_terminal: io::stderr().is_terminal(),
            next: clock::now(),
        }
    }

    /// `done` and `left` have any unit.
    pub(super) fn show(&mut self, done: u64, left: u64, details: impl Display) {
        if clock::now() < self.next {
            return;
        }
        let (text, interval) = if self.is_terminal {
            let bar = bar(done, done.saturating_add(left));
            (
                format!("{CLEAR_LINE}{} {bar} {details}", self.step),
                BAR_INTERVAL,
            )
        } else {
            (format!("{}: {details}\n", self.step), LINE_INTERVAL)
        };
        self.next = clock::now() + interval;
        let _ = io::stderr().write_all(text.as_bytes());
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.is_terminal {
            let _ = io::stderr().write_all(CLEAR_LINE.as_bytes());
        }
    }
}

fn bar(done: u64, total: u64) -> String {
    let filled = u128::from(done.min(total)) * WIDTH as u128 / u128::from(total.max(1));
    format!("[{:WIDTH$}]", "=".repeat(filled as usize))
}

/// A step that may block its thread. On a terminal, another thread shows its time and the bytes that it has
/// counted. Elsewhere it is silent. Drop it before anything is printed.
pub(super) struct Step {
    done: Arc<AtomicU64>,
    painter: Option<(mpsc::Sender<()>, JoinHandle<()>)>,
}

impl Step {
    pub(super) fn begin(name: &'static str) -> Self {
        Self::of_bytes(name, 0)
    }

    /// A step whose length is known.
    pub(super) fn of_bytes(name: &'static str, total: u64) -> Self {
        let (done, (stop, stopped)) = (Arc::<AtomicU64>::default(), mpsc::channel());
        let (counted, begun) = (done.clone(), clock::now());
        let paint = move || {
            loop {
                let (done, seconds) = (counted.load(Relaxed), begun.elapsed().as_secs());
                let details = match total {
                    0 => String::new(),
                    _ => format!(" {} {} of {},", bar(done, total), bytes(done), bytes(total)),
                };
                let _ = write!(io::stderr(), "{CLEAR_LINE}{name}{details} {seconds} s");
                if stopped.recv_timeout(BAR_INTERVAL) != Err(RecvTimeoutError::Timeout) {
                    let _ = io::stderr().write_all(CLEAR_LINE.as_bytes());
                    return;
                }
            }
        };
        let painter = io::stderr()
            .is_terminal()
            .then(|| thread::Builder::new().spawn(paint));
        Self {
            done,
            painter: painter.and_then(Result::ok).map(|thread| (stop, thread)),
        }
    }

    pub(super) fn add(&self, bytes: usize) {
        self.done.fetch_add(bytes as u64, Relaxed);
    }
}

impl Drop for Step {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.painter.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}

/// A file whose writes count for a step.
pub(super) struct Counted<'a, F>(pub(super) F, pub(super) &'a Step);

impl<F: io::Write> io::Write for Counted<'_, F> {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        self.0.write(buffer).inspect(|bytes| self.1.add(*bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl<F: io::Read> io::Read for Counted<'_, F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl<F: io::Seek> io::Seek for Counted<'_, F> {
    fn seek(&mut self, to: io::SeekFrom) -> io::Result<u64> {
        self.0.seek(to)
    }
}
