//! Finds stopped members whose logs contradict each other. After a majority was rolled back, the most advanced log
//! lacks writes that another member has kept, and that member notices this only when it meets the others.

use quorate_storage::{Remains, newest_checkpoint};

use super::{Stopped, log::unlocked_files};
use crate::{Result, say};

/// Returns a member whose log contradicts that of `newest`. Members of other clusters or lineages are skipped.
/// Warns of each log that is too far from the newest one to be compared.
pub(crate) async fn contradicting<'a>(
    newest: &Stopped,
    members: impl IntoIterator<Item = &'a Stopped>,
) -> Result<Option<&'a Stopped>> {
    let is_comparable = |it: &&Stopped| {
        it.directory != newest.directory
            && it.origin_state.is_some()
            && it.cluster_id == newest.cluster_id
            && it.has_lineage_of(newest)
    };
    let mut others = members.into_iter().filter(is_comparable).peekable();
    if others.peek().is_none() {
        return Ok(None);
    }
    let own = read_log(newest).await?;
    for other in others {
        let log = read_log(other).await?;
        if own.contradicts(&log) {
            return Ok(Some(other));
        }
        if !own.continues(&log) && !log.continues(&own) {
            say(format!(
                "warning: the log of {} does not overlap with that of {}, so they cannot be compared. That is harmless \
                 if {0} has only lagged. If other members were rolled back, {0} may have the only copy of some writes; \
                 see docs/recover/diverged.md",
                other.name, newest.name
            ));
        }
    }
    Ok(None)
}

async fn read_log(member: &Stopped) -> Result<Remains> {
    let disk = unlocked_files(&member.directory);
    let (mut log, _) = Remains::read(&disk, 0).await?;
    if let Some(position) = newest_checkpoint(&disk).await? {
        log.note_committed(position);
    }
    Ok(log)
}
