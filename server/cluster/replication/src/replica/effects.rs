//! Applies a proposal to a state.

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
}

impl Effects {
    /// Applies the entry.
    pub(super) fn of(
        state: &mut StateMachine,
        proposal: &DecodedProposal,
        load: Load<'_>,
    ) -> Result<Self, NotLoaded> {
        let (entry, mut has_read_values) = (&proposal.entry, false);
        let (applied, values) = state.apply_at(entry, proposal.wall_ms, &mut |reference| {
            has_read_values = true;
            load(reference)
        })?;
        Ok(Self {
            applied,
            values,
            has_read_values,
        })
    }
}
