//! Checks that a lease lasts for at least its time to live by the fastest clock, that it ends soon
//! after it by the slowest clock, and that its keys are deleted in one revision.
//!
//! Every acknowledged grant or renewal guarantees the time to live from some moment between its
//! request and its response. The check starts at the request, and uses the fastest clock of all
//! members at each time, so that it never reports a false violation. A lease that may have been
//! revoked may end at any time.
//!
//! | | property | checked by |
//! |---|---|---|
//! | L1 | a lease does not end early | `check_not_early`, `check_not_revived` |
//! | L2 | it ends within a bounded time | `check_ends`, [`lateness`](super::lateness) |
//! | L3 | proposals of old leaders to end it have no effect | `model_equivalence`; L1 |
//! | L4 | its keys are deleted with it in one revision | `check_keys`, `check_reads`, `watch` |
//! | L5 | its remaining time only grows by renewals | [`remaining`](super::remaining) |
//! | L6 | replicas agree despite restarts and clocks that go back | `replica_equality` |

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::{
    kv::{Event, LeaseId},
    response::OpResponse,
};

use super::{
    Finding,
    clocks::Clocks,
    lateness::{Lateness, Life},
    ledger::Ledger,
    model::State,
    remaining::check_remaining,
    seconds,
};
use crate::history::{Body, History, LeaseChange, Operation, Outcome, Request, Text, reason};

/// How long after its answer a keep-alive may renew the lease again. Members forward keep-alives to
/// the leader, and repeat them if the connection breaks; the leader may still receive the first one.
/// A broken connection is closed after 6 seconds.
const REPEATED_NS: u64 = 6_000_000_000;

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let operations = history.operations();
    let ledger = Ledger::of(history)?;
    let clocks = Clocks::of(history);
    check_keys(&ledger)?;
    let leases = Lease::all(&operations, &ledger);
    let lateness = Lateness::of(history, &ledger, &clocks);
    // The keep-alives of programs are not recorded.
    let knows_renewals = !history.has_programs();
    for lease in leases.values() {
        if let Some(life) = lease.life().filter(|_| knows_renewals) {
            lateness.ends_in_time(&life)?;
        }
        lease.check_not_early(&clocks)?;
        lease.check_not_revived()?;
        lease.check_ends(history, &ledger, &clocks)?;
    }
    check_remaining(history, &operations)?;
    check_reads(&operations, &leases)
}

/// Everything known about one lease. Each ID is granted at most once.
#[derive(Default)]
struct Lease<'a> {
    id: i64,
    /// Time of the grant's response, nanoseconds.
    granted_ns: Option<u64>,
    /// Acknowledged grants and renewals.
    promises: Vec<Promise>,
    /// The latest time at which a request that may have renewed it was in progress.
    last_renewal_ns: u64,
    /// The latest renewal in the log that may be the repetition of an answered request, nanoseconds.
    repeated_renewal_ns: u64,
    /// Requests that may have revoked it.
    revokes: Vec<&'a Operation<'a>>,
    /// Observations that it had ended.
    ends: Vec<End>,
    /// Its grant in the log: time, time to live in seconds, record.
    logged_grant: Option<(u64, i64, usize)>,
    /// Its end in the log: time, record.
    logged_end: Option<(u64, usize)>,
}

/// A guarantee that the lease lasts for `ttl_s`, starting at `from_ns` or later.
struct Promise {
    from_ns: u64,
    ttl_s: i64,
    records: Vec<usize>,
}

/// An observation that the lease had ended by `by_ns`.
struct End {
    by_ns: u64,
    records: Vec<usize>,
}

impl<'a> Lease<'a> {
    fn all(operations: &'a [Operation<'a>], ledger: &Ledger<'_>) -> BTreeMap<i64, Self> {
        let mut leases: BTreeMap<i64, Self> = BTreeMap::new();
        for operation in operations {
            if let Request::LeaseGrant { lease, .. } = operation.request {
                leases.entry(*lease).or_insert(Self {
                    id: *lease,
                    ..Self::default()
                });
            }
            if let Some(lease) = named(operation.request).and_then(|id| leases.get_mut(&id)) {
                lease.note(operation);
            }
        }
        for entry in &ledger.log {
            for change in entry.leases {
                let (LeaseChange::Granted { lease, .. }
                | LeaseChange::Renewed { lease }
                | LeaseChange::Ended { lease }) = *change
                else {
                    continue;
                };
                let known = leases.entry(lease).or_insert(Self {
                    id: lease,
                    ..Self::default()
                });
                known.note_logged(change, entry.at_ns, entry.record);
            }
        }
        leases
    }

    fn note(&mut self, operation: &'a Operation<'a>) {
        let records = operation.records();
        let from_ns = operation.invoke_ns;
        match (operation.request, operation.body()) {
            (Request::LeaseGrant { .. }, Some(Body::LeaseGrant { ttl_s, .. })) => {
                self.granted_ns = operation.end.map(|(at_ns, _, _)| at_ns);
                self.promises.push(Promise {
                    from_ns,
                    ttl_s: *ttl_s,
                    records,
                });
            }
            (Request::LeaseKeepAlive(_), Some(Body::LeaseKeepAlive { ttl_s })) if *ttl_s > 0 => {
                self.promises.push(Promise {
                    from_ns,
                    ttl_s: *ttl_s,
                    records,
                });
            }
            (Request::LeaseRevoke(_), _) if operation.may_have_happened() => {
                self.revokes.push(operation);
            }
            _ => {}
        }
        if matches!(operation.request, Request::LeaseKeepAlive(_)) && operation.may_have_happened()
        {
            let until_ns = operation.end.map_or(from_ns, |(at_ns, _, _)| at_ns);
            self.last_renewal_ns = self.last_renewal_ns.max(until_ns);
        }
        if let (Some(granted_ns), Some((by_ns, _, outcome))) = (self.granted_ns, operation.end)
            && from_ns > granted_ns
            && says_gone(outcome)
        {
            self.ends.push(End {
                by_ns,
                records: operation.records(),
            });
        }
    }

    fn note_logged(&mut self, change: &LeaseChange, at_ns: u64, record: usize) {
        match change {
            LeaseChange::Granted { ttl_s, .. } => {
                self.logged_grant = Some((at_ns, *ttl_s, record));
            }
            LeaseChange::Renewed { .. } => {
                if at_ns <= self.last_renewal_ns + REPEATED_NS {
                    self.repeated_renewal_ns = self.repeated_renewal_ns.max(at_ns);
                }
            }
            LeaseChange::Settled | LeaseChange::Unsettled => {}
            LeaseChange::Ended { .. } => {
                self.logged_end = Some((at_ns, record));
                self.ends.push(End {
                    by_ns: at_ns,
                    records: vec![record],
                });
            }
        }
    }

    /// The period from its last known renewal to its expiry, if it has expired.
    fn life(&self) -> Option<Life> {
        let (granted_ns, ttl_s, _) = self.logged_grant?;
        let (ended_ns, end) = self.logged_end?;
        let renewed_ns = granted_ns
            .max(self.last_renewal_ns)
            .max(self.repeated_renewal_ns);
        let known = self.revokes.is_empty() && renewed_ns < ended_ns;
        known.then_some(Life {
            lease: self.id,
            ttl_ns: ttl_ns(ttl_s),
            renewed_ns,
            ended_ns,
            end,
        })
    }

    /// Checks that it did not end before the guaranteed time.
    fn check_not_early(&self, clocks: &Clocks) -> Result<(), Finding> {
        for end in &self.ends {
            if self
                .revokes
                .iter()
                .any(|revoke| revoke.invoke_ns <= end.by_ns)
            {
                continue;
            }
            for promise in self
                .promises
                .iter()
                .filter(|promise| promise.from_ns <= end.by_ns)
            {
                let lived_ns = clocks.fastest_ns(promise.from_ns, end.by_ns);
                if lived_ns >= ttl_ns(promise.ttl_s) {
                    continue;
                }
                let text = format!(
                    "lease {} should last {} s from {} on, but had ended at {}, after {} by \
                     the fastest clock",
                    self.id,
                    promise.ttl_s,
                    seconds(promise.from_ns),
                    seconds(end.by_ns),
                    seconds(lived_ns),
                );
                return Finding::err(text, [&promise.records[..], &end.records].concat());
            }
        }
        Ok(())
    }

    /// Checks that it was not renewed after its end.
    fn check_not_revived(&self) -> Result<(), Finding> {
        for end in &self.ends {
            let after = self
                .promises
                .iter()
                .find(|promise| promise.from_ns > end.by_ns);
            if let Some(promise) = after {
                let text = format!(
                    "lease {} had ended at {}, but was renewed later",
                    self.id,
                    seconds(end.by_ns)
                );
                return Finding::err(text, [&promise.records[..], &end.records].concat());
            }
        }
        Ok(())
    }

    /// Checks that it ends if no client renews it after the last fault. Requires the log, because
    /// the end of a lease may not be visible anywhere else.
    fn check_ends(
        &self,
        history: &History,
        ledger: &Ledger<'_>,
        clocks: &Clocks,
    ) -> Result<(), Finding> {
        let (Some(quiet), Some((granted_ns, ttl_s, record))) = (history.quiet(), self.logged_grant)
        else {
            return Ok(());
        };
        let from_ns = self.last_renewal_ns.max(granted_ns).max(quiet.since_ns);
        let over_ns = clocks.slowest_reaches_ns(from_ns, ttl_ns(ttl_s));
        if self.logged_end.is_some()
            || ledger.log.is_empty()
            || history.end_ns() < over_ns.saturating_add(quiet.bound_ns)
        {
            return Ok(());
        }
        let text = format!(
            "lease {} of {ttl_s} s was last renewed before {} and had not ended at {}",
            self.id,
            seconds(from_ns),
            seconds(history.end_ns()),
        );
        Finding::err(text, [record])
    }
}

/// Checks that the keys of a lease are deleted with it in one revision, and that keys are only
/// attached to existing leases. Requires a log with lease changes.
fn check_keys(ledger: &Ledger<'_>) -> Result<(), Finding> {
    if ledger.log.iter().all(|entry| entry.leases.is_empty()) {
        return Ok(());
    }
    let mut state = ledger.first_state();
    let mut alive: BTreeMap<i64, usize> = BTreeMap::new();
    for entry in &ledger.log {
        let ended = entry.leases.iter().filter_map(|change| match change {
            LeaseChange::Ended { lease } => Some(*lease),
            _ => None,
        });
        for lease in ended {
            check_gone(&state, entry.events, lease, entry.record)?;
            alive.remove(&lease);
        }
        for event in entry.events {
            if let Event::Put { kv, .. } = event
                && let Some(lease) = kv.lease.map(LeaseId::get)
                && !alive.contains_key(&lease)
            {
                let text = format!(
                    "{} was attached to lease {lease}, which does not exist",
                    kv.key.text()
                );
                return Finding::err(text, [entry.record]);
            }
        }
        for change in entry.leases {
            if let LeaseChange::Granted { lease, .. } = change {
                alive.insert(*lease, entry.record);
            }
        }
        state.apply(entry.events);
    }
    Ok(())
}

fn check_gone(before: &State, events: &[Event], lease: i64, record: usize) -> Result<(), Finding> {
    let deleted = |key: &Bytes| {
        events
            .iter()
            .any(|event| matches!(event, Event::Delete { key: gone, .. } if gone == key))
    };
    match before.attached(lease).find(|kv| !deleted(&kv.key)) {
        None => Ok(()),
        Some(kv) => Finding::err(
            format!("lease {lease} ended, but not its key {}", kv.key.text()),
            [record],
        ),
    }
}

/// Checks that no linearizable read returns a key of a lease that had ended before.
fn check_reads(
    operations: &[Operation<'_>],
    leases: &BTreeMap<i64, Lease<'_>>,
) -> Result<(), Finding> {
    for operation in operations
        .iter()
        .filter(|operation| operation.is_linearizable())
    {
        let (Request::Range(range), Some(Body::Kv(OpResponse::Range(found)))) =
            (operation.request, operation.body())
        else {
            continue;
        };
        for kv in found.kvs.iter().filter(|_| range.request.revision == 0) {
            let Some(lease) = kv.lease.and_then(|id| leases.get(&id.get())) else {
                continue;
            };
            let Some(end) = lease
                .ends
                .iter()
                .find(|end| end.by_ns < operation.invoke_ns)
            else {
                continue;
            };
            let text = format!(
                "op{} returned {} with lease {}, which had ended at {}",
                operation.id,
                kv.key.text(),
                lease.id,
                seconds(end.by_ns),
            );
            return Finding::err(text, [&operation.records()[..], &end.records].concat());
        }
    }
    Ok(())
}

/// The lease that the request refers to.
fn named(request: &Request) -> Option<i64> {
    match request {
        Request::LeaseGrant { lease, .. }
        | Request::LeaseRevoke(lease)
        | Request::LeaseKeepAlive(lease)
        | Request::LeaseTimeToLive(lease) => Some(*lease),
        Request::Put(put) => put.lease.map(LeaseId::get),
        _ => None,
    }
}

/// Whether the outcome shows that the lease does not exist.
fn says_gone(outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Ok(response) => matches!(
            response.body,
            Body::LeaseKeepAlive { ttl_s: ..=0 } | Body::LeaseTimeToLive { ttl_s: -1, .. }
        ),
        Outcome::Failed(text) => text.contains(reason::LEASE_NOT_FOUND),
        Outcome::Unknown(_) => false,
    }
}

fn ttl_ns(ttl_s: i64) -> u64 {
    u64::try_from(ttl_s)
        .unwrap_or(0)
        .saturating_mul(1_000_000_000)
}
