//! Replays a history of changes without the commands that caused them, and predicts responses.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::{
    Error,
    auth::{AuthError, AuthRequest},
    kv::{Event, KeyValue, LeaseId},
    request::Op,
    response::OpResponse,
};

use super::{Model, Moment};

impl Model {
    /// Creates a state that has these keys at `revision`, and no earlier revisions.
    pub fn with_keys(revision: i64, kvs: &[KeyValue]) -> Self {
        let keys = kvs.iter().map(|kv| (kv.key.clone(), kv.clone())).collect();
        let events = Vec::new();
        Self {
            first_revision: revision,
            compact_revision: revision,
            past: vec![Moment { keys, events }.into()],
            ..Self::new()
        }
    }

    /// Appends a revision with these changes, if there are any.
    pub fn replay(&mut self, events: &[Event]) {
        if events.is_empty() {
            return;
        }
        let mut keys = self.keys().clone();
        for event in events {
            match event {
                Event::Put { kv, .. } => keys.insert(kv.key.clone(), kv.clone()),
                Event::Delete { key, .. } => keys.remove(key),
            };
        }
        let events = events.to_vec();
        self.past.push(Moment { keys, events }.into());
    }

    /// Creates a lease without an entry, so that puts can refer to it.
    pub fn assume_lease(&mut self, id: LeaseId) {
        self.leases.entry(id).or_default();
    }

    /// Changes users or roles without an entry.
    ///
    /// # Errors
    /// As for the entry.
    pub fn change_auth(&mut self, request: &AuthRequest) -> Result<(), AuthError> {
        self.auth.execute(request)
    }

    /// Returns the response to a request that is executed next, and its changes.
    pub fn predict(&self, op: &Op) -> (Result<OpResponse, Error>, Vec<Event>) {
        let mut draft = self.draft();
        let response = match op {
            Op::Range(request) => self.range(request).map(OpResponse::Range),
            Op::Put(request) => self.put(&mut draft, request).map(OpResponse::Put),
            Op::DeleteRange(request) => Ok(OpResponse::DeleteRange(draft.delete(request))),
            Op::Txn(request) => self.run_txn(&mut draft, request).map(OpResponse::Txn),
        };
        match response {
            Ok(response) => (Ok(response), draft.events),
            Err(error) => (Err(error), Vec::new()),
        }
    }

    /// The current keys with their values.
    pub fn keys(&self) -> &BTreeMap<Bytes, KeyValue> {
        &self.moment(self.revision()).keys
    }
}
