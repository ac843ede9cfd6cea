//! A member in the process of the test, so that the test can delay it.

use std::sync::Arc;

use quorate_config::Config;
use quorate_core::{Applied, Entry, StateMachine};
use quorate_member::{Hooks, Tuning};
use quorate_replication::replica::{Observer, Replica};
use quorate_runtime::{
    disk::{Disk, RealDisk},
    task::{self, ThreadHandle},
};
use tokio::sync::oneshot;

use super::Member;

/// About 30 small writes. Clients of an unoptimized member cannot fill the window of production.
const LOG_WINDOW: u64 = 128 << 10;

/// Calls a function before an entry is applied.
struct Applying<F>(F);

impl<F: Fn(&Entry) + Send + Sync> Observer for Applying<F> {
    fn applying(&self, entry: &Entry) {
        (self.0)(entry);
    }

    fn applied(&self, _entry: &Entry, _applied: &Applied, _state: &StateMachine) {}

    fn restored(&self, _state: &StateMachine) {}

    fn settled(&self, _replica: &Replica) {}
}

/// A member that runs on a separate thread until it is stopped.
pub(crate) struct InProcess {
    thread: ThreadHandle<()>,
    stop: oneshot::Sender<()>,
}

impl InProcess {
    /// Starts `member`, which must not be running. It calls `applying` before it applies an entry.
    /// Commands that change more than one key are applied on another thread.
    pub(crate) fn start(
        member: &Member,
        applying: impl Fn(&Entry) + Send + Sync + 'static,
    ) -> Self {
        Self::start_observed(member, Arc::new(Applying(applying)))
    }

    /// Starts `member`, which must not be running, with an observer.
    pub(crate) fn start_observed(member: &Member, observer: Arc<dyn Observer>) -> Self {
        let disk = RealDisk::open(&member.data_dir()).expect("open the data directory");
        Self::start_on(member, Arc::new(disk), Some(observer))
    }

    /// Starts `member`, which must not be running, on this disk.
    pub(crate) fn start_on(
        member: &Member,
        disk: Arc<dyn Disk>,
        observer: Option<Arc<dyn Observer>>,
    ) -> Self {
        let command = member.command();
        let flags = command.get_args().map(|flag| flag.to_string_lossy().into());
        let flags: Vec<String> = flags.collect();
        let (stop, stopped) = oneshot::channel();
        let run = async move || {
            let config = Config::from_flags(flags.iter().map(String::as_str)).expect("valid flags");
            let tuning = Tuning {
                inline_command_keys: 1,
                log_window_max: LOG_WINDOW,
                ..Tuning::production().expect("random numbers are available")
            };
            let hooks = Hooks {
                observer,
                traffic: None,
                audit: None,
                audit_log: None,
                on_fatal: Arc::new(|reason| panic!("{reason}")),
            };
            let server = quorate_member::start(&config, disk, tuning, hooks).await;
            let server = server.expect("start the server");
            let _ = stopped.await;
            server.stop().await;
        };
        let thread = task::spawn_thread("member", run).expect("start a thread");
        Self { thread, stop }
    }

    /// Stops the member cleanly.
    pub(crate) async fn stop(self) {
        drop(self.stop);
        self.thread.join().await.expect("stop the member");
    }
}
