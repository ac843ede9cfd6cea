//! The warnings of a member that waits for others. Advice such as "start the others" is wrong if they run, and
//! refuse this member, so the errors of its calls come first.

use std::time::Duration;

use quorate_runtime::clock::{self, Instant};

/// Errors can alternate with each attempt, so new ones alone cause a warning only after this time.
const ERRORS_INTERVAL: Duration = Duration::from_secs(5);

/// Returns the reason of a wait after the `errors`, each of which names a peer.
pub fn with_errors(reason: &str, errors: &[String]) -> String {
    match errors {
        [] => reason.to_owned(),
        _ => format!(
            "its calls fail ({}); if those members run, correct these errors; otherwise: {reason}",
            errors.join("; ")
        ),
    }
}

/// The last warning of one wait.
#[derive(Default)]
pub struct LastWarning {
    reason: String,
    errors: Vec<String>,
    at: Option<Instant>,
}

impl LastWarning {
    /// Returns the text of the next one, if there is news.
    pub fn next(&mut self, reason: &str, errors: Vec<String>) -> Option<String> {
        self.next_after("", reason, errors)
    }

    /// Like [`Self::next`], but the text begins with a `danger` that the operator must know before any advice.
    pub(crate) fn next_after(
        &mut self,
        danger: &str,
        reason: &str,
        errors: Vec<String>,
    ) -> Option<String> {
        let whole = format!("{danger}{reason}");
        let has_new_errors =
            errors != self.errors && self.at.is_none_or(|at| at.elapsed() >= ERRORS_INTERVAL);
        (whole != self.reason || has_new_errors).then(|| {
            *self = Self {
                reason: whole,
                errors,
                at: Some(clock::now()),
            };
            format!("{danger}{}", with_errors(reason, &self.errors))
        })
    }
}
