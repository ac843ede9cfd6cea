//! The error that has ended the applier.
//!
//! openraft may send more entries to a failed applier before it reads the applier's error. It then
//! reports only "channel closed", which tells an operator nothing.

use std::{
    io,
    sync::{Arc, OnceLock},
};

use quorate_probe::probe;

/// Keeps the first error of an applier. Clones share it.
#[derive(Clone, Default)]
pub(in crate::raft) struct Failure(Arc<OnceLock<String>>);

impl Failure {
    pub(super) fn record(&self, error: &io::Error) {
        self.0.get_or_init(|| error.to_string());
    }

    /// Returns why Raft has stopped, given the reason that it has `reported`.
    pub(in crate::raft) fn explain(&self, reported: String) -> String {
        match self.0.get() {
            Some(cause) if !reported.contains(cause) => {
                probe!(ApplyErrorOvertaken);
                cause.clone()
            }
            _ => reported,
        }
    }
}
