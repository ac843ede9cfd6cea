//! Commands that ask.

use std::{fs, io::Write as _, process::Command, time::Duration};

use rustix::pty::{self, OpenptFlags};

use crate::harness::{Observed as _, Process, eventually};

const LIMIT: Duration = Duration::from_secs(60);

/// Runs a command whose input is a terminal. When it asks, runs `meanwhile` and then answers.
pub(super) async fn answer(
    mut command: Command,
    text: &str,
    meanwhile: impl Future,
) -> Result<String, String> {
    let keyboard = pty::openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC)
        .expect("a terminal");
    pty::unlockpt(&keyboard).expect("unlocked");
    let name = pty::ptsname(&keyboard, Vec::new()).expect("a name");
    let flags = rustix::fs::OFlags::NOCTTY | rustix::fs::OFlags::CLOEXEC;
    let input = rustix::fs::open(name, flags, rustix::fs::Mode::empty()).expect("readable");
    let log = command
        .get_current_dir()
        .expect("a directory")
        .join("terminal.log");
    let output = fs::File::create(&log).expect("writable");
    command
        .stdin(input)
        .stderr(output.try_clone().expect("a file"))
        .stdout(output);
    let (process, mut keyboard) = (Process::start(&mut command), fs::File::from(keyboard));
    let said = || fs::read_to_string(&log).expect("readable");
    eventually("a question", LIMIT, async || said().containing("Continue?")).await;
    meanwhile.await;
    keyboard.write_all(text.as_bytes()).expect("typed");
    match process.end(LIMIT).await.success() {
        true => Ok(said()),
        false => Err(said()),
    }
}
