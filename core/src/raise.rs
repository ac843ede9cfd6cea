//! Raises the revision of a cluster that was restored or forced.
//!
//! Such a cluster may lack writes that clients have seen. If it used their revisions again, a compare-and-swap could
//! overwrite a value that its client has never read, a resumed watch would skip events, and fencing tokens would repeat.
//! So a restored state has a [pending raise](crate::View::has_pending_raise), and a forced member writes
//! [`Command::RequireRaise`](crate::Command::RequireRaise) to its log before it removes the others. The first leader proposes
//! [`Command::RaiseRevision`](crate::Command::RaiseRevision) before any client is served.
//!
//! The new revision comes from the wall clock, because nothing else tells two restores of one snapshot apart. It is higher
//! than all revisions of earlier clusters, as long as those have made less than 100,000 revisions a second on average.

/// The beginning of 2027, in milliseconds since 1970.
const EPOCH_MS: u64 = 1_798_761_600_000;

const REVISIONS_PER_MS: u64 = 100;

/// A clock yields revisions below this one, until the year 2055. That leaves 10^13 writes before 10^14. APISIX handles
/// revisions as Lua numbers, which print with 14 digits.
const BY_CLOCK_MAX: i64 = 90_000_000_000_000;

/// The increase if the clock is of no use. Kubernetes recommends this number: no cluster makes so many writes between two
/// backups.
pub const FIXED_INCREASE: i64 = 1_000_000_000;

/// Returns the revision that follows `revision`, for a leader with this wall clock. If the cluster has a generation,
/// `range_end` is the first revision of the next one.
pub fn raised(revision: i64, wall_ms: u64, range_end: Option<i64>) -> i64 {
    if let Some(end) = range_end.filter(|end| revision < *end) {
        return revision + FIXED_INCREASE.min((end - revision) / 2);
    }
    let by_clock = (wall_ms.saturating_sub(EPOCH_MS)).saturating_mul(REVISIONS_PER_MS);
    match i64::try_from(by_clock) {
        Ok(by_clock) if revision < by_clock && by_clock < BY_CLOCK_MAX => by_clock,
        _ => revision.saturating_add(FIXED_INCREASE),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 86_400_000;

    #[test]
    fn the_clock_counts_only_if_it_yields_a_higher_revision_of_at_most_14_digits() {
        assert_eq!(raised(7, EPOCH_MS + 1_000, None), 100_000);
        assert_eq!(raised(7, EPOCH_MS + DAY_MS, None), 8_640_000_000);
        for wall_ms in [0, EPOCH_MS, EPOCH_MS + 30 * 365 * DAY_MS, u64::MAX] {
            assert_eq!(raised(7, wall_ms, None), 1_000_000_007, "{wall_ms}");
        }
        assert_eq!(raised(100_000, EPOCH_MS + 1_000, None), 1_000_100_000);
    }

    #[test]
    fn a_generation_stays_within_its_range() {
        let (wall_ms, end) = (EPOCH_MS + 100 * DAY_MS, 100_000_000_000);
        assert_eq!(raised(7, wall_ms, Some(end)), 1_000_000_007);
        assert_eq!(raised(end - 10, wall_ms, Some(end)), end - 5);
        // Data from elsewhere can be beyond the range already.
        assert_eq!(raised(end, wall_ms, Some(end)), 864_000_000_000);
    }
}
