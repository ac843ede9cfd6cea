//! Reads the first data of a generation, and restores it as a cluster of one member.

use std::{
    fs::{self, File},
    io::Write as _,
    path::Path,
    sync::Arc,
};

use futures_util::FutureExt as _;
use humantime::format_rfc3339_seconds as format_time;
use quorate_backup::{Backup, BackupError, Folder, Generations, Selection, begins_at, last};
use quorate_config::{Config, GenerationConfig, GenerationSource};
use quorate_core::{Import, StateMachine};
use quorate_founding::{InitialData, OriginState, generation::LogEnd};
use quorate_member::{RestoredMember, Source, StartError, Starting, Volume};
use quorate_offline::{import::Imported, stopped::AnyValues};
use quorate_runtime::{BoxFuture, clock, disk::RealDisk};
use quorate_snapshot::Export;

use crate::{
    Result, at, backup, data_dir, snapshot_file,
    stopped::{State, Stopped, StoppedDirectory},
};

fn volume(data_dir: &Path) -> Volume {
    Volume::new(data_dir, Arc::new(|it| Arc::new(RealDisk::shared(it))))
}

/// Returns the configuration with the data directory and the location for backups of its generation.
pub fn with_own_paths(given: &Config) -> Config {
    let mut config = given.clone();
    if let Some(number) = given.generation.as_ref().map(|it| it.generation.number) {
        config.data_dir = volume(&given.data_dir).directory(number);
        if let Some(backup) = &mut config.backup {
            backup.location = quorate_stores::of_generation(&backup.location, number);
        }
    }
    config
}

/// Says so if a later generation has taken the place of this data directory.
pub fn superseded(directory: &Path) -> Option<String> {
    let given = directory.canonicalize().ok()?;
    let name = given.file_name()?.to_str()?;
    let numbered = name
        .rsplit_once('-')
        .and_then(|(first, number)| Some((first, number.parse::<u32>().ok()?)));
    numbered
        .into_iter()
        .chain([(name, 1)])
        .find_map(|(first, number)| {
            let volume = volume(&given.with_file_name(first));
            // A real disk blocks, so its results are ready at once.
            let begun = volume.begun().now_or_never()?;
            let begun = begun.ok().filter(|it| it.number > number.max(1))?;
            let (old, new) = (directory.display(), volume.directory(begun.number));
            Some(format!(
                "{old} has old data: generation \"{begun}\" has begun, in {}",
                new.display()
            ))
        })
}

/// Calls [`Starting::enter`] with the volume and the source that the `given` flags name.
///
/// # Errors
/// `--initial-cluster` is invalid, or the volume cannot be read.
pub async fn enter(
    given: &Config,
    wanted: &GenerationConfig,
    starting: &mut Starting<'_>,
) -> Result<(), StartError> {
    let volume = volume(&given.data_dir);
    let created = fs::create_dir_all(volume.root()).map_err(at(volume.root()));
    created.map_err(StartError::Generation)?;
    let source = |stored| -> Arc<dyn Source> {
        Arc::new(Restore {
            config: given.clone(),
            wanted: wanted.clone(),
            stored,
        })
    };
    starting.enter(wanted, volume, &source).await
}

struct Restore {
    /// With the paths of the first generation.
    config: Config,
    wanted: GenerationConfig,
    /// The newest generation whose data this member has, or 0.
    stored: u32,
}

impl Source for Restore {
    fn check_is_new(&self) -> BoxFuture<'_, Result> {
        Box::pin(self.check_backups())
    }

    fn log_end(&self, generation: u32) -> BoxFuture<'_, Result<LogEnd>> {
        Box::pin(async move {
            let (member, _) = self.read_stopped(generation).await?;
            Ok(LogEnd {
                origin: (member.origin_state).unwrap_or(OriginState::Undecided(InitialData::Etcd)),
                last: member.log.last,
                is_unreliable: member.has_lost_end || member.has_diverged,
            })
        })
    }

    fn size(&self) -> BoxFuture<'_, Result<u64>> {
        Box::pin(self.source_bytes())
    }

    fn preview(&self) -> BoxFuture<'_, Result<String>> {
        Box::pin(async { Ok(self.build().await?.0) })
    }

    fn write(&self) -> BoxFuture<'_, Result<String>> {
        Box::pin(async {
            let directory = volume(&self.config.data_dir).restoring();
            if directory.exists() {
                fs::remove_dir_all(&directory).map_err(at(&directory))?;
            }
            let (content, member) = self.build().await?;
            data_dir::create(&directory, &member).await?;
            Ok(content)
        })
    }
}

impl Restore {
    async fn check_backups(&self) -> Result {
        let Some(backup) = &self.config.backup else {
            return Ok(());
        };
        let all = backup::read_all(&backup.location)
            .await
            .map_err(|it| format!("cannot check --backup-to for earlier data: {it}"))?;
        let newest = all.folders().last().map(|it| it.generation);
        let Some(newest) = newest.filter(|it| *it >= self.wanted.generation.number) else {
            return Ok(());
        };
        let location = quorate_stores::of_generation(&backup.location, newest);
        let next = newest.saturating_add(1);
        if self.stored > 0 {
            return Err(format!(
        "{location} has backups already, which may be those of another cluster; use the number {next}, and of={} \
                 for the backups of this member's generation", self.stored
    ).into());
        }
        let wanted = Selection::default();
        let restore = match all
            .newest(&wanted, None)
            .and_then(|it| wanted.choose(&it.catalog))
        {
            Ok(_) => format!("set the generation to \"{next} backup\""),
            Err(error) => format!(
                "restore a backup ({})",
                with_candidates(&error, &all, &wanted, &format!("{next} backup"))
            ),
        };
        Err(format!(
            "no member has its data, but {location} has backups; give the members their volumes back, or {restore}; for \
             an empty store, set the generation to \"{next} empty\"; if the cluster of those backups still runs, first \
             give this one another --backup-to, and add from={}", backup.location
        ).into())
    }

    /// A survivor with this revision may lack writes of lost members that a backup still has.
    async fn check_no_newer_backup(&self, revision: i64) -> Result {
        let (Some(GenerationSource::Survivor { of, .. }), Some(backup), false) = (
            &self.wanted.source,
            &self.config.backup,
            self.wanted.accepts_loss,
        ) else {
            return Ok(());
        };
        let (of, all) = (
            of.unwrap_or(self.stored),
            backup::read_all(&backup.location).await?,
        );
        let backups = all
            .folders()
            .iter()
            .filter(|it| it.generation == of)
            .flat_map(|it| it.catalog.backups());
        let Some(newer) = backups
            .filter(|it| it.revision > revision)
            .max_by_key(|it| it.revision)
        else {
            return Ok(());
        };
        Err(format!(
            "a backup has revision {}, but this member only {revision}, so acknowledged writes may be lost; to keep them, set \
             the generation to \"{} backup of={of} id={}\"; to give them up, add accept-loss to the present value",
            newer.revision,
            self.wanted.generation.number,
            newer.id()
        )
        .into())
    }

    async fn build(&self) -> Result<(String, RestoredMember)> {
        self.check_is_new().await?;
        let advice = |it| {
            format!(
                "cannot read the source: {it}; correct the generation, or go back to the previous one"
            )
        };
        let (name, mut imported) = self.read().await.map_err(advice)?;
        let (number, revision) = (self.wanted.generation.number, imported.data.revision);
        self.check_no_newer_backup(revision).await?;
        let first = begins_at(number, revision, clock::wall_ms());
        imported.data.bump_revision(first - revision);
        // If the source is ever restored again, the cluster ID shows that.
        let token = getrandom::u64().map_err(|it| it.to_string())?.to_string();
        let alone = Config {
            initial: self.config.initial.alone(token),
            ..self.config.clone()
        };
        let member = RestoredMember::new(&alone, imported)?;
        let keys = member.state().live_keys();
        Ok((
            format!("{name}, with revision {revision} and {keys} keys"),
            member,
        ))
    }

    async fn read(&self) -> Result<(String, Imported)> {
        match self.wanted.source.as_ref().ok_or("none is given")? {
            GenerationSource::Empty => Ok((
                "an empty store".to_owned(),
                Import::of(&StateMachine::new()).into(),
            )),
            GenerationSource::Survivor { of, .. } => self.read_own(of.unwrap_or(self.stored)).await,
            GenerationSource::Snapshot(path) => {
                let data =
                    snapshot_file::read(File::open(path).map_err(at(path))?).map_err(at(path))?;
                Ok((path.display().to_string(), data))
            }
            GenerationSource::Backup {
                location,
                of,
                selection,
            } => {
                let (location, folder, backups) = self
                    .choose_backup(location.as_deref(), *of, selection)
                    .await?;
                let (id, time) = (last(&backups).id(), format_time(last(&backups).time));
                let data =
                    backup::load(&*folder.store, &backups, selection.revision, self.spool()?);
                Ok((format!("backup {id} of {time} in {location}"), data.await?))
            }
        }
    }

    async fn source_bytes(&self) -> Result<u64> {
        Ok(match self.wanted.source.as_ref().ok_or("none is given")? {
            GenerationSource::Empty => 0,
            GenerationSource::Survivor { of, .. } => {
                match self.read_stopped(of.unwrap_or(self.stored)).await {
                    Ok((_, (state, _))) => Export::new(&state)?.bytes(),
                    // Only the survivor needs its data.
                    Err(_) => 0,
                }
            }
            GenerationSource::Snapshot(path) => path.metadata()?.len(),
            GenerationSource::Backup {
                location,
                of,
                selection,
            } => {
                let (.., backups) = self
                    .choose_backup(location.as_deref(), *of, selection)
                    .await?;
                backups.iter().map(|it| it.bytes).sum()
            }
        })
    }

    async fn read_stopped(&self, number: u32) -> Result<(Stopped, State)> {
        if self.stored == 0 {
            return Err("this member has no data".into());
        }
        let path = volume(&self.config.data_dir).directory(number);
        let salvage = "make a snapshot with `quorate export --salvage`";
        let (_, member, state) = StoppedDirectory(&path)
            .read(&AnyValues::default(), salvage)
            .await?;
        Ok((member, state))
    }

    async fn read_own(&self, number: u32) -> Result<(String, Imported)> {
        let (member, (state, values)) = self.read_stopped(number).await?;
        let mut file = self.spool()?;
        Export::new(&state)?
            .with_values(values)
            .try_for_each(|part| file.write_all(&part?))?;
        drop(state);
        Ok((
            member.directory.display().to_string(),
            snapshot_file::read(file)?,
        ))
    }

    /// Returns the location of the chosen generation, its files, and those to restore.
    async fn choose_backup(
        &self,
        from: Option<&str>,
        of: Option<u32>,
        selection: &Selection,
    ) -> Result<(String, Folder, Vec<Backup>)> {
        let own = self.config.backup.as_ref().map(|it| it.location.as_str());
        let location = from
            .or(own)
            .ok_or("without --backup-to, it needs from=LOCATION")?;
        let all = backup::read_all(location).await?;
        let stored = Some(self.stored).filter(|it| *it > 0 && own == Some(location));
        let folder = match of {
            Some(of) => {
                (all.folders().iter().find(|it| it.generation == of)).ok_or(BackupError::NotFound)
            }
            None => all.newest(selection, stored),
        };
        let chosen = folder.and_then(|it| Ok((it, selection.choose(&it.catalog)?)));
        let (folder, backups) = chosen.map_err(|error| {
            let from = from.map(|it| format!(" from={it}")).unwrap_or_default();
            let revision = selection
                .revision
                .map(|it| format!(" revision={it}"))
                .unwrap_or_default();
            let value = format!("{} backup{from}{revision}", self.wanted.generation.number);
            let others = Selection {
                id: None,
                ..*selection
            };
            format!(
                "{location}: {}",
                with_candidates(&error, &all, &others, &value)
            )
        })?;
        let location = quorate_stores::of_generation(location, folder.generation);
        Ok((location, folder.clone(), backups.to_vec()))
    }

    fn spool(&self) -> Result<File> {
        let volume = volume(&self.config.data_dir);
        Ok(tempfile::tempfile_in(volume.root()).map_err(at(volume.root()))?)
    }
}

/// Adds to an error the values of the flag that name one backup each. They begin with `value`.
fn with_candidates(
    error: &BackupError,
    all: &Generations,
    selection: &Selection,
    value: &str,
) -> String {
    let values = backup::candidates(all.folders(), selection, error)
        .into_iter()
        .map(|it| {
            format!(
                "\"{value} of={} id={}\" for {}",
                it.generation, it.id, it.description
            )
        });
    match values.reduce(|all, next| format!("{all}, or {next}")) {
        Some(values) => format!("{error}; set the generation to {values}"),
        None => error.to_string(),
    }
}
