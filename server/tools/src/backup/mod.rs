//! `quorate backup`: lists, verifies and restores scheduled backups.

use std::{
    env,
    fs::File,
    io::{self, Write as _},
    path::{self, Path},
    process,
    sync::Arc,
};

use humantime::format_rfc3339_seconds as format_time;
use quorate_backup::{Backup, BackupId, Catalog, Selection, Store, load_through};
use quorate_offline::import::Imported;
use quorate_runtime::disk;

use super::{
    Result, at,
    cli::{BackupCommand, RestoreBackup},
    data_dir,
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

pub(super) async fn open(location: &str) -> Result<(Arc<dyn Store>, Catalog)> {
    let store = quorate_stores::open(location)?;
    let catalog = Catalog::read(&*store).await?;
    // The backups here are usable even if that listing fails.
    for number in quorate_stores::generations(location)
        .await
        .unwrap_or_default()
    {
        let later = quorate_stores::of_generation(location, number);
        let _ = writeln!(
            io::stderr(),
            "note: the backups of generation {number} are in {later}"
        );
    }
    match catalog.backups() {
        [] => Err(format!("{location}: no backups").into()),
        _ => Ok((store, catalog)),
    }
}

/// The last backup of a series, or of its beginning.
pub(super) fn last(backups: &[Backup]) -> &Backup {
    backups.last().expect("no series is empty")
}

async fn list(location: &str, all: bool) -> Result {
    let (_, catalog) = open(location).await?;
    let mut rows =
        vec![["BACKUP", "CLUSTER", "TIME", "REVISION", "SIZE", "ORIGIN"].map(String::from)];
    let row = |backups| row(&catalog, backups);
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
    let bytes: u64 = backups.iter().map(|it| it.bytes).sum();
    [
        span(|it| it.id().to_string()),
        span(|it| format!("{:x}", it.series.cluster_id)),
        span(|it| format_time(it.time).to_string()),
        span(|it| it.revision.to_string()),
        format!("{:.2} MB", bytes as f64 / 1e6),
        origins
            .reduce(|all, next| format!("{all},{next}"))
            .unwrap_or("unknown".to_owned()),
    ]
}

pub(super) async fn verify(location: &str, id: Option<BackupId>) -> Result {
    let (store, catalog) = open(location).await?;
    let selected = match id {
        Some(_) => vec![catalog.select(&Selection {
            id,
            ..Selection::default()
        })?],
        None => catalog.series().collect(),
    };
    let mut failed = 0;
    for backups in &selected {
        let verdict = describe(&*store, backups, spool()?)
            .await
            .unwrap_or_else(|error| {
                failed += 1;
                format!("FAILED: {error}")
            });
        say(format!("backup {}: {verdict}", last(backups).id()));
    }
    match failed {
        0 => Ok(()),
        _ => Err(format!(
            "{failed} of {} series cannot be restored completely",
            selected.len()
        )
        .into()),
    }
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

async fn restore(command: &RestoreBackup) -> Result {
    let source = source_of(command);
    if command.once && data_dir::is_restored(&command.member, &source).await? {
        say("The directory comes from this restore already, and is not changed.");
        return Ok(());
    }
    let config = data_dir::configuration(&command.member)?;
    let (store, catalog) = open(&command.location).await?;
    let backups = catalog.select(&Selection {
        id: command.backup,
        time: command.time,
        revision: command.revision,
    })?;
    let (id, time) = (last(backups).id(), format_time(last(backups).time));
    say(format!("reading backup {id} of {time}"));
    // The data directory may not exist yet, but the nearest one that does is on the same disk.
    let directory = path::absolute(&config.data_dir).map_err(at(&config.data_dir))?;
    let existing = directory.ancestors().find(|it| it.is_dir());
    let data = load(
        &*store,
        backups,
        command.revision,
        spool_in(existing.unwrap_or(&directory))?,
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
    Ok(())
}
