//! The page `/metrics`.

use std::{collections::BTreeMap, time::Duration};

use quorate_proto::etcdserverpb::{
    Compare, LeaseRevokeRequest, RangeRequest, RequestOp, TxnRequest,
    compare::{CompareTarget, TargetUnion},
    request_op::Request,
};

use super::{Transcript, compare, pages::ask};
use crate::harness::{Client, eventually};

/// How long it may take until the members have agreed on a version.
const CLUSTER_VERSION_TIME: Duration = Duration::from_secs(30);

/// The metrics of etcd, with their type, the buckets of histograms, and the values that follow from
/// the requests of the test.
const EXPECTED: &str = include_str!("metrics.txt");

/// Metrics whose values follow from the requests alone.
#[rustfmt::skip]
const WITH_VALUES: &[&str] = &[
    "etcd_cluster_version",
    "etcd_debugging_auth_revision",
    "etcd_debugging_lease_granted_total",
    "etcd_debugging_lease_renewed_total",
    "etcd_debugging_lease_revoked_total",
    "etcd_debugging_mvcc_compact_revision",
    "etcd_debugging_mvcc_current_revision",
    "etcd_debugging_mvcc_events_total",
    "etcd_debugging_mvcc_keys_total",
    "etcd_debugging_mvcc_pending_events_total",
    "etcd_debugging_mvcc_slow_watcher_total",
    "etcd_debugging_mvcc_total_put_size_in_bytes",
    "etcd_debugging_mvcc_watch_stream_total",
    "etcd_debugging_mvcc_watcher_total",
    "etcd_debugging_server_lease_expired_total",
    "etcd_mvcc_delete_total",
    "etcd_mvcc_put_total",
    "etcd_mvcc_txn_total",
    "etcd_server_has_leader",
    "etcd_server_health_failures",
    "etcd_server_health_success",
    "etcd_server_is_leader",
    "etcd_server_is_learner",
    "etcd_server_leader_changes_seen_total",
    "etcd_server_proposals_failed_total",
    "etcd_server_proposals_pending",
    "etcd_server_quota_backend_bytes",
    "etcd_server_read_indexes_failed_total",
    "etcd_server_version",
    "grpc_server_handled_total",
    "grpc_server_msg_received_total",
    "grpc_server_msg_sent_total",
    "grpc_server_started_total",
];

/// Metrics of etcd that Quorate does not have (docs/etcd/metrics.md §4).
#[rustfmt::skip]
const ABSENT: &[&str] = &[
    "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds",
    "etcd_debugging_snap_save_marshalling_duration_seconds",
    "etcd_debugging_store_reads_total",
    "etcd_debugging_store_writes_total",
    "etcd_snap_db_fsync_duration_seconds",
    "etcd_snap_db_save_total_duration_seconds",
];

/// Metrics that etcd 3.5 does not have. `monitoring.rs` tests them.
const LATER: [&str; 4] = [
    "etcd_network_known_peers",
    "etcd_server_feature_enabled",
    "etcd_server_range_duration_seconds",
    "etcd_server_request_duration_seconds",
];

/// Shows that the server has noticed the end of the watch, and has removed the stream and its watcher.
const ENDED_WATCH: [&str; 3] = [
    r#"grpc_server_handled_total{grpc_code="Canceled",grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"} 1"#,
    "\netcd_debugging_mvcc_watch_stream_total 0\n",
    "\netcd_debugging_mvcc_watcher_total 0\n",
];

/// Shows that the member's own proposals, such as its attributes, have been applied.
const NO_PROPOSALS: &str = "\netcd_server_proposals_pending 0\n";

/// Prefixes of the metrics of libraries, and of Quorate's own.
const OTHERS: [&str; 4] = ["go_", "process_network_", "promhttp_", "quorate_"];

#[test]
fn metrics() {
    compare(EXPECTED, async |client, transcript| {
        use_everything(client).await;
        let page = async || {
            let response = ask(client.port(), "GET /metrics", 0).await;
            let (_, page) = response.split_once("\r\n\r\n").ok_or(response.as_str())?;
            let expected = ["etcd_cluster_version", NO_PROPOSALS];
            match expected
                .iter()
                .chain(&ENDED_WATCH)
                .find(|it| !page.contains(**it))
            {
                Some(missing) => Err(format!("a page without {missing}")),
                None => Ok(page.to_owned()),
            }
        };
        let page = eventually("everything is counted", CLUSTER_VERSION_TIME, page).await;
        describe(&page, transcript);
    });
}

/// Makes at least one request of each kind that is counted.
async fn use_everything(client: &Client) {
    let mut watch = client.watch("w", 0).await.expect("a watcher");
    for (key, value) in [("w1", "a"), ("b", "b"), ("w1", "c")] {
        client.put(key, value).await.expect("put");
    }
    assert_eq!(watch.events(2).await.expect("events").len(), 2);
    client.get("b").await.expect("read");
    client.delete("b").await.expect("deleted");
    let refused = client.call(RangeRequest::default()).await;
    refused.expect_err("a range needs a key");
    let get = RangeRequest {
        key: "w1".into(),
        ..RangeRequest::default()
    };
    let get = RequestOp {
        request: Some(Request::RequestRange(get)),
    };
    let txn = TxnRequest {
        compare: vec![Compare {
            key: "missing".into(),
            target: CompareTarget::Create as i32,
            target_union: Some(TargetUnion::CreateRevision(1)),
            ..Compare::default()
        }],
        success: Vec::new(),
        failure: vec![get.clone(), get],
    };
    client.call(txn).await.expect("a transaction");
    client.grant(7, 1000).await.expect("a lease");
    client.keep_alive_once(7).await.expect("renewed");
    let revoke = LeaseRevokeRequest { id: 7 };
    client.call(revoke).await.expect("revoked");
    for page in ["/health", "/livez", "/readyz"] {
        assert_eq!(client.http_get(page).await.0, "HTTP/1.1 200 OK");
    }
}

/// Adds a line for each metric, and one for each of its values.
fn describe(page: &str, transcript: &mut Transcript) {
    let mut kinds = BTreeMap::new();
    for line in page.lines() {
        if let Some((name, kind)) = line
            .strip_prefix("# TYPE ")
            .and_then(|line| line.split_once(' '))
        {
            kinds.insert(name, kind);
        }
    }
    let samples = page.lines().filter(|line| !line.starts_with('#'));
    let number = |value: &str| value.parse::<f64>().expect("a number").to_string();
    let samples: Vec<(&str, String)> = samples
        .filter_map(|line| line.rsplit_once(' '))
        .map(|(sample, value)| (sample, number(value)))
        .collect();
    for (name, kind) in kinds {
        let is_other = OTHERS.iter().any(|prefix| name.starts_with(prefix));
        if is_other || ABSENT.contains(&name) || LATER.contains(&name) {
            continue;
        }
        match kind {
            "histogram" => transcript.note(format!("{name} {kind} {}", bounds(name, &samples))),
            _ => transcript.note(format!("{name} {kind}")),
        }
        if !WITH_VALUES.contains(&name) {
            continue;
        }
        let mut values: Vec<String> = samples
            .iter()
            .filter_map(|(sample, value)| Some((sample.strip_prefix(name)?, value)))
            .filter(|(labels, value)| is_used(labels, value))
            .map(|(labels, value)| format!("  {}", format!("{labels} {value}").trim_start()))
            .collect();
        values.sort();
        values.into_iter().for_each(|line| transcript.note(line));
    }
}

/// Leaves out calls that were not made, and the status of keep-alives: if the client ends them, etcd
/// counts this as `Unavailable` instead of `Canceled`.
fn is_used(labels: &str, value: &str) -> bool {
    let is_call = labels.contains("grpc_method");
    !is_call || value != "0" && !(labels.contains("KeepAlive") && labels.contains("grpc_code"))
}

/// Returns the distinct bounds of a histogram's buckets.
fn bounds(name: &str, samples: &[(&str, String)]) -> String {
    let mut bounds: Vec<f64> = samples
        .iter()
        .filter_map(|(sample, _)| sample.strip_prefix(name)?.strip_prefix("_bucket{"))
        .filter_map(|labels| {
            labels
                .split_once("le=\"")?
                .1
                .strip_suffix("\"}")?
                .parse()
                .ok()
        })
        .collect();
    bounds.sort_by(f64::total_cmp);
    bounds.dedup();
    let bounds: Vec<String> = bounds.iter().map(f64::to_string).collect();
    bounds.join(" ")
}
