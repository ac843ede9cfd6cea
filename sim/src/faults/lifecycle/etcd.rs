//! A model of a cluster of etcd under load: Raft with one leader at a time, in rounds. Like etcd, a
//! member uses a change of the members when it knows that the entry is committed.

use std::collections::BTreeMap;

use prost::Message as _;
use quorate_core::{
    StateMachine,
    members::{MemberChange, Members},
};
use quorate_proto::{
    etcd_log::{Header, Request, request::Change},
    etcdserverpb::PutRequest,
};
use quorate_snapshot::{Export, WalEntry, WalOwner, WalPosition, WalState, WalWriter};

use crate::{history::etcd_write, plan::Stream};

/// The last entry in the database that all members have.
pub(super) const BASE: WalPosition = WalPosition { term: 5, index: 1 };

/// Probabilities in each round, in percent.
const ELECTION_PERCENT: u64 = 15;
const DELIVERY_PERCENT: u64 = 55;
const CHANGE_PERCENT: u64 = 25;

/// Most puts in one round.
const PUTS_MAX: u64 = 3;

#[derive(Clone)]
enum Payload {
    Blank,
    /// A put that takes this revision.
    Put(i64),
    Change(MemberChange),
}

#[derive(Clone, Default)]
struct Member {
    /// The entries after [`BASE`], with their terms.
    log: Vec<(u64, Payload)>,
    /// How many of them it knows to be committed.
    committed: usize,
    term: u64,
    is_running: bool,
}

impl Member {
    fn last(&self) -> (u64, usize) {
        (self.log.last().map_or(0, |(term, _)| *term), self.log.len())
    }
}

pub(super) struct Etcd {
    /// The state in the database.
    base: StateMachine,
    members: BTreeMap<u64, Member>,
    leader: Option<u64>,
    term: u64,
    /// The changes that the operator still wants to make, the next one last.
    wanted: Vec<MemberChange>,
    stream: Stream,
}

impl Etcd {
    /// Starts the members with these IDs. Those that `base` does not list wait to be added.
    pub(super) fn new(base: StateMachine, ids: impl Iterator<Item = u64>, stream: Stream) -> Self {
        let member = Member {
            term: BASE.term,
            is_running: true,
            ..Member::default()
        };
        Self {
            base,
            members: ids.map(|id| (id, member.clone())).collect(),
            leader: None,
            term: BASE.term,
            wanted: Vec::new(),
            stream,
        }
    }

    pub(super) fn want(&mut self, change: MemberChange) {
        self.wanted.insert(0, change);
    }

    pub(super) fn is_running(&self, id: u64) -> bool {
        self.members[&id].is_running
    }

    pub(super) fn set_running(&mut self, id: u64, is_running: bool) {
        self.member(id).is_running = is_running;
        self.leader = self.leader.filter(|leader| *leader != id);
    }

    /// Runs one round. Returns the revisions and terms of the puts that are acknowledged in it.
    pub(super) fn round(&mut self) -> Vec<(i64, u64)> {
        if self.leader.is_none() || self.stream.chance(ELECTION_PERCENT) {
            self.elect();
        }
        let Some(id) = self.leader else {
            return Vec::new();
        };
        self.append(id);
        let (leader, members) = (self.members[&id].clone(), self.members_of(id));
        let mut stored = vec![id];
        for other in members.iter().map(|it| it.id).filter(|other| *other != id) {
            if self.is_running(other) && self.stream.chance(DELIVERY_PERCENT) {
                *self.member(other) = leader.clone();
                stored.push(other);
            }
        }
        if !is_majority(&members, &stored) {
            return Vec::new();
        }
        self.member(id).committed = leader.log.len();
        self.leader = self.leader.filter(|_| self.votes(id));
        let committed = leader.log[leader.committed..].iter();
        let puts = committed.filter_map(|(term, payload)| match payload {
            Payload::Put(revision) => Some((*revision, *term)),
            Payload::Blank | Payload::Change(_) => None,
        });
        puts.collect()
    }

    fn elect(&mut self) {
        let ids: Vec<u64> = self.members.keys().copied().collect();
        let id = self.stream.pick(&ids);
        let last = self.members[&id].last();
        let grants = |it: &u64| self.is_running(*it) && self.members[it].last() <= last;
        let granting: Vec<u64> = ids.into_iter().filter(grants).collect();
        if self.is_running(id) && self.votes(id) && is_majority(&self.members_of(id), &granting) {
            self.term += 1;
            let term = self.term;
            granting.iter().for_each(|it| self.member(*it).term = term);
            self.member(id).log.push((term, Payload::Blank));
            self.leader = Some(id);
        }
    }

    fn append(&mut self, id: u64) {
        let (term, leader) = (self.term, &self.members[&id]);
        let is_put = |(_, it): &&(u64, Payload)| matches!(it, Payload::Put(_));
        let revision = self.base.revision() + leader.log.iter().filter(is_put).count() as i64;
        // A leader does not change the members before it has applied all earlier changes.
        let may_change = leader.committed == leader.log.len();
        if may_change
            && self.stream.chance(CHANGE_PERCENT)
            && let Some(change) = self.wanted.pop()
        {
            self.member(id).log.push((term, Payload::Change(change)));
        }
        let revisions = (revision + 1..).take(self.stream.between(1, PUTS_MAX) as usize);
        let puts = revisions.map(|revision| (term, Payload::Put(revision)));
        self.member(id).log.extend(puts);
    }

    fn member(&mut self, id: u64) -> &mut Member {
        self.members.get_mut(&id).expect("all members were started")
    }

    fn votes(&self, id: u64) -> bool {
        self.members_of(id).voters().any(|voter| voter == id)
    }

    /// The members as this one has applied them.
    fn members_of(&self, id: u64) -> Members {
        let member = &self.members[&id];
        let applied = member.log[..member.committed].iter();
        let changes = applied.filter_map(|(_, payload)| match payload {
            Payload::Change(change) => Some(change),
            Payload::Blank | Payload::Put(_) => None,
        });
        changes.fold(self.base.members().clone(), |members, change| {
            let changed = members.with(change).unwrap_or(members);
            // In etcd, a new member votes at once.
            let grant = |id| changed.with(&MemberChange::GrantVote { id }).ok();
            let granted = changed.iter().find_map(|member| grant(member.id));
            granted.unwrap_or(changed)
        })
    }

    /// Returns the database and the write-ahead log of a member.
    pub(super) fn files(&self, owner: WalOwner) -> (Vec<u8>, Vec<u8>) {
        let member = &self.members[&owner.member_id];
        let mut wal = WalWriter::new(owner);
        wal.snapshot(BASE);
        for (index, (term, payload)) in (BASE.index + 1..).zip(&member.log) {
            wal.entry(&self.entry(payload, *term, index));
        }
        wal.state(WalState {
            term: member.term,
            commit_index: BASE.index + member.committed as u64,
        });
        let database = Export::new(&self.base).expect("names of users and roles are short");
        (super::beginnings::content(database), wal.content().to_vec())
    }

    fn entry(&self, payload: &Payload, term: u64, index: u64) -> WalEntry {
        let data = match payload {
            Payload::Change(change) => {
                return WalEntry::of_change(change, term, index).expect("etcd has this change");
            }
            Payload::Blank => Vec::new(),
            Payload::Put(revision) => self.put(*revision, term).encode_to_vec(),
        };
        WalEntry {
            is_member_change: false,
            term,
            index,
            data: data.into(),
        }
    }

    fn put(&self, revision: i64, term: u64) -> Request {
        let (key, value) = etcd_write(revision, term);
        let put = PutRequest {
            key: key.into(),
            value: value.into(),
            ..PutRequest::default()
        };
        let root = Header {
            username: "root".to_owned(),
            auth_revision: self.base.auth_revision(),
        };
        Request {
            header: self.base.auth_enabled().then_some(root),
            change: Some(Change::Put(put)),
            auth_change: None,
        }
    }
}

fn is_majority(members: &Members, ids: &[u64]) -> bool {
    2 * members.voters().filter(|id| ids.contains(id)).count() > members.voters().count()
}
