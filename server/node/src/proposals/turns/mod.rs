//! Gives the writes of this member's clients fair turns.
//!
//! A write goes to the log at once if the [`window`] has room. Otherwise it waits here, and the
//! [`scheduler`] decides which one is next. Each member does this before it proposes or forwards a write,
//! so the leader and the peer protocol know nothing of it. Commands of members do not wait.

mod scheduler;
mod window;

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use quorate_core::probe;
use quorate_proto::insight::Flow;
use quorate_replication::replica::ClusterClock;
use quorate_runtime::{
    clock::{self, Instant},
    stages,
    turns::ConnectionId,
};
use tokio::sync::oneshot;

use self::{
    scheduler::{Queue as _, Scheduler},
    window::{Share, Window},
};

/// Costs are in bytes of an encoded command. Each write and each key that it touches add as many bytes
/// as take the same time.
const WRITE_COST: u64 = 4096;
const KEY_COST: u64 = 128;

/// Number of flows that are named, and of characters of a user's name. Both bound the labels of metrics.
const FLOWS_NAMED_MAX: usize = 5;
const USER_CHARS_MAX: usize = 64;

/// How long the busiest flows are remembered.
const BUSIEST_TIME: Duration = Duration::from_secs(10);

/// Returns the cost of a command.
pub(super) fn cost(encoded_bytes: usize, keys: usize) -> u64 {
    WRITE_COST + encoded_bytes as u64 + keys as u64 * KEY_COST
}

/// The turns of one member.
pub(super) struct Turns {
    cluster_clock: Arc<ClusterClock>,
    inner: Mutex<Inner>,
}

struct Inner {
    window: Window,
    /// Empty whenever the window has room.
    waiting: Scheduler<Option<String>, ConnectionId, Waiter>,
    busiest: Option<Busiest>,
}

/// A write that asks for a turn.
pub(super) struct Write<'a> {
    pub(super) user: Option<&'a str>,
    pub(super) connection: ConnectionId,
    pub(super) cost: u64,
    pub(super) deadline: Instant,
}

struct Waiter {
    /// Gets `None` if the write is refused, and is dropped at the deadline.
    sender: oneshot::Sender<Option<Turn>>,
    deadline: Instant,
}

/// The recent moment at which most writes waited.
struct Busiest {
    at: Instant,
    waiting: usize,
    flows: Vec<Flow>,
}

/// The permission to be in the log, until this is dropped.
pub(super) struct Turn {
    turns: Arc<Turns>,
    share: Share,
}

/// Why a write has no turn. It is in no log.
pub(super) enum NoTurn {
    /// Too many writes wait, and its flow has most of them.
    Refused,
    /// Its deadline has passed.
    Overdue,
}

impl Turns {
    pub(super) fn new(cluster_clock: Arc<ClusterClock>, window_max: u64) -> Arc<Self> {
        let inner = Mutex::new(Inner {
            window: Window::new(window_max),
            waiting: Scheduler::default(),
            busiest: None,
        });
        Arc::new(Self {
            cluster_clock,
            inner,
        })
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("no holder of this lock panics")
    }

    /// Waits for a turn. If more than `waiting_max` writes would wait, one of them is refused.
    pub(super) async fn take(
        self: &Arc<Self>,
        write: Write<'_>,
        waiting_max: usize,
    ) -> Result<Turn, NoTurn> {
        let receiver = {
            let mut inner = self.inner();
            if waiting_max > 0 && inner.window.has_room() {
                return Ok(self.begin(&mut inner, write.cost));
            }
            let ((sender, receiver), deadline) = (oneshot::channel(), write.deadline);
            let path = (write.user.map(str::to_owned), (write.connection, ()));
            (inner.waiting).push(path, write.cost, Waiter { sender, deadline });
            if inner.waiting.len() > waiting_max
                && let Some(refused) = inner.waiting.evict()
            {
                let _ = refused.sender.send(None);
            }
            receiver
        };
        probe!(WriteWaits);
        stages::begin("waiting for a turn");
        match receiver.await {
            Ok(turn) => turn.ok_or(NoTurn::Refused),
            Err(_) => Err(NoTurn::Overdue),
        }
    }

    fn begin(self: &Arc<Self>, inner: &mut Inner, cost: u64) -> Turn {
        Turn {
            turns: self.clone(),
            share: inner.window.take(cost, clock::now),
        }
    }

    /// Fills the window.
    fn grant(self: &Arc<Self>, mut inner: MutexGuard<'_, Inner>) {
        let mut granted = Vec::new();
        while inner.window.has_room()
            && let Some((cost, waiter)) = inner.waiting.pop()
        {
            if !waiter.sender.is_closed() {
                granted.push((waiter.sender, self.begin(&mut inner, cost)));
            }
        }
        // A turn whose request was just cancelled is dropped below, which needs the lock.
        drop(inner);
        for (sender, turn) in granted {
            let _ = sender.send(Some(turn));
        }
    }

    /// Ends writes that are overdue or cancelled. Call this regularly.
    pub(super) fn tick(self: &Arc<Self>, now: Instant) {
        let mut inner = self.inner();
        (inner.waiting).retain(&|it: &Waiter| it.deadline > now && !it.sender.is_closed());
        inner.note_busiest(now);
        inner.window.give_up_late_round(now);
        self.grant(inner);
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

impl Drop for Turn {
    fn drop(&mut self) {
        let turns = &self.turns;
        let mut inner = turns.inner();
        let clocks = || (clock::now(), turns.cluster_clock.applied_ms());
        inner.window.release(self.share, clocks);
        turns.grant(inner);
    }
}

impl Inner {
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

    const DEADLINE: Duration = Duration::from_secs(3_600);

    /// Asks for a turn, and does not wait. Three writes may wait.
    fn ask<'a>(
        turns: &'a Arc<Turns>,
        user: &'a str,
    ) -> impl FnMut() -> Option<Result<Turn, NoTurn>> + 'a {
        let write = Write {
            user: Some(user),
            connection: *CONNECTION,
            cost: WRITE_COST,
            deadline: Instant::START + DEADLINE,
        };
        let mut taken = Box::pin(turns.take(write, 3));
        let mut first = taken.as_mut().now_or_never();
        move || first.take().or_else(|| taken.as_mut().now_or_never())
    }

    fn one_at_a_time() -> Arc<Turns> {
        Turns::new(Arc::new(ClusterClock::new(0)), 1)
    }

    #[test]
    fn the_longest_flow_is_refused_and_a_cancelled_write_passes_its_turn_on() {
        let turns = one_at_a_time();
        let first = ask(&turns, "busy")();
        let [second, third, mut fourth] = ["busy"; 3].map(|user| ask(&turns, user));
        let mut quiet = ask(&turns, "quiet");
        assert!(matches!(fourth(), Some(Err(NoTurn::Refused))));
        assert!(quiet().is_none());
        drop((third, first, second));
        assert!(matches!(quiet(), Some(Ok(_))));
        assert_eq!(turns.waiting(), 0);
    }

    #[test]
    fn waiting_flows_are_named_for_a_while_and_end_at_their_deadline() {
        let turns = one_at_a_time();
        let _first = ask(&turns, "a")();
        let long = "é".repeat(USER_CHARS_MAX + 1);
        let mut waiting = ["a", &long, &long].map(|user| ask(&turns, user));
        turns.tick(Instant::START);
        let named = turns.busiest().into_iter().map(|it| (it.user, it.waiting));
        assert!(named.eq([(long[2..].to_owned(), 2), ("a".to_owned(), 1)]));
        turns.tick(Instant::START + DEADLINE);
        assert!(matches!(waiting[0](), Some(Err(NoTurn::Overdue))));
        assert_eq!(turns.busiest(), []);
    }
}
