//! Keeps a running copy of a data directory out of the cluster of the original.
//!
//! A copy has the IDs and the origin of the original, so the other members would count its votes, accept its writes
//! and dial its address. Only its flags differ: they have other peer URLs than the stored list of members. But so do
//! the stale flags of a real member, after `etcdctl member update`. The difference is that calls reach the real one.
//! So such a member announces no address, and takes part only after a call for it has arrived. A new member whose data
//! ends before the entry that adds it has no URLs to compare, so it waits for a call, too.
//!
//! No call reaches a member that has moved, either, and its cluster may need it to commit the update. So where members can
//! move, one also starts if nothing answers in its place.

use std::{net::IpAddr, time::Duration};

use futures_util::future::{join, join_all};
use quorate_proto::peer::VersionRequest;
use quorate_runtime::clock;

use super::{Admission, AdmissionError};

/// Time between two rounds of calls, and the limit for each.
const CALL_INTERVAL: Duration = Duration::from_secs(1);

impl Admission {
    /// Announces `address` to the other members from now on.
    pub fn announce(&self, address: Option<IpAddr>) {
        if let Some(address) = address {
            let _ = self.address.set(address);
        }
    }

    pub(super) fn announced(&self) -> String {
        self.address
            .get()
            .map(IpAddr::to_string)
            .unwrap_or_default()
    }

    /// Waits until a call for this member arrives. Meanwhile it calls its own stored URLs, and the other members,
    /// which may wait for the same. If it `may_have_moved`, it waits only if the original answers.
    ///
    /// # Errors
    /// The member was removed.
    pub async fn wait_until_reached(&self, may_have_moved: bool) -> Result<(), AdmissionError> {
        let call = async |id| {
            let mut rpc = self.peers.get(id)?.rpc();
            let answer = clock::timeout(CALL_INTERVAL, rpc.version(VersionRequest {}))
                .await
                .ok()?;
            answer.inspect_err(|it| self.peers.failed(it)).ok()
        };
        if may_have_moved && call(self.member_id).await.is_none() {
            return Ok(());
        }
        loop {
            let calls = join_all(self.peers.ids().into_iter().map(call));
            tokio::select! {
                biased;
                () = self.is_reached.raised() => return Ok(()),
                _ = join(calls, clock::sleep(CALL_INTERVAL)) => self.check_not_removed()?,
            }
        }
    }
}
