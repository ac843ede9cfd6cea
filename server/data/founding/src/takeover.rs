//! Takes over a data directory of etcd. This is the one place that states the procedure and why it is safe.
//!
//! # The procedure
//!
//! 1. The member reads the database and the whole log, and keeps the lock of the database. It refuses
//!    what it cannot take over now, while etcd can still use the directory.
//! 2. It waits, without changing anything, until it and the other members that run Quorate could
//!    [elect](winner) a log. Only those count that have both answered it and called it.
//! 3. It syncs etcd's log, and makes etcd refuse the directory. Only when that is durable does it create
//!    its identity. The directory ID in it turns its answers to other members into a *report* of its log.
//! 4. The member whose log wins among the reports proposes its directory ID as the nonce of the origin
//!    `etcd`. The founders agree on one nonce as for any other origin, but with the majorities of that log.
//! 5. The member with that directory ID stores its data as the first checkpoint, in a term above its term in
//!    etcd. The others begin with an empty log, and get the state as a snapshot. Meanwhile, they copy the large
//!    values of their committed entries from their own database, which shortens that transfer.
//!
//! A member that comes after the choice waits in step 2 until the leader has answered and called it. A voter
//! also needs answers from more than half of the other voters: one of these would know if it had taken part
//! with another directory. If there is no leader, it needs their calls, too. Before the first leader, a
//! majority with the member is enough.
//!
//! A directory that was restored and has never had a leader, and one that is started with
//! `--force-new-cluster`, skip steps 2 and 4. They become founders as after `quorate restore`.
//!
//! # No acknowledged write is lost
//!
//! A report is a vote that is never taken back, because etcd cannot append to that log again. So the
//! winner is elected in a term after all those of etcd, and by Raft's argument its log has every entry
//! that etcd has committed *or will commit*: the members that still run etcd are no majority, and one that
//! goes back to etcd has not reported. The order in which members stop does not matter, nor does their
//! load. Entries that were not committed are kept; no client was told that they failed.
//!
//! Responses of etcd have the terms of applied entries. The winner has these entries, so the terms that
//! clients see do not decrease.
//!
//! Older copies of directories, and members that are left from an earlier takeover, break this argument. So
//! each member also tells how far it knows its log to be committed. No log is chosen against such an answer,
//! and a member that knows of more than the chosen log has does not join.
//!
//! # No second cluster arises
//!
//! Two members that have received different reports can both see themselves as the winner. But each needs a
//! majority, and the two majorities overlap. So the agreement chooses one nonce, and its promises are durable.
//! Raft begins with one state, which only
//! the chosen member has. No member takes part before it is [admitted](crate::application).
//!
//! # Limits
//!
//! * The argument needs what Raft needs: etcd must have synced its log, so not `--unsafe-no-fsync`.
//! * An older copy is noticed only while a member with newer data answers, or when that is switched. It may
//!   not know yet that its last entries are committed. And it needs the end of the chosen log from a
//!   member that came from etcd, and did not run release 0.1.0 then.
//! * `--force-new-cluster` makes a second cluster if a majority of the others goes on. That is prevented
//!   only if one of them [answers or calls this member](may_force), or if they run Quorate and reach it before
//!   they have chosen a log.
//! * From the choice until a majority has the state, the cluster needs the chosen member.
//! * A restored directory that has never had a leader takes no part in the takeover of others that had one.
//! * A member whose last entry removes itself cannot win. If no other one can, all keep waiting in step 2.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::members::{Member, Members, majority};
use quorate_ids::{DirectoryId, MemberId};

use crate::{InitialData, Origin, OriginState, RaftState, agreement::Agreement};

mod election;
mod status;
mod waiting;

pub use election::{EtcdLog, Mark, winner};
pub use status::{Obstacle, Status, can_elect, may_force};
pub use waiting::{Absent, Waiting};

/// The origin state of a member with the data of etcd, before the choice.
pub const UNDECIDED: OriginState = OriginState::Undecided(InitialData::Etcd);

/// Returns the origin of a cluster that continues the log in this directory.
pub fn origin_of(directory_id: DirectoryId) -> OriginState {
    OriginState::Known(Origin {
        data: InitialData::Etcd,
        nonce: directory_id.get(),
    })
}

/// Says what a member waits for that takes part without a leader. Only the chosen one begins with a state, so
/// the others cannot elect a leader before they have got that.
pub fn waits_for(origin_state: OriginState, has_state: bool) -> Option<Waiting> {
    let needs_chosen = origin_state.data() == Some(InitialData::Etcd) && !has_state;
    needs_chosen.then_some(Waiting::ChosenMember)
}

/// What a member with the data of etcd knows.
#[derive(Clone, Copy, Debug)]
pub struct Takeover<'a> {
    /// Its ID.
    pub member_id: MemberId,
    /// The log of etcd.
    pub log: &'a EtcdLog,
    /// The last answers of the other members with its cluster ID, except those whose last call has failed.
    pub statuses: &'a [Status],
}

/// Why a member does not go on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Halt {
    /// It decides again after a pause.
    Wait(Waiting),
    /// It stops, because the cluster does not list it, or a member has gone on without the others.
    Removed {
        /// Whether a member has gone on alone.
        is_forced: bool,
    },
    /// It stops and keeps its files, because the cluster goes on without entries that etcd has committed.
    Ahead {
        /// A member of that cluster.
        peer_id: MemberId,
        /// The end of the chosen log.
        chosen: Mark,
    },
}

/// What a member does after etcd refuses its directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// It makes one attempt with its directory ID as the nonce, stores the origin if one is chosen, and
    /// decides again.
    Agree(Agreement),
    /// It stores this origin, and decides again.
    StoreOrigin(OriginState),
    /// Its log was chosen. It stores the end of that, is admitted, and then stores its state.
    Begin,
    /// It stores the end of the chosen log, and is admitted. The leader sends it the state.
    Join {
        /// The members of the cluster.
        members: Members,
        /// The end of the chosen log, if a peer knows it.
        chosen: Option<Mark>,
    },
}

/// The peers with which calls have succeeded in both directions. `None` when that no longer matters.
type Callers<'a> = Option<&'a BTreeSet<MemberId>>;

/// What the members of one lineage have answered.
struct Cluster<'a> {
    origin_state: OriginState,
    /// A member with the state.
    holder_id: MemberId,
    members: &'a Members,
    chosen: Option<Mark>,
}

impl From<Waiting> for Halt {
    fn from(waiting: Waiting) -> Self {
        Self::Wait(waiting)
    }
}

impl<'a> Takeover<'a> {
    /// Decides whether the member may make etcd refuse its directory. `callers` have reached its peer port.
    /// That change must be durable before the member gets a directory ID.
    ///
    /// # Errors
    /// The member must change nothing.
    pub fn may_fence(&self, callers: &BTreeSet<MemberId>) -> Result<(), Halt> {
        self.check_not_left()?;
        self.check_objections(None, self.statuses.iter())?;
        match self.lineage()? {
            Some(origin) => self.check_can_join(&self.cluster(origin)?, Some(callers)),
            None => {
                let has_called = |it: &Status| callers.contains(&it.member_id);
                let elected = self.elect(has_called).map(drop);
                match self.with(UNDECIDED).find(|it| !has_called(it)) {
                    Some(silent) if elected.is_err() => {
                        Err(self.not_called(silent.member_id, &self.log.after).into())
                    }
                    _ => elected,
                }
            }
        }
    }

    /// Decides for a member whose directory etcd refuses.
    ///
    /// # Errors
    /// The member must change nothing more.
    pub fn next(&self, directory_id: DirectoryId, own: OriginState) -> Result<Step, Halt> {
        self.check_not_left()?;
        let own_origin = origin_of(directory_id);
        if own == own_origin {
            return Ok(Step::Begin);
        }
        if own != UNDECIDED {
            self.check_objections(Some(directory_id), self.with(own))?;
            let cluster = self.cluster(own)?;
            let (members, chosen) = (cluster.members.clone(), cluster.chosen);
            return Ok(Step::Join { members, chosen });
        }
        if self.with(own_origin).next().is_some() {
            return Ok(Step::StoreOrigin(own_origin));
        }
        self.check_objections(Some(directory_id), self.statuses.iter())?;
        if let Some(origin) = self.lineage()? {
            self.check_can_join(&self.cluster(origin)?, None)?;
            return Ok(Step::StoreOrigin(origin));
        }
        let (winner_id, mut others) = self.elect(|it| it.directory_id.is_some())?;
        if winner_id != self.member_id {
            return Err(Waiting::Choice.into());
        }
        others.retain(|id| *id != self.member_id);
        Ok(Step::Agree(Agreement {
            data: InitialData::Etcd,
            directory_id,
            others,
            quorum: self.log.quorum(),
        }))
    }

    /// The statuses with this origin state.
    fn with(&self, origin_state: OriginState) -> impl Iterator<Item = &'a Status> + use<'a> {
        let statuses = self.statuses.iter();
        statuses.filter(move |it| it.origin_state == origin_state)
    }

    /// Whether no member knows the one with this status with another directory.
    fn is_accepted(&self, status: &Status) -> bool {
        let objects = |it: &Status| it.objects_to(status.member_id, status.directory_id);
        !self.statuses.iter().any(objects)
    }

    fn is_missing_in(&self, status: &Status) -> bool {
        let members = status.members();
        members.is_some_and(|it| it.get(self.member_id.get()).is_none())
    }

    /// Checks that no member has gone on alone.
    fn check_not_left(&self) -> Result<(), Halt> {
        let has_left = |it: &Status| {
            matches!(it.origin_state.data(), Some(InitialData::Forced(_))) && self.is_missing_in(it)
        };
        match self.statuses.iter().any(has_left) {
            true => Err(Halt::Removed { is_forced: true }),
            false => Ok(()),
        }
    }

    fn check_objections(
        &self,
        directory_id: Option<DirectoryId>,
        mut peers: impl Iterator<Item = &'a Status>,
    ) -> Result<(), Waiting> {
        let objecting = peers.find(|it| it.objects_to(self.member_id, directory_id));
        objecting.map_or(Ok(()), |it| Err(Waiting::Objection(it.member_id)))
    }

    /// Returns the origin of the takeover that peers have made, if any.
    fn lineage(&self) -> Result<Option<OriginState>, Waiting> {
        let decided = self
            .statuses
            .iter()
            .filter(|it| it.origin_state.has_lineage());
        let is_takeover = |it: &&Status| it.origin_state.data() == Some(InitialData::Etcd);
        let takeovers = decided.clone().filter(is_takeover);
        // Of two, the one that is more likely left from an earlier takeover is named as the other.
        let rank = |it: &&Status| {
            let is_complete = it.chosen().is_none_or(|it| it.covers(self.log.committed));
            (it.has_leader(), is_complete)
        };
        let found = takeovers.max_by_key(rank).map(|it| it.origin_state);
        match decided.clone().find(|it| Some(it.origin_state) != found) {
            Some(other) => Err(Waiting::OtherLineage(other.member_id)),
            None => Ok(found),
        }
    }

    /// Returns the cluster with this origin, if this member belongs to it and loses nothing in it.
    fn cluster(&self, origin_state: OriginState) -> Result<Cluster<'a>, Halt> {
        let peers = || self.with(origin_state);
        let holder = peers().find_map(|it| Some((it.member_id, it.members()?)));
        let (holder_id, members) = holder.ok_or(Waiting::ChosenMember)?;
        let chosen = peers().find_map(Status::chosen);
        if let Some(chosen) = chosen.filter(|it| !it.covers(self.log.committed)) {
            // Without a leader, the peers may be left from an earlier takeover.
            return Err(match peers().find(|it| it.has_leader()) {
                Some(peer) => Halt::Ahead {
                    peer_id: peer.member_id,
                    chosen,
                },
                None => Halt::Wait(Waiting::Contradiction {
                    newer_id: self.member_id,
                    older_id: holder_id,
                }),
            });
        }
        if peers().any(|it| self.is_missing_in(it)) {
            return Err(Halt::Removed { is_forced: false });
        }
        Ok(Cluster {
            origin_state,
            holder_id,
            members,
            chosen,
        })
    }

    /// Checks that the cluster would admit this member, and has a leader that reaches it or can get one with it.
    fn check_can_join(&self, cluster: &Cluster<'_>, callers: Callers<'_>) -> Result<(), Halt> {
        let has_called = |it: &&Status| callers.is_none_or(|ids| ids.contains(&it.member_id));
        let peers = || self.with(cluster.origin_state);
        let voters: Vec<MemberId> = cluster.members.voters().map(MemberId).collect();
        let votes = voters.contains(&self.member_id);
        let is_voter = |it: &&Status| voters.contains(&it.member_id);
        if peers().any(Status::has_leader) {
            let is_leader = |it: &&Status| it.raft == RaftState::Leads;
            let is_enough =
                !votes || peers().filter(is_voter).count() >= majority(voters.len() - 1);
            return match peers().find(is_leader).filter(|_| is_enough) {
                None => {
                    Err(Waiting::Silence(self.absent(cluster, &Vec::from_iter(peers()))).into())
                }
                Some(_) if peers().filter(is_leader).any(|it| has_called(&it)) => Ok(()),
                Some(leader) => Err(self.not_called(leader.member_id, cluster.members).into()),
            };
        }
        if let Some(chosen) = cluster.chosen {
            self.check_nothing_is_lost(cluster.holder_id, chosen)?;
        }
        let needed = match peers().any(|it| it.raft.has_had_leader()) {
            _ if !votes => usize::MAX,
            true => majority(voters.len() - 1),
            false => majority(voters.len()) - 1,
        };
        let present = peers().chain(self.with(UNDECIDED)).filter(is_voter);
        let present: Vec<&Status> = present.filter(|it| self.is_accepted(it)).collect();
        if present.iter().filter(|it| has_called(it)).count() >= needed {
            return Ok(());
        }
        if let Some(silent) = present.iter().find(|it| !has_called(it)) {
            return Err(self.not_called(silent.member_id, cluster.members).into());
        }
        Err(Halt::Wait(Waiting::NoLeader {
            peer_id: cluster.holder_id,
            absent: self.absent(cluster, &present),
        }))
    }

    /// The other voters that are not among these.
    fn absent(&self, cluster: &Cluster<'_>, present: &[&Status]) -> Absent {
        let is_present = |id| id == self.member_id || present.iter().any(|it| it.member_id == id);
        let members = cluster.members.iter();
        members
            .filter(|it| it.is_voter() && !is_present(MemberId(it.id)))
            .collect()
    }

    /// Returns the winner among this member and the peers that count, and all of these.
    fn elect(&self, counts: impl Fn(&Status) -> bool) -> Result<(MemberId, Vec<MemberId>), Halt> {
        let logs_of = |counts: &dyn Fn(&Status) -> bool| -> BTreeMap<MemberId, &EtcdLog> {
            let peers = self
                .with(UNDECIDED)
                .filter(|it| self.is_accepted(it) && counts(it));
            let logs = peers.filter_map(|it| Some((it.member_id, it.log.as_ref()?)));
            logs.chain([(self.member_id, self.log)]).collect()
        };
        let logs = logs_of(&counts);
        match winner(&logs) {
            Some(winner_id) => {
                self.check_nothing_is_lost(winner_id, logs[&winner_id].last)?;
                Ok((winner_id, logs.into_keys().collect()))
            }
            None => Err(missing(&logs).into()),
        }
    }

    /// Checks that no member knows of a committed entry which a log that ends at `last` lacks.
    fn check_nothing_is_lost(&self, older_id: MemberId, last: Mark) -> Result<(), Waiting> {
        let logs = self
            .statuses
            .iter()
            .filter_map(|it| Some((it.member_id, it.log.as_ref()?)));
        let mut logs = logs.chain([(self.member_id, self.log)]);
        match logs.find(|(_, log)| !last.covers(log.committed)) {
            Some((newer_id, _)) => Err(Waiting::Contradiction { newer_id, older_id }),
            None => Ok(()),
        }
    }

    fn not_called(&self, peer_id: MemberId, members: &Members) -> Waiting {
        let own = members.get(self.member_id.get());
        Waiting::NotCalled {
            peer_id,
            member_id: self.member_id,
            peer_urls: own.map_or("its peer URLs".to_owned(), |it| it.peer_urls.join(",")),
        }
    }
}

/// Says which voters of the most advanced of these logs are missing.
fn missing(logs: &BTreeMap<MemberId, &EtcdLog>) -> Waiting {
    let newest = logs.values().max_by_key(|log| log.last.position());
    let members = newest
        .iter()
        .flat_map(|log| log.before.iter().chain(log.after.iter()));
    let is_absent = |it: &&Member| it.is_voter() && !logs.contains_key(&MemberId(it.id));
    let absent: Absent = members.filter(is_absent).collect();
    match absent.0.is_empty() {
        true => Waiting::MemberChange,
        false => Waiting::Majority(absent),
    }
}
