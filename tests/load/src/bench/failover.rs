//! Measures how long three members accept no writes after the loss of their leader, and counts
//! elections. Also measures writes while the syncs of the leader are slow.

use std::{
    future::pending,
    process::{Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use quorate_proto::etcdserverpb::{PutRequest, kv_client::KvClient};
use rustix::process::Signal;
use tokio::{
    task::JoinSet,
    time::{interval, timeout},
};

use super::{
    cluster::{Cluster, WAIT_LIMIT},
    delay::strace_flags,
    process::launch,
    results::{ELECTIONS, NEXT_WRITE, P50, P99, Section},
    trial::Trial,
};
use crate::{
    Load, LoadError, Target, Workload, call, channel::Channel, data, poll::poll, run, run::runtime,
    run_while,
};

pub(super) const KILLED: &str = "leader killed (SIGKILL)";
pub(super) const SUSPENDED: &str = "leader suspended (SIGSTOP)";
pub(super) const KILLED_BUSY: &str = "leader killed under load";
const SLOW: &str = "syncs of the leader take 200 ms";
const BUSY: &str = "64 clients put";

/// Added to each sync of a slow leader.
const SYNC_DELAY: Duration = Duration::from_millis(200);

/// How long the syncs are slow before the measurement begins, in seconds, and the puts per second.
const SLOW_WARMUP_S: f64 = 6.0;
const SLOW_RATE: f64 = 100.0;

const MEMBERS: usize = 3;
const BUSY_CLIENTS: usize = 64;

/// Time between an election and the loss of the new leader.
const CALM: Duration = Duration::from_secs(1);

/// Interval of the puts to each remaining member. A put is sent even if earlier ones are pending,
/// because a request that was forwarded to the old leader may be lost.
const PUT_INTERVAL: Duration = Duration::from_millis(5);

/// Maximum time without an accepted write.
const LIMIT: Duration = Duration::from_secs(60);

pub(super) fn measure(trial: &mut Trial<'_>) -> Result<(), LoadError> {
    let mut cluster = trial.start(MEMBERS)?;
    let (_, term) = leader(&cluster)?;
    let load = trial.timed(Load::new(Workload::Put, BUSY_CLIENTS));
    let outcome = run(&cluster.target(), &load)?;
    trial.check(BUSY, &outcome);
    let sample = [(ELECTIONS, elections_since(term, &cluster)?)];
    trial.add(Section::Failover, BUSY, &sample);
    for (title, signal) in [(KILLED, Signal::KILL), (SUSPENDED, Signal::STOP)] {
        thread::sleep(CALM);
        let (member, term) = leader(&cluster)?;
        let gap = interrupt(&cluster, member, signal)?;
        cluster.revive(member)?;
        let sample = [
            (NEXT_WRITE, gap.as_secs_f64()),
            (ELECTIONS, elections_since(term, &cluster)?),
        ];
        trial.add(Section::Failover, title, &sample);
    }
    kill_under_load(trial, &mut cluster, &load)?;
    slow_syncs(trial, &cluster)
}

/// Returns all members but the leader.
pub(super) fn followers(cluster: &Cluster, leader: usize) -> Target {
    let mut target = cluster.target();
    target.endpoints.remove(leader);
    target.pids.remove(leader);
    target
}

fn kill_under_load(
    trial: &mut Trial<'_>,
    cluster: &mut Cluster,
    load: &Load,
) -> Result<(), LoadError> {
    thread::sleep(CALM);
    let (member, term) = leader(cluster)?;
    let mut gap = Duration::ZERO;
    let outcome = run_while(&followers(cluster, member), load, |timeline| {
        let (killed, _) = timeline.disturb(|| interrupt(cluster, member, Signal::KILL));
        thread::sleep(CALM);
        killed.map(|measured| gap = measured)
    })?;
    trial.check(KILLED_BUSY, &outcome);
    cluster.revive(member)?;
    let sample = [
        (NEXT_WRITE, gap.as_secs_f64()),
        (ELECTIONS, elections_since(term, cluster)?),
    ];
    trial.add(Section::Failover, KILLED_BUSY, &sample);
    Ok(())
}

/// Delays the syncs with `strace`, which works for both servers, and measures puts to the other members.
fn slow_syncs(trial: &mut Trial<'_>, cluster: &Cluster) -> Result<(), LoadError> {
    thread::sleep(CALM);
    let (member, term) = leader(cluster)?;
    let mut strace = Command::new("strace");
    strace
        .args(strace_flags(SYNC_DELAY))
        .arg(format!("--attach={}", cluster.target().pids[member]))
        .stderr(Stdio::null());
    let strace = launch(&mut strace)?;
    let load = Load {
        rate: Some(SLOW_RATE),
        warmup: SLOW_WARMUP_S,
        ..trial.timed(Load::new(Workload::Put, BUSY_CLIENTS))
    };
    let outcome = run(&followers(cluster, member), &load)?;
    if let Some(status) = strace.ended() {
        let hint = "it needs the permission to trace processes";
        return Err(LoadError(format!("strace has ended ({status}); {hint}")));
    }
    trial.check(SLOW, &outcome);
    let sample = [
        (P50, outcome.quiet.quantile_us(0.50)),
        (P99, outcome.quiet.quantile_us(0.99)),
        (ELECTIONS, elections_since(term, cluster)?),
    ];
    trial.add(Section::Failover, SLOW, &sample);
    Ok(())
}

/// Returns the index and the term of the leader.
pub(super) fn leader(cluster: &Cluster) -> Result<(usize, u64), LoadError> {
    poll("an election", WAIT_LIMIT, || {
        let endpoints = cluster.target().endpoints;
        let members = endpoints.iter().map(|endpoint| call::status(endpoint));
        let members = members.collect::<Result<Vec<_>, _>>()?;
        let leaders = members.iter().enumerate().filter(|(_, status)| {
            let header = status.header.as_ref();
            status.leader != 0 && header.is_some_and(|header| header.member_id == status.leader)
        });
        let terms = leaders.map(|(member, status)| (member, status.raft_term));
        Ok(terms.max_by_key(|(_, term)| *term))
    })
}

/// Returns the number of elections since a term.
fn elections_since(term: u64, cluster: &Cluster) -> Result<f64, LoadError> {
    let (_, now) = leader(cluster)?;
    Ok(now.saturating_sub(term) as f64)
}

/// Sends a signal to a member. Returns the time until another member answers a put.
fn interrupt(cluster: &Cluster, member: usize, signal: Signal) -> Result<Duration, LoadError> {
    let mut endpoints = cluster.target().endpoints;
    endpoints.remove(member);
    runtime()?.block_on(async {
        let mut others = Vec::new();
        for endpoint in &endpoints {
            others.push(KvClient::new(Channel::connect(endpoint).await?));
        }
        let start = Instant::now();
        cluster.signal(member, signal)?;
        let put_until_accepted = async {
            let (mut ticks, mut puts) = (interval(PUT_INTERVAL), JoinSet::new());
            loop {
                tokio::select! {
                    _ = ticks.tick() => {
                        for kv in &others {
                            puts.spawn(accepted(kv.clone()));
                        }
                    }
                    Some(Ok(())) = puts.join_next() => return start.elapsed(),
                }
            }
        };
        let gap = timeout(LIMIT, put_until_accepted).await;
        gap.map_err(|_| LoadError::late("a write under another leader", LIMIT))
    })
}

/// Puts a key. Does not return if this fails.
async fn accepted(mut kv: KvClient<Channel>) {
    let put = PutRequest {
        key: data::key(0, data::KEY_BYTES),
        ..Default::default()
    };
    if kv.put(put).await.is_err() {
        pending().await
    }
}
