//! The members of a cluster of etcd, as its files record them (docs/etcd/snapshot.md §7.3).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use prost::Message;
use quorate_core::members::{self, MemberChange, Members, Role};
use serde::Deserialize;
use serde_json::Value;

use crate::{WalEntry, buckets::Member};

/// Kinds of changes.
const ADD: i32 = 0;
const REMOVE: i32 = 1;
const UPDATE: i32 = 2;
const ADD_LEARNER: i32 = 3;

/// The data of an entry that changes the members.
#[derive(Message)]
struct Change {
    #[prost(int32, tag = "2")]
    kind: i32,
    #[prost(uint64, tag = "3")]
    member_id: u64,
    /// A [`Context`] as JSON.
    #[prost(bytes = "bytes", tag = "4")]
    context: Bytes,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Context {
    #[serde(rename = "peerURLs")]
    peer_urls: Option<Vec<String>>,
    name: String,
    is_learner: bool,
    is_promote: bool,
}

/// A `.snap` file.
#[derive(Message)]
struct SnapFile {
    #[prost(uint32, tag = "1")]
    crc: u32,
    #[prost(bytes = "bytes", tag = "2")]
    snapshot: Bytes,
}

#[derive(Message)]
struct RaftSnapshot {
    /// The v2 store as JSON.
    #[prost(bytes = "bytes", tag = "1")]
    store: Bytes,
    #[prost(message, required, tag = "2")]
    metadata: Metadata,
}

#[derive(Message)]
struct Metadata {
    #[prost(message, required, tag = "1")]
    configuration: Configuration,
}

#[derive(Message)]
struct Configuration {
    #[prost(uint64, repeated, tag = "1")]
    voters: Vec<u64>,
}

/// The members at some log index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EtcdMembers {
    pub(crate) list: BTreeMap<u64, members::Member>,
    pub(crate) removed: BTreeSet<u64>,
}

/// The content of a `.snap` file.
#[derive(Debug, Default)]
pub struct V2Store {
    /// The members.
    pub members: EtcdMembers,
    /// Whether clients have stored keys with the v2 API.
    pub has_keys: bool,
}

impl V2Store {
    /// Reads a `.snap` file. Returns `None` if it is damaged.
    pub fn read(file: Bytes) -> Option<Self> {
        let SnapFile { crc, snapshot } = Message::decode(file).ok()?;
        if crc != crc32c::crc32c(&snapshot) {
            return None;
        }
        let RaftSnapshot { store, metadata } = Message::decode(snapshot).ok()?;
        let store: Value = serde_json::from_slice(&store).ok()?;
        let root = &store["Root"];
        let cluster = &root["Children"]["0"]["Children"];
        let mut members = EtcdMembers::default();
        for (id, node) in children(&cluster["members"]) {
            let attributes = node["Children"]["raftAttributes"]["Value"].as_str()?;
            let id = u64::from_str_radix(id, 16).ok()?;
            let mut context: Context = serde_json::from_str(attributes).ok()?;
            // Some versions clear the mark of a learner when its URLs change.
            context.is_learner = !metadata.configuration.voters.contains(&id);
            members.add(id, context);
        }
        for (id, _) in children(&cluster["removed_members"]) {
            members.removed.insert(u64::from_str_radix(id, 16).ok()?);
        }
        let has_keys = children(&root["Children"]["1"]).next().is_some();
        Some(Self { members, has_keys })
    }
}

fn children(node: &Value) -> impl Iterator<Item = (&String, &Value)> {
    node["Children"].as_object().into_iter().flatten()
}

impl EtcdMembers {
    pub(crate) fn insert(&mut self, member: Member) {
        let member = members::Member {
            id: member.id,
            role: match member.is_learner {
                true => Role::Learner,
                false => Role::Voter,
            },
            peer_urls: member.peer_urls,
            name: member.name,
            client_urls: member.client_urls,
            instance: 0,
        };
        self.list.insert(member.id, member);
    }

    fn add(&mut self, id: u64, context: Context) {
        self.insert(Member {
            id,
            peer_urls: context.peer_urls.unwrap_or_default(),
            is_learner: context.is_learner,
            name: context.name,
            client_urls: Vec::new(),
        });
    }

    /// Applies an entry that changes the members, unless etcd refuses the change. Returns `None` if the
    /// entry is malformed.
    pub fn apply(&mut self, entry: &WalEntry, learners_max: usize) -> Option<()> {
        let change = Change::decode(entry.data.clone()).ok()?;
        let id = change.member_id;
        let context: Context = match change.kind {
            REMOVE => Context::default(),
            _ => serde_json::from_slice(&change.context).ok()?,
        };
        let urls = context.peer_urls.clone().unwrap_or_default();
        let others = || self.list.values().filter(|member| member.id != id);
        let is_free = others()
            .flat_map(|it| &it.peer_urls)
            .all(|it| !urls.contains(it));
        let learners = others().filter(|it| it.role == Role::Learner).count();
        let has_room = !context.is_learner || learners < learners_max;
        let may_add = is_free && has_room && !context.is_promote && !self.removed.contains(&id);
        match (change.kind, self.list.get_mut(&id)) {
            (ADD | ADD_LEARNER, Some(member)) if context.is_promote => member.role = Role::Voter,
            (ADD | ADD_LEARNER, None) if may_add => self.add(id, context),
            (REMOVE, Some(_)) => {
                self.list.remove(&id);
                self.removed.insert(id);
            }
            (UPDATE, Some(member)) if is_free => member.peer_urls = urls,
            (ADD..=ADD_LEARNER, _) => {}
            _ => return None,
        }
        Some(())
    }

    /// Returns the members, with the names and client URLs that they have in `published`.
    pub fn named(&self, published: &Self) -> Members {
        let named = |member: &members::Member| match published.list.get(&member.id) {
            Some(known) if known.is_started() => members::Member {
                name: known.name.clone(),
                client_urls: known.client_urls.clone(),
                ..member.clone()
            },
            _ => member.clone(),
        };
        let members = self.list.values().map(named).collect();
        let formed = Members::default().with(&MemberChange::Found { members });
        formed.expect("there were no members before")
    }
}

impl WalEntry {
    /// Returns the entry with which etcd makes a change, for tests and the simulator. Returns `None` if
    /// etcd has no such change.
    pub fn of_change(change: &MemberChange, term: u64, index: u64) -> Option<Self> {
        use serde_json::json;
        let (kind, member_id, context) = match change {
            MemberChange::Add {
                id,
                peer_urls,
                is_learner,
            } => {
                let context = json!({"peerURLs": peer_urls, "isLearner": is_learner});
                (if *is_learner { ADD_LEARNER } else { ADD }, *id, context)
            }
            MemberChange::Remove { id } => (REMOVE, *id, Value::Null),
            MemberChange::Update { id, peer_urls } => (UPDATE, *id, json!({"peerURLs": peer_urls})),
            MemberChange::Promote { id } => {
                (ADD, *id, json!({"peerURLs": null, "isPromote": true}))
            }
            _ => return None,
        };
        let change = Change {
            kind,
            member_id,
            context: context.to_string().into(),
        };
        Some(Self {
            is_member_change: true,
            term,
            index,
            data: change.encode_to_vec().into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(id: u64, url: &str, is_learner: bool) -> MemberChange {
        MemberChange::Add {
            id,
            peer_urls: vec![url.to_owned()],
            is_learner,
        }
    }

    #[test]
    fn changes_that_etcd_refuses_have_no_effect() {
        let update = |id, url: &str| MemberChange::Update {
            id,
            peer_urls: vec![url.to_owned()],
        };
        let mut members = EtcdMembers::default();
        for (change, expected) in [
            (add(1, "a", false), "1a"),
            (add(1, "b", false), "1a"),
            (add(2, "a", false), "1a"),
            (add(2, "b", true), "1a 2b?"),
            (add(3, "c", true), "1a 2b?"),
            (MemberChange::Promote { id: 3 }, "1a 2b?"),
            (MemberChange::Promote { id: 2 }, "1a 2b"),
            (update(2, "a"), "1a 2b"),
            (update(2, "c"), "1a 2c"),
            (MemberChange::Remove { id: 2 }, "1a"),
            (add(2, "b", false), "1a"),
        ] {
            let entry = WalEntry::of_change(&change, 1, 1).unwrap();
            members.apply(&entry, 1).unwrap();
            let described = members.list.values().map(|it| {
                let mark = if it.is_voter() { "" } else { "?" };
                format!("{}{}{mark}", it.id, it.peer_urls[0])
            });
            assert_eq!(
                described.collect::<Vec<_>>().join(" "),
                expected,
                "{change:?}"
            );
        }
    }
}
