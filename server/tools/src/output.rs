//! Standard output. A failed write does not interrupt the work, which may be a change of data, but fails the
//! program at its end. A reader that has left, as after `| head`, is no failure.

use std::{
    fmt::Display,
    io::{self, Write as _},
    sync::OnceLock,
};

static FAILURE: OnceLock<io::Error> = OnceLock::new();

/// Prints a line.
pub fn say(line: impl Display) {
    note(writeln!(io::stdout(), "{line}"));
}

/// Prints a text as it is.
pub fn print(text: impl Display) {
    note(write!(io::stdout(), "{text}").and_then(|()| io::stdout().flush()));
}

/// Records the result of a write.
pub fn note(written: io::Result<()>) {
    if let Err(error) = written
        && error.kind() != io::ErrorKind::BrokenPipe
    {
        FAILURE.get_or_init(|| error);
    }
}

/// Call this at the end of the program.
///
/// # Errors
/// A write has failed.
pub fn check() -> Result<(), String> {
    FAILURE.get().map_or(Ok(()), |error| {
        Err(format!("cannot write to standard output: {error}; the command has run, but its output is incomplete"))
    })
}
