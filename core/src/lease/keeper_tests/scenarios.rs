//! Single scenarios. Times are milliseconds of cluster time.

use crate::{
    command::Renewal,
    kv::LeaseId,
    lease::{KeepAlive, LeaseChange, LeaseKeeper, Remaining},
    limits::{LEASE_EXPIRE_RETRY_MS, LEASE_GRACE_MS, LEASE_HAND_OVER_MAX_MS, LEASE_POLL_SCAN_MAX},
};

const RENEWED: KeepAlive = KeepAlive::Renewed { ttl_s: 10 };

fn id(id: i64) -> LeaseId {
    LeaseId::new(id).unwrap()
}

fn granted(keeper: &mut LeaseKeeper, lease: i64, at_ms: u64) {
    keeper.apply(
        &LeaseChange::Granted {
            id: id(lease),
            ttl_s: 10,
            at_ms,
        },
        at_ms,
    );
}

fn renewed(keeper: &mut LeaseKeeper, renewal: Renewal, now_ms: u64) {
    let Renewal { id, renewed_at_ms } = renewal;
    keeper.apply(&LeaseChange::Renewed { id, renewed_at_ms }, now_ms);
}

/// The remaining time to live of lease 1.
fn left_ms(keeper: &LeaseKeeper, now_ms: u64) -> u64 {
    keeper.time_to_live(id(1), now_ms).unwrap().ttl_ms
}

/// The leases that are offered when the grace period after `now_ms` has passed.
fn expired(keeper: &mut LeaseKeeper, now_ms: u64, max: usize) -> Vec<LeaseId> {
    keeper.poll_expired(now_ms + LEASE_GRACE_MS, max)
}

/// When to call [`expired`] next.
fn next_ms(keeper: &LeaseKeeper) -> Option<u64> {
    keeper
        .next_deadline_ms()
        .map(|at_ms| at_ms - LEASE_GRACE_MS)
}

/// A keeper with lease 1, which has a TTL of 10 s and was granted at 0.
fn keeper() -> LeaseKeeper {
    let mut keeper = LeaseKeeper::default();
    granted(&mut keeper, 1, 0);
    keeper
}

#[test]
fn offers_a_lease_when_its_time_to_live_has_passed_and_not_before() {
    let mut keeper = keeper();
    assert_eq!(next_ms(&keeper), Some(10_000));
    assert_eq!(expired(&mut keeper, 9_999, 10), []);
    assert_eq!(expired(&mut keeper, 10_000, 10), [id(1)]);
}

#[test]
fn time_to_live_starts_when_the_grant_is_applied() {
    let mut keeper = LeaseKeeper::default();
    keeper.apply(
        &LeaseChange::Granted {
            id: id(1),
            ttl_s: 10,
            at_ms: 500,
        },
        700,
    );
    assert_eq!(next_ms(&keeper), Some(10_700));
}

#[test]
fn a_keep_alive_restarts_the_time_to_live() {
    let mut keeper = keeper();
    assert_eq!(keeper.keep_alive(id(1), 4_000), RENEWED);
    assert_eq!(expired(&mut keeper, 13_999, 10), []);
    assert_eq!(expired(&mut keeper, 14_000, 10), [id(1)]);
}

#[test]
fn offers_a_lease_again_until_it_has_ended() {
    let mut keeper = keeper();
    assert_eq!(expired(&mut keeper, 10_000, 10), [id(1)]);
    assert_eq!(expired(&mut keeper, 10_001, 10), []);
    assert_eq!(
        expired(&mut keeper, 10_000 + LEASE_EXPIRE_RETRY_MS, 10),
        [id(1)]
    );
    keeper.apply(&LeaseChange::Ended { id: id(1) }, 20_000);
    assert_eq!(next_ms(&keeper), None);
    assert_eq!(keeper.invariant_lists(), Ok(()));
}

#[test]
fn offers_a_lease_again_soon_after_a_failed_expiry() {
    let mut keeper = keeper();
    keeper.expiries_failed(&[id(1)], 9_000);
    assert_eq!(expired(&mut keeper, 9_999, 10), [], "it was not offered");
    assert_eq!(expired(&mut keeper, 10_000, 10), [id(1)]);
    keeper.expiries_failed(&[id(1), id(7)], 10_500);
    assert_eq!(keeper.invariant_lists(), Ok(()));
    assert_eq!(keeper.poll_expired(10_500, 10), []);
    assert_eq!(keeper.poll_expired(10_501, 10), [id(1)]);
    assert_eq!(keeper.keep_alive(id(1), 10_502), KeepAlive::NotFound);
}

#[test]
fn offers_leases_in_batches_ordered_by_deadline() {
    let mut keeper = LeaseKeeper::default();
    for lease in [3, 1, 2] {
        granted(&mut keeper, lease, lease.unsigned_abs());
    }
    assert_eq!(expired(&mut keeper, 20_000, 2), [id(1), id(2)]);
    assert_eq!(expired(&mut keeper, 20_000, 2), [id(3)]);
}

#[test]
fn a_keep_alive_moves_a_lease_behind_others() {
    let mut keeper = keeper();
    granted(&mut keeper, 2, 1_000);
    keeper.keep_alive(id(1), 5_000);
    assert_eq!(
        next_ms(&keeper),
        Some(10_000),
        "the keep-alive does not move the entry in the list"
    );
    assert_eq!(expired(&mut keeper, 10_000, 9), []);
    assert_eq!(next_ms(&keeper), Some(11_000));
    keeper.keep_alive(id(1), 10_500);
    assert_eq!(expired(&mut keeper, 30_000, 1), [id(2)]);
    assert_eq!(expired(&mut keeper, 30_000, 1), [id(1)]);
    assert_eq!(keeper.invariant_lists(), Ok(()));
}

#[test]
fn a_poll_stops_after_a_number_of_leases_that_are_not_due() {
    let mut keeper = LeaseKeeper::default();
    for lease in 1..=LEASE_POLL_SCAN_MAX as i64 {
        granted(&mut keeper, lease, 0);
        keeper.keep_alive(id(lease), 1_000);
    }
    granted(&mut keeper, -1, 1);
    assert_eq!(expired(&mut keeper, 10_001, 9), []);
    assert_eq!(
        next_ms(&keeper),
        Some(10_001),
        "there are more leases to check"
    );
    assert_eq!(expired(&mut keeper, 10_001, 9), [id(-1)]);
    assert_eq!(next_ms(&keeper), Some(11_000));
}

#[test]
fn a_keep_alive_does_not_find_unknown_or_expiring_leases() {
    let mut keeper = keeper();
    granted(&mut keeper, 2, 1);
    assert_eq!(keeper.keep_alive(id(9), 0), KeepAlive::NotFound);
    assert_eq!(expired(&mut keeper, 10_001, 10), [id(1), id(2)]);
    assert_eq!(keeper.keep_alive(id(2), 10_001), KeepAlive::NotFound);
}

#[test]
fn a_lease_can_be_kept_alive_until_it_is_offered() {
    let mut keeper = keeper();
    let last_ms = 9_999 + LEASE_GRACE_MS;
    assert_eq!(keeper.poll_expired(last_ms, 9), []);
    assert_eq!(keeper.keep_alive(id(1), last_ms), KeepAlive::Replicate);
    assert_eq!(expired(&mut keeper, 10_001, 9), []);
}

#[test]
fn returns_the_remaining_time_to_live_and_0_during_expiry() {
    let mut keeper = keeper();
    let left = |ttl_ms| {
        Some(Remaining {
            ttl_ms,
            granted_ttl_s: 10,
        })
    };
    assert_eq!(keeper.time_to_live(id(1), 1), left(9_999));
    assert_eq!(keeper.time_to_live(id(1), 10_000), left(0));
    expired(&mut keeper, 10_000, 1);
    assert_eq!(keeper.time_to_live(id(1), 10_000), left(0));
    assert_eq!(keeper.time_to_live(id(2), 0), None);
}

#[test]
fn a_batch_has_only_the_last_renewal_of_each_lease() {
    let mut keeper = keeper();
    granted(&mut keeper, 2, 0);
    keeper.keep_alive(id(2), 3_000);
    keeper.keep_alive(id(1), 3_100);
    keeper.keep_alive(id(2), 3_200);
    let last = Renewal {
        id: id(2),
        renewed_at_ms: 3_200,
    };
    assert_eq!(keeper.poll_renewals(1), [last]);
    assert_eq!(
        keeper.poll_renewals(9),
        [Renewal {
            id: id(1),
            renewed_at_ms: 3_100
        }]
    );
    assert_eq!(keeper.poll_renewals(9), []);
}

#[test]
fn frequent_keep_alives_are_not_all_replicated() {
    let mut keeper = keeper();
    assert_eq!(keeper.keep_alive(id(1), 1_000), RENEWED);
    assert_eq!(keeper.poll_renewals(9), []);
    assert_eq!(expired(&mut keeper, 10_999, 9), []);
    assert_eq!(expired(&mut keeper, 11_000, 9), [id(1)]);
}

#[test]
fn a_keep_alive_during_a_batch_waits_for_the_next_batch() {
    let mut keeper = keeper();
    keeper.keep_alive(id(1), 3_000);
    let batch = keeper.poll_renewals(9);
    keeper.keep_alive(id(1), 3_500);
    assert_eq!(
        keeper.poll_renewals(9),
        [],
        "a lease is in one batch at most"
    );
    renewed(&mut keeper, batch[0], 3_600);
    assert_eq!(
        keeper.poll_renewals(9),
        [Renewal {
            id: id(1),
            renewed_at_ms: 3_500
        }]
    );
    assert_eq!(keeper.invariant_lists(), Ok(()));
}

#[test]
fn a_failed_batch_is_queued_again_with_newer_keep_alives() {
    let mut keeper = keeper();
    granted(&mut keeper, 2, 0);
    keeper.keep_alive(id(1), 3_000);
    keeper.keep_alive(id(2), 3_000);
    let batch = keeper.poll_renewals(9);
    keeper.keep_alive(id(1), 3_500);
    keeper.renewals_failed(&batch);
    let again = [(1, 3_500), (2, 3_000)].map(|(lease, at)| Renewal {
        id: id(lease),
        renewed_at_ms: at,
    });
    assert_eq!(keeper.poll_renewals(9), again);
    assert_eq!(keeper.invariant_lists(), Ok(()));
}

#[test]
fn a_batch_reported_as_failed_after_it_was_applied_is_not_queued_again() {
    let mut keeper = keeper();
    keeper.keep_alive(id(1), 3_000);
    let batch = keeper.poll_renewals(9);
    renewed(&mut keeper, batch[0], 3_100);
    keeper.renewals_failed(&batch);
    assert_eq!(keeper.poll_renewals(9), []);
}

#[test]
fn a_keep_alive_that_must_be_replicated_extends_the_lease_at_once() {
    let mut keeper = keeper();
    assert_eq!(keeper.keep_alive(id(1), 5_000), RENEWED);
    assert_eq!(keeper.keep_alive(id(1), 5_001), KeepAlive::Replicate);
    assert_eq!(left_ms(&keeper, 15_000), 1);
    let batch = keeper.poll_renewals(9);
    renewed(&mut keeper, batch[0], 5_010);
    assert_eq!(keeper.keep_alive(id(1), 5_010), RENEWED);
}

#[test]
fn drops_queued_renewals_of_an_expired_lease() {
    let mut keeper = keeper();
    granted(&mut keeper, 2, 15_000);
    keeper.keep_alive(id(1), 4_000);
    assert_eq!(expired(&mut keeper, 14_000, 9), [id(1)]);
    assert_eq!(keeper.poll_renewals(9), []);
    assert_eq!(keeper.keep_alive(id(2), 16_000), RENEWED);
    assert_eq!(keeper.invariant_lists(), Ok(()));
}

/// The keeper of a new leader at 51 s. Lease 1 was renewed at 50 s, lease 2 at 1 s.
fn successor(are_settled: bool) -> LeaseKeeper {
    let leases = [(id(1), 10, 50_000), (id(2), 10, 1_000)];
    let mut keeper = LeaseKeeper::default();
    keeper.take_over(leases.into_iter(), are_settled, 51_000);
    keeper
}

#[test]
fn a_new_leader_adds_the_slack_to_every_lease() {
    let mut keeper = successor(false);
    // Lease 2 expired long ago, but its client may still be looking for the new leader.
    assert_eq!(expired(&mut keeper, 50_999, 9), []);
    assert_eq!(expired(&mut keeper, 51_000, 9), [id(2)]);
    keeper.apply(&LeaseChange::Ended { id: id(2) }, 52_000);
    // The TTL of 10 s and half of it as slack, for keep-alives that only the last leader knew.
    assert_eq!(expired(&mut keeper, 64_999, 9), []);
    assert_eq!(expired(&mut keeper, 65_000, 9), [id(1)]);
}

#[test]
fn a_new_leader_adds_no_slack_to_settled_leases() {
    let mut keeper = successor(true);
    assert_eq!(expired(&mut keeper, 51_000, 9), [id(2)]);
    keeper.apply(&LeaseChange::Ended { id: id(2) }, 52_000);
    assert_eq!(expired(&mut keeper, 59_999, 9), []);
    assert_eq!(expired(&mut keeper, 60_000, 9), [id(1)]);
}

#[test]
fn a_new_leader_adds_no_slack_to_leases_granted_in_its_own_term() {
    let mut keeper = keeper();
    let leases = [(id(1), 10, 0), (id(2), 10, 0)];
    keeper.take_over(leases.into_iter(), false, 100);
    assert_eq!(expired(&mut keeper, 10_000, 9), [id(1)]);
    assert_eq!(expired(&mut keeper, 14_999, 9), [id(1)]);
    assert_eq!(keeper.invariant_lists(), Ok(()));
}

#[test]
fn keep_alives_of_settled_leases_are_replicated_until_a_batch_is_applied() {
    let mut keeper = successor(true);
    assert_eq!(keeper.keep_alive(id(1), 51_000), KeepAlive::Replicate);
    assert_eq!(keeper.poll_renewals(9).len(), 1);
    // An earlier batch does not count, since `LeaseRenewalsFlushed` may follow it in the log.
    keeper.renewals_applied(51_000);
    assert_eq!(keeper.keep_alive(id(1), 51_001), KeepAlive::Replicate);
    keeper.renewals_applied(51_001);
    assert_eq!(keeper.keep_alive(id(1), 51_002), RENEWED);
}

#[test]
fn replicates_missing_renewals_before_a_transfer_of_leadership() {
    let mut keeper = keeper();
    granted(&mut keeper, 2, 0);
    granted(&mut keeper, 3, 0);
    // This soon after the grant, neither would be replicated otherwise.
    assert_eq!(keeper.keep_alive(id(1), 1_000), RENEWED);
    assert_eq!(keeper.keep_alive(id(2), LEASE_GRACE_MS), RENEWED);
    assert_eq!(keeper.poll_renewals(9), []);
    assert_eq!(
        keeper.poll_unsettled(9),
        [],
        "leadership is not being transferred"
    );
    keeper.close(1_100);
    assert_eq!(keeper.keep_alive(id(1), 1_200), KeepAlive::Closed);
    let missing = Renewal {
        id: id(1),
        renewed_at_ms: 1_000,
    };
    assert_eq!(keeper.poll_unsettled(9), [missing]);
    renewed(&mut keeper, missing, 1_300);
    assert_eq!(keeper.poll_unsettled(9), []);
}

#[test]
fn a_leader_resumes_if_no_other_member_takes_over() {
    let mut keeper = keeper();
    keeper.close(1_000);
    keeper.renewals_applied(1_001);
    let late_ms = 1_000 + LEASE_HAND_OVER_MAX_MS;
    assert_eq!(keeper.keep_alive(id(1), late_ms - 1), KeepAlive::Closed);
    assert_eq!(keeper.keep_alive(id(1), late_ms), KeepAlive::Replicate);
    assert_eq!(keeper.poll_renewals(9).len(), 1);
    keeper.renewals_applied(late_ms + 1);
    assert_eq!(keeper.keep_alive(id(1), late_ms + 1), RENEWED);
}

#[test]
fn passes_the_slack_on_to_the_next_leader_up_to_the_time_to_live() {
    let mut keeper = successor(false);
    keeper.close(52_000);
    let renewal = |lease, renewed_at_ms| Renewal {
        id: id(lease),
        renewed_at_ms,
    };
    // Lease 2 has been due since 51 s. Lease 1 has more than its time to live left.
    let unsettled = [renewal(2, 41_000), renewal(1, 52_000)];
    assert_eq!(keeper.poll_unsettled(9), unsettled);
    for renewal in unsettled {
        renewed(&mut keeper, renewal, 52_100);
    }
    assert_eq!(keeper.poll_unsettled(9), []);
}

#[test]
fn a_keep_alive_never_shortens_a_lease() {
    let mut keeper = successor(false);
    keeper.apply(&LeaseChange::Ended { id: id(2) }, 51_100);
    assert_eq!(keeper.keep_alive(id(1), 51_500), RENEWED);
    assert_eq!(next_ms(&keeper), Some(65_000));
    let left = keeper.time_to_live(id(1), 51_500);
    assert_eq!(
        left,
        Some(Remaining {
            ttl_ms: 10_000,
            granted_ttl_s: 10
        }),
        "clients see at most the granted time"
    );
}

#[test]
fn a_lease_id_can_be_granted_again_after_expiry() {
    let mut keeper = keeper();
    expired(&mut keeper, 10_000, 9);
    keeper.apply(&LeaseChange::Ended { id: id(1) }, 10_001);
    granted(&mut keeper, 1, 20_000);
    assert_eq!(keeper.keep_alive(id(1), 21_000), RENEWED);
    assert_eq!(left_ms(&keeper, 30_999), 1);
    assert_eq!(keeper.invariant_lists(), Ok(()));
}

#[test]
fn the_longest_time_to_live_does_not_overflow() {
    let leases = [(id(1), i64::MAX, u64::MAX), (id(2), i64::MIN, 0)];
    let mut keeper = LeaseKeeper::default();
    keeper.take_over(leases.into_iter(), false, u64::MAX);
    assert_eq!(keeper.poll_expired(u64::MAX - 1, 9), []);
    keeper.keep_alive(id(1), u64::MAX - 1);
    assert_eq!(keeper.invariant_lists(), Ok(()));
}
