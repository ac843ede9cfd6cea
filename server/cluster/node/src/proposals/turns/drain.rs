//! Limits the bytes of the writes in flight to what the links between the members drain in a short time. Has no clock
//! and no I/O.
//!
//! The log has one order, so the renewal of a lease waits behind all writes in flight. On a slow link, a few
//! megabytes would delay it until the lease has ended. Writes that wait for their turn delay nobody.
//!
//! Each applied write shows how long the bytes before it took. If that was longer than the shortest write plus
//! a *queue time*, the limit shrinks in proportion. Otherwise it may grow in the same way. The time of syncs does not count
//! as a queue, because fewer bytes make no sync faster.
//!
//! All members fill the same links, and none knows the limits of the others. With equal queue times, the leader would
//! take most of the bandwidth, because its writes have the shortest way. The writes of a follower would then wait until
//! they time out. So the queue time of a member grows with the time for which its writes have waited for their turns.

use std::time::Duration;

/// How much longer than the fastest write a write may take because of the bytes before it, if no write waits.
const QUEUE_TIME: Duration = Duration::from_millis(400);

/// The queue time grows by the wait of a write divided by this, up to a maximum.
const WAIT_DIVISOR: u32 = 5;
const QUEUE_TIME_MAX: Duration = Duration::from_millis(1_100);

/// A write may wait for the sync that is running, and then for its own.
const SYNCS_PER_WRITE: u32 = 2;

/// Longer syncs count as this long. A disk with little bandwidth needs longer for more bytes, so the limit would otherwise
/// grow with the time that it causes.
const SYNC_MAX: Duration = Duration::from_secs(1);

/// Less than half of the usual time limit of a request.
const URGENT_WAIT: Duration = Duration::from_secs(3);

/// The limit before any write was measured.
const INITIAL_BYTES: u64 = 512 << 10;

/// The time of the fastest write before any was measured. If a member starts while the links are crowded, it never sees
/// a write without a queue.
const INITIAL_SHORTEST: Duration = Duration::from_millis(400);

/// The lowest limit. It leaves room for a few hundred small writes, however slow the members are.
const BYTES_MIN: u64 = 64 << 10;

pub(super) struct Drain {
    limit_bytes: u64,
    /// The time of a write that no queue explains: that of the fastest one since the links last became slower.
    shortest: Duration,
    /// The time of the last applied write.
    pub(super) latest: Duration,
    /// For how long the write that began last had waited for its turn.
    pub(super) waited: Duration,
    /// How long the syncs take on which a write of this member depends.
    pub(super) sync: Duration,
}

impl Default for Drain {
    fn default() -> Self {
        Self {
            limit_bytes: INITIAL_BYTES,
            shortest: INITIAL_SHORTEST,
            latest: Duration::ZERO,
            waited: Duration::ZERO,
            sync: Duration::ZERO,
        }
    }
}

impl Drain {
    /// A write may begin while fewer bytes than this are in flight.
    pub(super) fn limit_bytes(&self) -> u64 {
        self.limit_bytes
    }

    /// Whether the writes wait so long that they may soon time out. Then one more may begin than the limit allows. The
    /// limit alone could not recover, because a write that times out is never measured.
    pub(super) fn is_urgent(&self) -> bool {
        self.waited >= URGENT_WAIT
    }

    /// Records that a write was applied after `time`. It began with `bytes` in flight, including its own.
    pub(super) fn measured(&mut self, bytes: u64, was_alone: bool, time: Duration) {
        // No queue explains this time. For example, the leader may be farther away now. If writes wait, the links are
        // probably crowded, and the members must not take each other's queues for distance.
        let is_calm = was_alone && self.waited.is_zero();
        if is_calm && time > self.shortest.saturating_add(QUEUE_TIME_MAX) {
            self.shortest = time;
        }
        (self.shortest, self.latest) = (self.shortest.min(time), time);
        let queue = QUEUE_TIME_MAX.min(QUEUE_TIME + self.waited / WAIT_DIVISOR);
        let target = self.shortest + SYNCS_PER_WRITE * self.sync.min(SYNC_MAX) + queue;
        let fitting = u128::from(bytes) * target.as_micros() / time.as_micros().max(1);
        let fitting = u64::try_from(fitting).unwrap_or(u64::MAX);
        self.limit_bytes = match time > target {
            true => self.limit_bytes.min(fitting.max(BYTES_MIN)),
            false => self.limit_bytes.max(fitting),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Keeps a link full for ten rounds. Returns the bytes in flight at the end, and the time that they take.
    fn saturate(drain: &mut Drain, round_trip_ms: u64, bytes_per_s: u64) -> (u64, Duration) {
        let time = |bytes: u64| Duration::from_millis(round_trip_ms + bytes * 1_000 / bytes_per_s);
        drain.measured(100, false, time(100));
        for _ in 0..10 {
            let bytes = drain.limit_bytes().min(10 << 20);
            drain.measured(bytes, false, time(bytes));
        }
        let bytes = drain.limit_bytes().min(10 << 20);
        (bytes, time(bytes))
    }

    #[test]
    fn a_slow_link_gets_a_short_queue_also_after_it_was_fast() {
        let mut drain = Drain::default();
        assert_eq!(saturate(&mut drain, 1, 1_000_000_000).0, 10 << 20);
        let (_, time) = saturate(&mut drain, 1, 1_000_000);
        assert!((350..450).contains(&time.as_millis()), "{time:?}");
    }

    #[test]
    fn writes_that_have_waited_get_a_longer_queue_up_to_a_limit() {
        for (waited_s, expected_ms) in [(2, 750..850), (60, 1_050..1_150)] {
            let mut drain = Drain {
                waited: Duration::from_secs(waited_s),
                ..Drain::default()
            };
            let (_, time) = saturate(&mut drain, 1, 1_000_000);
            assert!(expected_ms.contains(&time.as_millis()), "{time:?}");
        }
    }

    #[test]
    fn slow_syncs_are_not_taken_for_a_slow_link() {
        let mut drain = Drain::default();
        drain.measured(100, true, Duration::from_millis(1));
        drain.sync = Duration::from_millis(500);
        assert_eq!(saturate(&mut drain, 1_000, 100_000_000).0, 10 << 20);
        let (_, time) = saturate(&mut drain, 1_000, 1_000_000);
        assert!((1_350..1_450).contains(&time.as_millis()), "{time:?}");
    }

    #[test]
    fn a_long_link_is_filled() {
        let (bytes, _) = saturate(&mut Drain::default(), 500, 100_000_000);
        assert_eq!(bytes, 10 << 20);
    }

    #[test]
    fn the_queue_of_other_members_is_not_taken_for_distance() {
        let mut drain = Drain {
            waited: Duration::from_secs(3),
            ..Drain::default()
        };
        drain.measured(200_000, true, Duration::from_secs(2));
        drain.measured(200_000, true, Duration::from_secs(2));
        assert!(drain.limit_bytes() < 200_000);
    }

    #[test]
    fn a_link_that_has_become_long_is_filled_again() {
        let mut drain = Drain::default();
        drain.measured(100, true, Duration::from_millis(1));
        drain.measured(100, false, Duration::from_secs(2));
        assert_eq!(drain.limit_bytes(), BYTES_MIN);
        drain.measured(200_000, true, Duration::from_secs(2));
        assert!(drain.limit_bytes() > 200_000);
    }

    #[test]
    fn small_writes_have_room_after_a_long_pause() {
        let mut drain = Drain::default();
        drain.measured(100, false, Duration::from_millis(1));
        drain.measured(100, false, Duration::from_secs(60));
        assert_eq!(drain.limit_bytes(), BYTES_MIN);
    }
}
