//! Reads the first data of a generation, and restores it as a cluster of one member.

use std::{
    fs::{self, File},
    io::Write as _,
    path::Path,
    sync::Arc,
};

use futures_util::FutureExt as _;
use quorate_backup::{BackupError, Catalog, Selection, Store};
use quorate_config::{Config, GenerationConfig, GenerationSource};
use quorate_core::{Import, StateMachine};
use quorate_member::{RestoredMember, Source, StartError, Starting, Volume};
use quorate_offline::{import::Imported, stopped::AnyValues};
use quorate_runtime::{BoxFuture, disk::RealDisk};
use quorate_snapshot::Export;

use crate::{
    Result, advice::word, at, backup, cli::DEFAULT_BUMP_REVISION, data_dir, snapshot_file,
    stopped::StoppedDirectory,
};

/// Each generation begins at a multiple of this revision, or later. So one that goes back to old data does not repeat
/// the revisions of those in between, which clients use as fencing tokens.
const REVISIONS_PER_GENERATION: i64 = 100_000_000_000;

fn first_revision(number: u32) -> i64 {
    (i64::from(number) - 1).saturating_mul(REVISIONS_PER_GENERATION)
}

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

/// The backups of one generation.
struct Backups {
    number: u32,
    location: String,
    store: Arc<dyn Store>,
    catalog: Catalog,
}

/// Returns the generations that have backups, newest first.
async fn list(location: &str) -> Result<Vec<Backups>> {
    let mut all = Vec::new();
    for number in quorate_stores::generations(location)
        .await?
        .into_iter()
        .rev()
        .chain([1])
    {
        let location = quorate_stores::of_generation(location, number);
        let store = quorate_stores::open(&location)?;
        let catalog = Catalog::read(&*store).await?;
        if !catalog.backups().is_empty() {
            all.push(Backups {
                number,
                location,
                store,
                catalog,
            });
        }
    }
    Ok(all)
}

impl Source for Restore {
    fn check_is_new(&self) -> BoxFuture<'_, Result> {
        Box::pin(self.check_backups())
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
        let all = list(&backup.location)
            .await
            .map_err(|it| format!("cannot check --backup-to for earlier data: {it}"))?;
        let Some(newest) = all
            .first()
            .filter(|it| it.number >= self.wanted.generation.number)
        else {
            return Ok(());
        };
        let (location, next) = (&newest.location, newest.number.saturating_add(1));
        if self.stored > 0 {
            return Err(format!(
        "{location} has backups already, which may be those of another cluster; use the number {next}, and of={} \
                 for the backups of this member's generation", self.stored
    ).into());
        }
        Err(format!(
            "no member has its data, but {location} has backups; give the members their volumes back, or set the \
             generation to \"{next} backup\"; for an empty store, set it to \"{next} empty\"; if the cluster of those \
             backups still runs, first give this one another --backup-to, and add from={}", backup.location
        ).into())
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

        let to_floor = first_revision(number).saturating_sub(revision);
        imported
            .data
            .bump_revision(to_floor.max(i64::from(number - 1) * DEFAULT_BUMP_REVISION));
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
                let own = self.config.backup.as_ref().map(|it| &it.location);
                let location = location
                    .as_ref()
                    .or(own)
                    .ok_or("without --backup-to, it needs from=LOCATION")?;
                self.read_backup(location, *of, selection).await
            }
        }
    }

    async fn read_own(&self, number: u32) -> Result<(String, Imported)> {
        if self.stored == 0 {
            return Err("this member has no data".into());
        }
        let path = volume(&self.config.data_dir).directory(number);
        let salvage = "make a snapshot with `quorate export --salvage`";
        let (.., (state, values)) = StoppedDirectory(&path)
            .read(&AnyValues::default(), salvage)
            .await?;
        let mut file = self.spool()?;
        Export::new(&state)?
            .with_values(values)
            .try_for_each(|part| file.write_all(&part?))?;
        drop(state);
        Ok((path.display().to_string(), snapshot_file::read(file)?))
    }

    async fn read_backup(
        &self,
        location: &str,
        of: Option<u32>,
        selection: &Selection,
    ) -> Result<(String, Imported)> {
        let all = list(location).await?;
        if of.is_none() && selection.id.is_some() && all.len() > 1 {
            return Err("each generation numbers its own backups; add of=GENERATION".into());
        }
        let had_begun = |it: &&Backups| {
            selection
                .revision
                .is_none_or(|revision| first_revision(it.number) <= revision)
        };
        let found = all
            .iter()
            .filter(|it| of.is_none_or(|of| it.number == of))
            .find(had_begun);
        let is_own = self
            .config
            .backup
            .as_ref()
            .is_some_and(|it| it.location == location);
        let is_guessed = is_own && of.is_none() && selection.revision.is_none();
        if let Some(found) = found.filter(|it| is_guessed && ![0, it.number].contains(&self.stored))
        {
            let (found, stored) = (found.number, self.stored);
            return Err(format!("the newest backups are of generation {found}, but the data here is of {stored}; add of=GENERATION").into());
        }
        let Backups {
            location,
            store,
            catalog,
            ..
        } = found.ok_or(format!("{location} has no such backup"))?;
        let backups = catalog.select(selection).map_err(|error| {
            let problem = match error {
                BackupError::NotFound => {
                    "there is no such backup; add of=GENERATION for an earlier generation, or see"
                }
                _ => "several clusters have written backups; add id=BACKUP from",
            };
            format!("{problem} `quorate backup list {}`", word(location))
        })?;
        let last = backup::last(backups);
        let name = format!(
            "backup {} of {} in {location}",
            last.id(),
            humantime::format_rfc3339_seconds(last.time)
        );
        Ok((
            name,
            backup::load(&**store, backups, selection.revision, self.spool()?).await?,
        ))
    }

    fn spool(&self) -> Result<File> {
        let volume = volume(&self.config.data_dir);
        Ok(tempfile::tempfile_in(volume.root()).map_err(at(volume.root()))?)
    }
}
