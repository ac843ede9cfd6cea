//! Expensive commands, and those that read values from the disk. Heartbeats, elections and reads must
//! not wait for them.
//!
//! They are applied to a copy of the state on another thread, and the copy then replaces the state.
//! Copying is cheap, because both share their data. Meanwhile, this member serves the old state,
//! like a member that lags behind: writes and linearizable reads wait.

use std::{
    ops::RangeInclusive,
    sync::{Arc, atomic::Ordering},
};

use bytes::Bytes;
use quorate_core::{Applied, StateMachine, kv::Event, values::Load, watch::Matching};
use quorate_probe::probe;
use quorate_runtime::task;
use quorate_storage::Unreadable;

use super::{
    DecodedProposal, Effects, Replica, compactions::Removal, running_hash::outcome_digest,
};

/// How many keys an entry compacts for each one that it changes. Removing an old version counts as up to two
/// keys, so this must be more than two for compaction to catch up.
const COMPACTED_PER_CHANGE: usize = 4;

/// What the other thread has found out about the events of an entry.
pub(super) struct Apart {
    /// For the running hash.
    pub(super) digest: u32,
    /// See [`Effects::omitted`].
    pub(super) omitted: usize,
    /// The first and the last key that the entry has changed, if events were omitted.
    pub(super) changed_keys: Option<RangeInclusive<Bytes>>,
}

impl Apart {
    fn of(effects: &Effects, state: &StateMachine) -> Self {
        let (applied, omitted) = (&effects.applied, effects.omitted);
        let (digest, changed_keys) = match omitted {
            0 => (outcome_digest(applied, applied.events.iter()), None),
            _ => {
                let keys = || state.last_events().map(|event| event.key().clone());
                let range = keys().min().zip(keys().max());
                let range = range.map(|(first, last)| first..=last);
                (outcome_digest(applied, state.last_events()), range)
            }
        };
        Self {
            digest,
            omitted,
            changed_keys,
        }
    }
}

impl Replica {
    /// Whether an entry is being applied on another thread, and waits neither for the disk nor for a repair.
    pub(crate) fn is_computing(&self) -> bool {
        self.is_computing.load(Ordering::Relaxed)
    }

    /// Applies an entry on another thread.
    ///
    /// The copy would bring back history that compaction removes in the meantime, so compaction is held. A
    /// series of such entries would hold it for ever. Therefore each of them does a part of its work.
    pub(super) async fn apply_in_background(
        &self,
        proposal: &DecodedProposal,
    ) -> Result<(Applied, Apart), Unreadable> {
        probe!(AppliedApart);
        self.is_compaction_held.store(true, Ordering::Relaxed);
        let state = self.with_state(StateMachine::clone);
        let (observer, own) = (self.observer.clone(), proposal.clone());
        let (events_max, keys_min) = (self.unpacked_events_max, self.inline_keys_max);
        let is_computing = self.is_computing.clone();
        let apply = move |load: Load<'_>| {
            is_computing.store(true, Ordering::Relaxed);
            let load = &mut |reference| {
                is_computing.store(false, Ordering::Relaxed);
                load(reference).inspect(|_| is_computing.store(true, Ordering::Relaxed))
            };
            observer.iter().for_each(|it| it.applying(&own.entry));
            let mut copy = state.clone();
            let effects = Effects::of(&mut copy, &own, events_max, load)?;
            let apart = Apart::of(&effects, &copy);
            let changes = effects.applied.events.len() + effects.omitted;
            task::note_work(changes);
            let removal = Removal::step(&mut copy, keys_min + COMPACTED_PER_CHANGE * changes);
            Ok((copy, effects, apart, removal))
        };
        let computed = self.values.compute(apply).await;
        self.is_computing.store(false, Ordering::Relaxed);
        let completed = computed.map(|(changed, effects, apart, removal)| {
            let mut state = self.state.write().expect("apply does not panic");
            let applied = self.complete(&proposal.entry, effects, &changed);
            let replaced = std::mem::replace(&mut *state, changed);
            (replaced, applied, apart, removal)
        });
        self.is_compaction_held.store(false, Ordering::Relaxed);
        let (replaced, applied, apart, removal) = completed?;
        task::drop_in_background(replaced);
        self.note_removal(removal);
        Ok((applied, apart))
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
        self.is_computing.store(true, Ordering::Relaxed);
        task::run_blocking(publish).await;
        self.is_computing.store(false, Ordering::Relaxed);
    }
}
