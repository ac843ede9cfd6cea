//! The program after `--`, and the signals for it.

use std::{
    ffi::OsString,
    fs,
    future::poll_fn,
    io::{self, IsTerminal as _},
    os::unix::process::ExitStatusExt as _,
    process::{Command, ExitCode, Stdio},
    task::Poll,
};

use rustix::process::Signal;
use tokio::signal::unix::{self, SignalKind};

use super::children::Child;
use crate::Result;

/// These signals end the registration before the program gets them.
const STOPPING: [Signal; 3] = [Signal::TERM, Signal::INT, Signal::QUIT];

/// These are only passed on. Without a program, they are ignored.
const PASSED_ON: [Signal; 3] = [Signal::HUP, Signal::USR1, Signal::USR2];

/// As in a shell, the exit code after a signal is this plus its number.
const EXIT_SIGNALLED: i32 = 128;

pub(super) struct Program {
    /// `None` if there is no program.
    child: Option<Child>,
    signals: Signals,
}

struct Signals(Vec<(Signal, unix::Signal)>);

impl Program {
    pub(super) fn start(command: &[OsString]) -> Result<Self> {
        let listen = |it: Signal| Ok((it, unix::signal(SignalKind::from_raw(it.as_raw()))?));
        let signals = Signals(
            STOPPING
                .into_iter()
                .chain(PASSED_ON.into_iter().filter(|it| !is_ignored(*it)))
                .map(listen)
                .collect::<Result<_>>()?,
        );
        let spawn = |(program, arguments): (&OsString, _)| {
            // In a process group of its own, the program does not get Ctrl-C before it is deregistered. It
            // would be suspended there if it read from the terminal.
            let input = if io::stdin().is_terminal() {
                Stdio::null()
            } else {
                Stdio::inherit()
            };
            let mut command = Command::new(program);
            command.args(arguments).stdin(input);
            // A wrapper script may exit before the server that it has started.
            let child = Child::start(command, Signal::TERM);
            child.map_err(|error| format!("cannot run {program:?}: {error}"))
        };
        let child = command.split_first().map(spawn).transpose()?;
        Ok(Self { child, signals })
    }

    /// Waits for a signal that is to stop the program. Returns `None` if the program exits first.
    pub(super) async fn until_end(&mut self) -> Option<Signal> {
        let Some(child) = &mut self.child else {
            return Some(self.signals.next_stopping().await);
        };
        loop {
            tokio::select! {
                biased;
                _ = child.ended() => return None,
                signal = self.signals.next() => match STOPPING.contains(&signal) {
                    true => return Some(signal),
                    false => child.send(signal),
                },
            }
        }
    }

    /// Like [`Self::until_end`], but keeps waiting if the program exits.
    pub(super) async fn stop_signal(&mut self) -> Signal {
        match self.until_end().await {
            Some(signal) => signal,
            None => self.signals.next_stopping().await,
        }
    }

    /// Sends this signal, and all further ones, until the program exits. Returns its exit code.
    pub(super) async fn stop(mut self, mut signal: Option<Signal>) -> ExitCode {
        while let (Some(next), Some(child)) = (signal, &self.child) {
            child.send(next);
            signal = self.until_end().await;
        }
        let Some(mut child) = self.child else {
            return ExitCode::SUCCESS;
        };
        let status = child.ended().await;
        let code = status
            .code()
            .or(status.signal().map(|it| EXIT_SIGNALLED + it));
        code.and_then(|it| u8::try_from(it).ok())
            .map_or(ExitCode::FAILURE, ExitCode::from)
    }
}

impl Signals {
    async fn next_stopping(&mut self) -> Signal {
        loop {
            let signal = self.next().await;
            if STOPPING.contains(&signal) {
                return signal;
            }
        }
    }

    async fn next(&mut self) -> Signal {
        poll_fn(|context| {
            let mut all = self.0.iter_mut();
            let received = all.find_map(|(signal, stream)| {
                stream.poll_recv(context).is_ready().then_some(*signal)
            });
            received.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

/// Whether this process was started with a signal turned off, as by `nohup`. The program inherits that only if there is
/// no handler. Only Linux tells it without `unsafe`.
fn is_ignored(signal: Signal) -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|it| it.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|it| u64::from_str_radix(it.trim(), 16).ok());
    mask.is_some_and(|mask| mask & (1 << (signal.as_raw() - 1)) != 0)
}
