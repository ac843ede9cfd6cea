//! Collects the rows of the page's data in one pass over a history.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::history::{LeaseChange, Record, Text, WatchOpen, What};

/// Maximum number of characters of a record on the page. Values may be long.
const TEXT_CHARS_MAX: usize = 800;

/// Kinds of records. The data refers to them by their position in this list.
pub(super) const KINDS: [&str; 12] = [
    "request", "answer", "watch", "delivery", "log", "applied", "leader", "clock", "fault",
    "message", "run", "told",
];

/// The rows. Numbers of records are positions in the history.
#[derive(Default, Serialize)]
pub(super) struct Rows {
    records: Columns,
    clients: BTreeSet<u64>,
    members: BTreeSet<u64>,
    /// Begin, end or -1, client, member, number.
    watches: Vec<[i64; 5]>,
    /// Position in `watches`, record, number of events.
    deliveries: Vec<[i64; 3]>,
    /// Sending, arrival or -1, sender, receiver, position in `message_kinds`.
    messages: Vec<[i64; 5]>,
    message_kinds: Vec<String>,
    leases: Vec<Lease>,
    /// Member, record, term.
    leaders: Vec<[i64; 3]>,
    /// Record and revision of each increase of the key space's revision.
    revisions: Vec<[i64; 2]>,
    /// The record in which all faults are over, if there is one.
    quiet: Option<usize>,
    /// Time of the last record.
    #[serde(skip)]
    last_ns: u64,
    /// The client of each operation, and the positions of watches, messages and leases by number.
    #[serde(skip)]
    ops_from: BTreeMap<u64, u64>,
    #[serde(skip)]
    watch_rows: BTreeMap<u64, usize>,
    #[serde(skip)]
    message_rows: BTreeMap<u64, usize>,
    #[serde(skip)]
    lease_rows: BTreeMap<i64, usize>,
}

/// One element for each record.
#[derive(Default, Serialize)]
struct Columns {
    /// Nanoseconds since the previous record.
    time: Vec<u64>,
    kind: Vec<usize>,
    /// The client of the record, or 0.
    client: Vec<u64>,
    /// The member of the record, or 0.
    member: Vec<u64>,
    text: Vec<String>,
}

#[derive(Serialize)]
struct Lease {
    /// A string, because JavaScript has no 64-bit integers.
    id: String,
    ttl_s: i64,
    begin: usize,
    end: Option<usize>,
    renewed: Vec<usize>,
}

impl Rows {
    /// Adds the next record of the history.
    pub(super) fn add(&mut self, record: &Record) {
        let number = self.records.time.len();
        let (kind, client, member) = self.classify(number, &record.what);
        self.clients
            .extend(Some(client).filter(|client| *client != 0));
        self.members
            .extend(Some(member).filter(|member| *member != 0));
        let kind = KINDS.iter().position(|known| *known == kind);
        let columns = &mut self.records;
        columns.time.push(record.at_ns - self.last_ns);
        columns.kind.push(kind.expect("all kinds are in the list"));
        columns.client.push(client);
        columns.member.push(member);
        columns.text.push(shortened(record.what.text()));
        self.last_ns = record.at_ns;
    }

    /// Adds what the record shows. Returns its kind, and the client or the member that it belongs
    /// to.
    fn classify(&mut self, record: usize, what: &What) -> (&'static str, u64, u64) {
        let at = record as i64;
        match what {
            What::Invoke {
                op, client, member, ..
            } => {
                self.invoke(*op, *client, *member);
                ("request", *client, 0)
            }
            What::Token { client, .. } => ("request", *client, 0),
            What::Return { op, .. } => ("answer", *self.ops_from.get(op).unwrap_or(&0), 0),
            What::WatchOpen(open) => {
                self.open_watch(at, open);
                ("watch", open.client, 0)
            }
            What::WatchCreated { watch, .. } => ("watch", self.watcher(*watch), 0),
            What::WatchEnd { watch, .. } => {
                self.end_watch(at, *watch);
                ("watch", self.watcher(*watch), 0)
            }
            What::Observes { client, .. } => ("watch", *client, 0),
            What::WatchEvents { watch, events, .. } => {
                if let Some(row) = self.watch_rows.get(watch) {
                    self.deliveries.push([*row as i64, at, events.len() as i64]);
                }
                ("delivery", self.watcher(*watch), 0)
            }
            What::WatchProgress { watch, .. } => ("delivery", self.watcher(*watch), 0),
            What::Committed {
                revision, leases, ..
            } => {
                self.commit(record, *revision, leases);
                ("log", 0, 0)
            }
            What::AuthChanged { .. } | What::Disputed { .. } => ("log", 0, 0),
            What::Applied { member, .. } => ("applied", 0, *member),
            What::Leader { member, term } => {
                self.leaders.push([*member as i64, at, *term as i64]);
                ("leader", 0, *member)
            }
            What::Started { member } => ("leader", 0, *member),
            What::Clock { member, .. } | What::ClockSkip { member, .. } => ("clock", 0, *member),
            What::Fault(_) => ("fault", 0, 0),
            What::Sent { .. } | What::Arrived { .. } => ("message", 0, self.message(at, what)),
            What::Cluster { members } => {
                self.members.extend(members);
                ("run", 0, 0)
            }
            What::Quiet { .. } => {
                self.quiet.get_or_insert(record);
                ("run", 0, 0)
            }
            What::Panic { .. }
            | What::Node { .. }
            | What::Passed { .. }
            | What::Restored { .. }
            | What::NotRestored { .. }
            | What::Lineage { .. }
            | What::Begins(_)
            | What::Directories(_)
            | What::Pace(_)
            | What::Bounds(_)
            | What::Expects(_)
            | What::Lacks(_)
            | What::Inherits(_)
            | What::Abandoned
            | What::Members { .. } => ("run", 0, 0),
            What::Told { member, .. } | What::Crossed { member, .. } => ("told", 0, *member),
        }
    }

    fn invoke(&mut self, op: u64, client: u64, member: u64) {
        self.members.insert(member);
        self.ops_from.insert(op, client);
    }

    fn commit(&mut self, record: usize, revision: i64, leases: &[LeaseChange]) {
        if revision > self.revisions.last().map_or(1, |last| last[1]) {
            self.revisions.push([record as i64, revision]);
        }
        leases.iter().for_each(|change| self.lease(record, *change));
    }

    fn open_watch(&mut self, at: i64, open: &WatchOpen) {
        self.members.insert(open.member);
        self.watch_rows.insert(open.watch, self.watches.len());
        let [client, member, watch] = [open.client, open.member, open.watch].map(|id| id as i64);
        self.watches.push([at, -1, client, member, watch]);
    }

    fn end_watch(&mut self, at: i64, watch: u64) {
        if let Some(row) = self.watch_rows.get(&watch) {
            self.watches[*row][1] = at;
        }
    }

    /// Returns the client of a watch, or 0.
    fn watcher(&self, watch: u64) -> u64 {
        let row = self.watch_rows.get(&watch);
        row.map_or(0, |row| self.watches[*row][2].unsigned_abs())
    }

    /// Adds the sending or the arrival of a message. Returns the member that has sent or received
    /// it.
    fn message(&mut self, at: i64, what: &What) -> u64 {
        match what {
            What::Sent {
                message,
                from,
                to,
                text,
            } => {
                let name = text.split(' ').next().unwrap_or_default();
                let known = self.message_kinds.iter().position(|known| known == name);
                let kind = known.unwrap_or(self.message_kinds.len());
                if known.is_none() {
                    self.message_kinds.push(name.to_owned());
                }
                self.members.insert(*to);
                self.message_rows.insert(*message, self.messages.len());
                self.messages
                    .push([at, -1, *from as i64, *to as i64, kind as i64]);
                *from
            }
            What::Arrived { message } => match self.message_rows.get(message) {
                Some(row) => {
                    self.messages[*row][1] = at;
                    self.messages[*row][3].unsigned_abs()
                }
                None => 0,
            },
            _ => 0,
        }
    }

    fn lease(&mut self, record: usize, change: LeaseChange) {
        match change {
            LeaseChange::Granted { lease, ttl_s } => {
                self.lease_rows.insert(lease, self.leases.len());
                self.leases.push(Lease {
                    id: lease.to_string(),
                    ttl_s,
                    begin: record,
                    end: None,
                    renewed: Vec::new(),
                });
            }
            LeaseChange::Renewed { lease } => {
                if let Some(row) = self.lease_rows.get(&lease) {
                    self.leases[*row].renewed.push(record);
                }
            }
            LeaseChange::Ended { lease } => {
                if let Some(row) = self.lease_rows.get(&lease) {
                    self.leases[*row].end.get_or_insert(record);
                }
            }
            LeaseChange::Settled | LeaseChange::Unsettled => {}
        }
    }
}

fn shortened(mut text: String) -> String {
    if let Some((cut, _)) = text.char_indices().nth(TEXT_CHARS_MAX) {
        let left = text.len() - cut;
        text.truncate(cut);
        text += &format!("… ({left} more bytes in the trace)");
    }
    text
}
