//! `quorate register`: keeps instances registered while their checks pass.

mod check;
mod health;
mod program;

use std::{
    collections::BTreeSet,
    convert::Infallible,
    fs::File,
    io::{self, Read as _, Write as _},
    process::ExitCode,
};

use futures_util::future::{join_all, select_all};
use quorate_client::Client;
use quorate_config::cli::{FILE_BYTES_MAX, RegisterCommand, ServiceFlags};
use quorate_dns::{Health, Instance, Label, Prefix};
use quorate_member::registration::{HealthCell, Progress, Registration};
use quorate_runtime::clock;
use rustix::process::Signal;

use self::{health::Monitor, program::Program};
use super::{Result, at, connection::Connection, text::escape};

/// Maximum number of tags. With the output of a check, they must fit into a registration.
const TAGS_MAX: usize = 64;

struct Service {
    /// `NAME/ID`, for messages.
    title: String,
    folders: [String; 2],
    monitor: Monitor,
    registration: Registration,
}

/// Runs `quorate register`.
pub async fn run(command: RegisterCommand) -> Result<ExitCode> {
    let connection = Connection::new(&command.connection).await?;
    let mut services = services(&command, &connection.client)?;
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
    let code = program.stop(signal).await?;
    result.map(|()| code)
}

fn services(command: &RegisterCommand, client: &Client) -> Result<Vec<Service>> {
    let mut all = Vec::from_iter(command.service.clone());
    if let Some(path) = &command.file {
        let mut content = Vec::new();
        let file = File::open(path).map_err(at(path))?;
        file.take(FILE_BYTES_MAX as u64 + 1)
            .read_to_end(&mut content)
            .map_err(at(path))?;
        all = ServiceFlags::of_file(&content).map_err(at(path))?;
    }
    let all = all
        .into_iter()
        .map(|flags| Service::new(flags, &command.prefix, client));
    let (all, mut titles) = (all.collect::<Result<Vec<_>>>()?, BTreeSet::new());
    match all.iter().find(|it| !titles.insert(it.title.clone())) {
        Some(twice) => Err(format!(
            "{} occurs twice; give each instance its own id",
            twice.title
        )
        .into()),
        None => Ok(all),
    }
}

impl Service {
    fn new(flags: ServiceFlags, prefix: &Prefix, client: &Client) -> Result<Self> {
        let id = flags
            .id
            .clone()
            .unwrap_or_else(|| flags.address.to_string());
        let title = format!("{}/{}", flags.name, escape(id.as_bytes()));
        if flags.tags.len() > TAGS_MAX {
            return Err(format!("{title} has more than {TAGS_MAX} tags; remove some").into());
        }
        let monitor = Monitor::new(&flags).map_err(|error| format!("{title}: {error}"))?;
        let instance = Instance {
            address: flags.address,
            tags: flags.tags.iter().map(Label::to_string).collect(),
            weight: flags.weight,
        };
        let folders = prefix.folders(&flags.name);
        let registration = Registration::new(client, folders.clone(), &id, instance, flags.ttl);
        Ok(Self {
            title,
            folders,
            monitor,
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
            Progress::Replaced => log(
                title,
                "was replaced by another process; give each instance its own --id",
            ),
            Progress::Delayed(reason) => {
                log(title, &format!("cannot be updated, retrying: {reason}"))
            }
        };
        let status = tokio::select! {
            biased;
            never = self.monitor.run(&health) => match never {},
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
