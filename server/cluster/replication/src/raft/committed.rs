//! Compares this member's last committed entry with a peer's log before fetching the peer's checkpoint. If the
//! peer was [rolled back](super::divergence), its checkpoint would replace the only copy of some writes.
//!
//! After a rollback, different entries often get the same term and index, so the payloads are compared, too.

use std::time::Duration;

use quorate_proto::peer::{CommittedRequest, CommittedResponse};
use quorate_storage::CommittedEntry;
use tonic::Status;

use super::{convert, divergence::contradicts};
use crate::peers::PeerClient;

/// How long no bytes may arrive from a member whose log is compared.
const SILENCE_MAX: Duration = Duration::from_secs(1);

/// Whether a peer is known to have committed an entry that contradicts this one.
pub(super) async fn has_other_entries(
    peer: &PeerClient,
    own: &CommittedEntry,
) -> Result<bool, Status> {
    let (mut rpc, index) = (peer.transfer_rpc(), own.position.index);
    let call = rpc.committed(CommittedRequest { index });
    match peer.meter().while_flowing(SILENCE_MAX, call).await {
        Ok(Ok(answer)) => Ok(is_contradicted(own, answer.into_inner())),
        Ok(Err(status)) => Err(status),
        Err(_) => Err(Status::deadline_exceeded("no answer in time")),
    }
}

/// Returns the answer of a peer whose nearest committed entry is this one.
pub(super) fn answer(nearest: Option<&CommittedEntry>) -> CommittedResponse {
    let id = nearest.map(|it| convert::position_to_log_id(it.position));
    CommittedResponse {
        nearest: id.map(convert::log_id_to_wire),
        checksum: nearest.and_then(checksum),
    }
}

fn is_contradicted(own: &CommittedEntry, answer: CommittedResponse) -> bool {
    let Some(nearest) = answer.nearest.map(convert::log_id_from_wire) else {
        return false;
    };
    let nearest = convert::log_position(&nearest);
    let checksums = checksum(own).zip(answer.checksum);
    contradicts(nearest, own.position)
        || nearest == own.position && checksums.is_some_and(|(own, other)| own != other)
}

/// Returns `None` for a membership entry: each member encodes it again, and the result depends on its release.
fn checksum(entry: &CommittedEntry) -> Option<u32> {
    let payload = entry.payload.as_deref()?;
    (payload.first() != Some(&convert::MEMBERSHIP_TAG)).then(|| crc32c::crc32c(payload))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quorate_storage::LogPosition;

    use super::*;

    fn entry(term: u64, index: u64, payload: Option<&'static [u8]>) -> CommittedEntry {
        CommittedEntry {
            position: LogPosition { term, index },
            payload: payload.map(Bytes::from_static),
        }
    }

    #[test]
    fn payloads_count_only_at_the_same_position_and_if_both_are_known() {
        let own = entry(2, 7, Some(b"own"));
        for (other, expected) in [
            (entry(2, 7, Some(b"own")), false),
            (entry(2, 7, Some(b"other")), true),
            (entry(2, 7, Some(b"")), true),
            (entry(2, 7, None), false),
            (entry(2, 7, Some(&[convert::MEMBERSHIP_TAG, 1])), false),
            (entry(2, 8, Some(b"other")), false),
            (entry(3, 7, None), true),
        ] {
            let found = [(&own, &other), (&other, &own)]
                .map(|(asking, asked)| is_contradicted(asking, answer(Some(asked))));
            assert_eq!(found, [expected; 2], "{other:?}");
        }
        assert!(!is_contradicted(&own, answer(None)));
    }
}
