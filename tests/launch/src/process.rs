//! Processes that do not outlive their owner.

use std::{
    collections::BTreeMap,
    fs::File,
    io,
    path::Path,
    process::{Child, Command, ExitStatus, Stdio},
    sync::{Mutex, MutexGuard, PoisonError},
};

use rustix::process::{Pid, Signal, kill_process};

/// All processes, by a number of their own: the ID of one that has ended can be used again.
static CHILDREN: Mutex<BTreeMap<u64, Child>> = Mutex::new(BTreeMap::new());

fn children() -> MutexGuard<'static, BTreeMap<u64, Child>> {
    CHILDREN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A process. Dropping it kills the process, and waits for its end.
pub struct Process {
    key: u64,
    id: u32,
}

impl Process {
    /// Starts `command` with its own input and output.
    pub fn start(command: &mut Command) -> io::Result<Self> {
        let mut children = children();
        let child = command.spawn()?;
        let id = child.id();
        let key = children.last_key_value().map_or(0, |(key, _)| key + 1);
        children.insert(key, child);
        Ok(Self { key, id })
    }

    /// Starts `command` without input. Appends its output to `log`.
    pub fn start_with_log(command: &mut Command, log: &Path) -> io::Result<Self> {
        let log = File::options().create(true).append(true).open(log)?;
        Self::start(
            command
                .stdin(Stdio::null())
                .stderr(log.try_clone()?)
                .stdout(log),
        )
    }

    /// The process ID.
    pub fn id(&self) -> u32 {
        self.id
    }

    /// Returns the exit status, or `None` while the process runs.
    pub fn ended(&self) -> Option<ExitStatus> {
        children().get_mut(&self.key)?.try_wait().ok()?
    }

    /// Sends a signal, unless the process has ended: its ID may belong to another one then.
    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        if let Some(child) = children().get_mut(&self.key)
            && child.try_wait()?.is_none()
        {
            kill_process(Pid::from_child(child), signal)?;
        }
        Ok(())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let child = children().remove(&self.key);
        if let Some(mut child) = child {
            end(&mut child);
        }
    }
}

/// As long as this exists, no [`Process`] starts.
pub struct NoStarts(MutexGuard<'static, BTreeMap<u64, Child>>);

impl NoStarts {
    /// Waits until no process is being started, and no other `NoStarts` exists.
    pub fn begin() -> Self {
        Self(children())
    }

    /// Kills all processes, for an exit without destructors.
    pub fn kill_all(&mut self) {
        self.0.values_mut().for_each(end);
    }
}

/// Kills a process and waits for its end. Errors are ignored because it may have exited.
fn end(child: &mut Child) {
    let _ = child.kill();
    let _ = child.wait();
}
