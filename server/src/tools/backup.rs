//! `quorate backup`: lists, verifies and restores scheduled backups.

use std::sync::Arc;

use humantime::format_rfc3339_seconds as format_time;
use quorate_backup::{Backup, BackupId, Catalog, Selection, Store, load};
use quorate_server::cli::{BackupCommand, RestoreBackup};

use super::{
    Result, data_dir,
    restore::{self, Input},
    say,
};
use crate::backup_store;

pub(crate) async fn run(command: BackupCommand) -> Result {
    match command {
        BackupCommand::List { location, all } => list(&location, all).await,
        BackupCommand::Verify { location, backup } => verify(&location, backup).await,
        BackupCommand::Restore(command) => restore(&command).await,
    }
}

async fn open(location: &str) -> Result<(Arc<dyn Store>, Catalog)> {
    let store = backup_store::open(location)?;
    let catalog = Catalog::read(&*store).await?;
    match catalog.backups() {
        [] => Err(format!("{location}: no backups").into()),
        _ => Ok((store, catalog)),
    }
}

/// The last backup of a series, or of its beginning.
fn last(backups: &[Backup]) -> &Backup {
    backups.last().expect("no series is empty")
}

async fn list(location: &str, all: bool) -> Result {
    let (_, catalog) = open(location).await?;
    let mut rows = vec![["BACKUP", "CLUSTER", "TIME", "REVISION", "SIZE"].map(String::from)];
    match all {
        true => rows.extend(catalog.backups().chunks(1).map(row)),
        false => rows.extend(catalog.series().map(row)),
    }
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let [a, b, c, d, e] = std::array::from_fn(width);
    for [id, cluster, time, revision, size] in &rows {
        say(format!(
            "{id:a$}  {cluster:b$}  {time:c$}  {revision:d$}  {size:>e$}"
        ));
    }
    Ok(())
}

fn row(backups: &[Backup]) -> [String; 5] {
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
    ]
}

async fn verify(location: &str, id: Option<BackupId>) -> Result {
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
        let verdict = describe(&*store, backups).await.unwrap_or_else(|error| {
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

/// Restores backups in memory.
async fn describe(store: &dyn Store, backups: &[Backup]) -> Result<String> {
    let state = load(store, backups, None).await?.finish(Vec::new())?;
    let (revision, keys, hash) = (state.revision(), state.live_keys(), state.hash_kv(0)?.hash);
    Ok(format!(
        "ok, revision {revision}, {keys} keys, HashKV {hash}"
    ))
}

async fn restore(command: &RestoreBackup) -> Result {
    let config = data_dir::configuration(&command.member)?;
    let (store, catalog) = open(&command.location).await?;
    let backups = catalog.select(&Selection {
        id: command.backup,
        time: command.time,
        revision: command.revision,
    })?;
    let (id, time) = (last(backups).id(), format_time(last(backups).time));
    say(format!("reading backup {id} of {time}"));
    let data = load(&*store, backups, command.revision).await?;
    let revision = command.revision.map(|it| format!(" --revision {it}"));
    let advice = format!(
        "Restore the others with: --backup {id}{}",
        revision.unwrap_or_default()
    );
    restore::restore(&config, data, command.bump, Input::Varying(advice)).await?;
    say("Give the new cluster another location for its backups.");
    Ok(())
}
