//! Why a takeover does not go on, and what helps.

use std::{collections::BTreeMap, fmt};

use quorate_core::members::Member;
use quorate_ids::MemberId;

/// The page with the steps for members that do not come back.
const IF_LOST: &str = "see \"When a majority does not come\" in docs/move/moving.md";

/// Why a member with the data of etcd waits. While members are missing, no text advises `--force-new-cluster`: they may
/// run behind a proxy, a firewall or a wrong certificate, and have writes that this member lacks.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Waiting {
    /// Too few voters run Quorate.
    #[error(
        "waiting until a majority of etcd's members runs Quorate; still missing: {0}; switch them to Quorate; \
         if they are lost for good, {IF_LOST}"
    )]
    Majority(Absent),
    /// No log wins, although all voters answer.
    #[error(
        "no log can be chosen, because etcd was stopped during a membership change; go back to etcd, \
         or start the member that `quorate member compare` recommends with --force-new-cluster"
    )]
    MemberChange,
    /// Another member's log wins.
    #[error("choosing a log")]
    Choice,
    /// A peer answers, but has not called.
    #[error(
        "member {peer_id:x} answers, but has not reached this member at {peer_urls}; check \
         --listen-peer-urls and the firewall, or give this member a URL that the others can reach with `etcdctl \
         member update {member_id:x} --peer-urls=URL`; if no cluster serves, start etcd again for that"
    )]
    NotCalled {
        /// The peer.
        peer_id: MemberId,
        /// This member.
        member_id: MemberId,
        /// Its peer URLs in the cluster.
        peer_urls: String,
    },
    /// A peer has a lineage that this member cannot join.
    #[error(
        "member {0:x} was bootstrapped or restored separately, and may lack all data of etcd; stop it if it has a wrong --data-dir \
         or its cluster is no longer wanted, or move this directory away and use `quorate member replace`"
    )]
    OtherLineage(MemberId),
    /// A peer has recorded another directory of this member.
    #[error(
        "member {0:x} knows this member with another data directory; stop it if it is left from an earlier \
         takeover, otherwise give this member that directory, or move this one away and use `quorate member \
         replace`"
    )]
    Objection(MemberId),
    /// The log that would be continued lacks committed entries.
    #[error(
        "member {newer_id:x} has writes that etcd has committed, but member {older_id:x} lacks them, so it has \
         an older copy of its directory or is left from an earlier takeover; stop the members whose data is \
         not wanted; if the rest is no majority, {IF_LOST}"
    )]
    Contradiction {
        /// The member with these entries.
        newer_id: MemberId,
        /// The member without them.
        older_id: MemberId,
    },
    /// The origin is known, but no member has its state.
    #[error(
        "waiting for the member whose log was chosen; start it; if it is lost for good, {IF_LOST}"
    )]
    ChosenMember,
    /// The cluster has a leader, but that or too many other voters do not answer.
    #[error(
        "the cluster has a leader, but too few of its members answer; still missing: {0}; start them, or let \
         this machine reach their peer URLs"
    )]
    Silence(Absent),
    /// The cluster has no leader, and too few members for one.
    #[error(
        "member {peer_id:x} has taken over etcd, but has no leader; still missing: {absent}; start them, or stop \
         that member if it is left from an earlier takeover; if they are lost for good, {IF_LOST}"
    )]
    NoLeader {
        /// A member with the state.
        peer_id: MemberId,
        /// The voters that do not count.
        absent: Absent,
    },
}

/// Names and URLs of members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Absent(pub(super) BTreeMap<u64, String>);

impl<'a> FromIterator<&'a Member> for Absent {
    fn from_iter<I: IntoIterator<Item = &'a Member>>(members: I) -> Self {
        let text = |it: &Member| (it.id, format!("{:?} ({})", it.name, it.peer_urls.join(",")));
        Self(members.into_iter().map(text).collect())
    }
}

impl fmt::Display for Absent {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let texts: Vec<&str> = self.0.values().map(String::as_str).collect();
        out.write_str(&texts.join(", "))
    }
}
