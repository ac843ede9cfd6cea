//! The flags and the lineage of a member, which the operator changes between its processes.

use std::sync::Arc;

use madsim::runtime::Handle;
use quorate_config::GenerationConfig;
use quorate_core::members::Members;

use super::Member;
use crate::{
    cluster::{Flags, Lineage, Start, member_number},
    plan::Release,
};

/// How the processes of a member are started.
#[derive(Clone)]
pub(super) struct Setup {
    pub(super) lineage: Arc<Lineage>,
    /// `None` until the member is added to the cluster.
    pub(super) flags: Option<Flags>,
    pub(super) release: Release,
    pub(super) generation: Option<GenerationConfig>,
}

impl Member {
    /// The lineage to which the member belongs.
    pub fn lineage(&self) -> Arc<Lineage> {
        self.life.setup().lineage.clone()
    }

    /// The release of its next process.
    pub fn release(&self) -> Release {
        self.life.setup().release
    }

    /// Sets the release of its next process.
    pub fn install(&self, release: Release) {
        self.life.setup().release = release;
    }

    /// Its flags, unless it was never started.
    pub fn flags(&self) -> Option<Flags> {
        self.life.setup().flags.clone()
    }

    /// Whether the member was started, or is a founder.
    pub fn was_invited(&self) -> bool {
        self.life.setup().flags.is_some()
    }

    /// Whether the member has not started yet, or could not join the cluster at its last start.
    pub fn may_join(&self) -> bool {
        !self.was_invited() || self.life.state().was_not_joined
    }

    /// Starts the member as one of these.
    pub fn join(&self, members: &Members) {
        let members = members.iter().filter_map(|it| member_number(&it.peer_urls));
        self.start_with(Flags::new(Start::Existing(members.collect())));
    }

    /// Makes the member part of another lineage. It must not run.
    pub fn move_to(&self, lineage: Arc<Lineage>) {
        lineage.recorder.adopt(self.number);
        self.life.setup().lineage = lineage;
        self.life.state().member_id = None;
    }

    /// Starts the member with other flags. It must not run.
    pub fn start_with(&self, flags: Flags) {
        self.life.setup().flags = Some(flags);
        self.start_again();
    }

    /// Starts a member that has halted or failed.
    pub fn start_again(&self) {
        let mut state = self.life.state();
        (state.halted, state.has_failed, state.was_not_joined) = (None, false, false);
        // The end of a fault must not start the member a second time.
        (state.is_off, state.excused) = (false, false);
        drop(state);
        self.start_clock();
        Handle::current().restart(self.node);
    }
}
