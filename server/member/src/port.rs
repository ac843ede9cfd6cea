//! A port, whose services are replaced while its member starts.

use std::{sync::Arc, time::Duration};

use quorate_net::{Listener, PortSignals, Security, ServeOptions, Services};
use quorate_runtime::task::{self, JoinHandle, Workers};

/// How long client calls may continue after their port is closed.
pub(crate) const CALLS_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) type Listeners = Vec<(Listener, Security)>;

/// The listeners of a port until the member serves on them.
pub(crate) struct Gate {
    listeners: Listeners,
    workers: Workers,
    options: ServeOptions,
    /// Whether calls are served before the member is ready.
    is_open_at_once: bool,
    pub(crate) phases: PortSignals,
    /// The port if it has provisional services.
    port: Option<Port>,
}

impl Gate {
    /// A gate that serves calls at once.
    pub(crate) fn new(listeners: Listeners, workers: Workers, options: ServeOptions) -> Self {
        Self {
            listeners,
            workers,
            options,
            is_open_at_once: true,
            phases: PortSignals::default(),
            port: None,
        }
    }

    /// Serves calls only after [`PortSignals::ready`] is raised.
    pub(crate) fn closed_until_ready(mut self) -> Self {
        self.is_open_at_once = false;
        self
    }

    /// Serves `services` until the next call, or [`Self::serve`], replaces them. That closes no connection.
    pub(crate) fn serve_meanwhile(&mut self, services: Services) {
        self.port = Some(self.serve(services));
    }

    /// Serves `services` for good.
    pub(crate) fn serve(&mut self, services: Services) -> Port {
        match self.port.take() {
            Some(port) => {
                port.services.hand_over(services);
                port
            }
            None => self.open(services),
        }
    }

    fn open(&mut self, services: Services) -> Port {
        let (services, phases) = (Arc::new(services), self.phases.clone());
        if self.is_open_at_once {
            phases.ready.raise();
        }
        let serve = |(listener, security)| {
            let (services, workers) = (services.clone(), self.workers.clone());
            let options = ServeOptions {
                security,
                ..self.options.clone()
            };
            let serving = quorate_net::serve(listener, services, workers, phases.clone(), options);
            task::spawn(serving)
        };
        Port {
            serving: self.listeners.drain(..).map(serve).collect(),
            phases,
            services,
        }
    }
}

/// The running listeners for clients, or those for other members.
pub(crate) struct Port {
    pub(crate) phases: PortSignals,
    services: Arc<Services>,
    serving: Vec<JoinHandle<()>>,
}

impl Port {
    /// Waits until all connections are closed. May be canceled and called again.
    pub(crate) async fn closed(&mut self) {
        while let Some(serving) = self.serving.last_mut() {
            let _ = serving.await;
            self.serving.pop();
        }
    }
}
