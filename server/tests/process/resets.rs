//! A proxy that resets the connections between members causes no election.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::{Instant, sleep},
};

use crate::harness::{
    Cluster, Member, MemberSpec, Port, QUORATE, Writers, assert_kept, in_directory, runtime,
};

/// How long each proxy keeps its connections, in milliseconds. Sometimes two reset at the same time.
const LIFETIMES_MS: [u64; 3] = [500, 700, 1_100];

/// Forwards connections to a port, and resets all of them after each `lifetime`.
async fn proxy(listener: TcpListener, port: u16, lifetime: Duration) {
    loop {
        let (mut connections, end) = (JoinSet::new(), Instant::now() + lifetime);
        while let Ok(accepted) = tokio::time::timeout_at(end, listener.accept()).await {
            let (mut from, _) = accepted.expect("a connection");
            connections.spawn(async move {
                let mut to = TcpStream::connect(("127.0.0.1", port)).await?;
                for stream in [&from, &to] {
                    stream.set_nodelay(true)?;
                    stream.set_zero_linger()?;
                }
                copy_bidirectional(&mut from, &mut to).await
            });
        }
    }
}

/// Starts three members, each behind a proxy.
async fn start(directory: &Path, election_ms: u64) -> Cluster {
    let (ports, mut urls) = (Port::pairs(LIFETIMES_MS.len()), Vec::new());
    for ((_, peer), lifetime_ms) in ports.iter().zip(LIFETIMES_MS) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        urls.push(format!(
            "http://{}",
            listener.local_addr().expect("an address")
        ));
        tokio::spawn(proxy(
            listener,
            peer.number(),
            Duration::from_millis(lifetime_ms),
        ));
    }
    let listed = urls
        .iter()
        .enumerate()
        .map(|(at, url)| format!("m{at}={url}"));
    let initial_cluster = listed.collect::<Vec<_>>().join(",");
    let member = |(at, (client, peer))| {
        let spec = MemberSpec {
            program: PathBuf::from(QUORATE),
            name: format!("m{at}"),
            directory: directory.to_owned(),
            initial_cluster: initial_cluster.clone(),
            flags: vec![
                format!("--initial-advertise-peer-urls={}", urls[at]),
                format!("--election-timeout={election_ms}"),
                "--auto-compaction-mode=revision".to_owned(),
                "--auto-compaction-retention=1000".to_owned(),
            ],
        };
        let mut member = Member::new(spec, client, peer);
        member.start();
        member
    };
    let members = ports.into_iter().enumerate().map(member).collect();
    Cluster { members }
}

fn assert_no_election(time: Duration, writers_per_member: usize, election_ms: u64) {
    in_directory(|directory| {
        runtime().block_on(async {
            let cluster = start(directory, election_ms).await;
            let leader = &cluster.members[cluster.leader().await];
            let term = leader.serves().await.raft_term;
            let writers = Writers::start(&cluster.clients(), writers_per_member, "w/");
            sleep(time).await;
            let acknowledged = writers.stop().await;
            assert!(!acknowledged.is_empty());
            assert_eq!(leader.serves().await.raft_term, term);
            cluster.wait_until_caught_up().await;
            assert_kept(&acknowledged, leader).await;
        });
    });
}

#[test]
fn resets_cause_no_election() {
    // With a long timeout, the load of other tests causes none, either.
    assert_no_election(Duration::from_secs(4), 1, 3_000);
}

#[test]
#[ignore = "takes ten minutes; needs --release"]
fn resets_cause_no_election_in_ten_minutes_of_full_load() {
    assert_no_election(Duration::from_secs(600), 64, 1_000);
}
