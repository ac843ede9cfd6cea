//! Starts programs, and waits for all children of this process. As the first process of a container, it also inherits
//! those whose parents have ended, which would otherwise stay as zombies.

use std::{
    collections::BTreeMap,
    io,
    os::unix::process::{CommandExt as _, ExitStatusExt as _},
    process::{Command, ExitStatus},
    sync::{Mutex, MutexGuard},
};

use quorate_runtime::task;
use rustix::process::{Pid, Signal, WaitOptions, kill_process, kill_process_group, wait};
use tokio::{
    signal::unix::{self, SignalKind},
    sync::watch,
};

type Running = BTreeMap<i32, watch::Sender<Option<ExitStatus>>>;

/// The children that were started here, by process ID.
static RUNNING: Mutex<Running> = Mutex::new(BTreeMap::new());

/// A program in a process group of its own. When this is dropped, the processes that are left there get a signal.
pub(super) struct Child {
    pid: Pid,
    status: watch::Receiver<Option<ExitStatus>>,
    last_signal: Signal,
}

/// Call this before the first [`Child::start`]. Nothing else in this process may wait for a child afterwards.
pub(super) fn keep_reaping() -> io::Result<()> {
    let mut endings = unix::signal(SignalKind::child())?;
    task::spawn(async move {
        loop {
            reap();
            endings.recv().await;
        }
    });
    Ok(())
}

fn reap() {
    let mut running = running();
    while let Ok(Some((pid, status))) = wait(WaitOptions::NOHANG) {
        if let Some(child) = running.remove(&pid.as_raw_pid()) {
            child.send_replace(Some(ExitStatus::from_raw(status.as_raw())));
        }
    }
}

fn running() -> MutexGuard<'static, Running> {
    RUNNING.lock().expect("no holder of this lock panics")
}

impl Child {
    /// Takes the command, so that its ends of pipes are closed.
    pub(super) fn start(mut command: Command, last_signal: Signal) -> io::Result<Self> {
        let mut running = running();
        let pid = Pid::from_child(&command.process_group(0).spawn()?);
        let (sender, status) = watch::channel(None);
        running.insert(pid.as_raw_pid(), sender);
        Ok(Self {
            pid,
            status,
            last_signal,
        })
    }

    pub(super) async fn ended(&mut self) -> ExitStatus {
        let status = self.status.wait_for(Option::is_some).await;
        (status.ok().and_then(|it| *it)).expect("the status is sent before its sender is dropped")
    }

    /// Does nothing if the program has ended.
    pub(super) fn send(&self, signal: Signal) {
        if self.status.borrow().is_some() {
            return;
        }
        // A terminal sends Ctrl-C to the whole group, and shells rely on that.
        let _ = match signal {
            Signal::INT => kill_process_group(self.pid, signal),
            _ => kill_process(self.pid, signal),
        };
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        let _ = kill_process_group(self.pid, self.last_signal);
    }
}
