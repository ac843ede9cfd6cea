//! Shows the progress of a long step: as a bar on a terminal, and as lines elsewhere.

use std::{
    fmt::Display,
    io::{self, Write as _},
    time::Duration,
};

use indicatif::{ProgressBar, ProgressStyle};
use quorate_runtime::clock::{self, Instant};

/// Time between two updates.
const BAR_INTERVAL: Duration = Duration::from_millis(100);
const LINE_INTERVAL: Duration = Duration::from_secs(2);

/// Returns a bar on standard error, which is hidden unless that is a terminal. Dropping the bar removes it.
fn bar(name: &'static str, total: u64, template: &str) -> ProgressBar {
    let style = ProgressStyle::with_template(template).expect("the template is valid");
    let bar = ProgressBar::new(total).with_prefix(name);
    bar.with_style(style.progress_chars("= "))
}

/// The progress of one step, as a bar or as lines.
pub(super) struct Progress {
    bar: ProgressBar,
    next_line: Instant,
}

impl Progress {
    pub(super) fn new(step: &'static str) -> Self {
        Self {
            bar: bar(step, 0, "{prefix} [{bar:30}] {msg}"),
            next_line: clock::now(),
        }
    }

    /// `done` and `left` have any unit.
    pub(super) fn show(&mut self, done: u64, left: u64, details: impl Display) {
        if !self.bar.is_hidden() {
            self.bar.update(|state| {
                state.set_len(done.saturating_add(left));
                state.set_pos(done);
            });
            self.bar.set_message(details.to_string());
        } else if clock::now() >= self.next_line {
            self.next_line = clock::now() + LINE_INTERVAL;
            let _ = writeln!(io::stderr(), "{}: {details}", self.bar.prefix());
        }
    }
}

/// A step that may block its thread. On a terminal, another thread shows its time and the bytes that it has
/// counted. Elsewhere it is silent. Drop it before anything is printed.
pub(super) struct Step(ProgressBar);

impl Step {
    pub(super) fn begin(name: &'static str) -> Self {
        Self::of_bytes(name, 0)
    }

    /// A step whose length is known.
    pub(super) fn of_bytes(name: &'static str, total: u64) -> Self {
        let template = match total {
            0 => "{prefix} {elapsed}",
            _ => "{prefix} [{bar:30}] {bytes} of {total_bytes}, {elapsed}",
        };
        let bar = bar(name, total, template);
        if !bar.is_hidden() {
            bar.tick();
            bar.enable_steady_tick(BAR_INTERVAL);
        }
        Self(bar)
    }

    pub(super) fn add(&self, bytes: usize) {
        self.0.inc(bytes as u64);
    }
}

/// A file whose writes count for a step. indicatif's own wrapper would also move the bar when the file is read back.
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
