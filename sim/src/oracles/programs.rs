//! Reports the failed checks of programs: their assertions, invariants and final checks.

use super::Finding;
use crate::history::{History, NodeEvent};

pub(super) fn check(history: &History) -> Result<(), Finding> {
    history
        .node_events()
        .try_for_each(|(record, _, event)| match event {
            NodeEvent::Fails(text) => Finding::err(text, [record]),
            _ => Ok(()),
        })
}
