//! A member whose threads can be ended together.

use std::{future::pending, sync::Arc};

use quorate_config::Config;
use quorate_member::{Hooks, Tuning};
use quorate_node::Node;
use quorate_runtime::{Group, Signal, disk::RealDisk};
use tokio::sync::oneshot;

use super::{Error, network::Network};

pub(super) fn name(number: usize) -> String {
    format!("m{number}")
}

pub(super) struct Member {
    setup: Arc<Setup>,
    process: Option<Process>,
}

struct Setup {
    number: usize,
    config: Config,
    tuning: Tuning,
    network: Arc<Network>,
}

/// One run of a member. Dropping it kills it.
struct Process {
    threads: Group,
    disk: Arc<RealDisk>,
    /// `None` until its ports are open.
    serving: Option<Serving>,
}

pub(super) struct Serving {
    pub(super) node: Arc<Node>,
    /// Raised when calls of clients are answered.
    pub(super) ready: Signal,
    stop: Signal,
    /// Closed when the server has stopped or failed.
    stopped: oneshot::Sender<()>,
}

impl Member {
    pub(super) fn new(
        number: usize,
        config: Config,
        tuning: Tuning,
        network: Arc<Network>,
    ) -> Self {
        Self {
            setup: Arc::new(Setup {
                number,
                config,
                tuning,
                network,
            }),
            process: None,
        }
    }

    pub(super) async fn start(&mut self) -> Result<(), Error> {
        let disk = RealDisk::open(&self.setup.config.data_dir).map_err(|it| self.error(it))?;
        let mut process = Process {
            threads: Group::default(),
            disk: Arc::new(disk),
            serving: None,
        };
        let (setup, threads, disk) = (
            self.setup.clone(),
            process.threads.clone(),
            process.disk.clone(),
        );
        let (started, serving) = oneshot::channel();
        let main = async move {
            let mut started = Some(started);
            if let Err(reason) = setup.serve(disk, threads.clone(), &mut started).await {
                threads.fail(reason);
            }
            // Other threads may still use the runtime of this one.
            pending().await
        };
        process
            .threads
            .spawn(name(self.setup.number), main)
            .map_err(Error::system("start a thread"))?;
        let failed = |_| self.error(process.threads.failure().unwrap_or("it has panicked"));
        process.serving = Some(serving.await.map_err(failed)?);
        self.process = Some(process);
        Ok(())
    }

    pub(super) async fn stop(&mut self) {
        if let Some(Process {
            serving: Some(serving),
            ..
        }) = &mut self.process.take()
        {
            serving.stop.raise();
            serving.stopped.closed().await;
        }
    }

    pub(super) fn kill(&mut self) {
        self.process = None;
    }

    pub(super) fn config(&self) -> &Config {
        &self.setup.config
    }

    pub(super) fn serving(&self) -> Option<&Serving> {
        self.process.as_ref()?.serving.as_ref()
    }

    pub(super) fn failure(&self) -> Option<Error> {
        Some(self.error(self.process.as_ref()?.threads.failure()?))
    }

    fn error(&self, reason: impl ToString) -> Error {
        Error::Member {
            name: name(self.setup.number),
            reason: reason.to_string(),
        }
    }
}

impl Setup {
    /// `started` is only borrowed, so that its receiver does not wake up before an error is recorded.
    async fn serve(
        &self,
        disk: Arc<RealDisk>,
        threads: Group,
        started: &mut Option<oneshot::Sender<Serving>>,
    ) -> Result<(), String> {
        self.network
            .relay_to(self.number)
            .await
            .map_err(|error| format!("cannot listen for other members: {error}"))?;
        let hooks = Hooks {
            observer: None,
            traffic: None,
            audit: None,
            audit_log: None,
            on_fatal: Arc::new(move |reason| threads.fail(reason)),
        };
        let server = quorate_member::start(&self.config, disk, self.tuning.clone(), hooks).await;
        let server = server.map_err(|error| error.to_string())?;
        let (ready, stop, (stopped, _running)) = (Signal::new(), Signal::new(), oneshot::channel());
        if let Some(started) = started.take() {
            let _ = started.send(Serving {
                node: server.node().clone(),
                ready: ready.clone(),
                stop: stop.clone(),
                stopped,
            });
        }
        if stop.unless_raised(server.ready()).await.is_some() {
            ready.raise();
        }
        stop.raised().await;
        server.stop().await;
        Ok(())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.threads.kill();
        self.disk.unlock();
    }
}
