//! Asks before keys or files are changed.

use std::{
    fs::File,
    io::{self, BufRead as _, BufReader, IsTerminal as _, Write as _},
};

use crate::Result;

/// Whether somebody can be asked. Standard input may be a file to import.
pub(super) fn has_terminal() -> bool {
    io::stdin().is_terminal() || io::stderr().is_terminal()
}

/// Asks on the terminal.
///
/// # Errors
/// The answer is not yes.
pub(super) fn confirm() -> Result {
    let _ = write!(io::stderr(), "Continue? [y/N] ");
    let mut answer = String::new();
    match io::stdin().is_terminal() {
        true => io::stdin().read_line(&mut answer),
        false => File::open("/dev/tty").and_then(|it| BufReader::new(it).read_line(&mut answer)),
    }
    .map_err(|error| format!("cannot ask on the terminal: {error}; give --yes"))?;
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err("nothing was changed".into()),
    }
}
