//! A client for each member, which stays there, requires a leader, and polls the health pages.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use futures_util::future::join;
use madsim::{
    task::{JoinHandle, spawn},
    time::{Instant, sleep, timeout},
};
use quorate_client::Client;
use quorate_core::{
    kv::KeyRange,
    request::{PutRequest, RangeRequest},
};
use quorate_net::{Channel, ChannelOptions};
use quorate_proto::etcdserverpb::{WatchCreateRequest, WatchRequest};

use super::{FIRST_MONITOR, Session, Users, client_number};
use crate::{
    cluster::{Cluster, Member, client_addr},
    history::{Body, Bounds, Outcome, Poll, Request, Told, What},
    plan::Plan,
    recorder::Recorder,
};

/// Pause between two rounds of requests.
const INTERVAL: Duration = Duration::from_secs(2);

/// Time limit of each request, unless the pace of the plan is slower.
const TIMEOUT_MIN: Duration = Duration::from_secs(3);

const LEASE_TTL_S: i64 = 8;
const PAGE_BYTES_MAX: usize = 4 << 10;

/// The key that all of these clients write and watch.
const KEY: &str = "monitor";

/// See [`Poll::watched`].
type Watched = Mutex<Option<u64>>;

/// Starts the clients. They run until their tasks are aborted, but only read after the other clients have stopped.
pub fn monitor(plan: &Plan, cluster: &Arc<Cluster>, users: &Users) -> Vec<JoinHandle<()>> {
    let recorder = &cluster.lineage().recorder;
    if let Some(lasting) = plan.lasting {
        recorder.push(What::Bounds(Bounds {
            serve_ms: lasting.serve_ms,
            catch_up_ms: lasting.catch_up_ms,
            disk_bytes: lasting.disk_bytes,
        }));
    }
    let mut tasks = Vec::new();
    let limit = TIMEOUT_MIN.max(Duration::from_millis(plan.pace().request_ms + 1));
    for number in (1..=cluster.len()).filter(|it| {
        plan.is_always_monitored() || cluster.is_current(*it) && recorder.has_started(*it)
    }) {
        let mut session = Session::new(
            plan,
            client_number(FIRST_MONITOR + number, recorder),
            number,
            users.root(),
            recorder.clone(),
        );
        session.set_timeout(limit);
        session.require_leader();
        let (library, cluster, recorder) = (
            session.library().with(|it| it.observer = None),
            cluster.clone(),
            recorder.clone(),
        );
        tasks.push(spawn(call(session)));
        tasks.push(spawn(async move {
            let watched = Watched::new(None);
            tokio::select! {
                biased;
                () = poll(number, cluster.member(number), &watched, &recorder, limit) => {}
                () = keep_watching(&library, &watched) => {}
            }
        }));
    }
    tasks
}

/// Writes, reads, and keeps a lease alive.
async fn call(mut session: Session) {
    let mut lease = None;
    for round in 1_u64.. {
        sleep(INTERVAL).await;
        let get = RangeRequest::new(KeyRange::Key(KEY.into()));
        if session.recorder().is_quiet() {
            if let Some((id, _)) = lease.take() {
                session.execute(Request::LeaseRevoke(id)).await;
            }
            session.execute(Request::Range(get.into())).await;
            continue;
        }
        let put = PutRequest::new(KEY, format!("c{}-{round}", session.client()));
        if !matches!(session.execute(Request::Put(put)).await, Outcome::Ok(_)) {
            continue;
        }
        session.execute(Request::Range(get.into())).await;
        if lease.is_none() {
            lease = session.grant(LEASE_TTL_S).await;
        }
        if let Some((id, _)) = lease
            && let Outcome::Ok(answer) = session.execute(Request::LeaseKeepAlive(id)).await
            && matches!(answer.body, Body::LeaseKeepAlive { ttl_s: ..=0 })
        {
            lease = None;
        }
    }
}

async fn keep_watching(library: &Client, watched: &Watched) {
    let note = |number: Option<u64>| *watched.lock().expect("lock is not poisoned") = number;
    for number in 1.. {
        let create = WatchCreateRequest {
            key: KEY.into(),
            ..WatchCreateRequest::default()
        };
        if let Ok(mut stream) = library.call(WatchRequest::from(create)).await {
            while let Ok(response) = stream.message().await
                && !response.canceled
            {
                note(Some(number));
            }
        }
        note(None);
        sleep(INTERVAL).await;
    }
}

async fn poll(
    number: u64,
    member: &Member,
    watched: &Watched,
    recorder: &Recorder,
    limit: Duration,
) {
    let channel = Channel::new(
        client_addr(number, recorder.lineage()),
        ChannelOptions::for_clients(),
    );
    loop {
        let indexes = member.server().map(|node| {
            let last = node.consensus().log.progress().last;
            (
                node.replica().applied_index.get().get(),
                last.map_or(0, |it| it.entry_index().get()),
            )
        });
        let (applied, last) = indexes.unwrap_or_default();
        let (began, watched, disk_bytes) = (
            Instant::now(),
            *watched.lock().expect("lock is not poisoned"),
            member.disk().used_bytes(),
        );
        let (is_ready, is_healthy) = join(
            is_good(&channel, "/readyz", limit),
            is_good(&channel, "/health?exclude=NOSPACE", limit),
        )
        .await;
        let took_ms = began.elapsed().as_millis() as u64;
        let poll = Poll {
            took_ms,
            is_ready,
            is_healthy,
            applied,
            last,
            watched,
            disk_bytes,
        };
        recorder.told(number, Told::Polled(poll));
        sleep(INTERVAL).await;
    }
}

async fn is_good(channel: &Channel, path: &str, limit: Duration) -> bool {
    matches!(
        timeout(limit, channel.page(path, PAGE_BYTES_MAX)).await,
        Ok(Ok(_))
    )
}
