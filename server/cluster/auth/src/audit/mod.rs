//! The audit log. Requests add lines to a queue, and a thread writes them. If the queue is full or the file
//! cannot be written, lines are dropped and counted.

mod line;
#[cfg(all(test, not(madsim)))]
mod tests;

use std::{
    io::{self, Write},
    mem,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use quorate_runtime::{Signal, clock, task};

pub use self::line::{Call, Client, Event, Line, range_text, text, texts};

/// The usual limit of the lines that wait, in bytes.
pub const QUEUE_BYTES_MAX: usize = 16 << 20;

/// How often the lines are written.
const WRITE_INTERVAL: Duration = Duration::from_millis(100);

/// One write ends with the first line beyond this size, so that a file is rotated near its limit.
const WRITE_BYTES: usize = 64 << 10;

/// How long [`AuditLog::close`] waits for the file.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Most lines fit into this many bytes.
const LINE_BYTES_USUAL: usize = 256;

/// The audit log of a member. Clones share it.
#[derive(Clone)]
pub struct AuditLog(Arc<Shared>);

struct Shared {
    queue: Mutex<Queue>,
    bytes_max: usize,
    closing: Signal,
    closed: Signal,
}

#[derive(Default)]
struct Queue {
    text: Vec<u8>,
    /// Number of lines that were lost since the start.
    dropped: u64,
}

impl AuditLog {
    /// Starts the thread that writes to `file`. At most `bytes_max` wait for it.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub fn start(file: impl Write + Send + 'static, bytes_max: usize) -> io::Result<Self> {
        let log = Self(Arc::new(Shared {
            queue: Mutex::default(),
            bytes_max,
            closing: Signal::new(),
            closed: Signal::new(),
        }));
        let writer = Writer {
            log: log.clone(),
            file,
            reported: 0,
            is_failing: false,
            is_line_open: false,
        };
        task::spawn_thread("audit-log", move || writer.run())?;
        Ok(log)
    }

    /// Adds a line. Never waits for the file.
    pub fn record(&self, line: &Line<'_>) {
        let mut text = Vec::with_capacity(LINE_BYTES_USUAL);
        line.encode(&mut text);
        let mut queue = self.queue();
        match queue.text.len() + text.len() <= self.0.bytes_max {
            true => queue.text.extend(text),
            false => queue.dropped += 1,
        }
    }

    /// Number of lines that were lost.
    pub fn dropped(&self) -> u64 {
        self.queue().dropped
    }

    /// Writes the remaining lines, and ends the thread.
    pub async fn close(&self) {
        self.0.closing.raise();
        let closed = clock::timeout(CLOSE_TIMEOUT, self.0.closed.raised()).await;
        if closed.is_err() {
            tracing::error!(
                code = "audit-log-failed",
                "the last lines of the audit log are lost, because its file hangs"
            );
        }
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.0.queue.lock().expect("no holder of this lock panics")
    }
}

struct Writer<W> {
    log: AuditLog,
    file: W,
    /// Number of lost lines that the file tells of.
    reported: u64,
    is_failing: bool,
    /// Whether a failed write has left a part of a line.
    is_line_open: bool,
}

impl<W: Write> Writer<W> {
    async fn run(mut self) {
        let shared = self.log.0.clone();
        let pause = || shared.closing.unless_raised(clock::sleep(WRITE_INTERVAL));
        while pause().await.is_some() {
            self.write_queue();
        }
        self.write_queue();
        shared.closed.raise();
    }

    fn write_queue(&mut self) {
        let text = mem::take(&mut self.log.queue().text);
        let mut rest = &text[..];
        while !rest.is_empty() {
            let ends = rest.iter().skip(WRITE_BYTES).position(|it| *it == b'\n');
            let part;
            (part, rest) = rest.split_at(ends.map_or(rest.len(), |at| WRITE_BYTES + at + 1));
            let lost = self.write(part);
            self.log.queue().dropped += lost;
        }
        let dropped = self.log.dropped();
        if dropped > self.reported {
            let mut line = Vec::new();
            Line::dropped(clock::wall_ms(), dropped - self.reported).encode(&mut line);
            if self.write(&line) == 0 {
                self.reported = dropped;
            }
        }
    }

    /// Writes whole lines. Returns the number of those that are lost.
    fn write(&mut self, mut lines: &[u8]) -> u64 {
        let written = self.write_all(&mut lines);
        if let (Err(error), false) = (&written, self.is_failing) {
            tracing::error!(
                code = "audit-log-failed",
                %error,
                "cannot write the audit log; lines are dropped until this is repaired"
            );
        }
        self.is_failing = written.is_err();
        lines.iter().filter(|it| **it == b'\n').count() as u64
    }

    /// Leaves what was not written in `rest`.
    fn write_all(&mut self, rest: &mut &[u8]) -> io::Result<()> {
        if self.is_line_open {
            self.file.write_all(b"\n")?;
            self.is_line_open = false;
        }
        while !rest.is_empty() {
            let written = match self.file.write(rest) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                written => written?,
            };
            self.is_line_open = rest[written - 1] != b'\n';
            *rest = &rest[written..];
        }
        self.file.flush()
    }
}
