//! Applies a proposal to a state.

use std::borrow::Cow;

use quorate_core::{
    Applied, StateMachine,
    values::{Load, NewValues, NotLoaded},
};

use super::DecodedProposal;

/// What an entry has done to a state.
pub(super) struct Effects {
    pub(super) applied: Applied,
    pub(super) values: NewValues,
    pub(super) has_read_values: bool,
    /// Number of deletions that `applied` has no event for.
    pub(super) omitted: usize,
}

impl Effects {
    /// Applies the entry. For `events_max`, see [`StateMachine::apply_omitting`].
    pub(super) fn of(
        state: &mut StateMachine,
        proposal: &DecodedProposal,
        events_max: usize,
        load: Load<'_>,
    ) -> Result<Self, NotLoaded> {
        let (entry, mut has_read_values) = (&proposal.entry, false);
        let mut load = |reference| {
            has_read_values = true;
            load(reference)
        };
        let (applied, values) =
            state.apply_omitting(entry, proposal.wall_ms, events_max, &mut load)?;
        let omitted = match applied.events.len() {
            0 => 0,
            events => state.last_changes() - events,
        };
        Ok(Self {
            applied,
            values,
            has_read_values,
            omitted,
        })
    }

    /// Returns the result with the omitted events, which `state` has. This may take much memory.
    pub(super) fn with_all_events(&self, state: &StateMachine) -> Cow<'_, Applied> {
        let read = || state.history(self.applied.revision).ok()?.next();
        match (self.omitted > 0).then(read).flatten() {
            None => Cow::Borrowed(&self.applied),
            Some((_, events)) => Cow::Owned(Applied {
                events,
                ..self.applied.clone()
            }),
        }
    }
}
