//! Errors for members that must not take part.

use std::fmt;

use quorate_ids::MemberId;
use quorate_proto::refusal::MEMBER_REMOVED;
use quorate_storage::Progress;

/// The reason why a member must not take part with its data directory.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AdmissionError {
    /// The member was removed from the cluster.
    #[error(
        "{MEMBER_REMOVED}; move the data directory away before this machine is added again with --join; see \
         docs/recover/emergency.md#a-member-was-removed"
    )]
    Removed,
    /// A forced member has removed this one.
    #[error(
        "{MEMBER_REMOVED}, because another member was started with --force-new-cluster; this member may have \
         acknowledged writes that the forced cluster lacks, so keep its data directory, and save them with `quorate export \
         DIRECTORY --allow-minority --output saved.db`, with the directories of all members that stopped like this; see \
         docs/recover/lost-quorum.md#if-the-others-were-only-cut-off"
    )]
    LeftBehind,
    /// Another member has refused the directory at an earlier start.
    #[error("{reason}")]
    RefusedEarlier {
        /// The recorded reason, with its remedy.
        reason: String,
    },
    /// TLS fails at the address of another member, so it cannot be asked whether it runs.
    #[error(
        "--force-new-cluster: member {peer_id:x} seems to be running, but TLS fails ({reason}); remove the flag and \
         correct the peer certificates or the name servers; see docs/recover/lost-quorum.md"
    )]
    OthersRefuseTls {
        /// The other member.
        peer_id: MemberId,
        /// The error of TLS.
        reason: String,
    },
    /// Other members run, so this one must not continue without them.
    #[error(
        "--force-new-cluster: member {peer_id:x} is running, or another server at its peer URL; remove the flag, which \
         is only for a cluster that has lost its majority; see docs/recover/lost-quorum.md"
    )]
    OthersAreRunning {
        /// A running member.
        peer_id: MemberId,
    },
    /// The member has no data with which it could continue alone.
    #[error(
        "--force-new-cluster: the data of this member does not list it, because it was removed or has not received the \
         data yet; remove the flag; see docs/recover/lost-quorum.md"
    )]
    NothingToForce,
    /// The member has left its lineage, but may not have removed the other members yet.
    #[error(
        "a start with --force-new-cluster was interrupted, and this member has already left its cluster; start it with \
         that flag again; see docs/recover/lost-quorum.md"
    )]
    ForceInterrupted,
    /// The member has founded a second cluster after the loss of its data directory.
    #[error(
        "this member began with an empty data directory and bootstrapped a cluster, but a member of an earlier \
         cluster still calls it; once you are sure that its newest directory is lost, move this directory \
         away and use `quorate member replace {name:?} --join PEER_URL`; see \
         docs/recover/emergency.md#a-member-has-the-wrong-directory"
    )]
    Displaced {
        /// The name of the member.
        name: String,
    },
    /// The member has diverged from its cluster.
    #[error(
        "this member has diverged from its cluster: {cause}; its files are unchanged, and may have the only copy of \
         some writes; save them with `quorate export DIRECTORY --allow-minority --output saved.db`; see \
         docs/recover/diverged.md"
    )]
    Diverged {
        /// How it has noticed that.
        cause: String,
    },
    /// The member had another data directory.
    #[error(
        "member {peer_id:x} knows this member, {member_id:x}, with another data directory, in which it may have voted; \
         once you are sure that its newest directory is lost, move this directory away and use `quorate member replace \
         {member_id:x}` with the usual flags; see docs/recover/emergency.md#a-member-has-the-wrong-directory"
    )]
    Replaced {
        /// The member that does not start.
        member_id: MemberId,
        /// The peer with the recorded directory ID.
        peer_id: MemberId,
    },
    /// The data directory is empty, but the cluster exists in etcd.
    #[error(
        "member {member_id:x} has already been bootstrapped: its data directory is empty, but {peer_urls} has the data \
         of etcd; give the --data-dir that etcd has used; see docs/recover/troubleshooting.md#takeover-of-etcd"
    )]
    Bootstrapped {
        /// The member that does not start.
        member_id: MemberId,
        /// The peer with the data.
        peer_urls: String,
    },
    /// The data directory is older than what the member has acknowledged.
    #[error(
        "the data directory of this member, {member_id:x}, is outdated or incomplete: it is at {}, but this member has \
         acknowledged {} to member {peer_id:x}; once you are sure that its newest directory is lost, move this \
         directory away and use `quorate member replace {member_id:x}` with the usual flags; see \
         docs/recover/emergency.md#a-member-has-the-wrong-directory",
        Shown(found),
        Shown(acknowledged)
    )]
    OutOfDate {
        /// The member that does not start.
        member_id: MemberId,
        /// The peer that has received the acknowledgement.
        peer_id: MemberId,
        /// The progress in the directory.
        found: Progress,
        /// The progress that the member has acknowledged.
        acknowledged: Progress,
    },
}

struct Shown<'a>(&'a Progress);

impl fmt::Display for Shown<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "term {}", self.0.term)?;
        match self.0.last {
            // Starts at 1, as everywhere in the interface for operators.
            Some(last) => write!(out, ", log index {}", last.index + 1),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_ids::Term;
    use quorate_storage::LogPosition;

    use super::*;

    #[test]
    fn the_message_contains_terms_and_indexes() {
        let at = |term, index| Progress {
            term: Term(term),
            last: Some(LogPosition { term, index }),
        };
        let refused = AdmissionError::OutOfDate {
            member_id: MemberId(0x8211),
            peer_id: MemberId(0x8212),
            found: at(2, 99),
            acknowledged: at(2, 199),
        };
        let text = refused.to_string();
        let expected = "it is at term 2, log index 100, but this member has acknowledged term 2, \
                        log index 200 to member 8212";
        assert!(text.contains(expected), "{text}");
        assert!(!text.contains('\n'), "{text}");
    }
}
