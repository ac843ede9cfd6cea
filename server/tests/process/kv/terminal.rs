//! Commands on a terminal.

use std::{
    fs,
    io::{Read as _, Write as _},
    process::{Command, Stdio},
    time::Duration,
};

use rustix::{
    fs::{Mode, OFlags},
    pty::{self, OpenptFlags},
};

use crate::harness::{Observed as _, Process, eventually};

const LIMIT: Duration = Duration::from_secs(60);

/// Runs a command whose input is a terminal. When it asks, runs `meanwhile` and then answers.
pub(super) async fn answer(
    mut command: Command,
    text: &str,
    meanwhile: impl Future,
) -> Result<String, String> {
    let (mut keyboard, input) = open();
    let log = command
        .get_current_dir()
        .expect("a directory")
        .join("terminal.log");
    let output = fs::File::create(&log).expect("writable");
    command
        .stdin(input)
        .stderr(output.try_clone().expect("a file"))
        .stdout(output);
    let process = Process::start(&mut command);
    let said = || fs::read_to_string(&log).expect("readable");
    eventually("a question", LIMIT, async || said().containing("Continue?")).await;
    meanwhile.await;
    keyboard.write_all(text.as_bytes()).expect("typed");
    match process.end(LIMIT).await.success() {
        true => Ok(said()),
        false => Err(said()),
    }
}

/// Runs a command whose output is a terminal. Returns the output, which must be short.
pub(super) async fn shown(mut command: Command) -> String {
    let (screen, terminal) = open();
    command
        .stdout(terminal.try_clone().expect("a file"))
        .stderr(terminal);
    let process = Process::start(command.stdin(Stdio::null()));
    drop(command);
    assert!(process.end(LIMIT).await.success());
    let mut output = Vec::new();
    // A terminal reports its end as an error.
    (&screen).read_to_end(&mut output).ok();
    String::from_utf8_lossy(&output).into_owned()
}

/// Returns the user's side of a new terminal, and that of the program.
fn open() -> (fs::File, fs::File) {
    let user = pty::openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC)
        .expect("a terminal");
    pty::unlockpt(&user).expect("unlocked");
    let name = pty::ptsname(&user, Vec::new()).expect("a name");
    let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
    let program = rustix::fs::open(name, flags, Mode::empty()).expect("readable");
    (user.into(), program.into())
}
