//! The load of the largest Kubernetes clusters, as three API servers send it.
//!
//! At the scale 1, it is that of 130,000 nodes: each second, 13,000 Leases are updated, and 1,000 pods
//! are created and deleted. The calls are those of Kubernetes 1.34 and later.

mod link;
mod requests;
mod run;
mod watcher;

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    ops::RangeInclusive,
    time::Duration,
};

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use quorate_proto::etcdserverpb::{TxnRequest, kv_client::KvClient};
use tokio::time::timeout;

use self::{link::Link, requests::Kind, run::Run};
use crate::{
    LoadError, Recorder, Target, Usage,
    data::{self, Numbers},
    run::runtime,
};

/// A load holds if 99 % of its writes and events take less than this.
const WRITE_LIMIT: Duration = Duration::from_millis(100);
const EVENT_LIMIT: Duration = Duration::from_secs(1);
const QUANTILE: f64 = 0.99;

/// The load fails if no write is acknowledged for this long.
const SILENCE_MAX: Duration = Duration::from_secs(180);

/// Shares of the objects. The rest are ConfigMaps.
const LEASES_PERCENT: u64 = 13;
const PODS_PERCENT: u64 = 50;

/// Size of all objects but Leases.
const OBJECT_BYTES: RangeInclusive<usize> = 1_000..=10_000;

/// The store is filled with transactions of this many puts, this many at a time.
const FILL_PUTS: u64 = 100;
const FILL_CALLS: usize = 4;

/// What the store contains, and how it is compacted.
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    /// Number of objects in the store.
    pub objects: u64,
    /// Size of a Lease.
    pub lease_bytes: usize,
    /// Time between two compactions.
    pub compaction_interval: Duration,
}

/// Results of a run.
pub struct Report {
    /// Latency of the writes in the measured time, from when they were due.
    pub writes: Recorder,
    /// The same for their events, of all API servers.
    pub events: Recorder,
    /// Number of events that have not arrived, or have arrived without their `prev_kv`.
    pub missed: u64,
    /// The longest time in which no write was acknowledged.
    pub pause: Duration,
    /// Resource usage in the measured time.
    pub usage: Usage,
    /// Whether the run has ended early, because too many writes were slow.
    pub has_given_up: bool,
}

impl Report {
    /// Whether the servers have kept up with the load.
    pub fn holds(&self) -> bool {
        let is_within = |recorder: &Recorder, limit: Duration| {
            recorder.errors == 0 && recorder.quantile_us(QUANTILE) < limit.as_micros() as f64
        };
        !self.has_given_up
            && self.missed == 0
            && is_within(&self.writes, WRITE_LIMIT)
            && is_within(&self.events, EVENT_LIMIT)
    }
}

/// Does something to the servers in the middle of a run. It must not block for long.
pub type Fault<'a> = &'a dyn Fn() -> Result<(), LoadError>;

#[derive(Clone, Copy)]
struct Object {
    number: u64,
    revision: i64,
}

/// Simulated API servers. They remember the revision of each object from one run to the next.
pub struct ApiServers {
    shape: Shape,
    /// The objects that are not being written. Leases are in the order of their last updates.
    leases: RefCell<VecDeque<Object>>,
    pods: RefCell<VecDeque<Object>>,
    next_pod: Cell<u64>,
    /// Revision of the last round of compaction, or 0.
    last_round: Cell<i64>,
    numbers: RefCell<Numbers>,
    /// All values are parts of this.
    filler: Bytes,
}

impl ApiServers {
    /// Writes all objects into an empty store.
    ///
    /// # Errors
    /// Fails if no member accepts a write.
    pub fn fill(target: &Target, shape: Shape) -> Result<Self, LoadError> {
        let share = |percent: u64| (shape.objects * percent).div_ceil(100);
        let (leases, pods) = (share(LEASES_PERCENT), share(PODS_PERCENT));
        let servers = Self {
            shape,
            leases: RefCell::default(),
            pods: RefCell::default(),
            next_pod: Cell::new(pods),
            last_round: Cell::new(0),
            numbers: RefCell::new(Numbers::of_client(0, 0)),
            filler: data::value(shape.lease_bytes.max(*OBJECT_BYTES.end())),
        };
        runtime()?.block_on(async {
            let link = Link::new(&target.endpoints, 0);
            let others = shape.objects.saturating_sub(leases + pods);
            servers.create(&link, Kind::ConfigMaps, others).await?;
            let created = servers.create(&link, Kind::Pods, pods).await?;
            servers.pods.replace(created);
            let created = servers.create(&link, Kind::Leases, leases).await?;
            servers.leases.replace(created);
            Ok::<_, LoadError>(())
        })?;
        Ok(servers)
    }

    /// Applies the load for four and a half intervals of compaction, and measures the last three.
    /// Without a fault, it ends as soon as it cannot hold any more.
    ///
    /// # Errors
    /// Fails if no member accepts a call, if a key has another revision than its last write, or if
    /// the fault fails.
    pub fn run(
        &self,
        target: &Target,
        scale: f64,
        fault: Option<Fault<'_>>,
    ) -> Result<Report, LoadError> {
        runtime()?.block_on(Run::new(self, target, scale, fault).conduct())
    }

    /// Checks that each member has exactly the Leases and pods that were acknowledged.
    ///
    /// # Errors
    /// A member has others, or does not answer.
    pub fn verify(&self, target: &Target) -> Result<(), LoadError> {
        for (kind, objects) in [(Kind::Leases, &self.leases), (Kind::Pods, &self.pods)] {
            let entry = |it: &Object| (kind.key(it.number), it.revision);
            let acknowledged = objects.borrow().iter().map(entry).collect();
            for member in target.endpoints.chunks(1) {
                let link = Link::new(member, 0);
                let read = async { timeout(SILENCE_MAX, requests::revisions(&link, kind)).await };
                if runtime()?.block_on(read).map_err(|_| silent())?? != acknowledged {
                    return Err(LoadError(format!(
                        "{member:?} has other {kind:?} than were acknowledged"
                    )));
                }
            }
        }
        Ok(())
    }

    async fn create(
        &self,
        link: &Link<'_>,
        kind: Kind,
        count: u64,
    ) -> Result<VecDeque<Object>, LoadError> {
        let write = async |first: u64| {
            let numbers = first..count.min(first + FILL_PUTS);
            let put = |number| requests::put(kind.key(number), self.value(kind));
            let txn = TxnRequest {
                success: numbers.clone().map(put).collect(),
                ..Default::default()
            };
            let send = async |channel| KvClient::new(channel).txn(txn.clone()).await;
            let answer = timeout(SILENCE_MAX, link.call("fill the store", send)).await;
            let (answer, _) = answer.map_err(|_| silent())??;
            let revision = answer.into_inner().header.map_or(0, |it| it.revision);
            let objects = numbers.map(|number| Object { number, revision });
            Ok(objects.collect::<VecDeque<_>>())
        };
        let firsts = stream::iter((0..count).step_by(FILL_PUTS as usize));
        firsts.map(write).buffered(FILL_CALLS).try_concat().await
    }

    fn value(&self, kind: Kind) -> Bytes {
        let (min, max) = OBJECT_BYTES.into_inner();
        self.filler.slice(match kind {
            Kind::Leases | Kind::Compaction => ..self.shape.lease_bytes,
            Kind::Pods | Kind::ConfigMaps => ..min + self.below(max - min + 1),
        })
    }

    fn below(&self, limit: usize) -> usize {
        self.numbers.borrow_mut().below(limit as u64) as usize
    }
}

fn silent() -> LoadError {
    LoadError(format!("no member has answered for {SILENCE_MAX:?}"))
}
