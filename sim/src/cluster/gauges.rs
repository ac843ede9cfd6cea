//! Records what the limits, the retention and the releases of a plan are judged by.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use quorate_core::{Command, Entry, StateMachine, Version, auth::Author, quota::QuotaChange};

use crate::{history::Told, plan::Plan, recorder::Recorder};

/// The size of a state is recorded again when it has grown by this fraction of the limit (1/16).
const GROWTH_DIVISOR: u64 = 16;

/// A member clears its alarm when this fraction of the limit is free (1/16).
const ROOM_DIVISOR: u64 = 16;

/// Watches one process of a member.
pub(super) struct Gauges {
    member: u64,
    plan: Plan,
    recorder: Recorder,
    /// The size of the state that was recorded last.
    recorded_bytes: AtomicU64,
    /// Whether the last of the reports on the size was [`Told::HasRoom`].
    has_room: AtomicBool,
}

impl Gauges {
    pub(super) fn new(member: u64, plan: &Plan, recorder: &Recorder) -> Self {
        Self {
            member,
            plan: plan.clone(),
            recorder: recorder.clone(),
            recorded_bytes: AtomicU64::new(0),
            has_room: AtomicBool::new(false),
        }
    }

    /// Call this before the process opens its directory.
    pub(super) fn starts(&self, supported: Version) {
        if let Some(auth) = self.plan.auth.as_ref().filter(|it| !it.signed_tokens) {
            self.recorder
                .told(self.member, Told::Expires(auth.token_ttl_s));
        }
        if !self.plan.sharing.priorities.is_empty() {
            let priority = self.plan.sharing.priority(self.member).into();
            self.recorder.told(self.member, Told::Prefers(priority));
        }
        if self.plan.cluster.release.is_some() {
            self.recorder.told(self.member, Told::Supports(supported));
        }
    }

    /// Call this when an entry was applied with success. `is_first` says that it is new to the cluster.
    pub(super) fn applied(&self, entry: &Entry, state: &StateMachine, is_first: bool) {
        match entry.command {
            Command::Compact { revision } if entry.author == Author::Member => {
                let retention_ms = self.plan.knobs.retention_ms;
                self.recorder.told(
                    self.member,
                    Told::Compacts {
                        revision,
                        retention_ms,
                    },
                );
            }
            Command::RaiseRevision { .. } => {
                self.recorder.raises(self.member, state.compact_revision());
            }
            Command::ClusterVersion { .. } | Command::Quota(QuotaChange::Set { .. }) => {
                self.loaded(state)
            }
            _ => {}
        }
        self.measure(state, is_first);
    }

    /// Call this when the state comes from a checkpoint.
    pub(super) fn loaded(&self, state: &StateMachine) {
        if let count @ 1.. = state.quotas().count() {
            self.recorder.told(self.member, Told::Quotas(count as u64));
        }
        if let Some(version) = self.plan.cluster.release.and(state.cluster_version()) {
            self.recorder.told(self.member, Told::Adopts(version));
        }
    }

    fn measure(&self, state: &StateMachine, is_first: bool) {
        let (knobs, write_bytes) = (&self.plan.knobs, self.plan.write_bytes_max());
        let quota = knobs.quota_bytes.map(|it| (it, state.size_bytes()));
        let memory = knobs
            .state_memory_bytes
            .map(|it| (it, state.memory_bytes()));
        let mut has_room = quota.or(memory).is_some();
        for (limit, bytes) in quota.into_iter().chain(memory) {
            has_room &= bytes + write_bytes + limit / ROOM_DIVISOR < limit;
            if bytes + write_bytes >= limit {
                self.tell_size(limit, bytes, is_first);
            }
        }
        if has_room && !self.has_room.swap(true, Relaxed) {
            self.recorded_bytes.store(0, Relaxed);
            self.recorder.told(self.member, Told::HasRoom);
        }
    }

    fn tell_size(&self, limit: u64, bytes: u64, is_first: bool) {
        self.has_room.store(false, Relaxed);
        let recorded = self.recorded_bytes.load(Relaxed);
        if recorded == 0 || bytes > recorded + limit / GROWTH_DIVISOR {
            self.recorded_bytes.store(bytes, Relaxed);
            let excess_max = is_first.then(|| self.plan.excess_bytes_max());
            self.recorder.told(
                self.member,
                Told::Occupies {
                    bytes,
                    limit,
                    excess_max,
                },
            );
        }
    }
}
