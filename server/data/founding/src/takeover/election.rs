//! Chooses a log that has all entries which a cluster of etcd has committed.
//!
//! The rule is that of Raft's elections. A voter wins if a majority has logs that are not more advanced
//! than its own, and accepts no further entries. Raft guarantees that such a log has every committed
//! entry.
//!
//! etcd changes its members when it *applies* the entry, and a leader appends such an entry only after
//! it has applied the previous one. So all changes in a log are committed, except perhaps the last. A
//! candidate would count the members before or after that change, so the winner needs both majorities.
//!
//! Any two winners have all committed changes, and at most one more. So both need a majority of the
//! voters after the last committed change, and their supporters overlap.

use std::collections::BTreeMap;

use quorate_core::members::Members;
use quorate_ids::MemberId;

use crate::agreement::Quorum;

/// An entry of etcd's log, with the revision after it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Mark {
    /// The term of the entry.
    pub term: u64,
    /// Its index.
    pub index: u64,
    /// The revision of the store after it. Unlike term and index, it goes on after `etcdutl snapshot restore`.
    pub revision: i64,
}

impl Mark {
    /// The order of logs that end here, in an election.
    pub fn position(self) -> (u64, u64) {
        (self.term, self.index)
    }

    /// Whether a log that ends here can contain the `committed` entry. If not, it is an older copy, or from
    /// another history.
    pub fn covers(self, committed: Self) -> bool {
        self.term >= committed.term
            && self.index >= committed.index
            && self.revision >= committed.revision
    }
}

/// What matters about the log of a member in an election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdLog {
    /// Its last entry.
    pub last: Mark,
    /// The last entry that the member knows to be committed. Each part may be too low.
    pub committed: Mark,
    /// The members before the last change. If that is known to be committed, those after it.
    pub before: Members,
    /// The members after all entries.
    pub after: Members,
}

impl EtcdLog {
    /// Whether these members are a majority of the voters, before and after the last change.
    pub fn is_quorum(&self, ids: &[MemberId]) -> bool {
        self.quorum().is_among(ids)
    }

    pub(crate) fn quorum(&self) -> Quorum {
        let voters = |members: &Members| members.voters().map(MemberId).collect();
        Quorum(vec![voters(&self.before), voters(&self.after)])
    }
}

/// Returns the member with the most advanced log that wins an election among these. Of equal logs, that
/// of the lowest ID wins.
pub fn winner(logs: &BTreeMap<MemberId, &EtcdLog>) -> Option<MemberId> {
    let wins = |(id, log): &(&MemberId, &&EtcdLog)| {
        let supporters = logs
            .iter()
            .filter(|(_, other)| other.last.position() <= log.last.position());
        let supporters: Vec<MemberId> = supporters.map(|(id, _)| *id).collect();
        log.after.voters().any(|voter| voter == id.get()) && log.is_quorum(&supporters)
    };
    let best = logs
        .iter()
        .rev()
        .filter(wins)
        .max_by_key(|(_, log)| log.last.position());
    best.map(|(id, _)| *id)
}

#[cfg(test)]
mod tests {
    use quorate_core::members::{Member, MemberChange, Role};

    use super::*;

    /// Digits are voters, and `a` is a learner with the ID 10.
    fn members(ids: &str) -> Members {
        let member = |id: char| Member {
            id: id.to_digit(16).unwrap().into(),
            role: if id == 'a' {
                Role::Learner
            } else {
                Role::Voter
            },
            peer_urls: Vec::new(),
            name: String::new(),
            client_urls: Vec::new(),
            instance: 0,
        };
        let members = ids.chars().map(member).collect();
        Members::default()
            .with(&MemberChange::Found { members })
            .unwrap()
    }

    /// Each log is its member, its last term and index, and the members before and after.
    fn elected(logs: &[(u64, u64, u64, &str, &str)]) -> Option<u64> {
        let logs = logs.iter().map(|&(id, term, index, before, after)| {
            let (before, after) = (members(before), members(after));
            let last = Mark {
                term,
                index,
                revision: 0,
            };
            (
                id,
                EtcdLog {
                    last,
                    committed: Mark::default(),
                    before,
                    after,
                },
            )
        });
        let logs: Vec<_> = logs.collect();
        winner(&logs.iter().map(|(id, log)| (MemberId(*id), log)).collect()).map(MemberId::get)
    }

    #[test]
    fn the_latest_term_wins_and_then_the_longest_log() {
        let log = |id, term, index| (id, term, index, "123", "123");
        assert_eq!(elected(&[log(1, 2, 9)]), None);
        assert_eq!(elected(&[log(1, 2, 9), log(2, 3, 7)]), Some(2));
        assert_eq!(
            elected(&[log(1, 3, 7), log(2, 3, 7), log(3, 3, 8)]),
            Some(3)
        );
        assert_eq!(elected(&[log(2, 3, 7), log(3, 3, 7)]), Some(2));
    }

    #[test]
    fn learners_neither_win_nor_count() {
        let log = |id, index| (id, 2, index, "123a", "123a");
        assert_eq!(elected(&[log(1, 9), log(10, 9)]), None);
        assert_eq!(elected(&[log(1, 8), log(2, 7), log(10, 9)]), Some(1));
        assert_eq!(elected(&[(1, 2, 9, "1a", "1a")]), Some(1));
    }

    #[test]
    fn a_pending_change_needs_both_majorities() {
        let (adds, behind) = ((1, 2, 9, "123", "1234"), |id| (id, 2, 8, "123", "123"));
        assert_eq!(elected(&[adds, behind(2)]), None);
        assert_eq!(elected(&[adds, behind(2), (4, 0, 0, "", "")]), Some(1));
        assert_eq!(elected(&[behind(2), behind(3)]), Some(2));
        let removes = (1, 2, 9, "12", "1");
        assert_eq!(elected(&[removes]), None);
        assert_eq!(elected(&[removes, (2, 2, 8, "12", "12")]), Some(1));
    }

    #[test]
    fn a_member_that_removes_itself_does_not_win() {
        let (leaves, behind) = ((1, 2, 9, "123", "23"), |id| (id, 2, 8, "123", "123"));
        assert_eq!(elected(&[leaves, behind(2)]), None);
        assert_eq!(elected(&[leaves, behind(2), behind(3)]), Some(2));
    }
}
