//! The members of the cluster.
//!
//! They are changed by log entries, one at a time. Each of these entries also contains Raft's new
//! configuration, which follows from [`Members::voters`]. Therefore, the leader checks a change with
//! [`Members::with`] before it appends the entry.

mod rules;

use imbl::{OrdMap, OrdSet};

pub use self::rules::{Rules, majority};

/// A member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The member ID.
    pub id: u64,
    /// What the member does.
    pub role: Role,
    /// URLs for other members.
    pub peer_urls: Vec<String>,
    /// Its name. Empty until a member that was added to an existing cluster has started.
    pub name: String,
    /// Its URLs for clients. Empty until the member has started.
    pub client_urls: Vec<String>,
    /// Random ID of its data directory; 0 until it is known. A member that has voted must not return
    /// with another directory, so the first ID is permanent.
    pub instance: u64,
}

/// What a member does in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Receives the log, but has no vote.
    Learner,
    /// Is meant to vote, and gets its vote as soon as it has caught up with the leader. Until then,
    /// it is a learner for Raft, so that the cluster does not depend on it.
    Joining,
    /// Has a vote.
    Voter,
}

/// A change of the members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberChange {
    /// The members that form the cluster. Only valid as the first change.
    Found {
        /// The members, in any order.
        members: Vec<Member>,
    },
    /// Add a member, which has not started yet.
    Add {
        /// Its ID, which no member may have had before.
        id: u64,
        /// Its URLs for other members.
        peer_urls: Vec<String>,
        /// Whether the member remains a learner until it is promoted.
        is_learner: bool,
    },
    /// Remove a member. Its ID is never used again.
    Remove {
        /// The member.
        id: u64,
    },
    /// Remove a member, and add a new one that is meant to vote.
    Replace {
        /// The member to remove.
        removed: u64,
        /// ID of the new member.
        id: u64,
        /// Its URLs for other members.
        peer_urls: Vec<String>,
    },
    /// Replace the peer URLs of a member.
    Update {
        /// The member.
        id: u64,
        /// The new URLs.
        peer_urls: Vec<String>,
    },
    /// Make a learner a voter.
    Promote {
        /// The member.
        id: u64,
    },
    /// Give a joining member its vote.
    GrantVote {
        /// The member.
        id: u64,
    },
    /// Remove all other members, and give this one a vote.
    RemoveOthers {
        /// The member.
        id: u64,
    },
}

/// Why a change of the members was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum MemberError {
    /// There is no such member, or it was removed.
    #[error("member not found")]
    NotFound,
    /// Another member has this ID.
    #[error("member ID already exist")]
    IdExists,
    /// Another member has one of the peer URLs. They are compared as text.
    #[error("Peer URLs already exists")]
    PeerUrlExists,
    /// The member has or will get a vote already.
    #[error("can only promote a learner member")]
    NotLearner,
    /// The learner lags behind the leader.
    #[error("can only promote a learner member which is in sync with leader")]
    LearnerNotReady,
    /// More learners than [`Rules::learners_max`].
    #[error("too many learner members in cluster")]
    TooManyLearners,
    /// The voters that have started would not be a majority.
    #[error("re-configuration failed due to not enough started members")]
    NotEnoughStarted,
    /// The connected voters would not be a majority.
    #[error("unhealthy cluster")]
    Unhealthy,
    /// The member that is to be replaced is connected to the leader.
    #[error("the member to be replaced is running")]
    IsRunning,
}

/// The errors by their codes, which must not change.
const ERRORS: [MemberError; 9] = [
    MemberError::NotFound,
    MemberError::IdExists,
    MemberError::PeerUrlExists,
    MemberError::NotLearner,
    MemberError::LearnerNotReady,
    MemberError::TooManyLearners,
    MemberError::NotEnoughStarted,
    MemberError::Unhealthy,
    MemberError::IsRunning,
];

impl MemberError {
    /// Returns the code of this error in messages between members.
    pub fn code(self) -> u32 {
        let position = (0..).zip(ERRORS).find(|(_, error)| *error == self);
        position.expect("every error has a code").0
    }

    /// Returns the error with this code.
    pub fn from_code(code: u32) -> Option<Self> {
        ERRORS.get(usize::try_from(code).ok()?).copied()
    }
}

/// All members, and the IDs of removed ones. Cloning is O(1).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    pub(crate) list: OrdMap<u64, Member>,
    pub(crate) removed: OrdSet<u64>,
}

impl Member {
    /// Whether the member has or will get a vote. Only these count as voters in etcd's API.
    pub fn is_voter(&self) -> bool {
        self.role != Role::Learner
    }

    /// Whether the member has published its name.
    pub fn is_started(&self) -> bool {
        !self.name.is_empty()
    }
}

impl Members {
    /// Iterates over all members, ordered by ID.
    pub fn iter(&self) -> impl Iterator<Item = &Member> + '_ {
        self.list.values()
    }

    /// Returns a member.
    pub fn get(&self, id: u64) -> Option<&Member> {
        self.list.get(&id)
    }

    /// Number of members, including learners.
    pub fn len(&self) -> usize {
        self.list.len()
    }

    /// Whether there are no members, because the cluster was not formed yet.
    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// The IDs of the removed members, in ascending order.
    pub fn removed_ids(&self) -> impl Iterator<Item = u64> {
        self.removed.iter().copied()
    }

    /// Whether a member with this ID was removed.
    pub fn is_removed(&self, id: u64) -> bool {
        self.removed.contains(&id)
    }

    /// The IDs of the members that have a vote in Raft, in ascending order.
    pub fn voters(&self) -> impl Iterator<Item = u64> + '_ {
        let voters = self.iter().filter(|member| member.role == Role::Voter);
        voters.map(|member| member.id)
    }

    /// Returns the members after a change.
    ///
    /// # Errors
    ///
    /// Any [`MemberError`].
    pub fn with(&self, change: &MemberChange) -> Result<Self, MemberError> {
        let mut members = self.clone();
        match change {
            MemberChange::Found { members: founders } => {
                if !self.is_empty() || !self.removed.is_empty() {
                    return Err(MemberError::IdExists);
                }
                let founders = founders.iter().cloned();
                members.list = founders.map(|member| (member.id, member)).collect();
            }
            MemberChange::Add {
                id,
                peer_urls,
                is_learner,
            } => members.add(*id, peer_urls, *is_learner)?,
            MemberChange::Remove { id } => members.remove(*id)?,
            MemberChange::Replace {
                removed,
                id,
                peer_urls,
            } => {
                members.remove(*removed)?;
                members.add(*id, peer_urls, false)?;
            }
            MemberChange::Update { id, peer_urls } => {
                let member = members.change(*id)?;
                self.check_urls(*id, peer_urls)?;
                member.peer_urls.clone_from(peer_urls);
            }
            MemberChange::Promote { id } => members.set_voter(*id, Role::Learner)?,
            MemberChange::GrantVote { id } => members.set_voter(*id, Role::Joining)?,
            MemberChange::RemoveOthers { id } => {
                let mut own = self.get(*id).ok_or(MemberError::NotFound)?.clone();
                own.role = Role::Voter;
                members.list = OrdMap::unit(*id, own);
                let others = self.iter().map(|member| member.id);
                members.removed.extend(others.filter(|other| other != id));
            }
        }
        Ok(members)
    }

    fn add(&mut self, id: u64, peer_urls: &[String], is_learner: bool) -> Result<(), MemberError> {
        if self.is_removed(id) {
            return Err(MemberError::NotFound);
        }
        if self.list.contains_key(&id) {
            return Err(MemberError::IdExists);
        }
        self.check_urls(id, peer_urls)?;
        let member = Member {
            id,
            role: if is_learner {
                Role::Learner
            } else {
                Role::Joining
            },
            peer_urls: peer_urls.to_vec(),
            name: String::new(),
            client_urls: Vec::new(),
            instance: 0,
        };
        self.list.insert(id, member);
        Ok(())
    }

    fn remove(&mut self, id: u64) -> Result<(), MemberError> {
        self.list.remove(&id).ok_or(MemberError::NotFound)?;
        self.removed.insert(id);
        Ok(())
    }

    fn set_voter(&mut self, id: u64, before: Role) -> Result<(), MemberError> {
        let member = self.change(id)?;
        if member.role != before {
            return Err(MemberError::NotLearner);
        }
        member.role = Role::Voter;
        Ok(())
    }

    pub(crate) fn change(&mut self, id: u64) -> Result<&mut Member, MemberError> {
        self.list.get_mut(&id).ok_or(MemberError::NotFound)
    }

    /// Checks that no member except `id` has one of these URLs.
    fn check_urls(&self, id: u64, peer_urls: &[String]) -> Result<(), MemberError> {
        let mut others = self.iter().filter(|member| member.id != id);
        let is_taken = |member: &Member| member.peer_urls.iter().any(|url| peer_urls.contains(url));
        match others.any(is_taken) {
            true => Err(MemberError::PeerUrlExists),
            false => Ok(()),
        }
    }
}
