//! The error that has ended the applier.
//!
//! openraft stops with the first error that its core sees. If the core passes further entries before
//! it has read the applier's error, that is only "channel closed", which tells an operator nothing.

use std::{
    io,
    sync::{Arc, OnceLock},
};

use quorate_core::probe;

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
