//! Keeps members with different lineages apart. This is the one place that states the rule.
//!
//! Raft assumes that equal log IDs mean equal states. That holds only within one lineage. But IDs of
//! clusters and members follow from flags, and every lineage begins with the same log ID, whether its
//! state is empty or restored. So each lineage has an [`Origin`]: its initial data, and a nonce.
//!
//! # The rule
//!
//! 1. A member stores its origin before it starts Raft, and sends it with every call.
//! 2. The receiver compares it with its own before it looks at anything else, including the term, and
//!    refuses the call if they differ ([`judge`]). So no answer crosses between lineages either.
//! 3. A member gets an origin in one of five ways:
//!    * A majority of the founders, all with the same data and without a lineage, agree on a new
//!      nonce ([`agreement`](crate::agreement)). Empty ones first wait until all founders have answered.
//!    * A member without a lineage adopts that of its cluster ([`application`](crate::application)). If it was restored, the
//!      origin must have its data. If it is empty, it writes the founding entry only if the origin is
//!      empty, too; otherwise its log stays empty until the leader sends it the state.
//!    * `--force-new-cluster` makes a new one.
//!    * Members that take over a cluster of etcd choose the log of one of them
//!      ([`takeover`](crate::takeover)). Only that member begins with a state; the others have an empty
//!      log.
//!    * A member whose directory is older than origins takes one from its checkpoint ([`upgraded`]), at its first start
//!      after the cluster has reached [`Version::ORIGINS`](quorate_core::Version::ORIGINS).
//!
//! # Why it suffices
//!
//! All members with one origin began with the same state or with an empty log, because only founders
//! with equal data agree, and because a nonce is chosen once. Every later entry reached them from a
//! member with that origin. So they are one Raft cluster, and Raft's guarantees hold. Another founding
//! or restore has new directories, which know nothing of the old nonce, and choose a different one.
//!
//! # Exceptions and limits
//!
//! * Members without a lineage may introduce themselves to any cluster, to learn its origin.
//! * A missing origin is accepted by members that have none, and by those that got theirs through an
//!   upgrade if they list the caller, because a member stores it only at a start. No other
//!   lineage accepts it. So two lineages that are older than origins and have the same members
//!   cannot be told apart until both have one.
//! * Members that `--force-new-cluster` has removed are told so, and stop.
//! * A founder that never had contact with a leader cannot know that another founder has lost its
//!   directory, unless that one had introduced itself to it. If such founders and empty ones are a
//!   majority and reach no other member, they continue the origin with an empty log.

use quorate_ids::DirectoryId;

use crate::{InitialData, Origin, OriginState, application::Waiting, introduction::Answer};

/// What the caller of a request is to this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// Both have the same lineage.
    Same,
    /// The caller has no lineage yet.
    Newcomer(InitialData),
    /// The caller has a lineage, but this member has none yet.
    Elder,
    /// The caller belongs to the old cluster, which this member left with `--force-new-cluster`.
    Predecessor,
    /// The caller has another lineage.
    Stranger,
}

/// Decides from their origins whether a caller and this member belong to the same lineage.
pub fn judge(own: OriginState, caller: OriginState) -> Relation {
    use OriginState::{Known, Missing, Undecided};
    let nonce = match caller {
        Undecided(data) => return Relation::Newcomer(data),
        Known(origin) => origin.nonce,
        Missing => 0,
    };
    match (own, caller) {
        (Undecided(_), _) => Relation::Elder,
        _ if own == caller => Relation::Same,
        (Missing, Known(origin)) | (Known(origin), Missing)
            if origin.data == InitialData::Upgraded =>
        {
            Relation::Same
        }
        (Known(origin), _) if origin.data == InitialData::Forced(nonce) => Relation::Predecessor,
        _ => Relation::Stranger,
    }
}

/// Like [`judge`], for a call. A member that has got its origin in an upgrade accepts a caller without one only if the
/// caller `is_listed`: it is or was a member, or asks to be added.
pub fn judge_call(
    own: OriginState,
    caller: OriginState,
    is_listed: impl FnOnce() -> bool,
) -> Relation {
    use OriginState::{Known, Missing};
    match (judge(own, caller), own, caller) {
        (Relation::Same, Known(_), Missing) if !is_listed() => Relation::Stranger,
        (relation, ..) => relation,
    }
}

/// Returns the origin that a member without one gets from a state with this `nonce`.
pub fn upgraded(own: OriginState, nonce: Option<u64>) -> Option<OriginState> {
    let (data, nonce) = (InitialData::Upgraded, nonce?);
    (own == OriginState::Missing).then_some(OriginState::Known(Origin { data, nonce }))
}

/// Returns the origin that `--force-new-cluster` makes after `previous`. If the member was forced before and
/// is still alone, the new origin refers to the same old cluster. So the members of that cluster are still
/// told that they were removed.
pub fn forced(previous: OriginState, has_others: bool, nonce: u64) -> OriginState {
    let data = match previous {
        OriginState::Known(Origin {
            data: data @ InitialData::Forced(_),
            ..
        }) if !has_others => data,
        OriginState::Known(origin) => InitialData::Forced(origin.nonce),
        OriginState::Undecided(_) | OriginState::Missing => InitialData::Forced(0),
    };
    OriginState::Known(Origin { data, nonce })
}

/// Whether a founder with an empty log may write the founding entry. In a lineage that may have begun with
/// data, the same log ID stands for that data.
pub fn began_empty(origin_state: OriginState, founders_count: usize) -> bool {
    match origin_state {
        OriginState::Known(origin) => origin.data == InitialData::Empty,
        OriginState::Missing => founders_count == 1,
        OriginState::Undecided(_) => false,
    }
}

/// Whether a member stops when a member of another lineage with its cluster ID calls it. Only one that has
/// founded its cluster alone and empty, and is still alone, gives way. So neither a restored cluster nor one
/// with several members is ever stopped by a stranger.
pub fn gives_way(origin_state: OriginState, began_alone: bool, members_count: usize) -> bool {
    origin_state.data() == Some(InitialData::Empty) && began_alone && members_count == 1
}

/// Whether a member that has this `data` and no lineage may become part of the cluster of `peer`.
pub(crate) fn may_join(data: InitialData, peer: OriginState) -> bool {
    match peer {
        OriginState::Undecided(other) => other == data,
        OriginState::Known(Origin { data: other, .. }) => {
            other == data || data == InitialData::Empty
        }
        OriginState::Missing => data == InitialData::Empty,
    }
}

/// Returns the origin state that a member gets if it is admitted, and the answers that count for that.
/// If it is still undecided, the founders have to agree on a nonce.
///
/// # Errors
/// The reason why the member has to wait.
pub(crate) fn select(
    own: OriginState,
    directory_id: DirectoryId,
    answers: &[Answer],
) -> Result<(OriginState, Vec<Answer>), Waiting> {
    let OriginState::Undecided(data) = own else {
        // Peers with another origin have refused the call.
        return Ok((own, answers.to_vec()));
    };
    // If a peer knows this member with another directory, an empty one is refused. A restored one
    // belongs to a later restore of the same data.
    let is_earlier = |peer: &Answer| {
        let mut knowing = answers
            .iter()
            .filter(|it| it.knows_another_than(directory_id));
        let is_undecided = peer.origin_state == own;
        data != InitialData::Empty
            && knowing.any(|it| it == peer || it.origin_state == peer.origin_state && !is_undecided)
    };
    let counts = |peer: &&Answer| may_join(data, peer.origin_state) && !is_earlier(peer);
    let counted: Vec<Answer> = answers.iter().filter(counts).copied().collect();
    let origins = counted.iter().map(|peer| peer.origin_state);
    let mut origins = origins.filter(|origin_state| *origin_state != own);
    let is_known = |origin_state: &OriginState| *origin_state != OriginState::Missing;
    match origins.clone().max_by_key(is_known) {
        Some(found) if origins.all(|other| judge(found, other) == Relation::Same) => {
            Ok((found, counted))
        }
        Some(_) => Err(Waiting::SeveralLineages),
        None if data == InitialData::Empty && counted.len() < answers.len() => {
            Err(Waiting::OthersRestored)
        }
        None => Ok((own, counted)),
    }
}

#[cfg(test)]
mod tests {
    use quorate_ids::MemberId;

    use super::*;

    const OWN: DirectoryId = DirectoryId(7);

    fn origin_state(text: &str) -> OriginState {
        text.parse().unwrap()
    }

    #[test]
    fn only_equal_origins_and_upgrades_are_the_same_lineage() {
        use Relation::{Elder, Newcomer, Predecessor, Same, Stranger};
        for (own, caller, expected) in [
            ("empty/1", "empty/1", Same),
            ("empty/1", "empty/2", Stranger),
            ("empty/1", "restored:a/1", Stranger),
            ("restored:a/1", "restored:b/1", Stranger),
            ("none", "none", Same),
            ("none", "upgraded/1", Same),
            ("upgraded/1", "none", Same),
            ("upgraded/1", "upgraded/2", Stranger),
            ("upgraded/1", "empty/1", Stranger),
            ("none", "restored:a/1", Stranger),
            ("empty/1", "none", Stranger),
            ("forced:1/2", "empty/1", Predecessor),
            ("forced:0/2", "none", Predecessor),
            ("forced:1/2", "empty/3", Stranger),
            ("empty/1", "forced:1/2", Stranger),
            ("empty/1", "empty", Newcomer(InitialData::Empty)),
            ("empty", "empty/1", Elder),
            ("restored:a", "none", Elder),
        ] {
            let relation = judge(origin_state(own), origin_state(caller));
            assert_eq!(relation, expected, "{caller} calls {own}");
        }
    }

    /// A peer with a `!` knows another directory of the member. Returns the origin state and the numbers
    /// of the peers that count.
    fn selected(own: &str, peers: &[&str]) -> Result<(String, Vec<u64>), Waiting> {
        let answer = |(peer_id, text): (u64, &&str)| Answer {
            peer_id: MemberId(peer_id),
            origin_state: origin_state(text.trim_end_matches('!')),
            is_founding: false,
            known_directory: text.ends_with('!').then_some(DirectoryId(8)),
        };
        let answers: Vec<Answer> = (1..).zip(peers).map(answer).collect();
        let (found, counted) = select(origin_state(own), OWN, &answers)?;
        let counted = counted.iter().map(|answer| answer.peer_id.get());
        Ok((found.to_string().replace('0', ""), counted.collect()))
    }

    #[test]
    fn an_empty_member_adopts_any_origin_but_founds_only_with_empty_ones() {
        let ok = |found: &str, counted: &[u64]| Ok((found.to_owned(), counted.to_vec()));
        assert_eq!(selected("empty", &["empty"]), ok("empty", &[1]));
        let peers = ["restored:a/1", "restored:b", "empty"];
        assert_eq!(selected("empty", &peers), ok("restored:a/1", &[1, 3]));
        let peers = ["upgraded/1", "none"];
        assert_eq!(selected("empty", &peers), ok("upgraded/1", &[1, 2]));
        assert_eq!(selected("empty", &["empty/1!"]), ok("empty/1", &[1]));
        assert_eq!(
            selected("empty", &["empty/1", "empty/2"]),
            Err(Waiting::SeveralLineages)
        );
        let peers = ["empty", "restored:a"];
        assert_eq!(selected("empty", &peers), Err(Waiting::OthersRestored));
    }

    #[test]
    fn a_restored_member_counts_only_peers_of_its_own_restore() {
        let own = "restored:a";
        let ok = |found: &str, counted: &[u64]| Ok((found.to_owned(), counted.to_vec()));
        let peers = ["restored:b", "empty", "empty/1", "none", "restored:a"];
        assert_eq!(selected(own, &peers), ok(own, &[5]));
        assert_eq!(selected(own, &["restored:a/1"]), ok("restored:a/1", &[1]));
        let peers = ["restored:a/1!", "restored:a/1", "restored:a!", "restored:a"];
        assert_eq!(selected(own, &peers), ok(own, &[4]));
    }
}
