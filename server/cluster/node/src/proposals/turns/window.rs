//! Limits the writes that the clients of a member have in the log: their cost by a fixed size, and their bytes by
//! what the links [drain](super::drain). Has no clock and no I/O.

use std::time::Duration;

use quorate_runtime::clock::Instant;

use super::{WRITE_COST, drain::Drain};

/// What quiet flows may have in the log beside the window.
const RESERVE: u64 = 64 * WRITE_COST;

/// If no write of the window is applied for this long beyond the time of the last one, all of them count as lost.
const PATIENCE: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Window {
    size: u64,
    used: u64,
    reserve_used: u64,
    /// The part of `used` that is not the fixed cost of each write.
    used_bytes: u64,
    /// The bytes of the write that began last.
    last_bytes: u64,
    drain: Drain,
    /// How often writes were given up. Shares from before that do not count.
    generation: u64,
    stalled_since: Option<Instant>,
}

/// The part of the window that a write has. It must be returned to [`Window::release`].
#[derive(Clone, Copy)]
pub(super) struct Share {
    cost: u64,
    generation: u64,
    /// When the write has begun, and the bytes in the window then. `None` for a share of the reserve.
    begun: Option<(Instant, u64)>,
}

/// The part of a cost that grows with the size of a write.
fn bytes(cost: u64) -> u64 {
    cost.saturating_sub(WRITE_COST)
}

impl Window {
    pub(super) fn new(size: u64) -> Self {
        Self {
            size,
            ..Self::default()
        }
    }

    /// Whether a write may begin, whatever its cost.
    pub(super) fn has_room(&self) -> bool {
        let extra_bytes = self.last_bytes * u64::from(self.drain.is_urgent());
        self.used < self.size
            && self.used_bytes.saturating_sub(extra_bytes) < self.drain.limit_bytes()
    }

    /// Whether waiting writes should begin. One half of the window is refilled while the other is committed.
    pub(super) fn has_room_for_batch(&self) -> bool {
        2 * self.used < self.size && self.has_room()
    }

    /// Whether a write that overtakes all waiting ones may begin. On a slow link, a large one would delay all others.
    pub(super) fn has_reserve(&self, cost: u64) -> bool {
        self.reserve_used < RESERVE.min(self.size) && 2 * bytes(cost) < self.drain.limit_bytes()
    }

    pub(super) fn take_reserve(&mut self, cost: u64) -> Share {
        self.reserve_used += cost;
        Share {
            cost,
            generation: self.generation,
            begun: None,
        }
    }

    /// Tells for how long the next write has waited for its turn.
    pub(super) fn note_wait(&mut self, waited: Duration) {
        self.drain.waited = waited;
    }

    /// Tells how long syncs take.
    pub(super) fn note_sync(&mut self, sync: Duration) {
        self.drain.sync = sync;
    }

    pub(super) fn take(&mut self, cost: u64, now: Instant) -> Share {
        if self.used == 0 {
            self.stalled_since = None;
        }
        self.used += cost;
        self.last_bytes = bytes(cost);
        self.used_bytes += self.last_bytes;
        Share {
            cost,
            generation: self.generation,
            begun: Some((now, self.used_bytes)),
        }
    }

    /// `applied_at` is `None` if the write has failed or was cancelled.
    pub(super) fn release(&mut self, share: Share, applied_at: Option<Instant>) {
        if let Some(((begun_at, in_flight), applied_at)) = share.begun.zip(applied_at) {
            self.stalled_since = None;
            let was_alone = in_flight == bytes(share.cost);
            self.drain
                .measured(in_flight, was_alone, applied_at - begun_at);
        }
        if share.generation != self.generation {
            return;
        }
        if share.begun.is_none() {
            self.reserve_used -= share.cost;
        } else {
            self.used -= share.cost;
            self.used_bytes -= bytes(share.cost);
        }
    }

    /// Call this regularly. Otherwise, after the connection to the leader has broken, lost writes would fill
    /// the window until their deadlines.
    pub(super) fn give_up_lost_writes(&mut self, now: Instant) {
        let patience = PATIENCE + self.drain.latest;
        if self.used > 0 && now - *self.stalled_since.get_or_insert(now) >= patience {
            (self.used, self.reserve_used, self.used_bytes) = (0, 0, 0);
            (self.generation, self.stalled_since) = (self.generation + 1, None);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_writes_free_the_window_but_slow_ones_do_not() {
        let mut window = Window::new(2);
        let [slow, cancelled, late] = [1, 1, 2].map(|cost| window.take(cost, Instant::START));
        window.give_up_lost_writes(Instant::START);
        window.release(slow, Some(Instant::START));
        window.give_up_lost_writes(Instant::START + PATIENCE);
        assert!(!window.has_room());
        window.release(cancelled, None);
        window.give_up_lost_writes(Instant::START + 2 * PATIENCE);
        assert!(window.has_room_for_batch());
        window.take(2, Instant::START);
        window.give_up_lost_writes(Instant::START + 3 * PATIENCE);
        window.release(late, Some(Instant::START));
        window.give_up_lost_writes(Instant::START + 4 * PATIENCE);
        assert!(!window.has_room());
    }

    #[test]
    fn after_a_slow_write_one_large_write_fills_the_window_and_gets_no_reserve() {
        const LARGE: u64 = WRITE_COST + 200_000;
        let mut window = Window::new(10 << 20);
        let shares = [WRITE_COST + 100, LARGE].map(|cost| window.take(cost, Instant::START));
        for (share, time) in shares.into_iter().zip([Duration::ZERO, 2 * PATIENCE]) {
            window.release(share, Some(Instant::START + time));
        }
        assert!(window.has_room());
        window.take(LARGE, Instant::START);
        assert!(!window.has_room() && !window.has_reserve(LARGE));
        assert!(window.has_reserve(WRITE_COST + 100));

        // Only writes that may soon time out get one more place.
        window.note_wait(5 * PATIENCE);
        assert!(window.has_room());
        window.take(LARGE, Instant::START);
        assert!(!window.has_room());
    }
}
