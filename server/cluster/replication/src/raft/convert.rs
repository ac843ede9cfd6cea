//! Conversion between openraft's types, messages of the peer protocol, and log entries.
//!
//! The payload of an entry is the same in the log and on the wire. It is empty for a blank entry.
//! For a change of the members, it is [`MEMBERSHIP_TAG`] and an encoded `Membership` message, which
//! contains the proposal. Otherwise it is an encoded proposal, whose first byte is the version of
//! its format, which never equals this tag.

use std::time::Duration;

use std::collections::{BTreeMap, BTreeSet};

use bytes::{BufMut, Bytes, BytesMut};
use openraft::{
    entry::RaftEntry as _,
    raft::{
        AppendEntriesRequest, AppendError, AppendResult, ConflictHint, TransferLeaderRequest,
        VoteRequest, VoteResponse,
    },
};
use prost::Message as _;
use quorate_ids::{Index, MemberId, Term};
use quorate_proto::peer;
use quorate_storage::{LogEntry, LogPosition};

use super::{
    founding,
    types::{
        CommittedLeaderId, EncodedProposal, Entry, LogId, Membership, Payload, StoredMembership,
        TypeConfig, Vote,
    },
};
use crate::replica::HashMark;

/// First byte of a membership entry's payload.
pub(super) const MEMBERSHIP_TAG: u8 = 0xff;

/// A malformed message or log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed raft message: {0}")]
pub(super) struct Malformed(&'static str);

impl From<Malformed> for tonic::Status {
    fn from(error: Malformed) -> Self {
        Self::invalid_argument(error.to_string())
    }
}

impl From<Malformed> for std::io::Error {
    fn from(error: Malformed) -> Self {
        Self::new(std::io::ErrorKind::InvalidData, error)
    }
}

pub(super) fn log_id(term: Term, index: u64) -> LogId {
    LogId {
        leader_id: CommittedLeaderId::new(term.get()),
        index,
    }
}

pub(super) fn position_to_log_id(position: LogPosition) -> LogId {
    log_id(Term(position.term), position.index)
}

pub(super) fn term_of_vote(vote: &Vote) -> Term {
    Term(vote.leader_id.term)
}

pub(super) fn term_of(log_id: &LogId) -> Term {
    Term(log_id.leader_id.term)
}

/// Index of an entry as used outside of this module. It starts at 1, as in etcd, and 0 means
/// "none". Indexes in openraft, the log and the peer protocol start at 0.
pub(super) fn entry_index(log_id: &LogId) -> Index {
    Index(log_id.index + 1)
}

pub(super) fn log_position(log_id: &LogId) -> LogPosition {
    LogPosition {
        term: log_id.leader_id.term,
        index: log_id.index,
    }
}

pub(super) fn log_id_to_wire(log_id: LogId) -> peer::LogId {
    peer::LogId {
        term: log_id.leader_id.term,
        index: log_id.index,
    }
}

pub(super) fn log_id_from_wire(wire: peer::LogId) -> LogId {
    log_id(Term(wire.term), wire.index)
}

pub(super) fn vote_to_wire(vote: &Vote) -> peer::Vote {
    peer::Vote {
        term: vote.leader_id.term,
        voted_for: vote.leader_id.voted_for.get(),
        committed: vote.committed,
    }
}

pub(super) fn vote_from_wire(wire: Option<peer::Vote>) -> Result<Vote, Malformed> {
    let wire = wire.ok_or(Malformed("missing vote"))?;
    Ok(if wire.committed {
        Vote::new_committed(wire.term, MemberId(wire.voted_for))
    } else {
        Vote::new(wire.term, MemberId(wire.voted_for))
    })
}

pub(super) fn entry_to_log(entry: Entry) -> LogEntry {
    let proposal = entry.payload.proposal.map_or_else(Bytes::new, |it| it.0);
    let payload = match entry.payload.membership {
        None => proposal,
        Some(membership) => {
            let message = peer::Membership {
                proposal,
                ..membership_to_wire(&membership)
            };
            let mut bytes = BytesMut::with_capacity(1 + message.encoded_len());
            bytes.put_u8(MEMBERSHIP_TAG);
            message.encode(&mut bytes).expect("the buffer grows");
            bytes.freeze()
        }
    };
    LogEntry {
        index: entry.log_id.index,
        term: entry.log_id.leader_id.term,
        payload,
    }
}

pub(super) fn entry_from_log(entry: LogEntry) -> Result<Entry, Malformed> {
    let (membership, proposal) = match entry.payload.first() {
        Some(&MEMBERSHIP_TAG) => {
            let message = peer::Membership::decode(entry.payload.slice(1..))
                .map_err(|_| Malformed("membership entry"))?;
            let proposal = match message.proposal.is_empty() {
                false => message.proposal.clone(),
                true => founding::proposal(founding::founders(&message)),
            };
            (Some(Box::new(membership_from_wire(message)?)), proposal)
        }
        _ => (None, entry.payload),
    };
    let payload = Payload {
        membership,
        proposal: Some(EncodedProposal(proposal)).filter(|proposal| !proposal.0.is_empty()),
    };
    Ok(Entry::new(log_id(Term(entry.term), entry.index), payload))
}

fn entry_to_wire(entry: Entry) -> peer::Entry {
    let LogEntry {
        index,
        term,
        payload,
    } = entry_to_log(entry);
    peer::Entry {
        term,
        index,
        payload,
    }
}

/// Copies the payload: a slice of the request's buffer would keep the whole buffer alive for as
/// long as the entry stays in memory.
fn entry_from_wire(wire: peer::Entry) -> Result<Entry, Malformed> {
    let payload = Bytes::copy_from_slice(&wire.payload);
    entry_from_log(LogEntry {
        index: wire.index,
        term: wire.term,
        payload,
    })
}

fn membership_to_wire(membership: &Membership) -> peer::Membership {
    let configs = membership
        .get_joint_config()
        .iter()
        .map(|voters| peer::Voters {
            ids: voters.iter().map(|id| id.get()).collect(),
        })
        .collect();
    let members = membership.nodes().map(|(&id, ())| peer::Member {
        id: id.get(),
        ..peer::Member::default()
    });
    peer::Membership {
        configs,
        members: members.collect(),
        proposal: Bytes::new(),
    }
}

fn membership_from_wire(wire: peer::Membership) -> Result<Membership, Malformed> {
    let configs = wire
        .configs
        .into_iter()
        .map(|voters| voters.ids.into_iter().map(MemberId).collect())
        .collect::<Vec<BTreeSet<MemberId>>>();
    let members = wire
        .members
        .into_iter()
        .map(|member| (MemberId(member.id), ()));
    let members = members.collect::<BTreeMap<_, _>>();
    Membership::new(configs, members).map_err(|_| Malformed("membership"))
}

pub(super) fn stored_membership_to_wire(stored: &StoredMembership) -> peer::StoredMembership {
    peer::StoredMembership {
        term_edges: Vec::new(),
        log_id: stored.log_id().map(log_id_to_wire),
        membership: Some(membership_to_wire(stored.membership())),
        running_hash: None,
        manual_alarms: Vec::new(),
    }
}

pub(super) fn stored_membership_from_wire(
    wire: peer::StoredMembership,
) -> Result<StoredMembership, Malformed> {
    let membership = match wire.membership {
        Some(membership) if !membership.configs.is_empty() => membership_from_wire(membership)?,
        _ => Membership::default(),
    };
    Ok(StoredMembership::new(
        wire.log_id.map(log_id_from_wire),
        membership,
    ))
}

impl From<HashMark> for peer::HashMark {
    fn from(HashMark { index, hash }: HashMark) -> Self {
        Self {
            index: index.get(),
            hash,
        }
    }
}

impl From<peer::HashMark> for HashMark {
    fn from(peer::HashMark { index, hash }: peer::HashMark) -> Self {
        Self {
            index: Index(index),
            hash,
        }
    }
}

pub(super) fn append_to_wire(request: AppendEntriesRequest<TypeConfig>) -> peer::AppendRequest {
    peer::AppendRequest {
        vote: Some(vote_to_wire(&request.vote)),
        prev_log_id: request.prev_log_id.map(log_id_to_wire),
        entries: request.entries.into_iter().map(entry_to_wire).collect(),
        leader_commit: request.leader_commit.map(log_id_to_wire),
        // The rest is set by `network`, which has access to the log.
        ..peer::AppendRequest::default()
    }
}

pub(super) fn append_from_wire(
    wire: peer::AppendRequest,
) -> Result<AppendEntriesRequest<TypeConfig>, Malformed> {
    let request = AppendEntriesRequest {
        vote: vote_from_wire(wire.vote)?,
        prev_log_id: wire.prev_log_id.map(log_id_from_wire),
        entries: wire
            .entries
            .into_iter()
            .map(entry_from_wire)
            .collect::<Result<_, _>>()?,
        leader_commit: wire.leader_commit.map(log_id_from_wire),
    };
    if has_gap(&request) {
        return Err(Malformed("entries are not consecutive"));
    }
    Ok(request)
}

/// Whether the entries are not consecutive, or do not follow `prev_log_id`. openraft checks this
/// only in debug builds, and otherwise appends them.
fn has_gap(request: &AppendEntriesRequest<TypeConfig>) -> bool {
    let first = request.prev_log_id.map_or(0, |log_id| log_id.index + 1);
    (first..)
        .zip(&request.entries)
        .any(|(index, entry)| entry.log_id.index != index)
}

pub(super) fn appended_to_wire(result: AppendResult<TypeConfig>) -> peer::AppendResponse {
    use peer::append_response::Result as Wire;
    let mut conflict_hint = Vec::new();
    let result = match result {
        Ok(log_id) => Wire::Matched(peer::Matched {
            log_id: log_id.map(log_id_to_wire),
        }),
        Err(AppendError::Conflict { log_id, hint }) => {
            conflict_hint.extend(
                hint.into_iter()
                    .flat_map(|it| it.log_ids)
                    .map(log_id_to_wire),
            );
            Wire::Conflict(log_id_to_wire(log_id))
        }
        Err(AppendError::HigherVote(vote)) => Wire::HigherVote(vote_to_wire(&vote)),
    };
    peer::AppendResponse {
        result: Some(result),
        conflict_hint,
        ..peer::AppendResponse::default()
    }
}

pub(super) fn appended_from_wire(
    wire: peer::AppendResponse,
) -> Result<AppendResult<TypeConfig>, Malformed> {
    use peer::append_response::Result as Wire;
    let hinted: Vec<_> = wire
        .conflict_hint
        .into_iter()
        .map(log_id_from_wire)
        .collect();
    let is_hint = !hinted.is_empty() && hinted.is_sorted_by(|one, next| one.index < next.index);
    Ok(
        match wire.result.ok_or(Malformed("empty append response"))? {
            Wire::Matched(matched) => Ok(matched.log_id.map(log_id_from_wire)),
            Wire::Conflict(log_id) => Err(AppendError::Conflict {
                log_id: log_id_from_wire(log_id),
                hint: is_hint.then(|| ConflictHint::new(hinted)),
            }),
            Wire::HigherVote(vote) => Err(AppendError::HigherVote(vote_from_wire(Some(vote))?)),
        },
    )
}

pub(super) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

pub(super) fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

pub(super) fn vote_request_to_wire(request: &VoteRequest<TypeConfig>) -> peer::VoteRequest {
    peer::VoteRequest {
        vote: Some(vote_to_wire(&request.vote)),
        last_log_id: request.last_log_id.map(log_id_to_wire),
        leadership_transfer: request.leadership_transfer_from.is_some(),
        ..peer::VoteRequest::default()
    }
}

pub(super) fn vote_request_from_wire(
    wire: peer::VoteRequest,
) -> Result<VoteRequest<TypeConfig>, Malformed> {
    let last_log_id = wire.last_log_id.map(log_id_from_wire);
    Ok(VoteRequest::new(vote_from_wire(wire.vote)?, last_log_id))
}

pub(super) fn vote_response_to_wire(response: &VoteResponse<TypeConfig>) -> peer::VoteResponse {
    peer::VoteResponse {
        vote: Some(vote_to_wire(&response.vote)),
        granted: response.vote_granted,
        last_log_id: response.last_log_id.map(log_id_to_wire),
        ..peer::VoteResponse::default()
    }
}

pub(super) fn vote_response_from_wire(
    wire: peer::VoteResponse,
) -> Result<VoteResponse<TypeConfig>, Malformed> {
    let last_log_id = wire.last_log_id.map(log_id_from_wire);
    Ok(VoteResponse::new(
        vote_from_wire(wire.vote)?,
        last_log_id,
        wire.granted,
    ))
}

pub(super) fn transfer_to_wire(
    request: &TransferLeaderRequest<TypeConfig>,
) -> peer::TransferLeaderRequest {
    peer::TransferLeaderRequest {
        from_leader: Some(vote_to_wire(request.from_leader())),
        to: request.to_node_id().get(),
        last_log_id: request.last_log_id().copied().map(log_id_to_wire),
        ..peer::TransferLeaderRequest::default()
    }
}

pub(super) fn transfer_from_wire(
    wire: peer::TransferLeaderRequest,
) -> Result<TransferLeaderRequest<TypeConfig>, Malformed> {
    let last_log_id = wire.last_log_id.map(log_id_from_wire);
    Ok(TransferLeaderRequest::new(
        vote_from_wire(wire.from_leader)?,
        MemberId(wire.to),
        last_log_id,
    ))
}

/// Decodes the membership, which is stored as `meta` in the header of a checkpoint file.
pub(super) fn checkpoint_membership(meta: &[u8]) -> Result<peer::StoredMembership, Malformed> {
    peer::StoredMembership::decode(meta).map_err(|_| Malformed("checkpoint header"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without the hint, a leader needs several round trips to find the last entry that a follower shares.
    #[test]
    fn a_conflict_keeps_its_hint_unless_that_is_out_of_order() {
        let received = |indexes: [u64; 2]| {
            let mut wire = appended_to_wire(Err(AppendError::Conflict {
                log_id: log_id(Term(2), 9),
                hint: Some(ConflictHint::new(vec![log_id(Term(1), indexes[0])])),
            }));
            (wire.conflict_hint).push(log_id_to_wire(log_id(Term(1), indexes[1])));
            match appended_from_wire(wire) {
                Ok(Err(AppendError::Conflict { hint, .. })) => hint.map(|it| it.log_ids.len()),
                _ => panic!("the conflict was lost"),
            }
        };
        assert_eq!([[3, 7], [7, 3]].map(received), [Some(2), None]);
    }

    #[test]
    fn detects_gaps_at_any_position() {
        let request = |prev: Option<u64>, indexes: &[u64]| AppendEntriesRequest {
            vote: Vote::new(1, MemberId(1)),
            prev_log_id: prev.map(|index| log_id(Term(1), index)),
            entries: indexes
                .iter()
                .map(|&index| Entry {
                    log_id: log_id(Term(1), index),
                    payload: Payload::default(),
                })
                .collect(),
            leader_commit: None,
        };
        for (prev, indexes) in [(None, &[0, 1][..]), (Some(4), &[5, 6]), (Some(4), &[])] {
            assert!(!has_gap(&request(prev, indexes)), "{prev:?} {indexes:?}");
        }
        for (prev, indexes) in [(None, &[1][..]), (Some(4), &[656]), (Some(4), &[5, 7])] {
            assert!(has_gap(&request(prev, indexes)), "{prev:?} {indexes:?}");
        }
    }
}
