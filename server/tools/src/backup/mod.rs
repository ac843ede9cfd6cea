//! `quorate backup`: lists, verifies and restores scheduled backups.

mod choice;

use std::{
    env,
    fs::File,
    io::{self, Write as _},
    path::{self, Path},
    process,
};

use humantime::format_rfc3339_seconds as format_time;
use quorate_backup::{
    Backup, BackupId, Catalog, Doubt, Folder, Generations, Selection, Store, last, load_through,
};
use quorate_doctor::units::bytes;
use quorate_member::RESTORE_SPACE_FACTOR;
use quorate_offline::import::Imported;
use quorate_runtime::disk::{self, Disk as _, RealDisk};

pub(super) use self::choice::{candidates, choose, read_all};
use super::{
    Result,
    advice::word,
    at,
    cli::{BackupCommand, RestoreBackup},
    data_dir, new_member,
    progress::{Counted, Step},
    restore::{self, Input},
    say, snapshot_file,
};

pub(crate) async fn run(command: BackupCommand) -> Result {
    match command {
        BackupCommand::List { location, all } => list(&location, all).await,
        BackupCommand::Verify { location, backup } => verify(&location, backup).await,
        BackupCommand::Restore(command) => restore(&command).await,
    }
}

fn warn(text: String) {
    let _ = writeln!(io::stderr(), "{text}");
}

fn warn_of_drills(all: &Generations) {
    for doubt in all.folders().iter().filter_map(|it| all.outlived(it)) {
        warn(format!("warning: {doubt}"));
    }
}

async fn list(location: &str, all: bool) -> Result {
    let generations = read_all(location).await?;
    warn_of_drills(&generations);
    for Folder { generation, .. } in generations.folders().iter().filter(|it| it.generation > 1) {
        let later = quorate_stores::of_generation(location, *generation);
        warn(format!(
            "note: the backups of generation {generation} are in {later}"
        ));
    }
    let first = generations.folders().iter().find(|it| it.generation == 1);
    let catalog = first
        .map(|it| &it.catalog)
        .filter(|it| !it.backups().is_empty());
    let catalog = catalog.ok_or(format!("{location}: no backups"))?;
    if let Some(doubt) = quorate_backup::doubt(catalog) {
        warn(format!("warning: {doubt}"));
    }
    let mut rows =
        vec![["BACKUP", "CLUSTER", "TIME", "REVISION", "SIZE", "ORIGIN"].map(String::from)];
    let row = |backups| row(catalog, backups);
    match all {
        true => rows.extend(catalog.backups().chunks(1).map(row)),
        false => rows.extend(catalog.series().map(row)),
    }
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let [a, b, c, d, e] = std::array::from_fn(width);
    for [id, cluster, time, revision, size, origin] in &rows {
        say(format!(
            "{id:a$}  {cluster:b$}  {time:c$}  {revision:d$}  {size:>e$}  {origin}"
        ));
    }
    Ok(())
}

fn row(catalog: &Catalog, backups: &[Backup]) -> [String; 6] {
    let origins = catalog
        .origins(backups[0].series)
        .map(|it| format!("{it:016x}"));
    let span = |text: fn(&Backup) -> String| match (text(&backups[0]), text(last(backups))) {
        (first, last) if first == last => first,
        (first, last) => format!("{first} to {last}"),
    };
    let size: u64 = backups.iter().map(|it| it.bytes).sum();
    [
        span(|it| it.id().to_string()),
        span(|it| format!("{:x}", it.series.cluster_id)),
        span(|it| format_time(it.time).to_string()),
        span(|it| it.revision.to_string()),
        format!("{:.2} MB", size as f64 / 1e6),
        origins
            .reduce(|all, next| format!("{all},{next}"))
            .unwrap_or("unknown".to_owned()),
    ]
}

/// Without an ID, this restores each series of each generation.
pub(super) async fn verify(location: &str, id: Option<BackupId>) -> Result {
    if id.is_some() {
        let selection = Selection {
            id,
            ..Selection::default()
        };
        let (folder, backups) = choose(location, &selection, |it| {
            format!("quorate backup verify {it}")
        })
        .await?;
        return match verify_series(&folder, &backups).await? {
            true => Ok(()),
            false => Err("1 of 1 series cannot be restored completely".into()),
        };
    }
    let all = read_all(location).await?;
    warn_of_drills(&all);
    let (mut total, mut failed, mut problems) = (0, 0, Vec::new());
    for folder in all.folders() {
        for backups in folder.catalog.series() {
            total += 1;
            failed += usize::from(!verify_series(folder, backups).await?);
        }
        let place = quorate_stores::of_generation(location, folder.generation);
        match quorate_backup::doubt(&folder.catalog) {
            _ if folder.catalog.backups().is_empty() => {
                problems.push(format!("{place}: no backups"))
            }
            // All other doubts are between backups that were just verified.
            Some(doubt @ (Doubt::Elsewhere(_) | Doubt::Unshared)) => {
                problems.push(format!("{place}: {doubt}; {}", doubt.remedy()))
            }
            Some(doubt) => warn(format!("warning: {place}: {doubt}")),
            None => {}
        }
    }
    problems.extend(
        (failed > 0).then(|| format!("{failed} of {total} series cannot be restored completely")),
    );
    problems.extend(
        all.folders()
            .is_empty()
            .then(|| format!("{location}: no backups")),
    );
    let emptied = choice::emptied_folder(location, &all).map(Doubt::Emptied);
    problems.extend(emptied.map(|it| format!("{location}: {it}; {}", it.remedy())));
    match problems.is_empty() {
        true => Ok(()),
        false => Err(problems.join("\n").into()),
    }
}

/// Prints the result, and returns whether the backups can be restored.
async fn verify_series(folder: &Folder, backups: &[Backup]) -> Result<bool> {
    let described = describe(&*folder.store, backups, spool()?).await;
    let name = match folder.generation {
        1 => last(backups).id().to_string(),
        later => format!("{} of generation {later}", last(backups).id()),
    };
    match &described {
        Ok(content) => say(format!("backup {name}: {content}")),
        Err(error) => say(format!("backup {name}: FAILED: {error}")),
    }
    Ok(described.is_ok())
}

pub(super) fn spool() -> Result<File> {
    let advice = |error| format!("{error}; set TMPDIR to a directory that can be written");
    Ok(spool_in(&env::temp_dir()).map_err(advice)?)
}

fn spool_in(directory: &Path) -> Result<File> {
    snapshot_file::temporary(&directory.join(format!(".quorate-backup-{}", process::id())))
}

/// Reads backups through a temporary file, which keeps their large values.
pub(super) async fn load(
    store: &dyn Store,
    backups: &[Backup],
    revision: Option<i64>,
    file: File,
) -> Result<Imported> {
    let step = Step::of_bytes(
        "reading the backup",
        backups.iter().map(|it| it.bytes).sum(),
    );
    let copy = Counted(&file, &step);
    let mut snapshot = load_through(store, backups, revision, snapshot_file::begin(), copy).await?;
    Ok(Imported::take(&mut snapshot, disk::opened(file)))
}

/// Restores backups without creating a member.
async fn describe(store: &dyn Store, backups: &[Backup], file: File) -> Result<String> {
    let state = load(store, backups, None, file)
        .await?
        .data
        .finish(Vec::new())?;
    let (revision, keys, hash) = (state.revision(), state.live_keys(), state.hash_kv(0)?.hash);
    Ok(format!(
        "ok, revision {revision}, {keys} keys, HashKV {hash}"
    ))
}

/// The arguments that select the data.
fn source_of(command: &RestoreBackup) -> String {
    let parts = [
        Some(command.location.trim_end_matches('/').to_owned()),
        command.backup.map(|it| format!(" --backup {it}")),
        command.revision.map(|it| format!(" --revision {it}")),
        command
            .time
            .map(|it| format!(" --time {}", format_time(it))),
    ];
    parts.into_iter().flatten().collect()
}

/// The same command for another backup, which these words name.
fn with_backup(command: &RestoreBackup, backup: &str) -> String {
    let bump = command.bump.bump_revision;
    let flags = command
        .member
        .to_flags()
        .into_iter()
        .map(|flag| match flag.split_once('=') {
            Some((name, value)) => format!("{name} {}", word(value)),
            None => flag,
        });
    flags
        .chain(command.revision.map(|it| format!("--revision {it}")))
        .chain(bump.map(|it| format!("--bump-revision {it}")))
        .chain(command.once.then(|| "--once".to_owned()))
        .fold(format!("quorate backup restore {backup}"), |line, flag| {
            format!("{line} {flag}")
        })
}

/// The need is an upper bound, so the restore is tried anyway.
async fn warn_of_space(directory: &Path, backups: &[Backup]) {
    let needed = backups
        .iter()
        .map(|it| it.bytes)
        .sum::<u64>()
        .saturating_mul(RESTORE_SPACE_FACTOR);
    let free = RealDisk::read_only(directory).free_bytes().await;
    if let Some(free) = free.ok().filter(|it| *it < needed) {
        let (needed, free, directory) = (bytes(needed), bytes(free), directory.display());
        warn(format!(
            "warning: the restore and the first start can need {needed}, but {directory} has only {free} free"
        ));
    }
}

async fn restore(command: &RestoreBackup) -> Result {
    let source = source_of(command);
    if command.once && data_dir::is_restored(&command.member, &source).await? {
        say("The directory comes from this restore already, and is not changed.");
        return Ok(());
    }
    let config = data_dir::configuration(&command.member)?;
    let selection = Selection {
        id: command.backup,
        time: command.time,
        revision: command.revision,
    };
    let (folder, backups) =
        &choose(&command.location, &selection, |it| with_backup(command, it)).await?;
    let (id, time) = (last(backups).id(), format_time(last(backups).time));
    say(format!("reading backup {id} of {time}"));
    // The data directory may not exist yet, but the nearest one that does is on the same disk.
    let directory = path::absolute(&config.data_dir).map_err(at(&config.data_dir))?;
    let existing = directory.ancestors().find(|it| it.is_dir());
    let existing = existing.unwrap_or(&directory);
    warn_of_space(existing, backups).await;
    let data = load(
        &*folder.store,
        backups,
        command.revision,
        spool_in(existing)?,
    )
    .await?;
    let revision = command.revision.map(|it| format!(" --revision {it}"));
    let advice = format!(
        "Restore the others with: --backup {id}{}",
        revision.unwrap_or_default()
    );
    data_dir::record_source(&config.data_dir, &source)?;
    restore::restore(&config, data, command.bump, Input::Varying(advice)).await?;
    say("Give the new cluster another location for its backups.");
    new_member::say_start(&command.member, &config);
    Ok(())
}
