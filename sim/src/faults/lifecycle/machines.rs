//! Machines that the operator starts, switches off or empties.

use std::sync::Arc;

use crate::{
    cluster::{Cluster, Flags},
    faults::Setup,
    history::ProcessEvent,
    recorder::Recorder,
};

#[derive(Clone)]
pub(super) struct Machines {
    cluster: Arc<Cluster>,
    recorder: Recorder,
}

impl Machines {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            cluster: setup.cluster.clone(),
            recorder: setup.recorder.clone(),
        }
    }

    pub(super) fn start_machine(&self, number: u64, flags: Flags) {
        self.recorder.process(number, ProcessEvent::StartsAgain);
        self.cluster.member(number).start_with(flags);
    }

    /// Switches a machine off until the operator starts it again.
    pub(super) fn switch_off(&self, number: u64) {
        self.cut_power(number);
        // The clients of a lineage stop with its last member.
        let lineage = self.cluster.member(number).lineage();
        let mut others = self.cluster.members().map(|(_, other)| other);
        if lineage.number() != self.cluster.lineage().number()
            && !others.any(|it| it.lineage().number() == lineage.number() && it.server().is_some())
        {
            lineage.recorder.close();
        }
    }

    pub(super) fn switch_all_off(&self) {
        for (number, _) in self.cluster.members() {
            self.switch_off(number);
        }
    }

    pub(super) fn cut_power(&self, number: u64) {
        let member = self.cluster.member(number);
        if member.was_invited() && !member.has_failed() {
            member.fail();
            self.recorder.process(number, ProcessEvent::Fails);
        }
    }

    /// Switches a machine off, and empties its data directory.
    pub(super) fn empty_directory(&self, number: u64) {
        self.switch_off(number);
        let disk = self.cluster.member(number).disk();
        disk.crash();
        disk.take_files();
    }
}
