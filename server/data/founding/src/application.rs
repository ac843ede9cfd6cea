//! A member that has never taken part asks its peers, in rounds, until they admit or refuse it.
//!
//! A member that has voted or acknowledged entries must not come back without this data. So it takes part
//! only after the ID of its directory has been recorded where every later directory of the same member
//! will be compared with it:
//!
//! * If the cluster has or had a leader: in the replicated state.
//! * Otherwise: in the identity files of enough founders that they and this member are a majority. The same
//!   holds for a member of etcd that is switched while the cluster has no leader.
//!
//! Only the first directory ID of a member is accepted. Before a new one is recorded, enough peers have
//! to answer that at least one of them would know an earlier directory ID: more than half of the other
//! voters, or a majority of the founders. If one of them knows an earlier directory ID, the member is refused.
//!
//! Empty members found a cluster only when *all* founders have answered that they are empty, because a silent one
//! may have the only copy of the data. So only the loss of all their directories looks like a first start.

use quorate_core::members::{Members, Role};
use quorate_ids::{DirectoryId, MemberId};

use crate::{
    InitialData, OriginState,
    agreement::{Agreement, Quorum},
    introduction::Answer,
    lineage,
};

mod decision;

use decision::{Decision, decide};

/// The state of a member between its rounds.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Application {
    member_id: MemberId,
    directory_id: DirectoryId,
    origin_state: OriginState,
    /// The other voters, if this member is a voter. Otherwise it has never voted, and the replicated
    /// state alone knows its directory ID, so that one answer of the cluster is enough.
    voters: Vec<MemberId>,
    may_found: bool,
    wants_note: bool,
}

/// What a peer has that has not answered the introduction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holding {
    /// The data of etcd. It runs etcd, or waits for a takeover.
    EtcdData,
    /// Data that it is still reading, or that of a cluster which lists the asking member.
    OtherData,
}

/// What the member does after a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// It begins the next round at once.
    AskAgain,
    /// It begins the next round after a pause.
    Wait(Waiting),
    /// It is the only founder, and stores an origin with this data and a random nonce. Then it takes part.
    FoundAlone(InitialData),
    /// It makes one attempt with a random nonce. If an origin is chosen, it stores that and takes part.
    Agree(Agreement),
    /// It stores this origin state. Then it takes part.
    Admitted(OriginState),
    /// It records the refusal, and stops. So it stays refused when that peer is silent.
    Refused(Refusal),
}

/// Why a member must not use its directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Refusal {
    /// This peer has recorded another directory of the member.
    Replaced(MemberId),
    /// The directory is empty, but this peer has the data of etcd.
    Bootstrapped(MemberId),
}

/// Why a member is not admitted yet.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Waiting {
    /// This member is empty, and these founders have not answered that they are empty, too.
    #[error(
        "start the missing members, because an empty cluster is bootstrapped only when all initial members are empty; if \
         this member had data, check --data-dir, and see docs/recover/lost-quorum.md; only if this cluster has never run, \
         you can instead give all members a shorter --initial-cluster and new data directories"
    )]
    Missing(Vec<MemberId>),
    /// Too few founders answer.
    #[error(
        "a majority of the members must be reachable; check --data-dir, and then start the others"
    )]
    NoMajority,
    /// Only founders answer, but the member is none.
    #[error("no member of the existing cluster answers; start them")]
    NoCluster,
    /// The cluster cannot record the member.
    #[error(
        "the cluster has no leader that can admit it; unlike in etcd, a member that starts for the first time cannot \
         help to elect one, because its empty directory may replace a lost one in which it has voted; start the \
         members that have failed; if they are lost for good, continue from a member with data, as \
         docs/recover/lost-quorum.md describes"
    )]
    NoLeader,
    /// Peers of several lineages answer.
    #[error(
        "the other members were bootstrapped or restored separately; stop those of the old cluster"
    )]
    SeveralLineages,
    /// This member is empty, and another founder has data.
    #[error(
        "another initial member was restored, but this data directory is empty; restore a majority of the \
         members from the same data"
    )]
    OthersRestored,
    /// This member was restored, and its peers have other data or a lineage.
    #[error(
        "other members have different data, or were bootstrapped or restored without this one; stop the old \
         cluster, and restore all members from the same data with the same --initial-cluster, or empty \
         this directory and use `quorate member replace`"
    )]
    OthersDiffer,
    /// This member is empty, and a peer with data has not answered its introduction.
    #[error(
        "this data directory is empty, but member {0:x} has data, and is starting or has another cluster ID; \
         check --data-dir and --initial-cluster, or stop that member if its data is no longer wanted"
    )]
    PeerHasData(MemberId),
}

impl Application {
    /// The member is to take part with these `members`. If `is_founder`, it may form a new cluster with them.
    pub fn new(
        member_id: MemberId,
        directory_id: DirectoryId,
        origin_state: OriginState,
        members: &Members,
        is_founder: bool,
    ) -> Self {
        let own = members.get(member_id.get());
        let votes = own.is_some_and(|it| it.role == Role::Voter);
        let voters = members.voters().map(MemberId);
        Self {
            member_id,
            directory_id,
            origin_state,
            voters: voters.filter(|id| votes && *id != member_id).collect(),
            may_found: votes && is_founder,
            wants_note: false,
        }
    }

    /// Whether the peers are to record the directory ID in the next round.
    pub fn wants_note(&self) -> bool {
        self.wants_note
    }

    /// Whether a round must also find out the [`Holding`] of peers that do not answer the introduction.
    pub fn needs_holdings(&self) -> bool {
        self.may_found && self.origin_state == OriginState::Undecided(InitialData::Empty)
    }

    /// Handles the results of a round.
    pub fn answered(&mut self, all: &[Answer], holdings: &[(MemberId, Holding)]) -> Step {
        let has_asked_for_note = std::mem::take(&mut self.wants_note);
        if let Some(objection) = self.objection(all, holdings) {
            return objection;
        }
        let (origin_state, mut answers) =
            match lineage::select(self.origin_state, self.directory_id, all) {
                Ok(selected) => selected,
                Err(waiting) => return Step::Wait(waiting),
            };
        let has_others = answers.len() < all.len();
        if !self.voters.is_empty() {
            // A member without a vote can refuse this one, but is no part of a majority.
            let refuses = |it: &Answer| it.knows_another_than(self.directory_id);
            answers.retain(|it| self.voters.contains(&it.peer_id) || refuses(it));
        }
        let peer_count = self.voters.len();
        let missing = self.missing_founders(origin_state, &answers);
        match decide(self.directory_id, peer_count, self.may_found, &answers) {
            Decision::Refused { peer_id } => Step::Refused(Refusal::Replaced(peer_id)),
            _ if !missing.is_empty() => Step::Wait(Waiting::Missing(missing)),
            Decision::LetIn => self.admitted(origin_state, &answers),
            Decision::Introduce if has_asked_for_note => Step::Wait(Waiting::NoLeader),
            Decision::Introduce => {
                self.wants_note = true;
                Step::AskAgain
            }
            Decision::Wait(_) if has_others => Step::Wait(Waiting::OthersDiffer),
            Decision::Wait(waiting) => Step::Wait(waiting),
        }
    }

    /// Returns the founders that have not answered, if this member is about to bootstrap an empty cluster.
    fn missing_founders(&self, origin_state: OriginState, answers: &[Answer]) -> Vec<MemberId> {
        let begins_empty =
            self.may_found && origin_state == OriginState::Undecided(InitialData::Empty);
        let is_missing = |id: &MemberId| begins_empty && answers.iter().all(|it| it.peer_id != *id);
        self.voters.iter().copied().filter(is_missing).collect()
    }

    /// Keeps an empty member from founding a cluster beside a peer with data.
    fn objection(&self, answers: &[Answer], holdings: &[(MemberId, Holding)]) -> Option<Step> {
        if !self.needs_holdings() || answers.iter().any(|it| it.origin_state.has_lineage()) {
            return None;
        }
        let holder = |holding| holdings.iter().find(|it| it.1 == holding).map(|it| it.0);
        // That peer may have a cluster which this member can join later.
        if let Some(peer_id) = holder(Holding::OtherData) {
            return Some(Step::Wait(Waiting::PeerHasData(peer_id)));
        }
        let takes_over = |it: &&Answer| it.origin_state.data() == Some(InitialData::Etcd);
        let taking_over = answers.iter().find(takes_over).map(|it| it.peer_id);
        let peer_id = holder(Holding::EtcdData).or(taking_over)?;
        Some(Step::Refused(Refusal::Bootstrapped(peer_id)))
    }

    fn admitted(&self, origin_state: OriginState, answers: &[Answer]) -> Step {
        let OriginState::Undecided(data) = origin_state else {
            return Step::Admitted(origin_state);
        };
        debug_assert_ne!(data, InitialData::Etcd, "a takeover chooses its own origin");
        if self.voters.is_empty() {
            return Step::FoundAlone(data);
        }
        // Only founders that would refuse another directory of this member take part.
        let knowing = answers.iter().filter(|it| it.known_directory.is_some());
        Step::Agree(Agreement {
            data,
            directory_id: self.directory_id,
            others: knowing.map(|it| it.peer_id).collect(),
            quorum: Quorum(vec![[&self.voters[..], &[self.member_id]].concat()]),
        })
    }
}
