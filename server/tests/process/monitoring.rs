//! Automatic compaction, metrics of maintenance, and the pages of `--listen-metrics-urls`.

use std::{io::Read as _, time::Duration};

use flate2::read::GzDecoder;
use quorate_proto::etcdserverpb::{
    CompactionRequest, DefragmentRequest, MemberRemoveRequest, RangeRequest, SnapshotRequest,
    TxnRequest,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};
use tonic::Code;

use crate::harness::{
    Client, Cluster, FAST, FAST_ALONE, Observed as _, Port, eventually, programs, refusal, run,
};

const LIMIT: Duration = Duration::from_secs(60);

#[test]
fn old_revisions_are_compacted_automatically() {
    run(async |directory| {
        let flags = [FAST_ALONE, &["--auto-compaction-retention=1s"]].concat();
        let cluster = Cluster::start(&directory, 1, &flags).await;
        let client = cluster.members[0].client();
        let first = client.put("a", "1").await.expect("put");
        client.put("a", "2").await.expect("put");
        let is_compacted = async || {
            let request = RangeRequest {
                key: "a".into(),
                revision: first,
                ..RangeRequest::default()
            };
            let code = refusal(client.call(request).await)?.code();
            code.equal_to(Code::OutOfRange)
        };
        eventually("the first revision is compacted", LIMIT, is_compacted).await;
        let value = client.get("a").await.expect("readable").expect("exists");
        assert_eq!(value.value, "2");
    });
}

#[test]
fn each_member_shows_its_connections_also_between_followers() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        let all_have = async |cluster: &Cluster, peers: f64| {
            for member in cluster.running() {
                let client = member.client();
                let has = async || {
                    client
                        .metric("etcd_network_active_peers")
                        .await
                        .equal_to(peers)
                };
                eventually("the number of connections", LIMIT, has).await;
                assert_eq!(client.metric("etcd_network_known_peers").await, 3.0);
            }
        };
        all_have(&cluster, 2.0).await;
        let follower = (cluster.leader().await + 1) % 3;
        cluster.members[follower].kill();
        all_have(&cluster, 1.0).await;
        cluster.members[follower].start();
        cluster.members[follower].serves().await;
        all_have(&cluster, 2.0).await;
    });
}

#[test]
fn the_series_of_a_removed_member_disappear() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        let leader = cluster.leader().await;
        let client = cluster.members[leader].client().clone();
        let follower = &mut cluster.members[(leader + 1) % 3];
        let id = follower.id().await;
        let series = async || {
            let (_, page) = client.http_get("/metrics").await;
            page.matches(&format!("To=\"{id:x}\"")).count()
        };
        assert!(series().await > 0);
        let remove = async || client.call(MemberRemoveRequest { id }).await;
        eventually("the follower is removed", LIMIT, remove).await;
        follower.ends(LIMIT).await;
        eventually("its series are gone", LIMIT, async || {
            series().await.equal_to(0)
        })
        .await;
    });
}

#[test]
fn calls_and_gates_have_the_metrics_of_the_current_etcd() {
    run(async |directory| {
        let flags = [FAST_ALONE, &["--feature-gates=CompactHashCheck=true"]].concat();
        let cluster = Cluster::start(&directory, 1, &flags).await;
        let client = cluster.members[0].client();
        client.put("a", "1").await.expect("put");
        client
            .call(TxnRequest::default())
            .await
            .expect("a transaction");
        client
            .call(RangeRequest::default())
            .await
            .expect_err("no key");
        let (_, page) = client.http_get("/metrics").await;
        for line in [
            r#"etcd_server_request_duration_seconds_count{success="true",type="Put"} 1"#,
            r#"etcd_server_request_duration_seconds_count{success="true",type="ReadonlyTxn"} 1"#,
            r#"etcd_server_request_duration_seconds_count{success="false",type="Range"} 1"#,
            r#"etcd_server_range_duration_seconds_count{success="false"} 1"#,
            r#"etcd_server_feature_enabled{name="CompactHashCheck",stage="ALPHA"} 1"#,
            r#"etcd_server_feature_enabled{name="InitialCorruptCheck",stage="ALPHA"} 0"#,
            r#"etcd_server_version{server_version="3.7.4"} 1"#,
        ] {
            assert!(page.lines().any(|it| it == line), "{line}");
        }
    });
}

#[test]
fn metrics_urls_serve_health_checks_only() {
    run(async |directory| {
        let port = Port::free();
        let url = format!("--listen-metrics-urls={}", port.url());
        let _cluster = Cluster::start(&directory, 1, &[FAST_ALONE, &[&url]].concat()).await;
        let client = Client::new(port.number());
        for (page, status) in [
            ("/livez", "200 OK"),
            ("/readyz", "200 OK"),
            ("/health", "200 OK"),
            ("//health", "307 Temporary Redirect"),
            ("/version", "404 Not Found"),
            ("/v3/kv/range", "404 Not Found"),
        ] {
            let (found, _) = client.http_get(page).await;
            assert_eq!(found, format!("HTTP/1.1 {status}"), "{page}");
        }
    });
}

#[test]
fn maintenance_is_counted_as_in_etcd() {
    run(async |directory| {
        for (name, program) in programs() {
            let directory = directory.join(name);
            std::fs::create_dir(&directory).expect("writable");
            let cluster = Cluster::start_program(&program, &directory, 1, FAST_ALONE).await;
            let client = cluster.members[0].client();
            let mut revision = 0;
            for key in ["a", "a", "b", "a", "c"] {
                revision = client.put(key, "").await.expect("put");
            }
            let compact = CompactionRequest {
                revision,
                physical: true,
            };
            client.call(compact).await.expect("compacted");
            client
                .call(DefragmentRequest {})
                .await
                .expect("defragmented");
            let mut snapshot = client.call(SnapshotRequest {}).await.expect("a snapshot");
            while snapshot.message().await.expect("a part").is_some() {}
            for (metric, expected) in [
                ("etcd_debugging_mvcc_db_compaction_keys_total", 2.0),
                (
                    "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count",
                    1.0,
                ),
                ("etcd_disk_backend_defrag_duration_seconds_count", 1.0),
                ("etcd_disk_backend_snapshot_duration_seconds_count", 1.0),
                ("etcd_disk_defrag_inflight", 0.0),
            ] {
                let is_counted = async || client.metric(metric).await.equal_to(expected);
                eventually(&format!("{name}: {metric}"), LIMIT, is_counted).await;
            }
            let last = client
                .metric("etcd_debugging_mvcc_db_compaction_last")
                .await;
            let started = client.metric("process_start_time_seconds").await;
            assert!(
                (last - started).abs() < 2.0 * LIMIT.as_secs_f64(),
                "{name}: {last}"
            );
        }
    });
}

#[test]
fn metrics_are_compressed_on_request() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let address = ("127.0.0.1", cluster.members[0].client_port());
        let mut stream = TcpStream::connect(address).await.expect("connect");
        let request = b"GET /metrics HTTP/1.0\r\nAccept-Encoding: gzip\r\n\r\n";
        stream.write_all(request).await.expect("sent");
        let mut response = Vec::new();
        stream.read_to_end(&mut response).await.expect("a response");
        let end = response.windows(4).position(|it| it == b"\r\n\r\n");
        let (head, body) = response.split_at(end.expect("a head") + 4);
        assert!(String::from_utf8_lossy(head).contains("Content-Encoding: gzip"));
        let mut page = String::new();
        GzDecoder::new(body)
            .read_to_string(&mut page)
            .expect("gzip");
        assert!(page.contains("\netcd_server_has_leader 1\n") && body.len() < page.len() / 10);
    });
}
