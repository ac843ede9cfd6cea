//! Planted bugs. The oracles must find each of them; otherwise a passing run proves nothing.
//!
//! `tests/mutations.txt` contains the bugs. `cargo mutations` applies them to a copy of the source
//! tree and builds the simulator there. An ordinary build has none, and starts that build instead.

use std::{env, io, os::unix::process::CommandExt as _, process::Command};

use clap::ValueEnum as _;

use crate::plan::Focus;

/// The bugs in this build, separated by spaces: `NAME`, or `NAME:FOCUS` if a bug needs certain
/// faults.
const BUGS: Option<&str> = option_env!("QUORATE_BUGS");

/// Environment variable with the name of the bug that is active in a process.
const ACTIVE: &str = "QUORATE_BUG";

/// A planted bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mutant {
    /// The name in `tests/mutations.txt`.
    pub name: &'static str,
    /// Which faults trigger the bug.
    pub focus: Focus,
}

impl Mutant {
    /// Returns all bugs in this build.
    pub fn all() -> Vec<Self> {
        let bugs = BUGS.unwrap_or_default().split_whitespace();
        let bugs = bugs.map(|bug| {
            let (name, focus) = bug.split_once(':').unwrap_or((bug, ""));
            let focus = Focus::from_str(focus, false).unwrap_or_default();
            Self { name, focus }
        });
        bugs.collect()
    }

    /// Whether the bug makes one member differ. No oracle counts for it: the members must notice it.
    pub fn is_for_the_members(self) -> bool {
        self.name.starts_with("one-member-")
    }
}

/// Returns the bug with this name. An ordinary build accepts every name: the build with the bugs
/// checks it.
///
/// # Errors
/// This build has bugs, but none with this name.
pub fn parse(name: &str) -> Result<Mutant, String> {
    if BUGS.is_none() {
        let (name, focus) = (name.to_owned().leak(), Focus::default());
        return Ok(Mutant { name, focus });
    }
    let all = Mutant::all();
    let found = all.iter().find(|mutant| mutant.name == name);
    found.copied().ok_or_else(|| {
        let names: Vec<&str> = all.iter().map(|mutant| mutant.name).collect();
        format!("unknown bug; known are {}", names.join(", "))
    })
}

/// Replaces this process by the build with the planted bugs, unless it is one.
///
/// # Errors
/// The other program cannot be started.
pub fn require_bugs() -> io::Result<()> {
    match BUGS {
        Some(_) => Ok(()),
        None => Err(mutated().args(env::args_os().skip(1)).exec()),
    }
}

/// Makes `mutant` the only active bug. Starts the program again in this process if another bug, or
/// none, is active.
///
/// # Errors
/// The program cannot be started.
pub fn activate(mutant: Option<Mutant>) -> io::Result<()> {
    let name = mutant.map(|mutant| mutant.name);
    if env::var(ACTIVE).ok().as_deref() == name {
        return Ok(());
    }
    let mut command = match (BUGS, name) {
        (None, Some(_)) => mutated(),
        _ => Command::new(env::current_exe()?),
    };
    command.env_remove(ACTIVE);
    command.envs(name.map(|name| (ACTIVE, name)));
    Err(command.args(env::args_os().skip(1)).exec())
}

/// Returns the command that builds the simulator with the planted bugs and runs it.
fn mutated() -> Command {
    let mut command = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.args(["mutations", "sim"]);
    command
}
