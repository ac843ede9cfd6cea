//! A replica of the core with its watchers and leases. The reference model gets the same commands,
//! and must agree on every result.

use quorate_core::{
    Command, Entry, Error, Response, StateMachine,
    auth::Author,
    kv::{Event, LeaseId},
    lease::{KeepAlive, LeaseKeeper},
    limits::{COMPACT_STEP_KEYS, LEASE_BATCH_MAX, WatchLimits},
    watch::{Hub, Poll, StreamId, WatchResponse},
};
use quorate_model::{Model, system::through_the_log};

/// Reads from the core and from the model, which must give the same result.
macro_rules! read {
    ($replica:expr, $($read:tt)+) => {{
        let from_core = $replica.core.$($read)+;
        assert_eq!(from_core, $replica.model.$($read)+, "core and model differ");
        from_core
    }};
}
pub(super) use read;

/// A replica that is the leader.
pub(super) struct Replica {
    pub(super) core: StateMachine,
    pub(super) model: Model,
    pub(super) hub: Hub,
    pub(super) time_ms: u64,
    pub(super) limits: WatchLimits,
    keeper: LeaseKeeper,
    term: u64,
}

impl Replica {
    pub(super) fn new(limits: WatchLimits) -> Self {
        let core = StateMachine::new();
        Self {
            model: Model::new(),
            hub: Hub::new(limits, encoded_bytes, core.revision()),
            time_ms: 0,
            limits,
            keeper: LeaseKeeper::default(),
            term: 1,
            core,
        }
    }

    /// Applies a command, as if it had been replicated.
    pub(super) fn propose(&mut self, author: &Author, command: Command) -> Result<Response, Error> {
        let entry = through_the_log(&Entry {
            index: self.core.applied_index() + 1,
            term: self.term,
            time_ms: self.time_ms,
            author: author.clone(),
            command,
        });
        let expected = self.model.apply(&entry);
        let applied = self.core.apply(entry);
        assert_eq!(applied, expected, "core and model differ");
        // Validation reads the whole state, so it runs for the first entries and then occasionally.
        if applied.index <= 100 || applied.index.is_multiple_of(100) {
            self.core.validate();
        }
        self.hub.publish(applied.revision, &applied.events);
        for change in &applied.lease_changes {
            self.keeper.apply(change, applied.time_ms);
        }
        if applied.result == Ok(Response::LeaseRenew) {
            self.keeper.renewals_applied(applied.time_ms);
        }
        applied.result
    }

    /// Removes all compacted revisions.
    pub(super) fn finish_compaction(&mut self) {
        while self.core.compact_step(COMPACT_STEP_KEYS) {}
        self.core.validate();
    }

    /// Restores the state from a checkpoint. All watch streams end.
    pub(super) fn restart(&mut self) {
        let restored = StateMachine::from_checkpoint(self.core.checkpoint());
        let restored = restored.expect("a valid checkpoint");
        assert_eq!(restored.state_hash(), self.core.state_hash());
        restored.validate();
        self.core = restored;
        self.hub = Hub::new(self.limits, encoded_bytes, self.core.revision());
        self.keeper = LeaseKeeper::default();
        let are_settled = self.core.lease_renewals_flushed();
        let leases = self.core.leases();
        self.keeper.take_over(leases, are_settled, self.time_ms);
        self.term += 1;
    }

    /// Renews a lease. Returns its time to live, or 0 if it does not exist.
    pub(super) fn keep_alive(&mut self, id: LeaseId) -> i64 {
        let ttl_s = loop {
            match self.keeper.keep_alive(id, self.time_ms) {
                KeepAlive::Renewed { ttl_s } => break ttl_s,
                KeepAlive::NotFound => break 0,
                // Succeeds after earlier renewals are replicated.
                KeepAlive::Replicate | KeepAlive::Closed => self.upkeep(),
            }
        };
        let expected = self.model.lease(id).map_or(0, |lease| lease.ttl_s);
        assert_eq!(ttl_s, expected, "core and model differ");
        ttl_s
    }

    /// Applies the commands that a leader proposes on its own: it renews and expires leases.
    pub(super) fn upkeep(&mut self) {
        let renewals = self.keeper.poll_renewals(LEASE_BATCH_MAX);
        let ids = self.keeper.poll_expired(self.time_ms, LEASE_BATCH_MAX);
        for id in &ids {
            let lease = self.model.lease(*id).expect("the lease exists");
            let lasted_ms = i128::from(self.time_ms) - i128::from(lease.renewed_at_ms);
            let ttl_ms = i128::from(lease.ttl_s) * 1000;
            assert!(lasted_ms >= ttl_ms, "expired too early: {lease:?}");
        }
        let term = self.term;
        let renew = (!renewals.is_empty()).then_some(Command::LeaseRenew { renewals });
        let expiries = ids.into_iter().map(|id| Command::LeaseExpire {
            term,
            ids: vec![id],
        });
        for command in renew.into_iter().chain(expiries) {
            let done = self.propose(&Author::Member, command);
            // Leases do not expire while the CORRUPT alarm is raised.
            assert!(matches!(done, Ok(_) | Err(Error::Corrupt)), "{done:?}");
        }
    }

    /// Returns all pending responses of a watch stream.
    pub(super) fn receive(&mut self, stream: StreamId) -> Vec<WatchResponse> {
        let mut received = Vec::new();
        loop {
            match self.hub.poll(stream) {
                Poll::Response(response) => received.push(response),
                Poll::CatchUp(catch_up) => self.hub.caught_up(catch_up.run(&self.core.view())),
                Poll::Empty => return received,
            }
        }
    }
}

/// About the encoded size of an event, which matters only for large values.
fn encoded_bytes(event: &Event) -> usize {
    let (kv, prev) = match event {
        Event::Put { kv, prev } => (Some(kv), prev),
        Event::Delete { prev, .. } => (None, prev),
    };
    let kvs = kv.into_iter().chain(prev);
    kvs.map(|kv| kv.key.len() + kv.value.len() + 20).sum()
}
