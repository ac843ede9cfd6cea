//! Processes whose errors fail the test.

use std::{
    fs,
    path::Path,
    process::{Command, ExitStatus},
    time::Duration,
};

use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};

use super::{Signal, eventually};

/// A running process. Dropping it kills it.
pub(crate) struct Process(quorate_launch::Process);

impl Process {
    /// Starts `command` without input. Appends its output to `log`.
    pub(crate) fn spawn(command: &mut Command, log: &Path) -> Self {
        let started = quorate_launch::Process::start_with_log(command, log);
        Self(started.unwrap_or_else(|error| panic!("cannot start {command:?}: {error}")))
    }

    /// Starts `command` with its own input and output.
    pub(crate) fn start(command: &mut Command) -> Self {
        let started = quorate_launch::Process::start(command);
        Self(started.unwrap_or_else(|error| panic!("cannot start {command:?}: {error}")))
    }

    /// Sends SIGKILL and waits for the end of the process.
    pub(crate) fn kill(self) {
        drop(self);
    }

    /// Sends `SIGSTOP`, and waits for its effect. On a busy machine, threads run on for a moment.
    pub(crate) async fn freeze(&self, limit: Duration) {
        self.signal(Signal::STOP);
        let id = Pid::from_raw(self.0.id().cast_signed()).expect("not zero");
        let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG;
        let stopped = async || {
            waitid(WaitId::Pid(id), options)
                .expect("a child")
                .ok_or("it runs")
        };
        eventually("the process is frozen", limit, stopped).await;
    }

    pub(crate) fn signal(&self, signal: Signal) {
        assert_eq!(
            self.ended(),
            None,
            "{signal:?} for a process that has ended"
        );
        self.0.signal(signal).expect("send a signal");
    }

    /// Resident memory (`VmRSS`) in bytes. Works on Linux only.
    pub(crate) fn resident_bytes(&self) -> u64 {
        let path = format!("/proc/{}/status", self.0.id());
        let status = fs::read_to_string(path).expect("read the status of the process");
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let kib = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
        kib.expect("the status contains VmRSS") * 1024
    }

    /// The CPU time of all threads so far, in steps of 10 ms. Works on Linux only.
    pub(crate) fn cpu_time(&self) -> Duration {
        /// Position of the user's and the system's time after the name; see proc_pid_stat(5).
        const TIMES: usize = 11;
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.0.id())).expect("it runs");
        let fields = stat.rsplit_once(") ").expect("a name").1.split(' ');
        let ticks = fields.skip(TIMES).take(2).flat_map(str::parse::<u64>);
        Duration::from_millis(10 * ticks.sum::<u64>())
    }

    /// The name and the niceness of each thread. Works on Linux only.
    pub(crate) fn threads(&self) -> Vec<(String, i32)> {
        /// Position of the niceness after the name; see proc_pid_stat(5).
        const NICE: usize = 16;
        let tasks = fs::read_dir(format!("/proc/{}/task", self.0.id())).expect("it runs");
        let threads = tasks.flatten().filter_map(|task| {
            let stat = fs::read_to_string(task.path().join("stat")).ok()?;
            let (name, rest) = stat.split_once(" (")?.1.rsplit_once(") ")?;
            Some((name.to_owned(), rest.split(' ').nth(NICE)?.parse().ok()?))
        });
        threads.collect()
    }

    /// The exit status if the process has ended.
    pub(crate) fn ended(&self) -> Option<ExitStatus> {
        self.0.ended()
    }

    /// Waits for the end of the process.
    pub(crate) async fn end(&self, limit: Duration) -> ExitStatus {
        eventually("the process ends", limit, async || {
            self.ended().ok_or("it runs")
        })
        .await
    }
}
