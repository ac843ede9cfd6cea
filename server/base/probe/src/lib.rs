//! The server's instrumentation for the simulator. Without `--cfg madsim` it compiles to nothing.
//!
//! [`probe!`] marks a [`Point`]. [`proposal`] reports the progress of each proposal, so that the simulator detects
//! proposals that are retried although they may still take effect.

use std::sync::OnceLock;

mod points;

pub use points::Point;
pub use quorate_core::probe::{ENABLED, pass};

/// Marks a point: `probe!(SegmentRolled)`, or with a condition, `probe!(ValueKnown if has_value)`.
/// Outside of the simulator it does nothing, and the condition is not evaluated.
#[macro_export]
macro_rules! probe {
    ($point:ident $(if $condition:expr)?) => {
        if $crate::ENABLED $(&& $condition)? {
            $crate::pass($crate::Point::$point.name());
        }
    };
}

/// An event in the life of a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProposalStep {
    /// The proposer considers the proposal lost and will retry it with another request ID.
    Retried {
        /// The term of the last entry that the proposer has applied.
        applied_term: u64,
    },
    /// The leader of this term is about to append the proposal to its log.
    Appending {
        /// The leader's term.
        term: u64,
    },
    /// That leader did not append the proposal.
    NotAppended {
        /// The leader's term.
        term: u64,
    },
    /// A member applies the proposal.
    Applied,
}

type Watcher = Box<dyn Fn(u64, ProposalStep) + Send + Sync>;

static WATCHER: OnceLock<Watcher> = OnceLock::new();

/// Calls `watcher` with the request ID and the step for each event of a proposal. A process runs a single simulation,
/// so only the first call has an effect.
pub fn watch_proposals(watcher: impl Fn(u64, ProposalStep) + Send + Sync + 'static) {
    WATCHER.get_or_init(|| Box::new(watcher));
}

/// Reports an event of a proposal.
#[inline]
pub fn proposal(request_id: u64, step: ProposalStep) {
    if ENABLED && let Some(watcher) = WATCHER.get() {
        watcher(request_id, step);
    }
}
