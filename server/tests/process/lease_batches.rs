//! Leases that expire together share a revision, which must fit into a message of a watch.

use std::time::Duration;

use futures_util::future::join_all;
use prost::Message as _;
use quorate_proto::etcdserverpb::{PutRequest, WatchCreateRequest, WatchRequest};
use tokio::time::{Instant, sleep_until};

use crate::harness::{Cluster, FAST_ALONE, Signal, lease_id, put, run};

const LEASES: usize = 400;
const VALUE_BYTES: usize = 12_000;
const TTL_S: u16 = 5;

/// What clients of gRPC accept by default.
const MESSAGE_BYTES_MAX: usize = 4 << 20;

#[test]
fn many_large_values_expire_in_several_revisions() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let (member, value) = (&cluster.members[0], "v".repeat(VALUE_BYTES));
        let client = member.client();
        let register = async |number: usize| {
            let lease = lease_id(client.grant(0, TTL_S.into()).await);
            let put = put(&format!("k/{number}"), &value);
            let put = client.call(PutRequest { lease, ..put }).await;
            put.expect("the lease exists");
        };
        join_all((0..LEASES).map(register)).await;
        // All leases are due when the member continues.
        member.signal(Signal::STOP);
        sleep_until(Instant::now() + Duration::from_secs((TTL_S + 1).into())).await;
        member.signal(Signal::CONT);

        let create = WatchCreateRequest {
            key: "k/".into(),
            range_end: "k0".into(),
            start_revision: 1,
            prev_kv: true,
            ..Default::default()
        };
        let mut watch = client.call(WatchRequest::from(create)).await.unwrap();
        let mut deleted = 0;
        while deleted < LEASES {
            let response = watch.message().await.expect("the watch goes on");
            assert!(response.encoded_len() <= MESSAGE_BYTES_MAX);
            let events = response.events.iter();
            deleted += events.filter(|it| it.prev_kv.is_some()).count();
        }
    });
}
