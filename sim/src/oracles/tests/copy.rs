//! Generates correct histories from a single copy of the keys, with concurrent clients, lost
//! responses, stale serializable reads, interrupted and resumed watches, and a lease that ends.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::{
    kv::{Event, KeyRange, LeaseId},
    request::{
        Compare, CompareTarget, DeleteRangeRequest, Op, PutRequest, RangeRequest, Relation,
        TxnRequest,
    },
    response::OpResponse,
};

use crate::{
    history::{
        Body, History, LeaseChange, Outcome, Range, Request, Response, WatchEnd, WatchOpen, What,
    },
    oracles::model::State,
    plan::Stream,
};

const CLIENTS: u64 = 5;
const KEYS: u64 = 8;
const LEASE: i64 = 7;

/// Percentage of lost responses.
const LOST_PERCENT: u64 = 8;

/// Number of operations in a history.
pub(super) const OPS: u64 = 400;

/// An event of the simulation.
enum Step {
    Invoke { client: u64 },
    Apply { op: u64 },
    Return { op: u64, lost: bool },
    Deliver { watch: u64 },
    LeaseEnd,
}

/// The state of the simulation.
pub(super) struct Copy {
    stream: Stream,
    history: History,
    /// Scheduled steps by time. The second number orders simultaneous steps.
    agenda: BTreeMap<(u64, u64), Step>,
    /// The state of each revision, from 1 on.
    states: Vec<State>,
    changes: Vec<Vec<Event>>,
    requests: BTreeMap<u64, (u64, Request)>,
    answers: BTreeMap<u64, Response>,
    /// The next revision of each watch.
    watches: BTreeMap<u64, i64>,
    index: u64,
    steps: u64,
}

impl Copy {
    /// Generates a history.
    pub(super) fn run(seed: u64) -> History {
        let with_lease = Request::Put(PutRequest {
            lease: LeaseId::new(LEASE),
            ..PutRequest::new("", "")
        });
        let mut copy = Self {
            stream: Stream::new(seed, "copy"),
            history: History::new(),
            agenda: BTreeMap::new(),
            states: vec![State::at(1, &[]).with_leases_of(&[with_lease])],
            changes: Vec::new(),
            requests: BTreeMap::new(),
            answers: BTreeMap::new(),
            watches: BTreeMap::new(),
            index: 0,
            steps: 0,
        };
        copy.commit(
            0,
            Vec::new(),
            vec![LeaseChange::Granted {
                lease: LEASE,
                ttl_s: 1,
            }],
        );
        copy.open_watch(0, 1);
        (0..CLIENTS).for_each(|client| copy.plan(0, Step::Invoke { client }));
        copy.plan(1_000_000, Step::Deliver { watch: 1 });
        copy.plan(1_500_000_000, Step::LeaseEnd);
        while let Some(((at_ns, _), step)) = copy.agenda.pop_first() {
            copy.step(at_ns, step);
        }
        copy.history
    }

    fn plan(&mut self, at_ns: u64, step: Step) {
        self.steps += 1;
        self.agenda.insert((at_ns, self.steps), step);
    }

    /// A random time after `at_ns`.
    fn later(&mut self, at_ns: u64) -> u64 {
        at_ns + self.stream.magnitude(1, 50_000_000)
    }

    fn revision(&self) -> i64 {
        self.states.len() as i64
    }

    fn now(&self) -> &State {
        &self.states[self.states.len() - 1]
    }

    fn step(&mut self, at_ns: u64, step: Step) {
        match step {
            Step::Invoke { client } => self.invoke(at_ns, client),
            Step::Apply { op } => self.apply(at_ns, op),
            Step::Return { op, lost } => self.return_(at_ns, op, lost),
            Step::Deliver { watch } => self.deliver(at_ns, watch),
            Step::LeaseEnd => {
                let attached: Vec<Bytes> = self
                    .now()
                    .attached(LEASE)
                    .map(|kv| kv.key.clone())
                    .collect();
                let mod_revision = self.revision() + 1;
                let delete = |key| Event::Delete {
                    key,
                    mod_revision,
                    prev: None,
                };
                let events = attached.into_iter().map(delete).collect();
                self.commit(at_ns, events, vec![LeaseChange::Ended { lease: LEASE }]);
            }
        }
    }

    fn invoke(&mut self, at_ns: u64, client: u64) {
        let op = self.requests.len() as u64;
        if op >= OPS {
            return;
        }
        let request = self.request(at_ns, op);
        let what = What::Invoke {
            op,
            client,
            member: 1,
            request: request.clone(),
        };
        self.history.push(at_ns, what);
        self.requests.insert(op, (client, request));
        let (apply_ns, lost) = (self.later(at_ns), self.stream.chance(LOST_PERCENT));
        let mut return_ns = self.later(apply_ns);
        // A request without a response may take effect before its client gives up, long after that,
        // or never.
        if lost && self.stream.chance(50) {
            return_ns = at_ns + 1;
        }
        if !lost || self.stream.chance(60) {
            self.plan(apply_ns, Step::Apply { op });
        }
        self.plan(return_ns, Step::Return { op, lost });
    }

    fn apply(&mut self, at_ns: u64, op: u64) {
        let request = self.requests[&op].1.clone();
        let serializable = matches!(&request, Request::Range(range) if range.serializable);
        let newest = self.revision();
        let revision = if serializable {
            self.stream.between(1, newest.unsigned_abs()).cast_signed()
        } else {
            newest
        };
        let shown = match &request {
            Request::Range(range) if range.request.revision > 0 => range.request.revision,
            _ => revision,
        };
        let state = &self.states[usize::try_from(shown).unwrap() - 1];
        let (result, events) = state.outcome(&request.op().unwrap());
        let mut result = result.expect("no request is invalid");
        let revision = revision + i64::from(!events.is_empty());
        if let OpResponse::Range(range) = &mut result {
            range.revision = revision;
        }
        let body = Body::Kv(result);
        if !events.is_empty() {
            self.commit(at_ns, events, Vec::new());
        }
        self.answers.insert(op, Response { revision, body });
    }

    fn return_(&mut self, at_ns: u64, op: u64, lost: bool) {
        let outcome = match self.answers.remove(&op) {
            Some(response) if !lost => Outcome::Ok(response),
            _ => Outcome::Unknown("deadline".into()),
        };
        self.history.push(at_ns, What::Return { op, outcome });
        let (client, next_ns) = (self.requests[&op].0, self.later(at_ns));
        self.plan(next_ns, Step::Invoke { client });
    }

    fn commit(&mut self, at_ns: u64, events: Vec<Event>, leases: Vec<LeaseChange>) {
        if !events.is_empty() {
            let mut state = self.now().clone();
            state.apply(&events);
            self.states.push(state);
            self.changes.push(events.clone());
        }
        self.index += 1;
        let (index, revision, state_hash) = (self.index, self.revision(), self.index * 31);
        self.history.push(
            at_ns,
            What::Committed {
                index,
                term: 1,
                revision,
                events,
                leases,
            },
        );
        for member in 1..=3 {
            let what = What::Applied {
                member,
                index,
                term: 1,
                revision,
                state_hash,
            };
            self.history.push(at_ns, what);
        }
    }

    fn open_watch(&mut self, at_ns: u64, start_revision: i64) {
        let watch = self.watches.len() as u64 + 1;
        self.watches.insert(watch, start_revision);
        let keys = KeyRange::From("k3".into());
        self.history.push(
            at_ns,
            What::WatchOpen(WatchOpen {
                watch,
                client: 99,
                member: 1,
                keys,
                start_revision,
                prev_kv: false,
                no_put: false,
                no_delete: false,
            }),
        );
        let revision = self.revision();
        self.history
            .push(at_ns, What::WatchCreated { watch, revision });
    }

    /// Delivers all or some of the pending events, then continues, reports progress, or breaks the
    /// stream.
    fn deliver(&mut self, at_ns: u64, watch: u64) {
        let (next, revision) = (self.watches[&watch], self.revision());
        let until = match self.stream.chance(50) && next <= revision {
            true => self
                .stream
                .between(next as u64, revision as u64)
                .cast_signed(),
            false => revision,
        };
        let wanted = self.changes.iter().flatten().filter(|event| {
            (next..=until).contains(&event.mod_revision()) && event.key()[..] >= b"k3"[..]
        });
        let events: Vec<Event> = wanted.cloned().collect();
        if !events.is_empty() {
            let what = What::WatchEvents {
                watch,
                revision: until,
                fragment: false,
                events,
            };
            self.history.push(at_ns, what);
        } else if until >= next && self.stream.chance(50) {
            self.history.push(
                at_ns,
                What::WatchProgress {
                    watch,
                    revision: until,
                },
            );
        }
        let next = next.max(until + 1);
        self.watches.insert(watch, next);
        if self.agenda.is_empty() {
            return;
        }
        let mut watch = watch;
        if self.stream.chance(10) {
            self.history.push(
                at_ns,
                What::WatchEnd {
                    watch,
                    why: WatchEnd::Broken,
                },
            );
            self.open_watch(at_ns, next);
            watch += 1;
        }
        let at_ns = self.later(at_ns);
        self.plan(at_ns, Step::Deliver { watch });
    }

    fn request(&mut self, at_ns: u64, op: u64) -> Request {
        let last = KEYS - 1;
        let key = |stream: &mut Stream| Bytes::from(format!("k{}", stream.between(0, last)));
        let stream = &mut self.stream;
        let (one, other) = (key(stream), key(stream));
        let span = KeyRange::Range {
            start: one.clone().min(other.clone()),
            end: one.clone().max(other),
        };
        let lease = if stream.chance(10) && at_ns < 1_000_000_000 {
            LeaseId::new(LEASE)
        } else {
            None
        };
        let put = PutRequest {
            lease,
            prev_kv: stream.chance(50),
            ..PutRequest::new(one.clone(), format!("v{op}"))
        };
        let delete = DeleteRangeRequest {
            range: KeyRange::Key(one.clone()),
            prev_kv: stream.chance(50),
        };
        let newest = self.states.len() as u64;
        let range = RangeRequest {
            revision: if stream.chance(20) {
                stream.between(1, newest).cast_signed()
            } else {
                0
            },
            limit: if stream.chance(20) { 2 } else { 0 },
            ..RangeRequest::new(span.clone())
        };
        match stream.weighted(&[6, 1, 1, 4, 2, 3]) {
            0 => Request::Put(put),
            1 => Request::Delete(delete),
            2 => Request::Delete(DeleteRangeRequest {
                range: span,
                prev_kv: true,
            }),
            3 => Request::Range(range.into()),
            4 => Request::Range(Range {
                serializable: true,
                ..RangeRequest {
                    revision: 0,
                    ..range
                }
                .into()
            }),
            _ => {
                let known = self.states[self.states.len() - 1].get(&one);
                let target = CompareTarget::ModRevision(known.map_or(0, |kv| kv.mod_revision));
                Request::Txn(TxnRequest {
                    compares: vec![Compare {
                        range: KeyRange::Key(one),
                        relation: Relation::Equal,
                        target,
                    }],
                    success: vec![
                        Op::Put(put),
                        Op::Range(RangeRequest {
                            revision: 0,
                            ..range
                        }),
                    ],
                    failure: vec![Op::DeleteRange(delete)],
                })
            }
        }
    }
}
