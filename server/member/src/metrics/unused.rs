//! Metrics of etcd that are always 0 in Quorate: it has no bbolt database, no v2 store and no proxy,
//! and its heartbeats do not wait for the disk. Some dashboards and checks need these metrics to
//! exist.

use std::time::Duration;

use quorate_runtime::metrics::{Histogram, Kind, Page};

/// Metrics without labels.
const NUMBERS: &[(&str, Kind)] = &[
    ("etcd_debugging_store_expires_total", Kind::Counter),
    ("etcd_debugging_store_watch_requests_total", Kind::Counter),
    ("etcd_debugging_store_watchers", Kind::Gauge),
    ("etcd_grpc_proxy_cache_hits_total", Kind::Gauge),
    ("etcd_grpc_proxy_cache_keys_total", Kind::Gauge),
    ("etcd_grpc_proxy_cache_misses_total", Kind::Gauge),
    ("etcd_grpc_proxy_events_coalescing_total", Kind::Counter),
    ("etcd_grpc_proxy_watchers_coalescing_total", Kind::Gauge),
    ("etcd_mvcc_db_open_read_transactions", Kind::Gauge),
    ("etcd_server_heartbeat_send_failures_total", Kind::Counter),
];

/// Histograms, with their first bound in milliseconds and their number of buckets.
const HISTOGRAMS: &[(&str, u64, u32)] = &[
    (
        "etcd_debugging_disk_backend_commit_rebalance_duration_seconds",
        1,
        14,
    ),
    (
        "etcd_debugging_disk_backend_commit_spill_duration_seconds",
        1,
        14,
    ),
    (
        "etcd_debugging_disk_backend_commit_write_duration_seconds",
        1,
        14,
    ),
];

const HELP: &str = "Always 0 in Quorate.";

pub(super) fn add(page: &mut Page) {
    for (name, kind) in NUMBERS {
        page.family(name, *kind, HELP).sample("", 0);
    }
    for (name, first_ms, buckets) in HISTOGRAMS {
        let empty = Histogram::doubling_times(Duration::from_millis(*first_ms), *buckets);
        page.histogram(name, HELP, &empty);
    }
}
