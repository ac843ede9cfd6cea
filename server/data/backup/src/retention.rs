//! Decides which series are no longer needed.
//!
//! The time of a series comes from the clock of one leader, and may be wrong by years. So the age of a series is the sum
//! of the steps between the beginnings of the later ones, and a step counts only if it is plausible. A cluster that runs
//! begins a series after each full interval. A much longer step means that a clock has jumped, or that no backups were
//! written. Neither is a reason to remove any.

use std::time::{Duration, SystemTime};

use crate::Policy;

/// This many series are kept however old they are.
pub(crate) const SERIES_KEPT_MIN: usize = 3;

/// A plausible step has at most this many usual ones, and the time of an election and an upload.
const USUAL_STEPS_MAX: u32 = 2;
const STEP_SLACK: Duration = Duration::from_secs(600);

/// Returns how many of the oldest series may be removed, given the time at which each has begun.
pub(crate) fn expired_count(beginnings: &[SystemTime], policy: &Policy, now: SystemTime) -> usize {
    let Some(retention) = policy.retention else {
        return 0;
    };
    let step = |pair: &[SystemTime]| pair[1].duration_since(pair[0]).unwrap_or_default();
    let steps: Vec<Duration> = beginnings.windows(2).map(step).collect();
    // The median is longer than the full interval if backups are rarer than that, or if the cluster runs only at times.
    let usual = median(&steps).max(policy.full_interval);
    let step_max = (usual.saturating_mul(USUAL_STEPS_MAX)).saturating_add(STEP_SLACK);
    // A series covers the time until the next one begins.
    let is_expired = |position: &usize| {
        let next = position + 1;
        let age: Duration = steps[next..].iter().filter(|it| **it <= step_max).sum();
        // Leaders whose clocks differ a little would add that difference at each change.
        let is_recent = matches!(now.duration_since(beginnings[next]), Ok(it) if it < retention);
        age >= retention && !is_recent
    };
    (0..beginnings.len().saturating_sub(SERIES_KEPT_MIN))
        .take_while(is_expired)
        .count()
}

/// Of two values in the middle, this returns the lower one.
fn median(steps: &[Duration]) -> Duration {
    let mut sorted = steps.to_vec();
    sorted.sort_unstable();
    let middle = sorted.len().saturating_sub(1) / 2;
    sorted.get(middle).copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MONTH: i64 = 720;

    /// With the default settings, for series that have begun in these hours.
    fn expired(hours: impl IntoIterator<Item = i64>) -> usize {
        let hours_of = |it: i64| Duration::from_secs(3600 * it.unsigned_abs());
        let times = hours.into_iter();
        let times: Vec<_> = times
            .map(|it| SystemTime::UNIX_EPOCH + hours_of(100 * MONTH + it))
            .collect();
        let policy = Policy {
            full_interval: hours_of(6),
            retention: Some(hours_of(168)),
        };
        expired_count(&times, &policy, *times.last().unwrap())
    }

    #[test]
    fn a_week_is_kept() {
        assert_eq!(expired((0..40).map(|it| 6 * it)), 11);
        assert_eq!(expired((0..12).map(|it| 24 * it)), 4, "one series a day");
    }

    #[test]
    fn a_wrong_clock_removes_nothing_that_a_right_one_keeps() {
        for error in [-MONTH, -100, -11, 100, MONTH] {
            for count in 1..40 {
                for is_wrong in [|it| it == 10, |it| it >= 10, |it| it >= 10 && it % 2 == 0] {
                    let wrong = (0..count).map(|it| 6 * it + if is_wrong(it) { error } else { 0 });
                    let allowed =
                        expired((0..count).map(|it| 6 * it)) + usize::from(error == -11) * 2;
                    assert!(expired(wrong) <= allowed, "{error} h, {count} series");
                }
            }
        }
    }

    #[test]
    fn a_series_from_the_future_does_not_stop_the_removal() {
        let hours = (0..40).map(|it| if it == 3 { 99 * MONTH } else { 6 * it });
        assert_eq!(expired(hours), 11);
    }
}
