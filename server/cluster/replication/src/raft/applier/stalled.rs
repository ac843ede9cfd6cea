//! Entries that cannot be applied at once.
//!
//! An entry that compares or keeps a damaged value waits for its repair. But the other members may have
//! compacted and freed the value. Their checkpoints are then newer than the entry, so this member
//! fetches one, and continues with its state. Raft is not told: it passes the entries in between as
//! usual, and they are skipped. A checkpoint has only committed entries, so that changes no result.
//!
//! It first [compares the logs](crate::raft::committed).
//!
//! A member without peers has nobody to wait for, so it stops.

use std::io;

use quorate_ids::Index;
use quorate_probe::probe;
use quorate_storage::Unreadable;

use super::{Applier, StoredSnapshot};
use crate::{
    raft::{committed::has_other_entries, divergence::Divergence, members::is_majority},
    replica::DecodedProposal,
};

impl Applier {
    /// Waits until the values of earlier entries are in files, and not only in memory.
    pub(super) async fn wait_for_disk(&self) -> io::Result<()> {
        probe!(ApplyWaitsForDisk);
        match self.replica.values.make_room().await {
            Err(error) if !error.is_out_of_space() => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Returns when the state contains an entry whose value was not available.
    pub(super) async fn overcome(
        &self,
        proposal: &DecodedProposal,
        missing: Unreadable,
    ) -> io::Result<()> {
        probe!(ApplyWaitsForRepair);
        let index = proposal.entry.index;
        tracing::error!(
            code = "apply-waits-for-value",
            index,
            value = missing.name(),
            "an entry needs a damaged value, and waits for another member; start those that are down; if \
             none has the value, stop all, and use `quorate export --salvage`"
        );
        loop {
            if let Some(snapshot) = self.find_snapshot(Index(index)).await {
                probe!(EntriesSkipped);
                self.replace_state(snapshot).await?;
                self.follow_members();
                return Ok(());
            }
            self.make_room_for_repairs().await?;
            // Each attempt waits a while for the repair.
            match self.replica.apply(proposal).await {
                Ok(()) => return Ok(()),
                Err(missing) if missing.is_lasting && self.peers.others().is_empty() => {
                    let value = missing.name();
                    let cause = format!("entry {index} needs {value}, which is damaged");
                    return Err(io::Error::other(cause));
                }
                Err(_) => {}
            }
        }
    }

    /// Repairs wait while too many values are only in memory. During the replay, no other task writes them.
    async fn make_room_for_repairs(&self) -> io::Result<()> {
        let values = &self.replica.values;
        while values.has_full_file() && !values.has_room_for_repairs() {
            match values.write_next().await {
                Err(error) if error.is_out_of_space() => break,
                written => written?,
            }
        }
        Ok(())
    }

    /// Returns a checkpoint that contains the entry with this index. The leader may have sent one.
    async fn find_snapshot(&self, index: Index) -> Option<StoredSnapshot> {
        let latest = self.checkpoints.latest();
        if let Some(received) = latest.filter(|it| it.position.entry_index() >= index) {
            return StoredSnapshot::open(&self.checkpoints, received).await.ok();
        }
        let [logged, _] = self.log.committed();
        let own = self.log.committed_near(logged?.index).await.ok()??;
        let mut contradicting = Vec::new();
        let others = self
            .peers
            .ids()
            .into_iter()
            .filter(|id| *id != self.peers.member_id());
        for (id, peer) in others.filter_map(|id| Some((id, self.peers.get(id)?))) {
            let peer = &peer;
            let fetched = match has_other_entries(peer, &own).await {
                Ok(true) => {
                    contradicting.push(id);
                    continue;
                }
                Ok(false) => self.snapshots.fetch(peer, index).await,
                Err(status) => Err(status),
            };
            match fetched {
                Ok(snapshot) => return Some(snapshot),
                Err(status) => tracing::debug!(peer = peer.name(), %status, "no snapshot"),
            }
        }
        // A minority may itself have diverged.
        if !contradicting.is_empty()
            && is_majority(self.membership.membership(), |id| {
                contradicting.contains(&id)
            })
        {
            probe!(MajorityContradicts);
            let committed = own.position;
            self.verdict.reach(Divergence::Majority { committed });
        }
        None
    }
}
