//! How much the clients of a member may have in the log at a time. Has no clock and no I/O.
//!
//! With too little, the log idles while it waits for a disk or a link. With too much, writes queue up in
//! the log and in the threads around it, where they cannot be reordered. So the window follows the time of
//! a write, from its turn until its request goes on. One write at a time is measured, which is a *round*.
//! The window shrinks if a round takes much longer than the *base*, the time in a log that is almost
//! empty, and grows otherwise.
//!
//! A busy log never shows its base. So from time to time, the window is almost closed for a round or a few.
//! That happens when cluster time passes a multiple of a power of two, and therefore on all members at
//! once. Otherwise each would take the queues of the others for the base, and all windows would grow.

use std::time::Duration;

use quorate_runtime::clock::Instant;

use super::WRITE_COST;

/// The smallest window, unless the largest one is less.
const SIZE_MIN: u64 = 128 * WRITE_COST;

/// What quiet flows may have in the log beside the window.
const RESERVE: u64 = 64 * WRITE_COST;

/// With less than this, the log counts as almost empty.
const SIZE_LIGHT: u64 = 64 * WRITE_COST;

/// The window while the base is measured. The work for more writes would be part of the result.
const SIZE_DRAINED: u64 = 16 * WRITE_COST;

/// A write takes at most this much of the window, so that the next one need not wait for its commit.
const SHARE_MAX: u64 = SIZE_MIN / 2;

/// A round should take this many times the base, and this much more. A write that arrives during a sync
/// needs twice the base without any queue.
const TARGET_BASES: u32 = 3;
const TARGET_SLACK: Duration = Duration::from_millis(1);

/// A round changes the size by at most this fraction (1/16), because the times of rounds vary much.
const STEP_DIVISOR: u64 = 16;

/// Added to the size that fits a round. It makes the windows of busy members converge.
const SIZE_BONUS: u64 = SIZE_MIN / 8;

/// In each base time, the window allows at least this many small writes per second. So slow disks and
/// links need no long start.
const RATE_MIN: f64 = 20_000.0;

/// The base is measured at intervals of about this many base times, within these limits.
const PERIOD_BASES: u32 = 256;
const PERIOD_MIN: Duration = Duration::from_millis(2_048);
const PERIOD_MAX: Duration = Duration::from_millis(65_536);

/// Number of rounds in which it is measured, unless one of them confirms it.
const SAMPLES: usize = 4;

/// A sample confirms a base of at least this time, if they differ by less than this factor. Further ones would
/// delay all writes for too long.
const SLOW_BASE: Duration = Duration::from_millis(20);
const CONFIRMING_FACTOR: f64 = 1.5;

/// A round is given up after this many times the time of the previous one, within these limits.
const PATIENCE_ROUNDS: u32 = 4;
const PATIENCE_MIN: Duration = Duration::from_millis(200);
const PATIENCE_MAX: Duration = Duration::from_secs(5);

pub(super) struct Window {
    size: u64,
    size_max: u64,
    used: u64,
    reserve_used: u64,
    /// Number of rounds that were given up. Shares from before the last one do not count.
    generation: u64,
    round: Round,
    last_round: Duration,
    base: Duration,
    /// The shortest round of the current measurement of the base, and the number of further ones.
    shortest_sample: Duration,
    samples_due: usize,
    /// The cluster time at which the next ones are due.
    next_samples_ms: u64,
    /// Whether the window is almost closed for them.
    is_draining: bool,
}

struct Round {
    /// When its write got its turn; before that, when the previous round ended.
    began: Instant,
    has_write: bool,
    used_most: u64,
}

/// The part of the window that a write has. It must be returned to [`Window::release`].
#[derive(Clone, Copy)]
pub(super) struct Share {
    cost: u64,
    generation: u64,
    kind: Kind,
}

#[derive(Clone, Copy)]
enum Kind {
    Usual,
    /// The write of a round.
    Measured,
    Reserve,
}

impl Round {
    fn new(began: Instant) -> Self {
        Self {
            began,
            has_write: false,
            used_most: 0,
        }
    }
}

impl Window {
    pub(super) fn new(size_max: u64) -> Self {
        Self {
            size: SIZE_MIN.min(size_max),
            size_max,
            used: 0,
            reserve_used: 0,
            generation: 0,
            round: Round::new(Instant::START),
            last_round: Duration::ZERO,
            base: Duration::ZERO,
            shortest_sample: Duration::MAX,
            samples_due: 0,
            next_samples_ms: 0,
            is_draining: false,
        }
    }

    /// Whether a write may begin, whatever its cost.
    pub(super) fn has_room(&self) -> bool {
        self.used < self.limit()
    }

    /// Whether waiting writes should begin. One half of the window is refilled while the other is committed.
    pub(super) fn has_room_for_batch(&self) -> bool {
        2 * self.used < self.limit()
    }

    fn limit(&self) -> u64 {
        match self.is_draining {
            true => self.size.min(SIZE_DRAINED),
            false => self.size,
        }
    }

    /// Whether a write that overtakes all waiting ones may begin.
    pub(super) fn has_reserve(&self) -> bool {
        self.reserve_used < RESERVE.min(self.size_max)
    }

    pub(super) fn take_reserve(&mut self, cost: u64) -> Share {
        self.reserve_used += cost;
        Share {
            cost,
            generation: self.generation,
            kind: Kind::Reserve,
        }
    }

    pub(super) fn take(&mut self, cost: u64, now: impl FnOnce() -> Instant) -> Share {
        let (cost, is_measured) = (cost.min(SHARE_MAX), !self.round.has_write);
        if is_measured {
            (self.round.began, self.round.has_write) = (now(), true);
        }
        self.used += cost;
        self.round.used_most = self.round.used_most.max(self.used);
        Share {
            cost,
            generation: self.generation,
            kind: if is_measured {
                Kind::Measured
            } else {
                Kind::Usual
            },
        }
    }

    /// `clocks` returns the time of this member, and cluster time in milliseconds.
    pub(super) fn release(
        &mut self,
        share: Share,
        is_lost: bool,
        clocks: impl FnOnce() -> (Instant, u64),
    ) {
        if share.generation != self.generation {
            return;
        }
        match share.kind {
            Kind::Usual => self.used -= share.cost,
            Kind::Reserve => self.reserve_used -= share.cost,
            Kind::Measured => {
                self.used -= share.cost;
                let (now, cluster_ms) = clocks();
                match is_lost {
                    false => self.end_round(now, cluster_ms),
                    true => self.round = Round::new(now),
                }
            }
        }
    }

    /// Empties the window if a round takes far too long. Otherwise, after the connection to the leader has
    /// broken, lost writes would fill the window until their deadlines. Call this regularly.
    pub(super) fn give_up_late_round(&mut self, now: Instant) {
        let patience = (PATIENCE_ROUNDS * self.last_round).clamp(PATIENCE_MIN, PATIENCE_MAX);
        if self.used > 0 && now - self.round.began > patience {
            self.last_round = now - self.round.began;
            (self.used, self.reserve_used) = (0, 0);
            self.generation += 1;
            self.round = Round::new(now);
        }
    }

    /// Notes the time of a round in a log that is almost empty.
    fn sample(&mut self, took: Duration) {
        self.shortest_sample = self.shortest_sample.min(took);
        self.samples_due -= 1;
        let factor = took.max(self.base).div_duration_f64(took.min(self.base));
        if self.base >= SLOW_BASE && factor < CONFIRMING_FACTOR {
            (self.base, self.samples_due) = (self.base.min(took), 0);
        } else if self.samples_due == 0 {
            self.base = self.shortest_sample;
        }
    }

    fn plan_samples(&mut self, cluster_ms: u64) {
        let period = (PERIOD_BASES * self.base).clamp(PERIOD_MIN, PERIOD_MAX);
        let period_ms = (period.as_millis() as u64).next_power_of_two();
        self.next_samples_ms = (cluster_ms - cluster_ms % period_ms).saturating_add(period_ms);
    }

    fn end_round(&mut self, now: Instant, cluster_ms: u64) {
        let round = std::mem::replace(&mut self.round, Round::new(now));
        let took = now - round.began;
        self.last_round = took;
        if cluster_ms >= self.next_samples_ms {
            self.plan_samples(cluster_ms);
            (self.samples_due, self.shortest_sample) = (SAMPLES, Duration::MAX);
        }
        let is_light = self.is_draining || round.used_most < SIZE_LIGHT;
        if is_light && self.samples_due > 0 {
            self.sample(took);
        } else if 2 * took < self.base {
            self.base = took;
            self.plan_samples(cluster_ms);
        }
        let target = TARGET_BASES * self.base + TARGET_SLACK;
        if !is_light && (round.used_most >= self.size || took > target) {
            let fitting = round.used_most as f64 * target.div_duration_f64(took);
            let fitting = (fitting as u64).saturating_add(SIZE_BONUS);
            let step = self.size / STEP_DIVISOR;
            self.size = fitting.clamp(self.size - step, self.size + step);
        }
        let floor = (RATE_MIN * self.base.as_secs_f64()) as u64 * WRITE_COST;
        self.size = self.size.max(floor).max(SIZE_MIN).min(self.size_max);
        self.is_draining = self.samples_due > 0 && (self.is_draining || !is_light);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    const CLIENTS: usize = 2_000;

    /// The log handles one write at a time, each in this many microseconds. Then it waits for a disk.
    const WORK_US: u64 = 25;

    /// Members with busy clients, and their common log.
    struct Cluster {
        now_us: u64,
        /// Each with the number of its clients that wait.
        members: Vec<(Window, usize)>,
        /// When each write began and ends, and its member.
        log: VecDeque<(u64, u64, usize, Share)>,
        busy_until_us: u64,
    }

    impl Cluster {
        fn new(members: usize) -> Self {
            let member = |_| (Window::new(u64::MAX), CLIENTS / members);
            Self {
                now_us: 0,
                members: (0..members).map(member).collect(),
                log: VecDeque::new(),
                busy_until_us: 0,
            }
        }

        /// Returns the share of the throughput that there would be without a window, and the mean time
        /// in the log in milliseconds.
        fn run(&mut self, seconds: u64, disk_ms: u64) -> (f64, u64) {
            let at = |us| Instant::START + Duration::from_micros(us);
            let (end_us, mut writes, mut sum_us) = (self.now_us + seconds * 1_000_000, 0, 0);
            while self.now_us < end_us {
                let now_us = self.now_us;
                for (member, (window, waiting)) in self.members.iter_mut().enumerate() {
                    let is_due = *waiting == 1 || window.has_room_for_batch();
                    while is_due && *waiting > 0 && window.has_room() {
                        *waiting -= 1;
                        self.busy_until_us = self.busy_until_us.max(now_us) + WORK_US;
                        let share = window.take(WRITE_COST, || at(now_us));
                        let ends_us = self.busy_until_us + disk_ms * 1_000;
                        self.log.push_back((now_us, ends_us, member, share));
                    }
                }
                let (began_us, ends_us, member, share) = self.log.pop_front().unwrap();
                self.now_us = now_us.max(ends_us);
                let (window, waiting) = &mut self.members[member];
                window.release(share, false, || (at(self.now_us), self.now_us / 1_000));
                *waiting += 1;
                (writes, sum_us) = (writes + 1, sum_us + self.now_us - began_us);
            }
            let each_us = WORK_US.max(disk_ms * 1_000 / CLIENTS as u64);
            let share = (writes * each_us) as f64 / (seconds as f64 * 1e6);
            (share, sum_us / writes / 1_000)
        }
    }

    #[test]
    fn the_log_stays_busy_and_short_on_any_disk_and_after_its_speed_changes() {
        for members in [1, 3] {
            let mut cluster = Cluster::new(members);
            for (disk_ms, time_max_ms) in [(1, 10), (100, 110), (5, 25), (50, 60), (0, 10)] {
                // The base is measured less often after a slow disk.
                let due_ms = cluster.members[0].0.next_samples_ms;
                cluster.run(
                    due_ms.saturating_sub(cluster.now_us / 1_000) / 1_000 + 6,
                    disk_ms,
                );
                let (share, time_ms) = cluster.run(9, disk_ms);
                let found = format!("{members} members, {disk_ms} ms: {share}, {time_ms} ms");
                assert!(share > 0.93 && time_ms <= time_max_ms, "{found}");
            }
        }
    }

    #[test]
    fn a_write_that_fails_at_once_does_not_lower_the_base() {
        let mut cluster = Cluster::new(1);
        cluster.run(6, 100);
        let now = Instant::START + Duration::from_secs(60);
        let window = &mut cluster.members[0].0;
        window.give_up_late_round(now);
        let share = window.take(WRITE_COST, || now);
        window.release(share, true, || (now, 60_000));
        assert!(window.base >= Duration::from_millis(100));
    }

    #[test]
    fn lost_writes_free_the_window_but_a_stalled_log_gets_ever_fewer() {
        let (mut window, mut shares, mut opened_ms) = (Window::new(u64::MAX), vec![], vec![]);
        for ms in (0..6_000).step_by(100) {
            let now = Instant::START + Duration::from_millis(ms);
            window.give_up_late_round(now);
            opened_ms.extend(window.has_room().then_some(ms));
            while window.has_room() {
                shares.push(window.take(u64::MAX, || now));
            }
        }
        assert_eq!(opened_ms, [0, 300, 1_600]);
        assert_eq!(shares.len(), 6, "two large writes at a time");
        window.release(shares[0], false, || unreachable!());
        assert!(!window.has_room());
    }
}
