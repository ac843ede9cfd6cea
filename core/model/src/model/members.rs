//! The members of the cluster.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::{
    command::MemberAttributes,
    members::{Member, MemberChange, MemberError, Role},
};

/// All members by ID, and the IDs of removed ones.
#[derive(Clone, Debug, Default)]
pub(super) struct Members {
    pub(super) all: BTreeMap<u64, Member>,
    pub(super) removed: BTreeSet<u64>,
}

impl Members {
    pub(super) fn execute(&mut self, change: &MemberChange) -> Result<(), MemberError> {
        match change {
            MemberChange::Found { members } => {
                if !self.all.is_empty() || !self.removed.is_empty() {
                    return Err(MemberError::IdExists);
                }
                for member in members {
                    self.all.insert(member.id, member.clone());
                }
            }
            MemberChange::Add {
                id,
                peer_urls,
                is_learner,
            } => {
                self.add(*id, peer_urls, *is_learner)?;
            }
            MemberChange::Replace {
                removed,
                id,
                peer_urls,
            } => {
                let mut changed = self.clone();
                changed.execute(&MemberChange::Remove { id: *removed })?;
                changed.execute(&MemberChange::Add {
                    id: *id,
                    peer_urls: peer_urls.clone(),
                    is_learner: false,
                })?;
                *self = changed;
            }
            MemberChange::Remove { id } => {
                if self.all.remove(id).is_none() {
                    return Err(MemberError::NotFound);
                }
                self.removed.insert(*id);
            }
            MemberChange::Update { id, peer_urls } => {
                self.member(*id)?;
                self.check_free(*id, peer_urls)?;
                self.member(*id)?.peer_urls = peer_urls.clone();
            }
            MemberChange::Promote { id } => self.promote(*id, Role::Learner)?,
            MemberChange::GrantVote { id } => self.promote(*id, Role::Joining)?,
            MemberChange::RemoveOthers { id } => {
                self.member(*id)?.role = Role::Voter;
                let all = std::mem::take(&mut self.all);
                for (other, member) in all {
                    if other == *id {
                        self.all.insert(other, member);
                    } else {
                        self.removed.insert(other);
                    }
                }
            }
        }
        Ok(())
    }

    fn add(&mut self, id: u64, peer_urls: &[String], is_learner: bool) -> Result<(), MemberError> {
        if self.removed.contains(&id) {
            return Err(MemberError::NotFound);
        }
        if self.all.contains_key(&id) {
            return Err(MemberError::IdExists);
        }
        self.check_free(id, peer_urls)?;
        let member = Member {
            id,
            role: [Role::Joining, Role::Learner][usize::from(is_learner)],
            peer_urls: peer_urls.to_vec(),
            name: String::new(),
            client_urls: Vec::new(),
            instance: 0,
        };
        self.all.insert(id, member);
        Ok(())
    }

    pub(super) fn publish(&mut self, attributes: &MemberAttributes) {
        if let Some(member) = self.all.get_mut(&attributes.member_id)
            && (member.instance == 0 || member.instance == attributes.instance)
        {
            member.name = attributes.name.clone();
            member.client_urls = attributes.client_urls.clone();
            member.instance = attributes.instance;
        }
    }

    fn member(&mut self, id: u64) -> Result<&mut Member, MemberError> {
        self.all.get_mut(&id).ok_or(MemberError::NotFound)
    }

    fn promote(&mut self, id: u64, from: Role) -> Result<(), MemberError> {
        let member = self.member(id)?;
        if member.role != from {
            return Err(MemberError::NotLearner);
        }
        member.role = Role::Voter;
        Ok(())
    }

    fn check_free(&self, id: u64, peer_urls: &[String]) -> Result<(), MemberError> {
        for member in self.all.values() {
            if member.id != id && member.peer_urls.iter().any(|url| peer_urls.contains(url)) {
                return Err(MemberError::PeerUrlExists);
            }
        }
        Ok(())
    }
}
