//! What the members of one [lineage](crate::history::Lineage) share.

use std::sync::Arc;

use quorate_core::View;

use super::{
    BackupStore,
    reference::{Outcomes, Reference},
    values::KnownValues,
};
use crate::{
    history::{Beginning, Procedure},
    plan::Plan,
    recorder::Recorder,
};

/// The members that the operator means to be one cluster. This does not depend on what the server
/// knows about origins, so that the oracles can check that.
pub struct Lineage {
    /// Writes its records.
    pub recorder: Recorder,
    /// The store to which its members write their backups.
    pub backups: Arc<BackupStore>,
    pub(super) reference: Reference,
    pub(super) outcomes: Outcomes,
    pub(super) values: KnownValues,
    /// The entries up to this log index are part of its first state.
    pub(super) first_index: u64,
}

impl Lineage {
    /// Creates a lineage whose first state contains the entries up to `first_index`; 0 if it begins
    /// without data.
    pub fn new(plan: &Plan, recorder: Recorder, first_index: u64) -> Arc<Self> {
        Arc::new(Self {
            backups: Arc::new(BackupStore::new(plan, &recorder)),
            recorder,
            reference: Reference::new(first_index == 0),
            outcomes: Outcomes::default(),
            values: KnownValues::default(),
            first_index,
        })
    }

    /// Records its first state, which has no values in files. See [`Beginning`] for the other arguments.
    pub fn begins(&self, how: Procedure, parent: u64, promised: i64, state: &View) {
        let beginning = Beginning {
            how,
            parent,
            promised,
            revision: state.revision(),
            kvs: self.values.keys(state),
        };
        self.values.import(&beginning.kvs);
        self.reference.get_ready();
        self.recorder
            .begins(beginning, state.leases().map(|(id, ..)| id.get()));
    }

    /// Notes that this lineage continues the log of another one.
    pub fn continues(&self, parent: &Self) {
        self.values.inherit(&parent.values);
    }

    /// Its number in the history.
    pub fn number(&self) -> u64 {
        self.recorder.lineage()
    }
}
