//! Limits on the memory for responses, and on the work for a transaction.

use quorate_proto::etcdserverpb::{
    Compare, RangeRequest, RequestOp, TxnRequest,
    compare::{CompareResult, CompareTarget, TargetUnion},
    request_op::Request,
};
use tonic::Code;

use super::{
    kv::write_keys,
    support::{Member, assert_refused, get, put},
};

pub(super) async fn large_responses_wait_for_memory(member: Member) {
    let mut kv = member.kv();
    write_keys(&mut kv).await;
    let all = RangeRequest {
        range_end: "w0".into(),
        ..get("w/")
    };
    let node = member.server.node();
    let used = node.reserve_memory(1).await.expect("there is memory");
    assert_refused(
        kv.range(all.clone()).await,
        Code::ResourceExhausted,
        "quorate: no memory for the response; read fewer keys at once, or raise --memory-limit",
    );
    kv.range(get("w/00001")).await.expect("a small response");
    drop(used);
    kv.range(all).await.expect("there is memory again");
}

pub(super) async fn transactions_may_compare_few_keys(member: Member) {
    let mut kv = member.kv();
    for key in ["a", "b", "c"] {
        kv.put(put(key, "")).await.expect("written");
    }
    for request in [
        Request::RequestPut(put("d", "")),
        Request::RequestRange(get("a")),
    ] {
        let operation = RequestOp {
            request: Some(request),
        };
        let txn = |end: &'static str| TxnRequest {
            compare: vec![Compare {
                result: CompareResult::Greater.into(),
                target: CompareTarget::Version.into(),
                target_union: Some(TargetUnion::Version(0)),
                key: "a".into(),
                range_end: end.into(),
            }],
            success: vec![operation.clone()],
            failure: Vec::new(),
        };
        let compared = kv.txn(txn("c")).await.expect("two keys are allowed");
        assert!(compared.into_inner().succeeded);
        let text = "etcdserver: transaction reads too many keys";
        assert_refused(kv.txn(txn("d")).await, Code::InvalidArgument, text);
    }
}
