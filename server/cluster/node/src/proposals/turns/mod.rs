//! Gives the writes of this member's clients fair turns.
//!
//! A write goes to the log at once if the [`window`] has room. Otherwise it waits here, and the
//! [`scheduler`] decides which one is next. Each member does this before it proposes or forwards a write,
//! so the leader and the peer protocol know nothing of it. Commands of members do not wait.
//!
//! Waiting writes get their turns in batches. One that would overtake all of them is from a quiet flow. It
//! does not wait for the next batch, but uses the window's reserve.

mod drain;
mod scheduler;
mod window;

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use quorate_proto::insight::Flow;
use quorate_runtime::{
    clock::{self, Instant},
    turns::ConnectionId,
};
use tokio::sync::Notify;

use self::{
    scheduler::{Queue as _, Scheduler},
    window::{Share, Window},
};

/// Costs are in bytes of an encoded command. Each write and each key that it touches add as many bytes
/// as take the same time.
const WRITE_COST: u64 = 4096;
const KEY_COST: u64 = 128;

/// How much a flow is served in a row, unless the window is smaller. Responses to one connection then share
/// system calls.
const QUANTUM: u64 = 64 * WRITE_COST;

/// Number of flows that are named, and of characters of a user's name. Both bound the labels of metrics.
const FLOWS_NAMED_MAX: usize = 5;
const USER_CHARS_MAX: usize = 64;

/// How long the busiest flows are remembered.
const BUSIEST_TIME: Duration = Duration::from_secs(10);

/// Returns the cost of a command.
pub(super) fn cost(encoded_bytes: usize, keys: usize) -> u64 {
    WRITE_COST + encoded_bytes as u64 + keys as u64 * KEY_COST
}

/// The turns of one member, and the writes `T` that wait for one.
pub(super) struct Turns<T> {
    inner: Mutex<Inner<T>>,
    /// Notified when writes wait and the window has room for a batch.
    due: Notify,
}

struct Inner<T> {
    window: Window,
    /// Each write has the time at which it has asked for its turn.
    waiting: Scheduler<Option<String>, ConnectionId, (Instant, T)>,
    busiest: Option<Busiest>,
}

/// A write that asks for a turn.
#[derive(Clone, Copy)]
pub(super) struct Write<'a> {
    pub(super) user: Option<&'a str>,
    pub(super) connection: ConnectionId,
    pub(super) cost: u64,
}

/// The recent moment at which most writes waited.
struct Busiest {
    at: Instant,
    waiting: usize,
    flows: Vec<Flow>,
}

/// The permission to be in the log, until this is dropped.
pub(super) struct Turn<T> {
    turns: Arc<Turns<T>>,
    share: Share,
    was_applied: AtomicBool,
    /// `None` if the write did not wait.
    pub(super) waited_until: Option<Instant>,
}

/// The answer of [`Turns::ask`].
pub(super) enum Admission<T> {
    Now(Turn<T>, T),
    /// If too many writes would wait, one from the longest flow is refused. It may be the new one.
    Queued {
        refused: Option<T>,
    },
}

impl<T> Turns<T> {
    pub(super) fn new(window_max: u64) -> Arc<Self> {
        let inner = Mutex::new(Inner {
            window: Window::new(window_max),
            waiting: Scheduler::new(QUANTUM.min(window_max)),
            busiest: None,
        });
        Arc::new(Self {
            inner,
            due: Notify::new(),
        })
    }

    fn inner(&self) -> MutexGuard<'_, Inner<T>> {
        self.inner.lock().expect("no holder of this lock panics")
    }

    /// Gives a write a turn, or queues it for [`Self::grant`]. At most `waiting_max` writes wait.
    pub(super) fn ask(
        self: &Arc<Self>,
        write: Write<'_>,
        item: T,
        waiting_max: usize,
    ) -> Admission<T> {
        let Inner {
            window, waiting, ..
        } = &mut *self.inner();
        let now = clock::now();
        if waiting_max > 0 && waiting.len() == 0 && window.has_room() {
            window.note_wait(Duration::ZERO);
            return Admission::Now(self.turn(window.take(write.cost, now), None), item);
        }
        let path = (write.user.map(str::to_owned), (write.connection, ()));
        let is_next = waiting.push(path, write.cost, (now, item));
        if is_next
            && waiting_max > 0
            && waiting.len() > 1
            && window.has_reserve(write.cost)
            && let Some((cost, (_, item))) = waiting.pop()
        {
            return Admission::Now(self.turn(window.take_reserve(cost), None), item);
        }
        let refused = (waiting.len() > waiting_max)
            .then(|| waiting.evict())
            .flatten()
            .map(|(_, item)| item);
        Admission::Queued { refused }
    }

    /// Waits until [`Self::grant`] should be called.
    pub(super) async fn due(&self) {
        self.due.notified().await;
    }

    /// Fills the window with queued writes, except for those that `filter` ends.
    pub(super) fn grant(self: &Arc<Self>, filter: impl Fn(T) -> Option<T>) -> Vec<(Turn<T>, T)> {
        let (mut inner, mut granted, now) = (self.inner(), Vec::new(), clock::now());
        while inner.window.has_room()
            && let Some((cost, (asked_at, item))) = inner.waiting.pop()
        {
            if let Some(item) = filter(item) {
                inner.window.note_wait(now - asked_at);
                granted.push((self.turn(inner.window.take(cost, now), Some(now)), item));
            }
        }
        granted
    }

    fn turn(self: &Arc<Self>, share: Share, waited_until: Option<Instant>) -> Turn<T> {
        Turn {
            turns: self.clone(),
            share,
            was_applied: AtomicBool::new(false),
            waited_until,
        }
    }

    fn notify_if_due(&self, inner: MutexGuard<'_, Inner<T>>) {
        let is_due = inner.waiting.len() > 0 && inner.window.has_room_for_batch();
        drop(inner);
        if is_due {
            self.due.notify_one();
        }
    }

    /// Removes the queued writes that are over, and returns them. Call this regularly.
    pub(super) fn tick(&self, now: Instant, is_over: impl Fn(&T) -> bool) -> Vec<T> {
        let (mut inner, mut over) = (self.inner(), Vec::new());
        inner
            .waiting
            .remove(&|it: &(Instant, T)| is_over(&it.1), &mut over);
        inner.note_busiest(now);
        inner.window.give_up_lost_writes(now);
        self.notify_if_due(inner);
        over.into_iter().map(|(_, item)| item).collect()
    }

    /// Tells how long the syncs take on which a write depends.
    pub(super) fn note_sync(&self, sync: Duration) {
        self.inner().window.note_sync(sync);
    }

    /// Number of writes that wait for a turn.
    pub(super) fn waiting(&self) -> usize {
        self.inner().waiting.len()
    }

    /// The flows that have recently had most of them.
    pub(super) fn busiest(&self) -> Vec<Flow> {
        let inner = self.inner();
        inner
            .busiest
            .iter()
            .flat_map(|it| it.flows.clone())
            .collect()
    }
}

impl<T> Turn<T> {
    pub(super) fn note_applied(&self) {
        self.was_applied.store(true, Relaxed);
    }
}

impl<T> Drop for Turn<T> {
    fn drop(&mut self) {
        let turns = &self.turns;
        let applied_at = self.was_applied.get_mut().then(clock::now);
        let mut inner = turns.inner();
        inner.window.release(self.share, applied_at);
        turns.notify_if_due(inner);
    }
}

impl<T> Inner<T> {
    fn note_busiest(&mut self, at: Instant) {
        self.busiest.take_if(|it| at - it.at > BUSIEST_TIME);
        let waiting = self.waiting.len();
        if waiting > self.busiest.as_ref().map_or(0, |it| it.waiting) {
            let flows = self.longest_flows();
            self.busiest = Some(Busiest { at, waiting, flows });
        }
    }

    fn longest_flows(&self) -> Vec<Flow> {
        // For each user and host, the length and the port of each connection.
        let mut groups = BTreeMap::<_, Vec<(usize, u16)>>::new();
        for (user, connections) in self.waiting.flows() {
            let user = user.as_deref().unwrap_or_default();
            let end = user.char_indices().nth(USER_CHARS_MAX);
            let user = &user[..end.map_or(user.len(), |(at, _)| at)];
            for (connection, queue) in connections.flows() {
                let remote = connection.remote;
                let group = groups.entry((user, remote.map(|it| it.ip()))).or_default();
                group.push((queue.len(), remote.map_or(0, |it| it.port())));
            }
        }
        let flows = groups.into_iter().map(|((user, host), connections)| Flow {
            user: user.to_owned(),
            host: host.map(|it| it.to_string()).unwrap_or_default(),
            port: connections.iter().max().map_or(0, |it| it.1.into()),
            connections: connections.len() as u64,
            waiting: connections.iter().map(|it| it.0 as u64).sum(),
        });
        let mut flows: Vec<Flow> = flows.collect();
        flows.sort_by_key(|it| Reverse(it.waiting));
        flows.truncate(FLOWS_NAMED_MAX);
        flows
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::sync::LazyLock;

    use futures_util::FutureExt as _;
    use quorate_runtime::turns;

    use super::*;

    static CONNECTION: LazyLock<ConnectionId> = LazyLock::new(|| {
        let request = turns::Turns::new(None).scope(async { turns::connection() });
        request.now_or_never().flatten().expect("it has a scope")
    });

    /// An item is the name of its user. Three may wait.
    fn ask<'a>(turns: &Arc<Turns<&'a str>>, user: &'a str) -> Admission<&'a str> {
        let write = Write {
            user: Some(user),
            connection: *CONNECTION,
            cost: WRITE_COST,
        };
        turns.ask(write, user, 3)
    }

    /// Returns the write that is refused.
    fn queue<'a>(turns: &Arc<Turns<&'a str>>, user: &'a str) -> Option<&'a str> {
        match ask(turns, user) {
            Admission::Queued { refused } => refused,
            Admission::Now(..) => panic!("{user} does not wait"),
        }
    }

    fn granted<T>(turns: &Arc<Turns<T>>) -> Option<Vec<(Turn<T>, T)>> {
        turns.due().now_or_never().map(|()| turns.grant(Some))
    }

    fn one_at_a_time<T>() -> Arc<Turns<T>> {
        Turns::new(WRITE_COST)
    }

    #[test]
    fn the_longest_flow_is_refused_and_the_others_take_turns() {
        let turns = one_at_a_time();
        let first = ask(&turns, "busy");
        assert_eq!(["busy"; 3].map(|user| queue(&turns, user)), [None; 3]);
        assert_eq!(queue(&turns, "quiet"), Some("busy"));
        assert!(granted(&turns).is_none());
        drop(first);
        let granted = std::iter::from_fn(|| granted(&turns));
        assert!(
            granted
                .flatten()
                .map(|it| it.1)
                .eq(["busy", "quiet", "busy"])
        );
        assert_eq!(turns.waiting(), 0);
    }

    #[test]
    fn a_cancelled_write_passes_its_turn_on() {
        let turns = one_at_a_time();
        drop(["first", "gone", "last"].map(|user| ask(&turns, user)));
        let granted = turns.grant(|it| (it != "gone").then_some(it));
        assert!(matches!(granted[..], [(_, "last")]));
    }

    #[test]
    fn a_quiet_flow_passes_a_full_window_while_the_reserve_lasts() {
        let turns = one_at_a_time();
        drop(["busy"; 4].map(|user| ask(&turns, user)));
        let _second = granted(&turns).expect("the window is free");
        let quiet = ask(&turns, "quiet");
        assert!(matches!(quiet, Admission::Now(_, "quiet")));
        assert_eq!(queue(&turns, "still"), None);
    }

    #[test]
    fn waiting_flows_are_named_for_a_while_and_can_be_ended() {
        let long = "é".repeat(USER_CHARS_MAX + 1);
        let turns = one_at_a_time();
        let _asked = ["a", "a", &long, &long].map(|user| ask(&turns, user));
        turns.tick(Instant::START, |_| false);
        let named = turns.busiest().into_iter().map(|it| (it.user, it.waiting));
        assert!(named.eq([(long[2..].to_owned(), 2), ("a".to_owned(), 1)]));
        let ended = turns.tick(Instant::START + 2 * BUSIEST_TIME, |_| true);
        assert_eq!(ended, ["a", &long, &long]);
        assert_eq!(turns.busiest(), []);
    }

    #[test]
    fn a_short_command_that_touches_many_keys_costs_as_much_as_many_writes() {
        assert!(cost(20, 1_000) > 20 * cost(20, 1));
    }
}
