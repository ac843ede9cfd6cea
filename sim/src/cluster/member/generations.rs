//! The processes of a member with `--generation`. Its disk is a volume with several data directories.
//!
//! The members decide when a generation begins, so the simulator has no lineage for it. They record only
//! [`GenerationEvent`]s, with one client each.

use std::{error::Error, io::Cursor, sync::Arc, time::Duration};

use madsim::time::{TimeHandle, sleep};
use quorate_client::{CallOptions, Client};
use quorate_config::{Config, GenerationConfig, GenerationSource};
use quorate_core::{Import, StateMachine};
use quorate_founding::{generation::LogEnd, takeover::Mark};
use quorate_member::{Hooks, RestoredMember, RunningMember, Source, StartError, Starting, Volume};
use quorate_net::ChannelOptions;
use quorate_offline::stopped::{self, Survivor};
use quorate_runtime::{
    BoxFuture,
    disk::{Disk as _, Overlay},
};
use quorate_snapshot::{Export, Snapshot};
use quorate_storage::Values;

use super::{Life, Member};
use crate::{
    cluster::{SEGMENT_BYTES, client_addr, options::unobserved, with_all_values},
    disk::SimDisk,
    history::{FIRST_LINEAGE, GenerationEvent, Told},
};

type Result<T = (), E = Box<dyn Error + Send + Sync>> = std::result::Result<T, E>;

/// Pause of a client after each write.
const THINK_TIME: Duration = Duration::from_millis(100);

/// The flag with which all members begin.
pub(super) fn first() -> GenerationConfig {
    "1".parse().expect("the flag is valid")
}

impl Member {
    /// The `--generation` of its next process.
    pub fn generation(&self) -> GenerationConfig {
        self.life.setup().generation.clone().unwrap_or_else(first)
    }

    /// Sets that flag.
    pub fn set_generation(&self, wanted: GenerationConfig) {
        self.life.setup().generation = Some(wanted);
    }

    /// The number of writes that it has acknowledged to its client.
    pub fn writes(&self) -> u64 {
        self.life.state().writes
    }

    /// The generation that is recorded on its volume.
    pub fn begun(&self) -> GenerationConfig {
        self.life.begun()
    }
}

impl Life {
    /// Reads the record without the code under test. A damaged one counts as missing.
    fn begun(&self) -> GenerationConfig {
        let record = self.disk.content(&format!("n{}.generation", self.number));
        let parsed = record.and_then(|it| String::from_utf8(it).ok()?.parse().ok());
        parsed.unwrap_or_else(first)
    }

    /// Records an event, unless its process has lost its power at a point, and only runs until it waits.
    fn tell(&self, start: u64, event: GenerationEvent) {
        if self.state().starts == start {
            let recorder = self.setup().lineage.recorder.clone();
            recorder.told(self.number, Told::Generation(event));
        }
    }

    /// Runs one process until it is killed.
    pub(super) async fn run_generation(self: Arc<Self>, config: Config, wanted: GenerationConfig) {
        let start = self.state().starts;
        self.disk.power_on();
        let starts = GenerationEvent::Starts {
            wanted: wanted.generation.number.into(),
            begun: self.begun().generation.number.into(),
        };
        self.tell(start, starts);
        let server = match self.enter(start, config, wanted).await {
            Ok(server) => server,
            Err(error) => return self.halt(start, &format!("failed to start: {error}")),
        };
        self.state().server = Some(server.node().clone());
        tokio::select! {
            biased;
            reason = server.removed() => self.halt(start, &reason.to_string()),
            () = self.read_and_write(start, &server) => {}
        }
    }

    /// Starts the server in the same steps as the program.
    async fn enter(
        self: &Arc<Self>,
        start: u64,
        given: Config,
        wanted: GenerationConfig,
    ) -> Result<RunningMember, StartError> {
        let (disk, life, number) = (self.disk.clone(), self.clone(), wanted.generation.number);
        let volume = Volume::new(&given.data_dir, Arc::new(move |path| disk.folder(path)));
        let config = Config {
            data_dir: volume.directory(number),
            generation: Some(wanted.clone()),
            ..given
        };
        let hooks = Hooks {
            on_fatal: Arc::new(move |reason| life.halt(start, &reason)),
            ..unobserved(drop)
        };
        let source = |stored| -> Arc<dyn Source> {
            Arc::new(Restore {
                config: config.clone(),
                disk: self.disk.clone(),
                volume: volume.clone(),
                stored,
                life: self.clone(),
                start,
            })
        };
        let mut starting = Starting::bind(&config, self.tuning.clone(), hooks).await?;
        starting.enter(&wanted, volume.clone(), &source).await?;
        self.tell(start, GenerationEvent::Enters(number.into()));
        let disk = self.disk.open_folder(&config.data_dir).await;
        starting.finish(disk.map_err(StartError::System)?).await
    }

    /// Uses a key of its own. Each write follows a read, so that it cannot hide the loss of an earlier one.
    async fn read_and_write(&self, start: u64, server: &RunningMember) {
        server.ready().await;
        let (key, cluster) = (
            format!("n{}", self.number),
            server.node().cluster_id().get(),
        );
        let own = [client_addr(self.number, FIRST_LINEAGE)];
        let client = Client::new(own, ChannelOptions::for_clients(), CallOptions::default());
        loop {
            if let Ok(found) = client.get(&key).await {
                let revision = found.map_or(0, |it| it.mod_revision);
                self.tell(start, GenerationEvent::Reads { cluster, revision });
                if let Ok(revision) = client.put(&key, "v").await {
                    self.tell(start, GenerationEvent::Writes(revision));
                    self.state().writes += 1;
                }
            }
            sleep(THINK_TIME).await;
        }
    }
}

/// The sources `empty` and `survivor`. These members have no backups.
struct Restore {
    config: Config,
    disk: SimDisk,
    volume: Volume,
    /// The newest generation whose data this member has, or 0.
    stored: u32,
    life: Arc<Life>,
    /// The number of its process.
    start: u64,
}

impl Restore {
    /// The generation that a survivor continues.
    fn continued(&self) -> Option<u32> {
        match self.config.generation.as_ref()?.source {
            Some(GenerationSource::Survivor { of, .. }) => of.or(Some(self.stored)),
            _ => None,
        }
    }

    async fn read_stopped(&self, generation: u32) -> Result<(Survivor, StateMachine, Values)> {
        let path = self.volume.directory(generation);
        let unchanged = Arc::new(Overlay::new(self.disk.folder(&path)));
        Ok(stopped::stored_state(path, unchanged, &[], SEGMENT_BYTES).await?)
    }

    async fn read(&self) -> Result<Import> {
        let Some(generation) = self.continued() else {
            return Ok(Import::of(&StateMachine::new()));
        };
        let (_, state, values) = self.read_stopped(generation).await?;
        let parts = Export::new(&with_all_values(&state, &values))?;
        let file = parts.collect::<Result<Vec<_>, _>>()?.concat();
        Ok(Snapshot::read(Cursor::new(file))?.data)
    }
}

impl Source for Restore {
    fn check_is_new(&self) -> BoxFuture<'_, Result> {
        Box::pin(async { Ok(()) })
    }

    fn log_end(&self, generation: u32) -> BoxFuture<'_, Result<LogEnd>> {
        Box::pin(async move {
            let (member, ..) = self.read_stopped(generation).await?;
            let (term, index) = member.last.map_or((0, 0), |it| (it.term, it.index + 1));
            Ok(LogEnd {
                origin: member.origin_state,
                last: Mark {
                    term,
                    index,
                    revision: member.revision,
                },
                is_unreliable: member.has_lost_end || member.has_diverged,
            })
        })
    }

    fn size(&self) -> BoxFuture<'_, Result<u64>> {
        Box::pin(async { Ok(0) })
    }

    fn preview(&self) -> BoxFuture<'_, Result<String>> {
        Box::pin(async { Ok(format!("revision {}", self.read().await?.revision)) })
    }

    fn write(&self) -> BoxFuture<'_, Result<String>> {
        Box::pin(async {
            // With the time as its token, each restore has another cluster ID.
            let token = TimeHandle::current().elapsed().as_nanos().to_string();
            let restoring = self.volume.restoring();
            // A simulated disk cannot remove a directory.
            if self.disk.folder(&restoring).list().await.is_ok() {
                let name = self.disk.folder(&restoring).path("");
                self.disk.rename(&name, &format!("removed-{token}")).await?;
            }
            let data = self.read().await?;
            let content = format!("revision {}", data.revision);
            let alone = Config {
                initial: self.config.initial.alone(token),
                ..self.config.clone()
            };
            let member = RestoredMember::new(&alone, data)?;
            let disk = self.disk.open_folder(&restoring).await?;
            member.write(disk, SEGMENT_BYTES).await?;
            let accepts_loss = self
                .config
                .generation
                .as_ref()
                .is_some_and(|it| it.accepts_loss);
            let source = self.continued().filter(|_| !accepts_loss).unwrap_or(0);
            self.life
                .tell(self.start, GenerationEvent::Continues(source.into()));
            Ok(content)
        })
    }
}
