//! Tests of a member without a quorum: which requests fail, and which still succeed.

#[cfg(madsim)]
use std::time::Duration;

use http::{Method, StatusCode};
use quorate_node::NodeError;
use quorate_proto::etcdserverpb::*;
#[cfg(madsim)]
use quorate_runtime::clock;
use quorate_runtime::task;
use quorate_waiting::{Observed as _, eventually};
use tonic::{Code, Request};

use super::{
    http::ask,
    support::{Member, WAIT_LIMIT, assert_refused, get, put},
};

fn requiring_leader<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request
        .metadata_mut()
        .insert("hasleader", "true".parse().expect("ASCII"));
    request
}

/// A serializable read.
fn local(key: &'static str) -> RangeRequest {
    RangeRequest {
        serializable: true,
        ..get(key)
    }
}

pub(super) async fn a_member_without_a_leader_serves_serializable_requests(member: Member) {
    let mut kv = member.kv();
    kv.range(local("a"))
        .await
        .expect("a read from the local state");
    let insisted = kv.range(requiring_leader(local("a"))).await;
    assert_refused(insisted, Code::Unavailable, "etcdserver: no leader");
    let wrong = kv.put(put("", "")).await;
    assert_refused(
        wrong,
        Code::InvalidArgument,
        "etcdserver: key is not provided",
    );

    let watch = member
        .watch()
        .watch(requiring_leader(futures_util::stream::pending()))
        .await;
    assert_refused(watch.map(drop), Code::Unavailable, "etcdserver: no leader");

    let status = member
        .maintenance()
        .status(StatusRequest {})
        .await
        .expect("a status");
    let status = status.into_inner();
    assert_eq!(
        (status.leader, &status.errors[..]),
        (0, &["etcdserver: no leader".into()][..])
    );
    let list = MemberListRequest {
        linearizable: false,
    };
    let list = member
        .cluster()
        .member_list(list)
        .await
        .expect("a list")
        .into_inner();
    assert_eq!(list.members.len(), 3);

    let (status, _, _, body) = ask(&member, Method::GET, "/health").await;
    let text = "{\"health\":\"false\",\"reason\":\"RAFT NO LEADER\"}\n";
    assert_eq!((status, &*body), (StatusCode::SERVICE_UNAVAILABLE, text));
    let (status, ..) = ask(&member, Method::GET, "/health?serializable=true").await;
    assert_eq!(status, StatusCode::OK);
}

pub(super) async fn stopping_the_server_ends_waiting_reads(member: Member) {
    const READS: usize = 3;
    let node = member.server.node().clone();
    let waiting = || {
        let load = node.load();
        let reads = load.iter().find(|load| load.name == "reads");
        reads.expect("a row").now
    };
    let read = || {
        let node = node.clone();
        task::spawn(async move { node.read_barrier().await })
    };
    let reads: [_; READS] = std::array::from_fn(|_| read());
    eventually("all reads wait", WAIT_LIMIT, async || {
        waiting().such_that(|it| *it >= READS)
    })
    .await;
    member.server.stop().await;
    for read in reads {
        assert_eq!(read.await.expect("no panic"), Err(NodeError::Stopped));
    }
    assert_eq!(node.read_barrier().await, Err(NodeError::Stopped));
}

/// A member without a leader waits before it serves clients, so that a leader can be elected.
#[cfg(madsim)]
pub(super) async fn clients_are_served_without_a_leader_after_a_delay(member: Member) {
    let before = clock::now();
    let answer = member.kv().range(local("a")).await;
    answer.expect("a read from the local state");
    let waited = before.elapsed();
    assert!(waited > Duration::from_secs(4) && waited < Duration::from_secs(6));
}

#[cfg(madsim)]
pub(super) async fn requests_that_need_a_quorum_time_out(member: Member) {
    let mut kv = member.kv();
    kv.range(local("a")).await.expect("clients are served");
    let before = clock::now();
    let text = "context deadline exceeded";
    assert_refused(kv.put(put("a", "1")).await, Code::DeadlineExceeded, text);
    let seven = Duration::from_secs(7);
    assert!(before.elapsed() >= seven && before.elapsed() < seven + Duration::from_secs(1));
    let read = kv.range(get("a")).await;
    assert_refused(read, Code::Unavailable, "etcdserver: request timed out");
    let list = member
        .cluster()
        .member_list(MemberListRequest { linearizable: true })
        .await;
    assert_refused(list, Code::Unavailable, "etcdserver: request timed out");
    let request = LeaseTimeToLiveRequest { id: 7, keys: false };
    let lease = member.lease().lease_time_to_live(request).await;
    assert_refused(lease, Code::Unavailable, "etcdserver: no leader");
}

/// Such a stream cannot be opened without a leader, so the function that ends it is tested
/// directly.
#[cfg(madsim)]
pub(super) async fn a_stream_that_requires_a_leader_ends_without_one(member: Member) {
    let before = clock::now();
    quorate_api::leader_lost(member.server.node()).await;
    assert!(
        before.elapsed() >= Duration::from_secs(3),
        "three election timeouts"
    );
}
