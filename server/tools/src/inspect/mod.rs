//! `quorate inspect`: reads a stopped member, a snapshot or a backup, and changes nothing.

mod keys;
mod log;
mod member;
pub(crate) mod source;
mod summary;
mod verify;

use std::ffi::OsString;

use bytes::Bytes;

use self::source::Source;
use super::{Result, text::unescape};
use crate::cli::{InspectCommand, Inspection};

pub(crate) async fn run(command: InspectCommand) -> Result {
    let source = Source::find(&command.path, command.backup)?;
    let prefix = |given: Option<OsString>| given.map_or(Ok(Bytes::new()), |it| unescape(&it));
    match command.inspection.unwrap_or(Inspection::Summary) {
        Inspection::Summary => summary::print(&source.read().await?),
        Inspection::Sizes {
            prefix: given,
            limit,
        } => {
            keys::sizes(&prefix(given)?, limit, &source.read().await?);
        }
        Inspection::Keys {
            prefix: given,
            revision,
        } => {
            keys::list(
                &prefix(given)?,
                revision.unwrap_or(0),
                &source.read().await?,
            )?;
        }
        Inspection::Key { key, revision, raw } => {
            let (key, revision) = (unescape(&key)?, revision.unwrap_or(0));
            let show = if raw {
                keys::write_value
            } else {
                keys::history
            };
            show(&key, revision, &source.read().await?)?;
        }
        Inspection::Diff {
            from,
            to,
            prefix: given,
            values,
        } => {
            keys::diff(
                &prefix(given)?,
                [from, to.unwrap_or(0)],
                values,
                &source.read().await?,
            )?;
        }
        Inspection::Log { from, limit } => log::print(&source, from, limit).await?,
        Inspection::Verify => verify::run(&source).await?,
    }
    Ok(())
}
