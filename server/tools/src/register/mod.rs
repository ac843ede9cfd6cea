//! `quorate register`: keeps instances registered while their checks pass.

mod check;
mod children;
mod consul_checks;
mod consul_fields;
mod consul_services;
mod definition;
mod files;
mod health;
mod program;

use std::{
    collections::BTreeSet,
    convert::Infallible,
    io::{self, Write as _},
    process::ExitCode,
};

use futures_util::future::{join_all, select_all};
use quorate_client::Client;
use quorate_dns::{Health, Prefix};
use quorate_registration::{HealthCell, Progress, Registration};
use quorate_runtime::clock;
use rustix::process::Signal;

use self::{definition::Definition, health::Monitor, program::Program};
use super::{Result, connection::Connection, text::escape};
use crate::cli::RegisterCommand;

/// Maximum size of a registration without the output of a check, which needs room, too.
const INSTANCE_BYTES_MAX: usize = 8 << 10;

struct Service {
    /// `NAME/ID`, for messages.
    title: String,
    folders: [String; 2],
    monitors: Vec<Monitor>,
    registration: Registration,
}

pub(crate) async fn run(command: RegisterCommand) -> Result<ExitCode> {
    let connection = Connection::new(&command.connection).await?;
    let mut services = services(&command, &connection.client)?;
    children::keep_reaping()?;
    let mut program = Program::start(&command.command)?;
    let running = select_all(services.iter_mut().map(|it| Box::pin(it.run())));
    let (signal, result) = tokio::select! {
        biased;
        signal = program.until_end() => (signal, Ok(())),
        (Err(error), ..) = running => (Some(Signal::TERM), Err(error)),
    };
    let is_urgent = tokio::select! {
        biased;
        _ = join_all(services.into_iter().map(Service::end)) => false,
        _ = program.stop_signal() => true,
    };
    if let Some(drain) = command.drain.filter(|_| !is_urgent) {
        let _ = clock::timeout(drain, program.until_end()).await;
    }
    let code = program.stop(signal).await;
    result.map(|()| code)
}

fn services(command: &RegisterCommand, client: &Client) -> Result<Vec<Service>> {
    let definitions = match &command.file {
        Some(path) => files::read(path, command.node_address.as_deref())?,
        None => command
            .service
            .iter()
            .map(Definition::of_flags)
            .collect::<Result<_>>()?,
    };
    let mut titles = BTreeSet::new();
    if let Some(twice) = definitions.iter().find(|it| !titles.insert(it.title())) {
        return Err(format!(
            "{} occurs twice; give each instance its own id",
            twice.title()
        )
        .into());
    }
    definitions
        .into_iter()
        .map(|it| Service::new(it, &command.prefix, client))
        .collect()
}

impl Service {
    fn new(definition: Definition, prefix: &Prefix, client: &Client) -> Result<Self> {
        let title = definition.title();
        let Definition {
            name,
            id,
            scope,
            instance,
            ttl,
            monitors,
        } = definition;
        let bytes = instance.encode(&Health::Passing).len();
        if bytes > INSTANCE_BYTES_MAX {
            return Err(format!("{title}: with its tags and metadata, it needs {bytes} bytes, of at most {INSTANCE_BYTES_MAX}; remove some").into());
        }
        let folders = prefix.folders(&name);
        let registration = Registration::new(client, folders.clone(), (&id, scope), instance, ttl);
        Ok(Self {
            title,
            folders,
            monitors,
            registration,
        })
    }

    async fn run(&mut self) -> Result<Infallible> {
        let (health, title) = (HealthCell::default(), &self.title);
        let report = |progress: &Progress| match progress {
            Progress::Stored(Health::Passing) => log(title, "is registered"),
            Progress::Stored(Health::Failing(output)) => {
                log(title, &format!("is failing: {output}"))
            }
            Progress::Stored(Health::Warning(output)) => {
                log(title, &format!("is registered with a warning: {output}"))
            }
            Progress::Replaced => log(
                title,
                "was replaced by another process with its ID and host, or leaves the ID to one that passes; if both \
                 still run, give each its own ID, or with Consul's files, each host its --node-address",
            ),
            Progress::Delayed(reason) => {
                log(title, &format!("cannot be updated, retrying: {reason}"))
            }
        };
        let warn = |text: &str| log(title, text);
        let status = tokio::select! {
            biased;
            never = health::follow(&mut self.monitors, &health, &warn) => match never {},
            Err(status) = self.registration.maintain(&health, report) => status,
        };
        let ([passing, failing], reason) = (&self.folders, escape(status.message().as_bytes()));
        Err(format!(
            "{title} cannot be registered: {reason}; check --endpoints and --user, who must be allowed to \
             read and write {passing} and {failing}"
        )
        .into())
    }

    async fn end(self) {
        match self.registration.end().await {
            Ok(false) => {}
            Ok(true) => log(&self.title, "is deregistered"),
            Err(status) => log(
                &self.title,
                &format!("stays until its lease expires: {}", status.message()),
            ),
        }
    }
}

/// Standard output belongs to the program.
fn log(title: &str, text: &str) {
    let _ = writeln!(io::stderr(), "quorate: {title} {}", escape(text.as_bytes()));
}
