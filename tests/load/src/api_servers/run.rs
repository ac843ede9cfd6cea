//! One run of the load, at one scale. All times are those of [`data::uptime`].

use std::{
    cell::{Cell, RefCell},
    future::{pending, ready},
    time::Duration,
};

use futures_util::{StreamExt as _, TryStreamExt as _, future::try_join_all, stream};
use tokio::time::{sleep, timeout};

use super::{
    ApiServers, Fault, Object, QUANTILE, Report, SILENCE_MAX, WRITE_LIMIT,
    link::Link,
    requests::{self, Kind},
    silent,
    watcher::Watcher,
};
use crate::{LoadError, Recorder, Target, Usage, data};

const API_SERVERS: usize = 3;

/// Rates at the scale 1.
const LEASES_PER_S: f64 = 13_000.0;
const PODS_PER_S: f64 = 1_000.0;

/// An API server answers lists and counts from its cache. To check the cache, it lists each kind every 300 to 450 s.
const LISTS_PER_S: f64 = (API_SERVERS * Kind::OBJECTS.len()) as f64 / 375.0;

/// Limit of the pending writes of Leases, and of those of pods.
const PENDING_MAX: usize = 1_500;

/// When the measurement starts, the fault happens and the run ends, in compaction intervals. Each compaction
/// goes up to the revision of the previous round. So the first two remove nothing that this run has written,
/// and are not measured.
const MEASURED_FROM: f64 = 1.5;
const FAULT_AT: f64 = 2.75;
const END: f64 = 4.5;

/// A write that takes this long ends a run without a fault, even before the measured time.
const HOPELESS: Duration = Duration::from_secs(5);

/// How long the watchers may take for the last events.
const EVENTS_PATIENCE: Duration = Duration::from_secs(60);

/// Interval at which conditions are checked.
const TICK: Duration = Duration::from_millis(20);

pub(super) struct Run<'a> {
    servers: &'a ApiServers,
    target: &'a Target,
    scale: f64,
    fault: Option<Fault<'a>>,
    /// For each API server, one for each of [`Kind::ALL`].
    links: [[Link<'a>; Kind::ALL.len()]; API_SERVERS],
    start: Duration,
    writes: RefCell<Recorder>,
    slow_writes: Cell<u64>,
    last_answer: Cell<Duration>,
    pause: Cell<Duration>,
    has_given_up: Cell<bool>,
}

impl<'a> Run<'a> {
    pub(super) fn new(
        servers: &'a ApiServers,
        target: &'a Target,
        scale: f64,
        fault: Option<Fault<'a>>,
    ) -> Self {
        let links = |server| Kind::ALL.map(|_| Link::new(&target.endpoints, server));
        Self {
            servers,
            target,
            scale,
            fault,
            links: std::array::from_fn(links),
            start: data::uptime(),
            writes: RefCell::default(),
            slow_writes: Cell::new(0),
            last_answer: Cell::new(data::uptime()),
            pause: Cell::default(),
            has_given_up: Cell::new(false),
        }
    }

    pub(super) async fn conduct(self) -> Result<Report, LoadError> {
        let first = timeout(SILENCE_MAX, self.revision()).await;
        let (first, events) = (first.map_err(|_| silent())??, RefCell::default());
        let links = self.links.as_flattened();
        let watcher = |kind| Watcher::new(kind, first, &events, self.at(MEASURED_FROM));
        let kinds = Kind::ALL.into_iter().cycle().take(links.len());
        let watchers: Vec<Watcher<'_>> = kinds.map(watcher).collect();
        let watch = async {
            let each = watchers.iter().zip(links);
            try_join_all(each.map(|(watcher, link)| watcher.follow(link))).await?;
            pending::<Result<_, LoadError>>().await
        };
        let load = async {
            let usage = self.send().await?;
            let last = self.revision().await?;
            let have_all = until(|| watchers.iter().all(|it| it.has_passed(last)));
            let _ = timeout(EVENTS_PATIENCE, have_all).await;
            Ok::<_, LoadError>((usage, last))
        };
        let (usage, last) = tokio::select! {
            done = load => done?,
            failed = watch => failed?,
            () = until(|| data::uptime() - self.last_answer.get() > SILENCE_MAX) => return Err(silent()),
        };
        // Each revision has one event, and each API server watches all keys.
        let expected = API_SERVERS as u64 * last.abs_diff(first);
        let received: u64 = watchers.iter().map(Watcher::events).sum();
        Ok(Report {
            writes: self.writes.take(),
            events: events.take(),
            missed: expected.abs_diff(received),
            pause: self.pause.get(),
            usage,
            has_given_up: self.has_given_up.get(),
        })
    }

    /// Sends everything but watches. Returns the usage of the measured time.
    async fn send(&self) -> Result<Usage, LoadError> {
        let pending_leases = PENDING_MAX.min(self.servers.leases.borrow().len());
        let rounds_per_s = 1.0 / self.servers.shape.compaction_interval.as_secs_f64();
        // The API servers and the kinds take turns.
        let list = async |turn: usize, _| {
            let kind = Kind::OBJECTS[turn % Kind::OBJECTS.len()];
            requests::list(self.link(turn / Kind::OBJECTS.len(), kind), kind).await
        };
        let renew = async |turn, due| self.renew_lease(turn, due).await;
        let replace = async |turn, due| self.replace_pod(turn, due).await;
        let (usage, ..) = tokio::try_join!(
            self.observe(),
            self.paced(LEASES_PER_S * self.scale, pending_leases, renew),
            self.paced(PODS_PER_S * self.scale, PENDING_MAX, replace),
            self.paced(LISTS_PER_S, 1, list),
            self.paced(rounds_per_s, 1, async |_, due| self.compact(due).await),
        )?;
        Ok(usage)
    }

    /// Causes the fault, and returns the usage of the measured time.
    async fn observe(&self) -> Result<Usage, LoadError> {
        let wait = |time| until(move || data::uptime() >= time || self.has_given_up.get());
        wait(self.at(MEASURED_FROM)).await;
        let before = Usage::totals(&self.target.pids);
        if let Some(fault) = self.fault {
            wait(self.at(FAULT_AT)).await;
            fault()?;
        }
        wait(self.at(END)).await;
        Ok(Usage::totals(&self.target.pids).since(before))
    }

    /// Calls `operation` with its number and the time at which it is due, until the run ends.
    async fn paced(
        &self,
        per_s: f64,
        pending_max: usize,
        operation: impl AsyncFn(usize, Duration) -> Result<(), LoadError>,
    ) -> Result<(), LoadError> {
        let due = |turn: usize| self.start + Duration::from_secs_f64(turn as f64 / per_s);
        let turns = stream::iter(0..).take_while(|turn| ready(due(*turn) < self.at(END)));
        let turns = turns.then(async |turn| {
            if let Some(early) = due(turn).checked_sub(data::uptime()) {
                sleep(early).await;
            }
            Ok(turn)
        });
        let turns = turns.take_until(until(|| self.has_given_up.get()));
        turns
            .try_for_each_concurrent(pending_max, |turn| operation(turn, due(turn)))
            .await
    }

    async fn renew_lease(&self, turn: usize, due: Duration) -> Result<(), LoadError> {
        let oldest = self.servers.leases.borrow_mut().pop_front();
        let oldest = oldest.expect("no more writes are pending than there are Leases");
        let renewed = self.put(turn, Kind::Leases, oldest, due).await?;
        self.servers.leases.borrow_mut().push_back(renewed);
        Ok(())
    }

    /// Creates a pod, and then deletes a random one.
    async fn replace_pod(&self, turn: usize, due: Duration) -> Result<(), LoadError> {
        let ApiServers { pods, next_pod, .. } = self.servers;
        let (number, revision) = (next_pod.replace(next_pod.get() + 1), 0);
        let created = self.put(turn, Kind::Pods, Object { number, revision }, due);
        let created = created.await?;
        pods.borrow_mut().push_back(created);
        let (index, due) = (self.servers.below(pods.borrow().len()), data::uptime());
        let old = pods.borrow_mut().swap_remove_back(index).unwrap_or(created);
        let (link, key) = (self.link(turn + 1, Kind::Pods), Kind::Pods.key(old.number));
        requests::swap(link, key, old.revision, None).await?;
        self.record(due);
        Ok(())
    }

    async fn compact(&self, due: Duration) -> Result<(), LoadError> {
        let (number, revision) = (0, self.servers.last_round.get());
        let round = self.put(0, Kind::Compaction, Object { number, revision }, due);
        self.servers.last_round.set(round.await?.revision);
        match revision {
            0 => Ok(()),
            _ => requests::compact(self.link(0, Kind::Compaction), revision).await,
        }
    }

    async fn put(
        &self,
        turn: usize,
        kind: Kind,
        old: Object,
        due: Duration,
    ) -> Result<Object, LoadError> {
        let (link, key) = (self.link(turn, kind), kind.key(old.number));
        let value = data::stamped(&self.servers.value(kind), due);
        let revision = requests::swap(link, key, old.revision, Some(value)).await?;
        self.record(due);
        Ok(Object { revision, ..old })
    }

    /// Records a write that has just been acknowledged.
    fn record(&self, due: Duration) {
        let now = data::uptime();
        let (latency, pause) = (now.saturating_sub(due), now - self.last_answer.replace(now));
        if due >= self.at(MEASURED_FROM) {
            self.writes.borrow_mut().succeeded(latency, 1);
            self.pause.set(self.pause.get().max(pause));
            let slow_writes = self.slow_writes.get() + u64::from(latency >= WRITE_LIMIT);
            self.slow_writes.set(slow_writes);
        }
        let measured_s = (self.at(END) - self.at(MEASURED_FROM)).as_secs_f64();
        let all_writes = (LEASES_PER_S + 2.0 * PODS_PER_S) * self.scale * measured_s;
        let has_failed = self.slow_writes.get() as f64 > all_writes * (1.0 - QUANTILE);
        if self.fault.is_none() && (has_failed || latency >= HOPELESS) {
            self.has_given_up.set(true);
        }
    }

    async fn revision(&self) -> Result<i64, LoadError> {
        requests::count(self.link(0, Kind::Compaction), Kind::Compaction).await
    }

    fn link(&self, turn: usize, kind: Kind) -> &Link<'a> {
        &self.links[turn % API_SERVERS][kind as usize]
    }

    fn at(&self, intervals: f64) -> Duration {
        self.start + self.servers.shape.compaction_interval.mul_f64(intervals)
    }
}

async fn until(condition: impl Fn() -> bool) {
    while !condition() {
        sleep(TICK).await;
    }
}
