//! Checks the results of the Lock and Election services. The client whose key was created first
//! under a name holds the lock, or is the leader.
//!
//! Members implement these services by reads and writes of keys, whose order
//! [`linearizability`](super::linearizability) checks. The rules here compare results with the
//! keys:
//!
//! * The holder of a lock has a key at the revision of the response, and no older key exists under
//!   the name. Two clients can hold a lock at different times only if the first one's key was
//!   deleted in between, by an unlock, the end of its lease, or a delete.
//! * When a candidate is elected, no older key exists at the time of the response. Its own key may
//!   already be gone together with its lease. etcd behaves in the same way: leaders must keep their
//!   lease alive.
//! * A proclamation has changed the given key of the leader, and not a newer key with the same
//!   name.
//! * After an unlock or a resignation, the key does not exist.
//! * The reported leader has the oldest key.
//! * Errors such as "no leader" were true during the call ([`refusals`]).

mod refusals;

use bytes::Bytes;
use quorate_core::kv::{Event, KeyRange, KeyValue, LeaseId};

use self::refusals::check_refusals;
use super::{Finding, ledger::Ledger, model::State, seconds};
use crate::history::{Body, History, Operation, Place, QueueAnswer, QueueCall, Request, Text};

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let operations = history.operations();
    let ledger = Ledger::of(history)?;
    let mut claims: Vec<Claim<'_>> = operations
        .iter()
        .filter_map(|operation| Claim::of(operation, &ledger))
        .collect();
    claims.sort_by_key(|claim| claim.revision);
    let mut states = ledger.states();
    for claim in claims {
        let written = ledger.get(claim.revision);
        let events = written.map_or(&[][..], |revision| &revision.events);
        claim.check_key(&ledger)?;
        claim.check(states.at(claim.revision), events)?;
    }
    check_refusals(&operations, &ledger)
}

/// The result of a call, and the revision at which it must be true.
struct Claim<'a> {
    operation: &'a Operation<'a>,
    call: &'a QueueCall,
    answer: &'a QueueAnswer,
    revision: i64,
}

impl<'a> Claim<'a> {
    fn of(operation: &'a Operation<'a>, ledger: &Ledger<'_>) -> Option<Self> {
        let Request::Queue(queueing) = operation.request else {
            return None;
        };
        let (end_ns, response) = operation.acknowledged()?;
        let Body::Queue(answer) = &response.body else {
            return None;
        };
        let revision = match answer {
            // The response header has the revision at which the candidate's key was created.
            QueueAnswer::Elected { .. } if ledger.knows_commit_times() => {
                ledger.newest_at(end_ns).max(response.revision)
            }
            QueueAnswer::Elected { .. } => ledger.last().max(response.revision),
            _ => response.revision,
        };
        Some(Self {
            operation,
            call: queueing.call(),
            answer,
            revision,
        })
    }

    /// Checks that the returned key belongs to the caller, and has the right create revision.
    fn check_key(&self, ledger: &Ledger<'_>) -> Result<(), Finding> {
        let (key, created) = match self.answer {
            QueueAnswer::Locked(key) => (key, None),
            QueueAnswer::Elected { key, created } => (key, Some(*created)),
            _ => return Ok(()),
        };
        let is_created = |created| {
            let events = ledger
                .get(created)
                .map_or(&[][..], |revision| &revision.events);
            events.iter().any(|event| {
                matches!(event, Event::Put { kv, .. }
                    if kv.key == *key && kv.create_revision == created)
            })
        };
        if self.call.key().as_ref() == Some(key) && created.is_none_or(is_created) {
            return Ok(());
        }
        self.accuse(&format!(
            "returned {}, which is not the key that the caller created",
            key.text()
        ))
    }

    /// Checks the result against the state after its revision. `changes` are the events of that
    /// revision.
    fn check(&self, state: &State, changes: &[Event]) -> Result<(), Finding> {
        match (self.call, self.answer) {
            (QueueCall::Lock { lease, .. }, QueueAnswer::Locked(key)) => {
                let own = state
                    .get(key)
                    .filter(|own| own.lease == LeaseId::new(*lease));
                let Some(own) = own else {
                    return self.accuse(&format!(
                        "acquired the lock with {}, which does not exist",
                        key.text()
                    ));
                };
                self.check_first(state, own.create_revision)
            }
            (QueueCall::Campaign { .. }, QueueAnswer::Elected { created, .. }) => {
                self.check_first(state, *created)
            }
            (QueueCall::Unlock { key }, _) => self.check_gone(state, key, None),
            (QueueCall::Resign(place), _) => {
                self.check_gone(state, &place.key, Some(place.created))
            }
            (QueueCall::Proclaim { place, value }, _) => {
                self.check_proclaimed(place, value, changes)
            }
            (QueueCall::Leader { .. }, QueueAnswer::Leads(kv)) => {
                match first(state, &self.below()) {
                    Some(leader) if leader == kv => Ok(()),
                    Some(leader) => {
                        let (kv, leader) = (kv.text(), leader.text());
                        self.accuse(&format!("returned {kv}, but the leader is {leader}"))
                    }
                    None => self.accuse(&format!("returned {}, but there is no leader", kv.text())),
                }
            }
            _ => Ok(()),
        }
    }

    fn below(&self) -> KeyRange {
        self.call
            .below()
            .expect("calls with this result have a name")
    }

    fn check_first(&self, state: &State, created: i64) -> Result<(), Finding> {
        match first(state, &self.below()) {
            Some(earlier) if earlier.create_revision < created => {
                let earlier = earlier.text();
                let text =
                    format!("succeeded with a key created at {created}, but {earlier} is older");
                self.accuse(&text)
            }
            _ => Ok(()),
        }
    }

    fn check_gone(&self, state: &State, key: &Bytes, created: Option<i64>) -> Result<(), Finding> {
        let is_it = |kv: &&KeyValue| created.is_none_or(|created| kv.create_revision == created);
        match state.get(key).filter(is_it) {
            Some(kv) => self.accuse(&format!("succeeded, but {} still exists", kv.text())),
            None => Ok(()),
        }
    }

    fn check_proclaimed(
        &self,
        place: &Place,
        value: &Bytes,
        changes: &[Event],
    ) -> Result<(), Finding> {
        let is_put = changes.iter().any(|event| {
            matches!(event, Event::Put { kv, .. } if kv.key == place.key
                && kv.value == *value
                && kv.create_revision == place.created)
        });
        if is_put {
            return Ok(());
        }
        let (key, created) = (place.key.text(), place.created);
        let text = format!("succeeded, but did not put {key}, created at {created}");
        self.accuse(&text)
    }

    fn accuse(&self, text: &str) -> Result<(), Finding> {
        let (operation, revision) = (self.operation, self.revision);
        let at = seconds(operation.end.map_or(0, |(at_ns, ..)| at_ns));
        let text = format!("op{} {text} (revision {revision}, {at})", operation.id);
        Finding::err(text, operation.records())
    }
}

/// The oldest of the given keys.
pub(super) fn first<'a>(state: &'a State, keys: &KeyRange) -> Option<&'a KeyValue> {
    let all = state.iter().filter(|kv| keys.contains(&kv.key));
    all.min_by_key(|kv| kv.create_revision)
}
