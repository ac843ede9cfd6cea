//! A cluster inside the process of the test.

use std::{fs, net::TcpStream, time::Duration};

use quorate_client::{
    Client,
    etcdserverpb::{MemberRemoveRequest, RangeRequest, StatusRequest},
};
use quorate_server::local::{Error, LocalCluster};

use crate::harness::{eventually, run};

const LIMIT: Duration = Duration::from_secs(60);

async fn put(client: &Client, key: &str) {
    // The value is stored in a file.
    eventually("a put", LIMIT, async || client.put(key, [0; 2000]).await).await;
}

#[test]
fn writes_survive_kills_and_restarts_and_nothing_is_left() {
    run(async |_| {
        let started = tokio::spawn(LocalCluster::start(3)).await;
        let mut cluster = started.expect("no panic").expect("it starts");
        let client = cluster.client().with(|it| it.timeout = LIMIT);
        let busy = cluster.client();
        let load = tokio::spawn(async move {
            loop {
                let _ = busy.put("load", "").await;
            }
        });
        for round in 0..6 {
            let leader = cluster.leader().await.expect("a leader");
            match round % 2 {
                0 => cluster.kill(leader),
                _ => cluster.stop(leader).await,
            }
            assert!(
                TcpStream::connect(cluster.endpoints()[leader].replace("http://", "")).is_err()
            );
            put(&client, &format!("k{round}")).await;
            cluster.restart(leader).await.expect("it starts");
        }
        load.abort();
        (0..3).for_each(|member| cluster.kill(member));
        assert!(matches!(cluster.leader().await, Err(Error::NoLeader)));
        for member in 0..3 {
            cluster.restart(member).await.expect("it starts");
        }
        assert_eq!(client.get_prefix("k").await.expect("get").len(), 6);

        let directory = cluster.directory().to_owned();
        drop(cluster);
        assert!(!directory.exists());
        let open = fs::read_dir("/proc/self/fd")
            .expect("Linux")
            .flatten()
            .flat_map(|it| fs::read_link(it.path()));
        let left: Vec<_> = open.filter(|path| path.starts_with(&directory)).collect();
        assert!(left.is_empty(), "{left:?}");
    });
}

#[test]
fn an_isolated_leader_is_replaced_and_catches_up() {
    run(async |_| {
        let cluster = LocalCluster::start(3).await.expect("it starts");
        let at = |member| {
            cluster
                .client()
                .with(|it| (it.endpoint, it.timeout) = (Some(member), LIMIT))
        };
        let old = cluster.leader().await.expect("a leader");
        cluster.isolate(old);
        let new = cluster.leader().await.expect("a leader");
        assert_ne!(new, old);
        put(&at(new), "key").await;
        let local = RangeRequest {
            key: "key".into(),
            serializable: true,
            ..Default::default()
        };
        assert_eq!(
            at(old).call(local).await.expect("clients reach it").count,
            0
        );
        cluster.reconnect(old);
        assert!(at(old).get("key").await.expect("get").is_some());
    });
}

#[test]
fn mistakes_are_refused_and_lose_nothing() {
    run(async |directory| {
        let settings = || LocalCluster::builder().members(3).directory(&directory);
        let cluster = settings().start().await.expect("it starts");
        put(&cluster.client(), "key").await;
        let id = cluster
            .client()
            .call(StatusRequest {})
            .await
            .expect("status")
            .leader;
        let refusal = cluster
            .client()
            .call(MemberRemoveRequest { id })
            .await
            .expect_err("refused");
        assert!(refusal.message().contains("cannot be changed"), "{refusal}");
        for (wrong, expected) in [
            (settings(), "in use"),
            (settings().members(0), "1 to 9"),
            (settings().members(1), "has a cluster of 3"),
            (settings().directory(directory.join("m0")), "single server"),
            (settings().flag("-data-dir=x"), "--data-dir cannot be set"),
            (settings().flag("--log-level=debug"), "cannot be set"),
            (settings().flag("--nonsense"), "nonsense"),
        ] {
            let error = wrong.start().await.err().expect(expected).to_string();
            assert!(error.contains(expected), "{error}");
        }
        drop(cluster);
        let (member, aside) = (directory.join("m0"), directory.join("aside"));
        fs::rename(&member, &aside).expect("moved");
        let error = settings().start().await.err().expect("refused").to_string();
        assert!(
            error.contains("lacks the directory of member m0"),
            "{error}"
        );
        fs::rename(aside, member).expect("moved back");
        let cluster = settings().start().await.expect("it starts on other ports");
        assert!(
            cluster
                .client()
                .with(|it| it.timeout = LIMIT)
                .get("key")
                .await
                .expect("get")
                .is_some()
        );
    });
}
