//! A fixed limit on the cost of the writes that the clients of a member have in the log. Has no clock and no I/O.

use std::time::Duration;

use quorate_runtime::clock::Instant;

use super::WRITE_COST;

/// What quiet flows may have in the log beside the window.
const RESERVE: u64 = 64 * WRITE_COST;

/// If no write of the window is applied for this long, all of them count as lost.
const PATIENCE: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Window {
    size: u64,
    used: u64,
    reserve_used: u64,
    /// How often writes were given up. Shares from before that do not count.
    generation: u64,
    stalled_since: Option<Instant>,
}

/// The part of the window that a write has. It must be returned to [`Window::release`].
#[derive(Clone, Copy)]
pub(super) struct Share {
    cost: u64,
    generation: u64,
    is_reserve: bool,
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
        self.used < self.size
    }

    /// Whether waiting writes should begin. One half of the window is refilled while the other is committed.
    pub(super) fn has_room_for_batch(&self) -> bool {
        2 * self.used < self.size
    }

    /// Whether a write that overtakes all waiting ones may begin.
    pub(super) fn has_reserve(&self) -> bool {
        self.reserve_used < RESERVE.min(self.size)
    }

    pub(super) fn take_reserve(&mut self, cost: u64) -> Share {
        self.reserve_used += cost;
        Share {
            cost,
            generation: self.generation,
            is_reserve: true,
        }
    }

    pub(super) fn take(&mut self, cost: u64) -> Share {
        if self.used == 0 {
            self.stalled_since = None;
        }
        self.used += cost;
        Share {
            cost,
            generation: self.generation,
            is_reserve: false,
        }
    }

    pub(super) fn release(&mut self, share: Share, was_applied: bool) {
        if was_applied && !share.is_reserve {
            self.stalled_since = None;
        }
        if share.generation != self.generation {
            return;
        }
        if share.is_reserve {
            self.reserve_used -= share.cost;
        } else {
            self.used -= share.cost;
        }
    }

    /// Call this regularly. Otherwise, after the connection to the leader has broken, lost writes would fill
    /// the window until their deadlines.
    pub(super) fn give_up_lost_writes(&mut self, now: Instant) {
        if self.used > 0 && now - *self.stalled_since.get_or_insert(now) >= PATIENCE {
            *self = Self {
                generation: self.generation + 1,
                ..Self::new(self.size)
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_writes_free_the_window_but_slow_ones_do_not() {
        let mut window = Window::new(2);
        let [slow, cancelled, late] = [1, 1, 2].map(|cost| window.take(cost));
        window.give_up_lost_writes(Instant::START);
        window.release(slow, true);
        window.give_up_lost_writes(Instant::START + PATIENCE);
        assert!(!window.has_room());
        window.release(cancelled, false);
        window.give_up_lost_writes(Instant::START + 2 * PATIENCE);
        assert!(window.has_room_for_batch());
        window.take(2);
        window.give_up_lost_writes(Instant::START + 3 * PATIENCE);
        window.release(late, true);
        window.give_up_lost_writes(Instant::START + 4 * PATIENCE);
        assert!(!window.has_room());
    }
}
