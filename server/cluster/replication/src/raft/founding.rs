//! The first entry of a cluster, which contains its founders.
//!
//! Each founder writes the same entry before it starts Raft. openraft would write an entry without
//! a proposal.
//!
//! Versions without changes of the members kept names and URLs in Raft's configuration. Where this
//! version finds such a configuration, it adds what is missing.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

use bytes::Bytes;
use openraft::storage::RaftLogStorage as _;
use quorate_core::{
    Command, StateMachine, Version,
    auth::Author,
    codec::encode_command,
    command::Proposal,
    members::{Member, MemberChange, Role},
    values::Reference,
};
use quorate_ids::{MemberId, Term};
use quorate_proto::peer;
use quorate_runtime::BoxFuture;
use quorate_storage::{CheckpointReader, LargeValues, StateFiles, Values};

use super::{
    config::ConsensusOptions,
    convert,
    log_store::{LogStore, READ_BYTES_MAX},
    members::configuration,
    snapshot,
    types::{EncodedProposal, Entry, Membership, Payload, StoredMembership, Vote},
};
use crate::replica;

/// Term of the first entry. No member leads in it, so that the first leader has term 2, as in etcd.
pub const FOUNDING_TERM: Term = Term(1);

/// Writes the first entry if there are founders, and this member has no entry and no later term. Returns
/// whether it did.
pub(super) async fn begin(
    log_store: &mut LogStore,
    options: &ConsensusOptions,
) -> io::Result<bool> {
    let (member_id, founders) = (options.member_id, options.founders.clone());
    let progress = log_store.progress();
    // A member with a later term must keep its vote. It has heard of a member that has the entry.
    let is_new = progress.last.is_none() && progress.term <= FOUNDING_TERM;
    let is_founder = is_new && !founders.is_empty();
    if is_founder {
        // An entry must not have a later term than the vote.
        let vote = Vote::new(FOUNDING_TERM.get(), member_id);
        log_store.save_vote(&vote).await?;
        let payload = Payload {
            membership: Some(Box::new(configuration(&founders)?)),
            proposal: Some(EncodedProposal(proposal(founders))),
        };
        let log_id = convert::log_id(FOUNDING_TERM, 0);
        log_store.write(Entry { log_id, payload }).await?;
    }
    // The checkpoint of `found_with` or of a repair must not have a later term than the vote, either.
    let term = log_store.saved_vote().map(|vote| vote.leader_id.term);
    if let Some(last) = log_store.progress().last
        && term < Some(last.term)
    {
        log_store
            .save_vote(&Vote::new(last.term, member_id))
            .await?;
    }
    // All founders have written the same entry, so no leader can replace it. As a committed entry, it
    // is applied at once, and members know each other before there is a leader.
    let first = log_store.read(0, 1, READ_BYTES_MAX).await?.pop();
    if let Some(first) = first
        && log_store.read_committed().await?.is_none()
    {
        log_store.save_committed(Some(first.log_id)).await?;
    }
    append_alone(log_store, member_id, forced_entries(options)?).await?;
    Ok(is_founder)
}

/// Returns the entries of a forced start. The removal of the others comes last, so that no crash can leave it without the
/// raise. With that entry, this member can elect itself.
fn forced_entries(options: &ConsensusOptions) -> io::Result<Vec<Payload>> {
    let (id, version) = (options.member_id, options.version);
    let payload = |command, membership| Payload {
        membership,
        proposal: Some(encode(&command)),
    };
    let mut entries = Vec::new();
    if options.requires_raise && version >= Version::RAISES {
        entries.push(payload(Command::ClusterVersion { version }, None));
        entries.push(payload(Command::RequireRaise, None));
    }
    if options.remove_others {
        let (voters, nodes) = (BTreeSet::from([id]), BTreeMap::from([(id, ())]));
        let alone = Membership::new(vec![voters], nodes).map_err(io::Error::other)?;
        let removal = MemberChange::RemoveOthers { id: id.get() };
        entries.push(payload(Command::Members(removal), Some(Box::new(alone))));
    }
    Ok(entries)
}

/// Appends entries in a term of their own. Unlike in etcd, entries that may not be committed stay in the log: a majority may
/// have acknowledged them.
async fn append_alone(
    log_store: &mut LogStore,
    member_id: MemberId,
    entries: Vec<Payload>,
) -> io::Result<()> {
    let progress = log_store.progress();
    let Some(last) = progress.last.filter(|_| !entries.is_empty()) else {
        return Ok(());
    };
    // No member has led in this term.
    let term = progress.term.max(Term(last.term)).next();
    log_store
        .save_vote(&Vote::new(term.get(), member_id))
        .await?;
    for (index, payload) in (last.index + 1..).zip(entries) {
        let log_id = convert::log_id(term, index);
        log_store.write(Entry { log_id, payload }).await?;
    }
    Ok(())
}

/// Returns the proposal of the first entry.
pub(super) fn proposal(founders: Vec<Member>) -> Bytes {
    encode(&Command::Members(MemberChange::Found { members: founders })).0
}

fn encode(command: &Command) -> EncodedProposal {
    let mut encoded = Vec::new();
    encode_command(&Author::Member, command, &mut encoded);
    let proposal = Proposal {
        request_id: 0,
        time_ms: 0,
        command: encoded.into(),
    };
    EncodedProposal(proposal.encode())
}

/// Returns the members in a configuration that an older version has written.
pub(super) fn founders(wire: &peer::Membership) -> Vec<Member> {
    let founder = |member: &peer::Member| Member {
        id: member.id,
        role: Role::Voter,
        peer_urls: member.peer_urls.clone(),
        name: member.name.clone(),
        client_urls: Vec::new(),
        instance: 0,
    };
    wire.members.iter().map(founder).collect()
}

/// Lets a new cluster begin in `term` with `state`, which must contain its members and no entries. Each
/// founder with data needs the same state and term. `read` returns the values that the state refers to,
/// and may block. Returns the state as the checkpoint has it.
///
/// # Errors
/// A value cannot be read, or a file cannot be written.
pub fn found_with<'a>(
    files: &'a StateFiles,
    term: Term,
    mut state: StateMachine,
    read: &'a (dyn Fn(Reference) -> io::Result<Bytes> + Sync),
) -> BoxFuture<'a, io::Result<StateMachine>> {
    Box::pin(async move {
        let first = convert::log_id(term, 0);
        state.skip(convert::entry_index(&first).get(), term.get());
        let configuration = configuration(state.members().iter())?;
        let membership = StoredMembership::new(Some(first), configuration);
        let membership = convert::stored_membership_to_wire(&membership);
        files.values.import(&state, state.revision(), read).await?;
        let begun = snapshot::begin(
            &files.checkpoints,
            Some(first),
            &membership,
            LargeValues::InFiles,
        );
        let mut writer = begun.await?;
        writer.sync_once();
        for chunk in state.checkpoint() {
            writer.write(chunk).await?;
        }
        writer.commit().await?;
        Ok(state)
    })
}

/// Restores a state from a checkpoint. Values that are missing are left to the repair.
///
/// # Errors
/// The file cannot be read, or is damaged.
pub fn restore(
    checkpoint: CheckpointReader,
    values: Values,
) -> BoxFuture<'static, io::Result<StateMachine>> {
    Box::pin(async move {
        let header = convert::checkpoint_membership(checkpoint.meta())?;
        let (mut state, missing) = replica::restore(checkpoint, values.clone()).await?;
        state.complete_members(header.membership.iter().flat_map(founders));
        values.note_checkpoint(state.revision());
        report_missing(&values, &missing);
        Ok(state)
    })
}

fn report_missing(values: &Values, missing: &[Reference]) {
    if let (Some(first), Some(last)) = (missing.first(), missing.last()) {
        tracing::error!(
            code = "values-missing",
            count = missing.len(),
            first_revision = first.id.main,
            last_revision = last.id.main,
            "values are missing, and cannot be read until another member has sent them; if files named \
             values-* were moved, move them back and restart; if no member has the values, overwrite \
             or delete their keys, and then compact"
        );
        values.note_missing(missing);
    }
}
