//! What the error of a member that does not start tells the operator to do.

use quorate_member::{AdmissionError, StartError};
use quorate_storage::StorageError;

/// The remedies of `docs/recover/troubleshooting.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// Start the member again when its machine, or the cluster that it joins, works.
    StartAgain,
    /// Start the others, and then this one. If a majority is damaged or lost, recover from that.
    StartOthers,
    /// Replace the member. If that leaves no majority, recover from its loss.
    Replace,
}

impl Remedy {
    /// `None` for errors that no fault of a machine explains, such as wrong flags.
    pub(super) fn of(error: &StartError) -> Option<Self> {
        use AdmissionError::{Diverged, OutOfDate, Replaced};
        use StorageError::{IdentityMissing, Io, Refused, Retired};
        match error {
            StartError::Storage(Io { .. }) | StartError::Join(_) => Some(Self::StartAgain),
            StartError::NotRepaired { .. } => Some(Self::StartOthers),
            StartError::Storage(damage) if damage.is_damage() => Some(Self::Replace),
            StartError::Storage(IdentityMissing { .. } | Refused { .. } | Retired { .. })
            | StartError::AdmissionError(Diverged { .. } | OutOfDate { .. } | Replaced { .. })
            | StartError::Restore(_) => Some(Self::Replace),
            _ => None,
        }
    }
}
