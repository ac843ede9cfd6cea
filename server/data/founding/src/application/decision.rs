//! Decides from the peers' answers whether a member with an empty data directory is admitted.

use quorate_core::members::majority;
use quorate_ids::{DirectoryId, MemberId};

use super::Waiting;
use crate::introduction::Answer;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    /// The cluster, or a majority of its founders, has recorded this member's directory ID.
    LetIn,
    /// This peer has recorded another directory ID.
    Refused { peer_id: MemberId },
    /// No peer has recorded another directory ID: ask the peers to record this one.
    Introduce,
    /// Ask again later, for this reason.
    Wait(Waiting),
}

/// Decides for a member with this directory ID. `peer_count` is the number of peers of which more than
/// half have to answer.
pub(super) fn decide(
    directory_id: DirectoryId,
    peer_count: usize,
    may_found: bool,
    answers: &[Answer],
) -> Decision {
    let knows_another = |answer: &&Answer| answer.knows_another_than(directory_id);
    if let Some(Answer { peer_id, .. }) = answers.iter().find(knows_another) {
        return Decision::Refused { peer_id: *peer_id };
    }
    let knows = |answer: &&Answer| answer.known_directory == Some(directory_id);
    let mut cluster = answers.iter().filter(|answer| !answer.is_founding);
    if cluster.clone().any(|answer| knows(&answer)) {
        return Decision::LetIn;
    }
    if cluster.next().is_some() {
        // More than half of the peers of a cluster with a leader include at least one that knows an
        // earlier directory ID, if there is any.
        return if answers.len() >= majority(peer_count) {
            Decision::Introduce
        } else {
            Decision::Wait(Waiting::NoLeader)
        };
    }
    // Including this member.
    let members_count = peer_count + 1;
    if answers.len() + 1 < majority(members_count) {
        return Decision::Wait(Waiting::NoMajority);
    }
    if !may_found {
        return Decision::Wait(Waiting::NoCluster);
    }
    if answers.iter().filter(knows).count() + 1 < majority(members_count) {
        return Decision::Introduce;
    }
    Decision::LetIn
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::OriginState;

    const OWN: DirectoryId = DirectoryId(7);

    fn answer(peer_id: u64, is_founding: bool, known_directory: Option<DirectoryId>) -> Answer {
        Answer {
            peer_id: MemberId(peer_id),
            origin_state: OriginState::Missing,
            is_founding,
            known_directory,
        }
    }

    fn waits(decision: Decision) -> bool {
        matches!(decision, Decision::Wait(_))
    }

    #[test]
    fn a_majority_of_new_members_founds_the_cluster() {
        let new = |peer_id| answer(peer_id, true, None);
        let noted = |peer_id| answer(peer_id, true, Some(OWN));
        for (peer_count, peers) in [(0, 0), (1, 1), (2, 1), (3, 2), (4, 2)] {
            let before: Vec<_> = (0..peers).map(new).collect();
            let after: Vec<_> = (0..peers).map(noted).collect();
            if peers > 0 {
                let decision = decide(OWN, peer_count, true, &before);
                assert_eq!(decision, Decision::Introduce, "{peer_count} peers");
                let decision = decide(OWN, peer_count, true, &before[1..]);
                assert!(waits(decision), "{peer_count} peers, too few answers");
            }
            let decision = decide(OWN, peer_count, true, &after);
            assert_eq!(decision, Decision::LetIn, "{peer_count} peers");
        }
        let decision = decide(OWN, 4, true, &[new(1), noted(2)]);
        assert_eq!(decision, Decision::Introduce, "recorded by only one peer");
        let decision = decide(OWN, 2, false, &[noted(1), noted(2)]);
        assert!(waits(decision), "it must join an existing cluster");
    }

    #[test]
    fn the_answer_of_an_existing_cluster_is_decisive() {
        let founder = answer(1, true, Some(OWN));
        let unsure = answer(2, false, None);
        let sure = answer(2, false, Some(OWN));
        for may_found in [true, false] {
            let decision = decide(OWN, 2, may_found, &[founder, unsure]);
            assert_eq!(decision, Decision::Introduce);
            assert!(waits(decide(OWN, 2, may_found, &[unsure])));
            assert!(waits(decide(OWN, 4, may_found, &[founder, unsure])));
            assert_eq!(decide(OWN, 2, may_found, &[founder, sure]), Decision::LetIn);
            assert_eq!(decide(OWN, 4, may_found, &[sure]), Decision::LetIn);
        }
    }

    #[test]
    fn one_peer_with_another_directory_refuses_the_member() {
        for is_founding in [true, false] {
            let answers = [
                answer(1, false, Some(OWN)),
                answer(2, is_founding, Some(DirectoryId(8))),
            ];
            let refused = Decision::Refused {
                peer_id: MemberId(2),
            };
            assert_eq!(decide(OWN, 2, true, &answers), refused);
        }
    }
}
