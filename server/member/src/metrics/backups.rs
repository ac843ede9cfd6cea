//! Metrics of scheduled backups.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use quorate_node::Node;
use quorate_runtime::metrics::Page;

pub(super) fn add(page: &mut Page, node: &Node) {
    let metrics = &node.metrics().backups;
    page.counter(
        "quorate_backup_failures_total",
        "Number of scheduled backups that were not written or not verified, and of failures to \
         remove old ones.",
        metrics.failures.get(),
    );
    page.gauge(
        "quorate_backup_doubts",
        "Number of reasons why a restore would ask which backup is meant, or would miss newer ones.",
        metrics.doubts().len() as u64,
    );
    page.gauge(
        "quorate_backup_interval_seconds",
        "Time between two scheduled backups; 0 if there are none.",
        Duration::from_millis(metrics.interval_ms.load(Relaxed)).as_secs_f64(),
    );
    page.gauge(
        "quorate_backup_last_success_timestamp_seconds",
        "When this member last brought the backups up to date; 0 if never.",
        metrics.succeeded_at_s.load(Relaxed),
    );
}
