//! Rules that protect the quorum of a cluster (docs/etcd/membership.md §1). Only the member that
//! proposes a change checks them, because they depend on connections and flags.

use super::{Member, MemberChange, MemberError, Members};

/// Which changes are refused to protect the quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rules {
    /// `--strict-reconfig-check`: whether enough voters have to be started and connected.
    pub is_strict: bool,
    /// `--max-learners`: maximum number of learners. Voters that are joining do not count.
    pub learners_max: usize,
}

impl Rules {
    /// Checks a change of these members, except a promotion of a learner. `connected_ids` are those
    /// of the members to which the connection has been stable for some time, and `reachable` of those
    /// that are connected at all.
    ///
    /// # Errors
    ///
    /// [`MemberError::NotEnoughStarted`], [`MemberError::Unhealthy`],
    /// [`MemberError::TooManyLearners`], [`MemberError::IsRunning`].
    pub fn check(
        &self,
        members: &Members,
        change: &MemberChange,
        connected_ids: &[u64],
        reachable: &[u64],
    ) -> Result<(), MemberError> {
        let voters: Vec<_> = members.iter().filter(|member| member.is_voter()).collect();
        let started = voters.iter().filter(|member| member.is_started()).count();
        let is_connected = |member: &&&Member| connected_ids.contains(&member.id);
        let connected = voters.iter().filter(is_connected).count();
        match change {
            MemberChange::Add { is_learner, .. } => {
                let needed = majority(voters.len() + 1);
                let is_single = voters.len() == 1;
                let has_started = started >= needed || is_single && started == 1;
                if self.is_strict && !is_learner && !has_started {
                    return Err(MemberError::NotEnoughStarted);
                }
                if self.is_strict && connected < needed && !is_single {
                    return Err(MemberError::Unhealthy);
                }
                if *is_learner && members.len() - voters.len() >= self.learners_max {
                    return Err(MemberError::TooManyLearners);
                }
            }
            MemberChange::Remove { id } => {
                let Some(removed) = voters.iter().find(|member| member.id == *id) else {
                    return Ok(());
                };
                let left = voters.len() - 1;
                let needed = majority(left);
                // Without the last voter, there would be no cluster.
                let started_left = started - usize::from(removed.is_started());
                if left == 0 || self.is_strict && started_left < needed {
                    return Err(MemberError::NotEnoughStarted);
                }
                let is_needed = reachable.contains(id) && connected < needed + 1;
                if self.is_strict && (is_needed || !has_quorum(&members.with(change)?, reachable)) {
                    return Err(MemberError::Unhealthy);
                }
            }
            MemberChange::Replace { removed, .. } => {
                if reachable.contains(removed) {
                    return Err(MemberError::IsRunning);
                }
                let remove = MemberChange::Remove { id: *removed };
                self.check(members, &remove, connected_ids, reachable)?;
                let rest = members.with(&remove)?;
                let add = MemberChange::Add {
                    id: 0,
                    peer_urls: Vec::new(),
                    is_learner: false,
                };
                self.check(&rest, &add, connected_ids, reachable)?;
            }
            MemberChange::Promote { id } => {
                let is_learner = |member: &Member| !member.is_voter();
                let is_needed = members.get(*id).is_some_and(is_learner);
                if self.is_strict && is_needed && started + 1 < majority(voters.len() + 1) {
                    return Err(MemberError::NotEnoughStarted);
                }
            }
            MemberChange::Found { .. }
            | MemberChange::Update { .. }
            | MemberChange::GrantVote { .. }
            | MemberChange::RemoveOthers { .. } => {}
        }
        Ok(())
    }
}

/// Whether a majority of Raft's voters is reachable. Members that are joining count as voters in the
/// rules of etcd, but cannot help to commit a change. Raft uses a new configuration before it is
/// committed, so one without a majority could never be undone.
fn has_quorum(members: &Members, reachable: &[u64]) -> bool {
    let there = members.voters().filter(|id| reachable.contains(id));
    there.count() >= majority(members.voters().count())
}

/// How many of so many voters are a majority.
pub const fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::Role;

    /// Each letter is a voter: `c` is connected, `n` has started recently, `s` has stopped, and `-`
    /// has never started. `l` is a learner, and `j` is connected and still copies the data.
    fn cluster(states: &str) -> (Members, Vec<u64>, Vec<u64>) {
        let members = (1..).zip(states.chars()).map(|(id, state)| Member {
            id,
            role: match state {
                'l' => Role::Learner,
                'j' => Role::Joining,
                _ => Role::Voter,
            },
            peer_urls: vec![id.to_string()],
            name: if state == '-' { "" } else { "n" }.to_owned(),
            client_urls: Vec::new(),
            instance: 0,
        });
        let found = MemberChange::Found {
            members: members.collect(),
        };
        let with = |accepted: &[char]| {
            let ids = (1..).zip(states.chars());
            ids.filter(|(_, state)| accepted.contains(state))
                .map(|(id, _)| id)
                .collect()
        };
        let members = Members::default().with(&found).expect("a new cluster");
        (members, with(&['c', 'j']), with(&['c', 'j', 'n']))
    }

    /// The results for common clusters in docs/etcd/membership.md §1.
    #[test]
    fn protects_the_quorum_like_etcd() {
        let add = |is_learner| MemberChange::Add {
            id: 9,
            peer_urls: vec!["9".to_owned()],
            is_learner,
        };
        let remove = |id| MemberChange::Remove { id };
        let promote = |id| MemberChange::Promote { id };
        let replace = |removed| MemberChange::Replace {
            removed,
            id: 9,
            peer_urls: vec!["9".to_owned()],
        };
        let (started, healthy) = (MemberError::NotEnoughStarted, MemberError::Unhealthy);
        for (states, change, expected) in [
            ("c", add(false), Ok(())),
            ("c", add(true), Ok(())),
            ("c", remove(1), Err(started)),
            ("c-", add(false), Err(started)),
            ("c-", add(true), Err(healthy)),
            ("c-", remove(2), Ok(())),
            ("cc", add(false), Ok(())),
            ("cc", add(true), Ok(())),
            ("cc", remove(2), Ok(())),
            ("cnn", add(false), Err(healthy)),
            ("cnn", add(true), Err(healthy)),
            ("cnn", remove(2), Err(healthy)),
            ("ccc", add(false), Ok(())),
            ("ccc", remove(1), Ok(())),
            ("ccs", replace(3), Ok(())),
            ("cns", replace(3), Err(healthy)),
            ("ccc", replace(3), Err(MemberError::IsRunning)),
            ("ccs", add(false), Err(healthy)),
            ("ccs", add(true), Err(healthy)),
            ("ccs", remove(2), Err(healthy)),
            ("ccs", remove(3), Ok(())),
            ("cc-", add(false), Err(started)),
            ("cc-", add(true), Err(healthy)),
            ("cc-", remove(3), Ok(())),
            ("cccn", add(false), Ok(())),
            ("ccl", add(true), Err(MemberError::TooManyLearners)),
            ("ccl", remove(3), Ok(())),
            ("cl", promote(2), Ok(())),
            ("c-l", promote(3), Ok(())),
            ("c--l", promote(4), Err(started)),
            ("ccsj", remove(2), Err(healthy)),
            ("ccsj", remove(3), Ok(())),
            ("ccsj", remove(4), Ok(())),
            ("cccj", remove(2), Ok(())),
            ("css", remove(2), Err(healthy)),
        ] {
            let (members, connected, reachable) = cluster(states);
            let strict = Rules {
                is_strict: true,
                learners_max: 1,
            };
            let result = strict.check(&members, &change, &connected, &reachable);
            assert_eq!(result, expected, "{states}: {change:?}");
            let lenient = Rules {
                is_strict: false,
                learners_max: 2,
            };
            let result = lenient.check(&members, &change, &connected, &reachable);
            let is_refused = [("c", remove(1)), ("ccc", replace(3))].contains(&(states, change));
            assert_eq!(result.is_err(), is_refused, "{states}");
        }
    }
}
