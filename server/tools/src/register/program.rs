//! The program after `--`, and the signals for it.

use std::{
    ffi::OsString,
    future::poll_fn,
    io::{self, IsTerminal as _},
    os::unix::process::ExitStatusExt as _,
    process::{ExitCode, Stdio},
    task::Poll,
};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::{
    process::{Child, Command},
    signal::unix::{self, SignalKind},
};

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
    /// A wrapper script may exit before the server that it has started.
    _rest: Option<Leftovers>,
}

struct Signals(Vec<(Signal, unix::Signal)>);

impl Program {
    pub(super) fn start(command: &[OsString]) -> Result<Self> {
        let listen = |it: Signal| Ok((it, unix::signal(SignalKind::from_raw(it.as_raw()))?));
        let signals = Signals(
            STOPPING
                .into_iter()
                .chain(PASSED_ON)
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
            let child = Command::new(program)
                .args(arguments)
                .stdin(input)
                .process_group(0)
                .spawn();
            child.map_err(|error| format!("cannot run {program:?}: {error}"))
        };
        let child = command.split_first().map(spawn).transpose()?;
        let _rest = child
            .as_ref()
            .and_then(|it| Leftovers::of(it, Signal::TERM));
        Ok(Self {
            child,
            signals,
            _rest,
        })
    }

    /// Waits for a signal that is to stop the program. Returns `None` if the program exits first.
    pub(super) async fn until_end(&mut self) -> Option<Signal> {
        let Some(child) = &mut self.child else {
            return Some(self.signals.next_stopping().await);
        };
        loop {
            tokio::select! {
                biased;
                _ = child.wait() => return None,
                signal = self.signals.next() => match STOPPING.contains(&signal) {
                    true => return Some(signal),
                    false => send(child, signal),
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
    pub(super) async fn stop(mut self, mut signal: Option<Signal>) -> Result<ExitCode> {
        while let (Some(next), Some(child)) = (signal, &self.child) {
            send(child, next);
            signal = self.until_end().await;
        }
        let Some(mut child) = self.child else {
            return Ok(ExitCode::SUCCESS);
        };
        let status = child.wait().await?;
        let code = status
            .code()
            .or(status.signal().map(|it| EXIT_SIGNALLED + it));
        Ok(code
            .and_then(|it| u8::try_from(it).ok())
            .map_or(ExitCode::FAILURE, ExitCode::from))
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

/// When this is dropped, the processes that are left in the group of a child get a signal.
pub(super) struct Leftovers(Pid, Signal);

impl Leftovers {
    pub(super) fn of(child: &Child, signal: Signal) -> Option<Self> {
        Some(Self(pid(child)?, signal))
    }
}

impl Drop for Leftovers {
    fn drop(&mut self) {
        let _ = kill_process_group(self.0, self.1);
    }
}

/// Returns `None` if the process has exited.
fn pid(child: &Child) -> Option<Pid> {
    Pid::from_raw(child.id()?.try_into().ok()?)
}

fn send(child: &Child, signal: Signal) {
    // A terminal sends Ctrl-C to the whole group, and shells rely on that.
    let kill = if signal == Signal::INT {
        kill_process_group
    } else {
        kill_process
    };
    if let Some(pid) = pid(child) {
        // It may just have exited.
        let _ = kill(pid, signal);
    }
}
