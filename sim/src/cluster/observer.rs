//! Records the entries that a member applies.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use quorate_core::{
    Applied, Command, Entry, LeaseChange, StateMachine,
    auth::Author,
    members::{Member, Role},
    stamp::Actor,
    values::NewValues,
};
use quorate_model::Model;
use quorate_replication::replica::{Observer, Replica};

use super::{Lineage, gauges::Gauges, options};
use crate::history::{self, Incident, Told, What, without_password, without_prev};

/// Computing the state hash reads all revisions of all keys. With up to this many revisions, it is
/// computed after each entry, and less often the more revisions there are.
const REVISIONS_HASHED_EACH: u64 = 16;

/// Records the entries that one member applies.
pub(super) struct ApplyObserver {
    pub(super) member: u64,
    pub(super) lineage: Arc<Lineage>,
    pub(super) gauges: Arc<Gauges>,
    /// Whether a bit of the running hash is about to flip.
    pub(super) flips_hash: Arc<AtomicBool>,
}

impl Observer for ApplyObserver {
    fn stored(&self, values: &NewValues) {
        self.lineage.values.add(values);
    }

    fn applied(&self, entry: &Entry, applied: &Applied, state: &StateMachine) {
        if entry.index <= self.lineage.first_index {
            return;
        }
        let applied = &self.lineage.values.resolve(applied);
        let is_first = (self.lineage.recorder).committed(entry.index, committed(entry, applied));
        if is_first && !applied.events.is_empty() {
            self.lineage.recorder.told(self.member, stamp(entry, state));
        }
        if let (Command::Auth(request), Ok(_)) = (&entry.command, &applied.result) {
            self.lineage
                .recorder
                .auth_changed(entry.index, without_password(request));
        }
        if let (Command::Members(_), Ok(_)) = (&entry.command, &applied.result) {
            let number = |member: &Member| options::number(&member.peer_urls);
            let (voters, others): (Vec<_>, Vec<_>) = state
                .members()
                .iter()
                .partition(|member| member.role == Role::Voter);
            let voters = voters.into_iter().filter_map(number).collect();
            let others = others.into_iter().filter_map(number).collect();
            self.lineage
                .recorder
                .members_changed(entry.index, voters, others);
        }
        let resume = || Model::resume(state, &self.lineage.values.keys(state));
        if is_first && let Some(text) = self.lineage.reference.judge(entry, applied, resume) {
            self.lineage.recorder.push(What::Disputed {
                index: entry.index,
                text,
            });
        }
        if let Some(text) = self.lineage.outcomes.compare(entry.index, applied) {
            let index = entry.index;
            self.lineage.recorder.push(What::Told {
                member: self.member,
                told: Told::Differs { index, text },
            });
        }
        if applied.result.is_ok() {
            self.gauges.applied(entry, state, is_first);
        }
        self.record_state(state);
    }

    fn restored(&self, state: &StateMachine) {
        self.gauges.loaded(state);
        let recorder = &self.lineage.recorder;
        recorder.installed(self.member, state.applied_index());
        recorder.told(self.member, Told::Installs);
        self.record_state(state);
    }

    fn settled(&self, replica: &Replica) {
        if replica.with_state(is_sampled) {
            replica.validate();
        }
        if let Some(mark) = replica.running_hash.latest()
            && self.flips_hash.swap(false, Relaxed)
        {
            let member = self.member;
            self.lineage.recorder.fault(Incident::HashFlips { member });
            let flipped = Some(mark.hash ^ 1);
            replica.running_hash.restart(mark.index, flipped);
        }
    }
}

impl ApplyObserver {
    fn record_state(&self, state: &StateMachine) {
        let index = state.applied_index();
        self.lineage.recorder.applied(self.member, index);
        // Once faults have stopped, every entry is recorded, to show that the members agree at the
        // end.
        if !is_sampled(state) && !self.lineage.recorder.is_quiet() {
            return;
        }
        self.lineage.recorder.push(What::Applied {
            member: self.member,
            index,
            term: state.applied_term(),
            revision: state.revision(),
            state_hash: state.view().state_hash(),
        });
    }
}

/// Depends on replicated state only, so that all members record the same entries.
fn is_sampled(state: &StateMachine) -> bool {
    let kept = state.revision() - state.compact_revision().max(0);
    let stride = kept.unsigned_abs() / REVISIONS_HASHED_EACH;
    state
        .applied_index()
        .is_multiple_of(stride.max(1).next_power_of_two())
}

/// Reports the stamp of the revision that an entry has made.
fn stamp(entry: &Entry, state: &StateMachine) -> Told {
    let (revision, term) = (state.revision(), entry.term);
    let Some(stamp) = state.stamp(revision) else {
        return Told::Unstamped { revision, term };
    };
    Told::Stamps {
        revision,
        term,
        wall_ms: stamp.wall_ms,
        actor: match stamp.actor {
            Actor::Anonymous => "anonymous".to_owned(),
            Actor::Expiry => "expiry".to_owned(),
            Actor::User(name) => format!("user:{name}"),
        },
        sender: match &entry.author {
            Author::Anonymous => "anonymous".to_owned(),
            Author::Member => "expiry".to_owned(),
            Author::User { name, .. } => format!("user:{name}"),
        },
    }
}

fn committed(entry: &Entry, applied: &Applied) -> What {
    What::Committed {
        index: entry.index,
        term: entry.term,
        revision: applied.revision,
        events: applied.events.iter().map(without_prev).collect(),
        leases: lease_changes(entry, applied),
    }
}

fn lease_changes(entry: &Entry, applied: &Applied) -> Vec<history::LeaseChange> {
    let mut changes: Vec<_> = applied.lease_changes.iter().map(lease_change).collect();
    match entry.command {
        Command::LeaseRenewalsFlushed { term } if term == entry.term => {
            changes.push(history::LeaseChange::Settled);
        }
        Command::LeaseRenew { .. } if changes.is_empty() => {
            changes.push(history::LeaseChange::Unsettled);
        }
        _ => {}
    }
    changes
}

fn lease_change(change: &LeaseChange) -> history::LeaseChange {
    match *change {
        LeaseChange::Granted { id, ttl_s, .. } => history::LeaseChange::Granted {
            lease: id.get(),
            ttl_s,
        },
        LeaseChange::Renewed { id, .. } => history::LeaseChange::Renewed { lease: id.get() },
        LeaseChange::Ended { id } => history::LeaseChange::Ended { lease: id.get() },
    }
}
