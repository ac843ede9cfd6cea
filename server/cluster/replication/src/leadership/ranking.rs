//! Decides whether the leader hands over, and to whom.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use quorate_core::members::majority;
use quorate_ids::{Index, MemberId};
use quorate_proto::peer::Neighbour;

/// Why a leader would hand over. The later ones are more urgent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// Another voter may have a higher priority.
    Priority,
    /// Nothing is committed. Another voter may reach a majority with working disks.
    NoCommit,
    /// It applies nothing.
    NoApply,
    /// Its disk is slower or fuller than those of a majority.
    Disk,
    /// A majority cannot call it.
    Unreachable,
    /// It stops, or is removed.
    Leaving,
}

/// The voters that each voter reaches. One that is missing here is taken to reach all.
pub(crate) type Links = BTreeMap<MemberId, Vec<Neighbour>>;

/// Another voter, as the leader sees it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Follower {
    pub(super) id: MemberId,
    /// Whether it has just answered.
    pub(super) is_in_touch: bool,
    /// Whether it can also call the leader.
    pub(super) serves: bool,
    pub(super) has_fast_disk: bool,
    pub(super) merit: Merit,
    pub(super) stored: Index,
    pub(super) silence: Duration,
}

/// How far a follower has shown that it can lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Merit {
    /// It reports a trouble of its own.
    Unfit,
    /// It does not, but may lag.
    Fit,
    /// It has also caught up, and has this priority.
    OnProbation(u32),
    /// It has passed its probation.
    Proven(u32),
}

/// The leader's view of its cluster.
pub(super) struct Ranking<'a> {
    pub(super) leader_id: MemberId,
    pub(super) priority: u32,
    pub(super) followers: &'a [Follower],
    pub(super) links: &'a Links,
}

impl Ranking<'_> {
    /// Returns the most urgent of the reasons for which any follower would do, and the best of those followers.
    pub(super) fn successor(&self, reasons: &[Reason]) -> Option<(Reason, MemberId)> {
        let pairs = reasons
            .iter()
            .flat_map(|reason| self.followers.iter().map(|it| (*reason, it)));
        let best = pairs
            .filter(|(reason, it)| self.would_do(it, *reason))
            .max_by_key(|(reason, it)| (*reason, it.rank()));
        best.map(|(reason, it)| (reason, it.id))
    }

    fn would_do(&self, follower: &Follower, reason: Reason) -> bool {
        let is_sound = follower.is_in_touch && follower.merit != Merit::Unfit;
        match reason {
            // Even a failed hand-over lets the others elect a leader.
            Reason::Leaving | Reason::Unreachable | Reason::Disk => true,
            Reason::NoApply => is_sound,
            Reason::NoCommit => is_sound && self.has_other_majority(follower.id),
            Reason::Priority => {
                let outranks = matches!(follower.merit, Merit::Proven(it) if it > self.priority);
                is_sound && outranks && self.cuts_off_nobody(follower.id)
            }
        }
    }

    fn reaches(&self, from: MemberId, to: MemberId, is_wanted: fn(&Neighbour) -> bool) -> bool {
        from == to
            || self.links.get(&from).is_none_or(|all| {
                all.iter()
                    .any(|it| it.member_id == to.get() && is_wanted(it))
            })
    }

    fn cuts_off_nobody(&self, id: MemberId) -> bool {
        let served = self.followers.iter().filter(|it| it.serves).map(|it| it.id);
        served
            .chain([self.leader_id])
            .all(|it| self.reaches(id, it, |_| true) && self.reaches(it, id, |_| true))
    }

    /// Whether a follower reaches a majority with working disks, some of which the leader does not.
    fn has_other_majority(&self, id: MemberId) -> bool {
        let counts = |other: MemberId| self.reaches(id, other, |it| it.has_sound_disk);
        let mut sound = self.followers.iter().filter(|it| counts(it.id));
        let count = sound.clone().count() + usize::from(counts(self.leader_id));
        count >= majority(self.followers.len() + 1) && sound.any(|it| !it.is_in_touch)
    }
}

impl Follower {
    fn rank(&self) -> impl Ord {
        let priority = match self.merit {
            Merit::Unfit => None,
            Merit::Fit => Some(0),
            // That is enough to come before a member with priority 0.
            Merit::OnProbation(priority) => Some(priority.min(1)),
            Merit::Proven(priority) => Some(priority),
        };
        (
            self.is_in_touch,
            self.has_fast_disk,
            priority,
            self.stored,
            Reverse(self.silence),
            self.id,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::{Merit::*, Reason::*, *};

    const LEADER: MemberId = MemberId(1);
    const REASONS: [Reason; 6] = [Priority, NoCommit, NoApply, Disk, Unreachable, Leaving];

    fn followers(id: u64) -> impl Iterator<Item = Follower> {
        let merits = [Unfit, Fit, OnProbation(3), Proven(0), Proven(1), Proven(2)];
        (0..3).flat_map(move |contact| {
            merits.into_iter().flat_map(move |merit| {
                [false, true].map(|has_fast_disk| Follower {
                    id: MemberId(id),
                    is_in_touch: contact > 0,
                    serves: contact > 1,
                    has_fast_disk,
                    merit,
                    stored: Index(id),
                    silence: Duration::ZERO,
                })
            })
        })
    }

    /// Visits all clusters of three whose leader has priority 1. `check` also gets whether each follower can call the other.
    fn for_all(check: impl Fn(&Ranking<'_>, [bool; 2])) {
        for calls in [[true, true], [true, false], [false, true], [false, false]] {
            let neighbours = |other: u64, calls: bool| {
                [1].into_iter()
                    .chain(calls.then_some(other))
                    .map(|member_id| Neighbour {
                        member_id,
                        has_sound_disk: member_id != 1,
                        has_room: false,
                    })
                    .collect()
            };
            let links = &Links::from([
                (MemberId(2), neighbours(3, calls[0])),
                (MemberId(3), neighbours(2, calls[1])),
            ]);
            for pair in followers(2).flat_map(|one| followers(3).map(move |other| [one, other])) {
                check(
                    &Ranking {
                        leader_id: LEADER,
                        priority: 1,
                        followers: &pair,
                        links,
                    },
                    calls,
                );
            }
        }
    }

    fn choice(ranking: &Ranking<'_>, reason: Reason) -> Option<[Follower; 2]> {
        let at = usize::from(ranking.successor(&[reason])?.1 == MemberId(3));
        Some([ranking.followers[at], ranking.followers[1 - at]])
    }

    #[test]
    fn priority_moves_the_leadership_up_unless_that_cuts_off_a_voter() {
        for_all(|ranking, calls| match choice(ranking, Priority) {
            Some([chosen, other]) => {
                assert!(chosen.merit == Proven(2) && (!other.serves || calls == [true; 2]))
            }
            None => assert!(
                calls != [true; 2]
                    || !ranking
                        .followers
                        .iter()
                        .any(|it| it.is_in_touch && it.merit == Proven(2))
            ),
        });
    }

    #[test]
    fn a_stalled_leader_hands_over_exactly_if_that_can_help() {
        for_all(|ranking, calls| {
            let is_sound = |at: usize| {
                ranking.followers[at].is_in_touch && ranking.followers[at].merit != Unfit
            };
            assert_eq!(choice(ranking, NoApply).is_some(), (0..2).any(is_sound));
            let is_bridge =
                |at: usize| is_sound(at) && calls[at] && !ranking.followers[1 - at].is_in_touch;
            assert_eq!(choice(ranking, NoCommit).is_some(), (0..2).any(is_bridge));
        });
    }

    #[test]
    fn a_leaving_leader_prefers_contact_to_the_disk_and_that_to_priority() {
        for_all(|ranking, _| {
            let key = |it: Follower| {
                (
                    it.is_in_touch,
                    it.has_fast_disk,
                    it.merit == Proven(2),
                    matches!(it.merit, Proven(1) | OnProbation(_)),
                )
            };
            let [chosen, other] = choice(ranking, Leaving).unwrap().map(key);
            assert!(chosen >= other);
        });
    }

    #[test]
    fn the_more_urgent_reason_wins_in_any_order() {
        for_all(|ranking, _| {
            for pair in REASONS
                .into_iter()
                .flat_map(|one| REASONS.map(|other| [one, other]))
            {
                let [one, other] = pair.map(|it| ranking.successor(&[it]));
                assert_eq!(ranking.successor(&pair), one.max(other));
            }
        });
    }
}
