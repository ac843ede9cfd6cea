//! The errors of a member that joins.

use quorate_core::{Error, members::MemberError};
use quorate_founding::joining::Step;
use quorate_ids::ClusterId;
use quorate_net::url::Url;
use quorate_node::NodeError;

/// The refusal to replace a member that still answers.
pub(super) const IS_RUNNING: Error = Error::Member(MemberError::IsRunning);

/// Why a member cannot join. The messages begin with those of etcd.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// No other member has answered.
    #[error(
        "cannot fetch cluster info from peer urls: could not retrieve cluster information from the \
         given URLs ({reason}); {remedy}"
    )]
    NoAnswer {
        /// The last error.
        reason: String,
        /// What to do.
        remedy: &'static str,
    },
    /// The data directory belongs to another cluster.
    #[error(
        "the members in --initial-cluster or --join belong to cluster {found_id:x}, but this data \
         directory to cluster {cluster_id:x}; correct the flag"
    )]
    OtherCluster {
        /// The cluster of the other members.
        found_id: ClusterId,
        /// The cluster of this member.
        cluster_id: ClusterId,
    },
    /// The data directory belongs to another lineage.
    #[error(
        "the members in --initial-cluster or --join were bootstrapped or restored separately from this data directory, which \
         has no data yet; correct the flag, or empty the directory and add the member again"
    )]
    OtherLineage,
    /// The flag and the cluster have different numbers of members.
    #[error(
        "error validating peerURLs {{{members}}}: member count is unequal; add this member with \
         `etcdctl member add` before it starts, and list all members in --initial-cluster"
    )]
    Count {
        /// The members of the cluster.
        members: String,
    },
    /// A member of the cluster is missing in the flag.
    #[error(
        "error validating peerURLs {{{members}}}: PeerURLs: no match found for existing member \
         ({urls}); list the peer URLs of all members in --initial-cluster"
    )]
    Unknown {
        /// The members of the cluster.
        members: String,
        /// The URLs of the missing member.
        urls: String,
    },
    /// The member to be replaced does not exist.
    #[error(
        "the cluster has no member {name:?}, only {known}; to add a further member, use --join without \
         `member replace`"
    )]
    NotReplaced {
        /// Name or ID of the member.
        name: String,
        /// The names of all members.
        known: String,
    },
    /// The member to be replaced has not failed.
    #[error("member {name:?} is running; stop it before it is replaced")]
    IsRunning {
        /// Name or ID of the member.
        name: String,
    },
    /// The cluster would lose a vote.
    #[error(
        "member {name:?} is a voter, and a learner cannot replace it; omit --serve-as-learner, or remove \
         the voter with `etcdctl member remove` and use --join without `member replace`"
    )]
    IsVoter {
        /// Name or ID of the member.
        name: String,
    },
    /// The cluster has authentication, and has refused the password of this member. Adding the member by hand would be
    /// no remedy, because the member would then give root that password.
    #[error(
        "the cluster has authentication, and the password in --root-password-file is wrong; write root's current password \
         to that file, and start this member again"
    )]
    WrongRootPassword,
    /// The cluster has authentication, and its peer port has no certificates.
    #[error(
        "the cluster has authentication, so only root may add a member; give this member a --root-password-file with \
         root's current password, or first run {steps} as root"
    )]
    NeedsRoot {
        /// The commands that add this member.
        steps: String,
    },
    /// The leader has refused a change.
    #[error("cannot add this member: {error}; {remedy}")]
    Refused {
        /// The reason.
        error: NodeError,
        /// What to do.
        remedy: &'static str,
    },
}

impl JoinError {
    /// Completes [`Self::NeedsRoot`] for a member that wanted to take this `step`.
    pub(super) fn with_steps_for_root(
        mut self,
        step: Step<'_>,
        own_urls: &[Url],
        is_learner: bool,
    ) -> Self {
        if let Self::NeedsRoot { steps, .. } = &mut self {
            if let Step::Replace(failed) = step {
                *steps = format!("`etcdctl member remove {:x}` and ", failed.id);
            }
            let urls = super::sorted_texts(own_urls).join(",");
            let role = if is_learner { " --learner" } else { "" };
            *steps += &format!("`etcdctl member add new --peer-urls={urls}{role}`");
        }
        self
    }
}

impl From<NodeError> for JoinError {
    fn from(error: NodeError) -> Self {
        let remedy = match error {
            NodeError::Refused(IS_RUNNING) => "stop it before it is replaced",
            NodeError::Refused(Error::Member(MemberError::TooManyLearners)) => {
                "remove or promote one, or start this member with a higher --max-learners"
            }
            NodeError::NotSupported => "upgrade them first",
            NodeError::Refused(_) => {
                "the voters that have been connected for 5 s must be a majority even of a cluster with one more; \
                 wait, or start or replace those that `quorate doctor` names"
            }
            _ => "try again, and check the members with `etcdctl member list` first",
        };
        Self::Refused { error, remedy }
    }
}
