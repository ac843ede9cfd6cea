//! Removes the servers and their data when the benchmark ends, even if a signal ends it.

use std::{
    fs,
    path::PathBuf,
    process::{self, Command},
};

use quorate_launch::{NoStarts, Process};
use tokio::signal::unix::{SignalKind, signal};

use crate::{LoadError, background::Background};

/// Exit code for SIGINT by shell convention.
const EXIT_INTERRUPTED: i32 = 130;

/// On SIGINT, SIGTERM and SIGHUP, kills the servers, removes their data and exits.
pub(super) fn clean_up_on_signals(scratch: &Scratch) -> Result<Background, LoadError> {
    Background::start(async {
        for kind in [
            SignalKind::interrupt(),
            SignalKind::terminate(),
            SignalKind::hangup(),
        ] {
            let mut signals = signal(kind).map_err(LoadError::system("listen for signals"))?;
            let directory = scratch.0.clone();
            tokio::spawn(async move {
                signals.recv().await;
                let mut until_exit = NoStarts::begin();
                until_exit.kill_all();
                let _ = fs::remove_dir_all(directory);
                process::exit(EXIT_INTERRUPTED);
            });
        }
        Ok(())
    })
}

/// Starts a process that ends with the benchmark.
pub(super) fn launch(command: &mut Command) -> Result<Process, LoadError> {
    let what = format!("start {}", command.get_program().display());
    Process::start(command).map_err(LoadError::system(what))
}

/// A directory that is removed with its content on drop.
pub(super) struct Scratch(pub(super) PathBuf);

impl Scratch {
    pub(super) fn create(path: PathBuf) -> Result<Self, LoadError> {
        // Waits while the directories are removed after a signal.
        let _no_starts = NoStarts::begin();
        let created = fs::create_dir_all(&path);
        let what = format!("create the directory {}", path.display());
        created.map_err(LoadError::system(what))?;
        Ok(Self(path))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
