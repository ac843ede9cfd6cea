//! Shows how much data stopped members have, so that an operator can choose one of them after the
//! majority of a cluster was lost.

use std::{fmt::Write as _, path::PathBuf, sync::Arc};

use quorate_core::StateMachine;
use quorate_founding::{
    OriginState,
    lineage::{self, Relation},
};
use quorate_ids::{ClusterId, Index, MemberId};
use quorate_replication::raft::Consensus;
use quorate_runtime::disk::Disk;
use quorate_storage::{
    Directory, Layout, LogOptions, LogPosition, StorageError, ValueOptions, Values,
};

use super::{StartError, recovery};

/// The state of a stopped member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survivor {
    /// Its data directory.
    pub directory: PathBuf,
    /// Its name.
    pub name: String,
    /// Its ID.
    pub member_id: MemberId,
    /// ID of its cluster.
    pub cluster_id: ClusterId,
    /// The origin of its lineage.
    pub origin_state: OriginState,
    /// The last entry of its log, if there is one.
    pub last: Option<LogPosition>,
    /// The revision after all entries of its log.
    pub revision: i64,
    /// Whether the end of its log is damaged, so that it may have acknowledged later entries.
    pub has_lost_end: bool,
    /// Whether it has stopped because it has other data than its cluster.
    pub has_diverged: bool,
}

/// Reads the data directory of a stopped member. Like a start, this removes an incomplete write at the
/// end of the log.
///
/// # Errors
/// The directory does not contain the data of a member, or is damaged.
pub async fn inspect(directory: PathBuf, disk: Arc<dyn Disk>) -> Result<Survivor, StartError> {
    Ok(stored_state(directory, disk, &[]).await?.0)
}

/// Like [`inspect`], and also returns the state after all entries of the log, and its values. Those
/// that an entry needs may come from `others`.
///
/// # Errors
/// As for [`inspect`].
pub async fn stored_state(
    directory: PathBuf,
    disk: Arc<dyn Disk>,
    others: &[Values],
) -> Result<(Survivor, StateMachine, Values), StartError> {
    let Some(mut data) = Directory::open_joined(Layout::open(disk).await?).await? else {
        return Err(StartError::NoData(directory));
    };
    // A failed write is reported by the calls below.
    let on_fatal = Arc::new(|_: &StorageError| {});
    let storage = data
        .open(LogOptions::new(1), ValueOptions::default(), on_fatal)
        .await?;
    let state = recovery::restore(&storage).await?;
    let state = Consensus::replay(&storage, state, others).await;
    let state = state.map_err(StartError::Restore)?;
    let closed = storage.log.close().await;
    closed.map_err(StartError::Restore)?;
    let owner = &data.identity().owner;
    let survivor = Survivor {
        directory,
        name: owner.name.clone(),
        member_id: owner.member_id,
        cluster_id: owner.cluster_id,
        origin_state: data.identity().origin_state(),
        last: storage.recovered.last,
        revision: state.revision(),
        has_lost_end: data.has_lost_end(),
        has_diverged: data.identity().diverged.is_some(),
    };
    Ok((survivor, state, storage.values))
}

/// Whether members with these origin states have the same lineage, so that their logs can be compared.
pub fn is_same_lineage(one: OriginState, other: OriginState) -> bool {
    one == other || lineage::judge(one, other) == Relation::Same
}

/// Returns a table of members, and which one has the newest data.
pub fn compare(members: &[Survivor]) -> String {
    let mut text = format!(
        "{:<16}  {:<16}  {:>6}  {:>10}  {:>10}  DIRECTORY\n",
        "NAME", "ID", "TERM", "LOG INDEX", "REVISION"
    );
    for member in members {
        let (term, index) = member
            .last
            .map_or((0, Index(0)), |last| (last.term, last.entry_index()));
        let _ = writeln!(
            text,
            "{:<16}  {:<16x}  {term:>6}  {index:>10}  {:>10}  {}",
            member.name,
            member.member_id,
            member.revision,
            member.directory.display()
        );
    }
    for member in members.iter().filter(|member| member.has_lost_end) {
        let name = &member.name;
        let _ = writeln!(
            text,
            "\n{name} has lost the end of its log, which may have had acknowledged writes."
        );
    }
    let cluster_id = |member: &Survivor| member.cluster_id;
    if members
        .iter()
        .any(|member| cluster_id(member) != cluster_id(&members[0]))
    {
        text.push_str("\nThese members belong to different clusters.\n");
    } else if let Some(diverged) = members.iter().find(|member| member.has_diverged) {
        let _ = writeln!(
            text,
            "\n{} has stopped because it has other data than its cluster, so a longer log need not have \
             all of its writes. Compare the keys with `quorate inspect`, and choose yourself.",
            diverged.name
        );
    } else if let Some(best) = members.iter().max_by_key(|member| member.last) {
        let _ = writeln!(
            text,
            "\n{} has the newest data. If the majority of the cluster is lost, start it with \
             --force-new-cluster.",
            best.name
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recommends_the_log_with_the_latest_term_and_index() {
        let member = |name: &str, term, index| Survivor {
            directory: name.into(),
            name: name.to_owned(),
            member_id: MemberId(1),
            cluster_id: ClusterId(2),
            origin_state: OriginState::Missing,
            last: Some(LogPosition { term, index }),
            revision: 3,
            has_lost_end: name == "c",
            has_diverged: false,
        };
        let members = [member("a", 2, 9), member("b", 3, 7), member("c", 3, 6)];
        assert!(compare(&members).contains("\nb has the newest data"));
        assert!(compare(&members).contains("\nc has lost the end of its log"));
        let mut members = members.to_vec();
        members[2].has_diverged = true;
        let text = compare(&members);
        assert!(text.contains("\nc has stopped") && !text.contains("newest"));
        members[0].cluster_id = ClusterId(7);
        assert!(compare(&members).ends_with("belong to different clusters.\n"));
    }
}
