//! Expensive commands, and those that read values from the disk. Heartbeats, elections and reads must
//! not wait for them.
//!
//! They are applied to a copy of the state on another thread, and the copy then replaces the state.
//! Copying is cheap, because both share their data. Meanwhile, this member serves the old state,
//! like a member that lags behind: writes and linearizable reads wait.

use std::sync::{Arc, atomic::Ordering};

use quorate_core::{Applied, StateMachine, kv::Event, probe, values::Load, watch::Matching};
use quorate_ids::{Index, Term};
use quorate_runtime::task;
use quorate_storage::Unreadable;

use super::{DecodedProposal, Effects, Outcome, Replica, running_hash::outcome_digest};

impl Replica {
    /// Applies an entry on another thread.
    pub(super) async fn apply_in_background(
        &self,
        proposal: &DecodedProposal,
    ) -> Result<Applied, Unreadable> {
        probe!(AppliedApart);
        // The copy would bring back history that compaction removes in the meantime.
        self.is_compaction_held.store(true, Ordering::Relaxed);
        let state = self.with_state(StateMachine::clone);
        let (observer, own) = (self.observer.clone(), proposal.clone());
        let apply = move |load: Load<'_>| {
            observer.iter().for_each(|it| it.applying(&own.entry));
            let mut copy = state.clone();
            let effects = Effects::of(&mut copy, &own, load)?;
            Ok((copy, effects))
        };
        let applied = self.values.compute(apply).await.map(|(changed, effects)| {
            let mut state = self.state.write().expect("apply does not panic");
            let applied = self.complete(&proposal.entry, effects, &changed);
            (std::mem::replace(&mut *state, changed), applied)
        });
        self.is_compaction_held.store(false, Ordering::Relaxed);
        let (replaced, applied) = applied?;
        task::drop_in_background(replaced);
        Ok(applied)
    }

    /// Adds an entry with very many events to the running hash, on another thread.
    pub(super) async fn hash_in_background(
        &self,
        proposal: &DecodedProposal,
        applied: Applied,
    ) -> Applied {
        let (outcome, applied) =
            task::run_blocking(move || (outcome_digest(&applied), applied)).await;
        let entry = &proposal.entry;
        self.add_to_hash(
            Index(entry.index),
            Term(entry.term),
            [proposal.digest, outcome],
        );
        applied
    }

    /// Queues very many events of one revision for their watchers, on another thread.
    pub(super) async fn publish_in_background(&self, revision: i64, events: Arc<[Event]>) {
        let watches = self.watches.clone();
        let publish = move || {
            let mut matching = Matching::new(revision, events);
            watches.publish_matching(&mut matching);
            // This may free many events, so do it on this thread, too.
            drop(matching);
        };
        task::run_blocking(publish).await;
    }
}

/// Drops the remaining data of an entry on another thread, because it may be large.
pub(super) fn drop_rest(unheard: Option<Outcome>, events: Arc<[Event]>) {
    task::drop_in_background((unheard, events));
}
