//! Many leases on three members: grants, keep-alives, a killed leader, and their expiry, beside puts.
//!
//! Each lease has a key, whose deletion shows when it ends. All are renewed before the leader is killed,
//! and every second one again afterwards.

use std::{
    cell::{Cell, RefCell},
    time::{Duration, Instant},
};

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, future::try_join_all, stream};
use quorate_proto::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveRequest, PutRequest, RequestOp, TxnRequest,
    kv_client::KvClient, lease_client::LeaseClient, request_op::Request, watch_client::WatchClient,
};
use rustix::process::Signal;
use tokio::time::{sleep, timeout};
use tonic::Status;

use super::{
    failover::{followers, leader},
    results::{DISTURBED_MAX, DISTURBED_P99, EARLY, GRANTS, LATE, RENEWALS, RESIDENT, Section},
    trial::{Trial, megabytes},
};
use crate::{Load, LoadError, Workload, channel::Channel, run::runtime, run_while, watch};

pub(super) const TITLE: &str = "many leases";

const MEMBERS: usize = 3;

/// Number of clients that grant leases, each in batches whose keys are put with one transaction.
const GRANTERS: usize = 256;
const BATCH: usize = 100;

/// Number of keep-alive streams. etcd answers the requests of a stream one after the other.
const STREAMS: usize = 64;

/// The load beside the leases.
const PUT_CLIENTS: usize = 16;
const PUT_RATE: f64 = 200.0;

/// After its leader was killed, a lease may last this many times its time to live.
const TTLS_AFTER_KILL: f64 = 1.5;

/// Time for an election.
const ELECTION: Duration = Duration::from_secs(3);

const PREFIX: &str = "l/";
const PREFIX_END: &str = "l0";

#[derive(Clone, Copy)]
struct Times {
    /// When the last keep-alive of the lease was sent.
    sent: Instant,
    /// The lease must not end before this time.
    guaranteed: Instant,
    /// It should have ended by this time.
    promised: Instant,
    /// When its key was deleted.
    ended: Option<Instant>,
}

/// The leases. The ID of each is its position plus 1.
struct Leases {
    channel: Channel,
    ttl: Duration,
    times: Vec<Cell<Times>>,
}

pub(super) fn measure(trial: &mut Trial<'_>) -> Result<(), LoadError> {
    let cluster = trial.start(MEMBERS)?;
    let (old_leader, _) = leader(&cluster)?;
    let target = followers(&cluster, old_leader);
    let load = Load {
        rate: Some(PUT_RATE),
        ..trial.timed(Load::new(Workload::Put, PUT_CLIENTS))
    };
    let (count, ttl) = (trial.options.keys as usize, trial.options.ttl);
    let sample = RefCell::new(Vec::new());
    let scenario = async {
        let leases = Leases::new(&target.endpoints[0], count, ttl).await?;
        let work = async {
            let grants = leases.grant().await.map_err(LoadError::call("grant"))?;
            let renewals = leases
                .renew(1, TTLS_AFTER_KILL)
                .await
                .map_err(LoadError::call("renew"))?;
            let resident = megabytes(cluster.resident_bytes());
            sample.replace(vec![
                (GRANTS, grants),
                (RENEWALS, renewals),
                (RESIDENT, resident),
            ]);
            cluster.signal(old_leader, Signal::KILL)?;
            sleep(ELECTION).await;
            leases
                .renew(2, 1.0)
                .await
                .map_err(LoadError::call("renew"))?;
            let limit = 3 * leases.ttl;
            sleep(limit).await;
            Err(LoadError::late("the end of all leases", limit))
        };
        tokio::select! {
            failed = work => failed,
            ended = leases.watch() => ended.map_err(LoadError::call("watch")),
        }?;
        sample.borrow_mut().extend(leases.judge());
        Ok(())
    };
    let outcome = run_while(&target, &load, |timeline| {
        timeline.disturb(|| runtime()?.block_on(scenario)).0
    })?;
    trial.check(TITLE, &outcome);
    let mut sample = sample.into_inner();
    sample.push((DISTURBED_P99, outcome.disturbed.quantile_us(0.99)));
    sample.push((DISTURBED_MAX, outcome.disturbed.max_us()));
    trial.add(Section::Failover, TITLE, &sample);
    Ok(())
}

impl Leases {
    async fn new(endpoint: &str, count: usize, ttl_s: u32) -> Result<Self, LoadError> {
        let now = Instant::now();
        let times = Times {
            sent: now,
            guaranteed: now,
            promised: now,
            ended: None,
        };
        Ok(Self {
            channel: Channel::connect(endpoint).await?,
            ttl: Duration::from_secs(ttl_s.into()),
            times: vec![Cell::new(times); count],
        })
    }

    fn ids(&self) -> impl Iterator<Item = i64> + Clone + use<> {
        1..=self.times.len() as i64
    }

    fn change(&self, id: i64, change: impl FnOnce(&mut Times)) {
        let position = usize::try_from(id - 1).ok();
        if let Some(cell) = position.and_then(|position| self.times.get(position)) {
            let mut times = cell.get();
            change(&mut times);
            cell.set(times);
        }
    }

    /// Grants all leases, and puts their keys. Returns the grants per second.
    async fn grant(&self) -> Result<f64, Status> {
        let (began, ttl) = (Instant::now(), self.ttl.as_secs() as i64);
        let grant_batch = |ids: Vec<i64>| async move {
            let mut txn = TxnRequest::default();
            for id in ids {
                let mut client = LeaseClient::new(self.channel.clone());
                self.change(id, |times| times.guaranteed = Instant::now() + self.ttl);
                client.lease_grant(LeaseGrantRequest { ttl, id }).await?;
                let request = Some(Request::RequestPut(PutRequest {
                    key: format!("{PREFIX}{id}").into(),
                    lease: id,
                    ..PutRequest::default()
                }));
                txn.success.push(RequestOp { request });
            }
            KvClient::new(self.channel.clone()).txn(txn).await.map(drop)
        };
        let batches = stream::iter(self.ids()).chunks(BATCH).map(Ok);
        batches
            .try_for_each_concurrent(GRANTERS, grant_batch)
            .await?;
        Ok(self.times.len() as f64 / began.elapsed().as_secs_f64())
    }

    /// Renews the leases whose IDs are multiples of `step`, so that they may last `ttls` times their time
    /// to live. Returns the renewals per second.
    async fn renew(&self, step: usize, ttls: f64) -> Result<f64, Status> {
        let began = Instant::now();
        let ids = self.ids().skip(step - 1).step_by(step);
        let (share, life) = (
            |at| ids.clone().skip(at).step_by(STREAMS),
            self.ttl.mul_f64(ttls),
        );
        let streams = (0..STREAMS).map(|at| self.renew_on_stream(share(at), life));
        try_join_all(streams).await?;
        Ok((self.times.len() / step) as f64 / began.elapsed().as_secs_f64())
    }

    async fn renew_on_stream(
        &self,
        mut ids: impl Iterator<Item = i64>,
        life: Duration,
    ) -> Result<(), Status> {
        let (requests, mut queue) = tokio::sync::mpsc::unbounded_channel();
        let mut send_batch = || {
            let batch = ids.by_ref().take(BATCH).inspect(|&id| {
                self.change(id, |times| times.sent = Instant::now());
                // If the stream has ended, its next answer says so.
                let _ = requests.send(LeaseKeepAliveRequest { id });
            });
            batch.count()
        };
        // A server may not send headers until it has received a request.
        let mut waiting = send_batch();
        if waiting == 0 {
            return Ok(());
        }
        let mut client = LeaseClient::new(self.channel.clone());
        let answers = client.lease_keep_alive(stream::poll_fn(move |cx| queue.poll_recv(cx)));
        let silent = |_| Status::deadline_exceeded("no answer within the time to live");
        let mut answers = timeout(self.ttl, answers)
            .await
            .map_err(silent)??
            .into_inner();
        while waiting > 0 {
            let answer = timeout(self.ttl, answers.message())
                .await
                .map_err(silent)??;
            let answer = answer.ok_or_else(|| Status::unavailable("the stream has ended"))?;
            if answer.ttl <= 0 {
                return Err(self.explain_loss(answer.id));
            }
            self.change(answer.id, |times| {
                times.guaranteed = times.sent + self.ttl;
                times.promised = times.promised.max(Instant::now() + life);
            });
            waiting = if waiting == 1 {
                send_batch()
            } else {
                waiting - 1
            };
        }
        Ok(())
    }

    /// Returns the error for a keep-alive that has not found its lease.
    fn explain_loss(&self, id: i64) -> Status {
        let mut is_early = false;
        self.change(id, |times| {
            is_early = times.ended.unwrap_or_else(Instant::now) < times.guaranteed;
        });
        Status::not_found(match is_early {
            true => "a lease has ended before its time to live",
            false => "a lease has expired before all were granted and renewed; raise --ttl",
        })
    }

    /// Records the ends of the leases, until all have ended.
    async fn watch(&self) -> Result<(), Status> {
        let create = watch::create((Bytes::from(PREFIX), Bytes::from(PREFIX_END)), false);
        let requests = stream::iter([create]).chain(stream::pending());
        let mut client = WatchClient::new(self.channel.clone());
        let mut responses = client.watch(requests).await?.into_inner();
        let mut left = self.times.len();
        while left > 0 {
            let response = responses.message().await?.filter(|it| !it.canceled);
            let response = response.ok_or_else(|| Status::aborted("the watch has ended"))?;
            let kvs = response.events.iter().filter_map(|event| event.kv.as_ref());
            // A deleted key has no version.
            for kv in kvs.filter(|kv| kv.version == 0) {
                let id = str::from_utf8(&kv.key[PREFIX.len()..]).ok();
                let id = id.and_then(|id| id.parse().ok()).unwrap_or(0);
                self.change(id, |times| times.ended = Some(Instant::now()));
                left = left.saturating_sub(1);
            }
        }
        Ok(())
    }

    /// Returns the number of leases that have ended early, and the longest delay beyond what is promised.
    fn judge(&self) -> [(&'static str, f64); 2] {
        let (mut early, mut late) = (0_u32, Duration::ZERO);
        for times in &self.times {
            let times = times.get();
            let ended = times.ended.unwrap_or_else(Instant::now);
            early += u32::from(ended < times.guaranteed);
            late = late.max(ended.saturating_duration_since(times.promised));
        }
        [(EARLY, f64::from(early)), (LATE, late.as_secs_f64())]
    }
}
