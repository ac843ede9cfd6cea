//! Clocks and timers. All other code uses this module instead of `std::time` and `tokio::time`, so
//! that each simulated node can have its own clocks: a monotonic clock that runs fast or slow, and
//! a wall clock that is wrong or jumps.
//!
//! * [`now`] and the timers use the node's monotonic clock, which never goes backwards.
//! * [`wall`] is for messages, logs, backups and the times of revisions. No command may depend on it.

use std::{
    fmt,
    future::Future,
    ops::{Add, AddAssign, Sub, SubAssign},
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use pin_project_lite::pin_project;

#[cfg(not(madsim))]
use real as source;
#[cfg(madsim)]
use simulated as source;

#[cfg(madsim)]
pub use simulated::{NodeClock, jump_node_clock, reset_clocks, set_node_clock};
pub use source::Sleep;

/// A point in time on this node's monotonic clock. Arithmetic saturates; differences are never
/// negative.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instant {
    since_start: Duration,
}

/// Returns the current time of the node's monotonic clock.
pub fn now() -> Instant {
    Instant {
        since_start: source::since_start(),
    }
}

/// Time since 1970 on the node's wall clock.
pub fn wall() -> Duration {
    source::wall()
}

/// The same in milliseconds.
pub fn wall_ms() -> u64 {
    wall().as_millis() as u64
}

/// Waits until `duration` has passed on the node's clock.
pub fn sleep(duration: Duration) -> Sleep {
    sleep_until(now() + duration)
}

/// Waits until `deadline` on the node's clock. Completes immediately if it has passed.
pub fn sleep_until(deadline: Instant) -> Sleep {
    source::sleep_until(deadline)
}

/// Limits the time for `future`. The future is polled before the timer, so an available result is
/// returned even after the deadline.
pub fn timeout<F: Future>(duration: Duration, future: F) -> Timeout<F> {
    timeout_at(now() + duration, future)
}

/// Same as [`timeout`], with a deadline.
pub fn timeout_at<F: Future>(deadline: Instant, future: F) -> Timeout<F> {
    Timeout {
        future,
        sleep: sleep_until(deadline),
    }
}

impl Instant {
    /// The start of the clock.
    pub const START: Self = Self {
        since_start: Duration::ZERO,
    };

    /// Time since `earlier`; zero if `earlier` is later.
    pub fn duration_since(self, earlier: Self) -> Duration {
        self.since_start.saturating_sub(earlier.since_start)
    }

    /// Time since this instant; zero if it is in the future.
    pub fn elapsed(self) -> Duration {
        now().duration_since(self)
    }

    /// Converts to the type of the standard library, for libraries that need it.
    pub fn into_std(self) -> std::time::Instant {
        source::start() + self.since_start
    }

    /// Converts back from [`Self::into_std`].
    pub fn from_std(instant: std::time::Instant) -> Self {
        Self {
            since_start: instant.saturating_duration_since(source::start()),
        }
    }
}

impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self {
            since_start: self.since_start.saturating_add(duration),
        }
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl Sub<Duration> for Instant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self {
            since_start: self.since_start.saturating_sub(duration),
        }
    }
}

impl SubAssign<Duration> for Instant {
    fn sub_assign(&mut self, duration: Duration) {
        *self = *self - duration;
    }
}

impl Sub for Instant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.duration_since(earlier)
    }
}

#[cfg(madsim)]
impl openraft_rt::Instant for Instant {
    fn now() -> Self {
        now()
    }

    fn checked_add(&self, duration: Duration) -> Option<Self> {
        let since_start = self.since_start.checked_add(duration)?;
        Some(Self { since_start })
    }

    fn checked_sub(&self, duration: Duration) -> Option<Self> {
        let since_start = self.since_start.checked_sub(duration)?;
        Some(Self { since_start })
    }
}

/// Error of a [`timeout`] that has expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Elapsed;

impl fmt::Display for Elapsed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("deadline has elapsed")
    }
}

impl std::error::Error for Elapsed {}

pin_project! {
    /// Future returned by [`timeout`].
    #[must_use = "futures do nothing unless polled"]
    pub struct Timeout<F> {
        #[pin]
        future: F,
        #[pin]
        sleep: Sleep,
    }
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, Elapsed>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.project();
        if let Poll::Ready(output) = this.future.poll(cx) {
            return Poll::Ready(Ok(output));
        }
        this.sleep.poll(cx).map(|()| Err(Elapsed))
    }
}

#[cfg(not(madsim))]
mod real {
    //! Clocks of the operating system.

    use std::{
        sync::OnceLock,
        time::{Duration, Instant, SystemTime},
    };

    /// Future returned by [`sleep`](super::sleep).
    pub type Sleep = tokio::time::Sleep;

    /// The time of the first call, which is the origin of all instants.
    pub(super) fn start() -> Instant {
        static START: OnceLock<Instant> = OnceLock::new();
        *START.get_or_init(Instant::now)
    }

    pub(super) fn since_start() -> Duration {
        start().elapsed()
    }

    pub(super) fn wall() -> Duration {
        let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        since_1970.unwrap_or_default()
    }

    pub(super) fn sleep_until(deadline: super::Instant) -> Sleep {
        tokio::time::sleep_until(deadline.into_std().into())
    }
}

#[cfg(madsim)]
mod simulated {
    //! One clock per simulated node, computed from the true time of the simulation. Uses only
    //! integers, to be deterministic.

    use std::{
        cell::RefCell,
        collections::BTreeMap,
        future::Future,
        pin::Pin,
        task::{Context, Poll, Waker},
        time::{Duration, SystemTime},
    };

    use madsim::{task::NodeId, time::TimeHandle};

    const MILLION: u128 = 1_000_000;

    thread_local! {
        // A simulation runs on a single thread, and its node IDs are unique there.
        static CLOCKS: RefCell<BTreeMap<NodeId, NodeClock>> = const { RefCell::new(BTreeMap::new()) };
    }

    /// The clocks of a node. They are linear functions of the true time between calls of
    /// [`set_node_clock`].
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
    pub struct NodeClock {
        base_true_ns: u128,
        base_local_ns: u128,
        rate_ppm: i64,
        wall_offset_ms: i64,
    }

    impl NodeClock {
        /// Local nanoseconds per million true nanoseconds.
        fn pace(&self) -> u128 {
            (MILLION as i64 + self.rate_ppm) as u128
        }

        /// Reading of the monotonic clock at a true time after the last change of the rate.
        pub fn local_ns(&self, true_ns: u128) -> u128 {
            self.base_local_ns + (true_ns - self.base_true_ns) * self.pace() / MILLION
        }

        /// The shortest true time in which the node's clock advances by `local_ns`.
        pub fn true_span_ns(&self, local_ns: u128) -> u128 {
            (local_ns * MILLION).div_ceil(self.pace())
        }

        /// Continues from the current reading with another rate and wall offset.
        pub fn bend(&self, true_ns: u128, rate_ppm: i64, wall_offset_ms: i64) -> Self {
            assert!(rate_ppm > -(MILLION as i64), "the clock must run forward");
            let base_local_ns = self.local_ns(true_ns);
            Self {
                base_true_ns: true_ns,
                base_local_ns,
                rate_ppm,
                wall_offset_ms,
            }
        }

        /// Moves the clocks forward by `by`.
        pub fn jump(&self, by: Duration) -> Self {
            Self {
                base_local_ns: self.base_local_ns + by.as_nanos(),
                ..*self
            }
        }
    }

    /// Changes the clocks of a node. Its monotonic clock runs `rate_ppm` parts per million faster
    /// than true time (slower if negative). Its wall clock differs from the elapsed monotonic time
    /// by `wall_offset_ms`; changing only this offset makes the wall clock jump.
    pub fn set_node_clock(node: NodeId, rate_ppm: i64, wall_offset_ms: i64) {
        let true_ns = true_ns();
        CLOCKS.with_borrow_mut(|clocks| {
            let clock = clocks.entry(node).or_default();
            *clock = clock.bend(true_ns, rate_ppm, wall_offset_ms);
        });
    }

    /// Moves the monotonic clock and the wall clock of a node forward, as after the suspension of a
    /// virtual machine. Running timers notice this at their next poll.
    pub fn jump_node_clock(node: NodeId, by: Duration) {
        CLOCKS.with_borrow_mut(|clocks| {
            let clock = clocks.entry(node).or_default();
            *clock = clock.jump(by);
        });
    }

    /// Removes all clocks, for another simulation on the same thread.
    pub fn reset_clocks() {
        CLOCKS.with_borrow_mut(BTreeMap::clear);
    }

    fn true_ns() -> u128 {
        TimeHandle::current().elapsed().as_nanos()
    }

    fn clock() -> NodeClock {
        let node = madsim::plugin::node();
        CLOCKS.with_borrow(|clocks| clocks.get(&node).copied().unwrap_or_default())
    }

    fn duration_from_ns(ns: u128) -> Duration {
        Duration::from_nanos(ns.min(u128::from(u64::MAX)) as u64)
    }

    pub(super) fn start() -> std::time::Instant {
        let time = TimeHandle::current();
        time.now_instant() - time.elapsed()
    }

    pub(super) fn since_start() -> Duration {
        duration_from_ns(clock().local_ns(true_ns()))
    }

    pub(super) fn wall() -> Duration {
        let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        let true_ms = since_1970.map_or(0, |since| since.as_millis() as i64);
        let drift_ms = (since_start().as_millis() as i64) - (true_ns() / MILLION) as i64;
        let wall_ms = true_ms + drift_ms + clock().wall_offset_ms;
        Duration::from_millis(wall_ms.max(0) as u64)
    }

    pub(super) fn sleep_until(deadline: super::Instant) -> Sleep {
        Sleep {
            deadline,
            inner: Box::pin(madsim::time::sleep(true_time_until(deadline))),
            waker: None,
        }
    }

    fn true_time_until(deadline: super::Instant) -> Duration {
        duration_from_ns(clock().true_span_ns((deadline - super::now()).as_nanos()))
    }

    /// Future returned by [`sleep`](super::sleep). If the clock becomes slower, the sleep takes
    /// longer.
    pub struct Sleep {
        deadline: super::Instant,
        inner: Pin<Box<madsim::time::Sleep>>,
        /// The task that the running timer wakes. madsim would start another timer at each poll,
        /// and each of them would wake the task. Timeouts are polled as often as the futures that
        /// they limit.
        waker: Option<Waker>,
    }

    impl Future for Sleep {
        type Output = ();

        fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
            let this = &mut *self;
            loop {
                let set = this
                    .waker
                    .as_ref()
                    .is_some_and(|waker| waker.will_wake(cx.waker()));
                if set && !this.inner.is_elapsed() {
                    return Poll::Pending;
                }
                if this.inner.as_mut().poll(cx).is_pending() {
                    this.waker = Some(cx.waker().clone());
                    return Poll::Pending;
                }
                this.waker = None;
                if super::now() >= this.deadline {
                    return Poll::Ready(());
                }
                this.inner = Box::pin(madsim::time::sleep(true_time_until(this.deadline)));
            }
        }
    }
}

#[cfg(test)]
mod tests;
