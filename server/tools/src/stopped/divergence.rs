//! Finds stopped members whose logs contradict each other. After a majority was rolled back, the most advanced log
//! lacks writes that another member has kept, and that member notices this only when it meets the others.

use quorate_storage::{Remains, newest_checkpoint};

use super::{Stopped, log::unlocked_files};
use crate::Result;

/// Returns a member whose log contradicts that of `newest`. Members of other clusters or lineages are skipped.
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
        if own.contradicts(&read_log(other).await?) {
            return Ok(Some(other));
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
