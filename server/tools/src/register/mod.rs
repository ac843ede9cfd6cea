//! `quorate register`: keeps instances registered while their checks pass.

mod check;
mod children;
mod health;
mod program;

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    fs::File,
    io::{self, Read as _, Write as _},
    process::ExitCode,
};

use futures_util::future::{join_all, select_all};
use quorate_client::Client;
use quorate_config::cli::FILE_BYTES_MAX;
use quorate_dns::{Health, Instance, Prefix};
use quorate_member::registration::{HealthCell, Progress, Registration};
use quorate_runtime::clock;
use rustix::process::Signal;

use self::{health::Monitor, program::Program};
use super::{Result, at, connection::Connection, text::escape};
use crate::cli::{RegisterCommand, ServiceFlags};

/// Maximum size of a registration without the output of a check, which needs room, too.
const INSTANCE_BYTES_MAX: usize = 8 << 10;

struct Service {
    /// `NAME/ID`, for messages.
    title: String,
    folders: [String; 2],
    monitor: Monitor,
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
        let monitor = Monitor::new(&flags).map_err(|error| format!("{title}: {error}"))?;
        let instance = instance(&flags).map_err(|error| format!("{title}: {error}"))?;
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

fn instance(flags: &ServiceFlags) -> Result<Instance> {
    let mut meta = BTreeMap::new();
    for (name, value) in &flags.meta {
        if meta.insert(name.clone(), value.clone()).is_some() {
            return Err(format!("the metadata {name:?} is given twice; remove one").into());
        }
    }
    let instance = Instance {
        address: flags.address.clone(),
        tags: flags.all_tags(),
        meta,
        weight: flags.weight,
    };
    match instance.encode(&Health::Passing).len() {
        ..=INSTANCE_BYTES_MAX => Ok(instance),
        bytes => Err(format!(
            "with its tags and metadata, it needs {bytes} bytes, of at most {INSTANCE_BYTES_MAX}; remove some"
        )
        .into()),
    }
}

/// Standard output belongs to the program.
fn log(title: &str, text: &str) {
    let _ = writeln!(io::stderr(), "quorate: {title} {}", escape(text.as_bytes()));
}
