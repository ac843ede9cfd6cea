//! Shows the progress of a long step: as a bar on a terminal, and as lines elsewhere.

use std::{
    fmt::Display,
    io::{self, IsTerminal as _, Write as _},
    time::Duration,
};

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
            let filled = done * WIDTH as u64 / done.saturating_add(left).max(1);
            let bar = "=".repeat(filled as usize);
            (
                format!("{CLEAR_LINE}{} [{bar:WIDTH$}] {details}", self.step),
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
