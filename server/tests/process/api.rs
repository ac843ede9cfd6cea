//! Requests to a single member that scenarios do not contain.

use std::{fs, path::PathBuf, time::Duration};

use quorate_client::RangeStream;
use quorate_proto::etcdserverpb::*;
use tonic_reflection::pb::v1::{
    ServerReflectionRequest, server_reflection_client::ServerReflectionClient,
    server_reflection_request::MessageRequest, server_reflection_response::MessageResponse,
};

use crate::harness::{Client, Cluster, FAST_ALONE, Observed as _, eventually, run};

const LIMIT: Duration = Duration::from_secs(30);

fn with_a_member(scenario: impl AsyncFnOnce(&Client)) {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        scenario(cluster.members[0].client()).await;
    });
}

#[test]
fn range_stream_returns_the_requested_keys() {
    with_a_member(async |client| {
        for number in 0..100 {
            let key = format!("k/{number:02}");
            client.put(&key, "x").await.expect("put");
        }
        let request = RangeRequest {
            key: "k/".into(),
            range_end: "k0".into(),
            limit: 80,
            ..Default::default()
        };
        let stream = client.call(RangeStream(request)).await;
        let mut stream = stream.expect("a stream");
        let (mut keys, mut last) = (Vec::new(), RangeResponse::default());
        while let Some(chunk) = stream.message().await.expect("no error") {
            assert_eq!(last.header, None, "only the last chunk has a header");
            last = chunk.range_response.expect("a response in each chunk");
            keys.extend(last.kvs.iter().map(|kv| kv.key.clone()));
        }
        assert!(keys.len() == 80 && keys.is_sorted());
        assert_eq!((last.count, last.more), (100, true));
        assert_eq!(last.header.expect("a header").revision, 101);
    });
}

#[test]
fn data_survives_a_crash_after_defragmentation() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let member = &mut cluster.members[0];
        // If this entry is applied during the defragmentation, there may be a second checkpoint.
        member.wait_for_log("cluster version set").await;
        assert!(member.log().contains("quorate_level") && !member.log().contains("3.5."));
        member.client().put("a", "1").await.expect("put");
        let checkpoints = |data_dir: PathBuf| {
            let files = fs::read_dir(data_dir).expect("readable").flatten();
            let names = files.map(|file| file.file_name());
            names
                .filter(|name| name.to_string_lossy().starts_with("checkpoint-"))
                .filter(|name| !name.to_string_lossy().ends_with(".tmp"))
                .count()
        };
        assert_eq!(checkpoints(member.files()), 0);
        let defragment = member.client().call(DefragmentRequest {}).await;
        defragment.expect("done");
        assert_eq!(checkpoints(member.files()), 1);
        member.crash().await;
        let found = member.client().get("a").await.expect("get");
        assert_eq!(found.expect("a key").value, "1");
    });
}

#[test]
fn reflection_lists_the_services() {
    with_a_member(async |client| {
        let mut reflection = ServerReflectionClient::new(client.channel());
        let request = ServerReflectionRequest {
            host: String::new(),
            message_request: Some(MessageRequest::ListServices(String::new())),
        };
        let asked = futures_util::stream::iter([request]);
        let answers = reflection.server_reflection_info(asked).await;
        let answer = answers.expect("a stream").into_inner().message().await;
        let answer = answer.expect("no error").expect("an answer");
        let Some(MessageResponse::ListServicesResponse(list)) = answer.message_response else {
            panic!("{answer:?}");
        };
        let names: Vec<_> = list.service.iter().map(|it| it.name.as_str()).collect();
        assert!(names.contains(&"etcdserverpb.KV") && names.contains(&"v3lockpb.Lock"));
    });
}

#[test]
fn member_reports_status_health_and_version() {
    with_a_member(async |client| {
        let members = client.member_list().await.expect("member list");
        let status = client.status().await.expect("status");
        assert_eq!(members.len(), 1);
        assert_eq!(members[0].name, "m1");
        assert_eq!(members[0].id, status.leader);
        assert_eq!(status.header.expect("a header").member_id, status.leader);
        assert_eq!(status.version, "3.7.4");
        assert!(status.raft_applied_index > 0 && status.raft_term > 0);
        assert!(status.errors.is_empty());

        let ok = "HTTP/1.1 200 OK";
        let healthy = r#"{"health":"true","reason":""}"#;
        assert_eq!(
            client.http_get("/health").await,
            (ok.to_owned(), healthy.to_owned())
        );
        eventually("a cluster version", LIMIT, async || {
            let version = r#"{"etcdserver":"3.7.4","etcdcluster":"3.7.0","storage":"3.7.0"}"#;
            client
                .http_get("/version")
                .await
                .equal_to((ok.to_owned(), version.to_owned()))
        })
        .await;
    });
}

#[test]
fn peer_port_serves_version_and_members() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let member = &cluster.members[0];
        let (client_port, peer_port) = (member.client(), member.peer_client());
        let version = client_port.http_get("/version").await;
        assert_eq!(peer_port.http_get("/version").await, version);
        let (status, members) = peer_port.http_get("/members").await;
        assert_eq!(status, "HTTP/1.1 200 OK");
        assert!(members.contains(r#""name":"m1""#), "{members}");
        let (status, _) = client_port.http_get("/members").await;
        assert_eq!(status, "HTTP/1.1 404 Not Found");
    });
}
