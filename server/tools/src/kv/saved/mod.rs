//! `get`, `ls` and `export` with `--from`: they read a backup or a snapshot on this machine, and need no cluster.

mod keys;
mod reading;

use bytes::Bytes;

use self::reading::Reading;
use super::{export::Export, remark, show::Screen, store::Selection};
use crate::{
    Result,
    advice::{Advice, quoted, word},
    cli::{ExportKeys, KeysFormat, KvAction},
    text::unescape,
};

/// Carries out an action that has `--from`. Returns `None` for all other actions.
pub(super) async fn act(action: &KvAction, screen: &Screen, advice: &Advice) -> Option<Result> {
    Some(match action {
        KvAction::Get { name, at, saved } => {
            let reading = Reading::new(saved, at)?;
            async { get(reading, unescape(name)?, screen).await }.await
        }
        KvAction::Ls {
            name,
            recursive,
            at,
            saved,
        } => {
            let reading = Reading::new(saved, at)?;
            async { list(reading, unescape(name)?, *recursive, screen).await }.await
        }
        KvAction::Export(command) => {
            export(
                Reading::new(&command.saved, &command.at)?,
                command,
                screen,
                advice,
            )
            .await
        }
        _ => return None,
    })
}

async fn get(reading: Reading<'_>, key: Bytes, screen: &Screen) -> Result {
    let saved = reading.open(&format!("get {}", quoted(&key))).await?;
    let mut found = saved.read(&Selection::Key(key))?.keys.into_values();
    found.try_for_each(|kv| {
        let stamp = saved.stamp(kv.mod_revision);
        screen.print_value(kv, stamp.as_ref())
    })
}

async fn list(reading: Reading<'_>, prefix: Bytes, is_recursive: bool, screen: &Screen) -> Result {
    let flag = if is_recursive { " --recursive" } else { "" };
    let saved = reading
        .open(&format!("ls {}{flag}", quoted(&prefix)))
        .await?;
    let entries = match is_recursive {
        true => saved.keys(&prefix)?,
        false => saved.entries(&prefix)?,
    };
    if entries.is_empty() {
        remark(format!(
            "Here, {}.",
            saved.missing(&Selection::Prefix(prefix))
        ));
    }
    screen.print_list(&entries, saved.revision)
}

async fn export(
    reading: Reading<'_>,
    command: &ExportKeys,
    screen: &Screen,
    advice: &Advice,
) -> Result {
    let export = Export::new(command, screen)?;
    let saved = reading.open(&export.arguments()).await?;
    export.write(saved.read(&export.prefix)?)?;
    if let Some(deletions) = saved.deletions(&export.prefix) {
        remark(format!("Deleted keys are missing: {deletions}."));
    }
    if let Some(path) = export
        .path
        .filter(|_| !command.dry_run && export.format != KeysFormat::Consul)
    {
        let import = format!(
            "quorate kv import {} {} --only-missing",
            export.prefix.arguments(),
            word(path.display())
        );
        remark(format!(
            "To put back the keys that the cluster lacks: {}",
            advice.command(&import)
        ));
    }
    Ok(())
}
