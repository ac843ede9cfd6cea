//! Compactions, defragmentations, snapshots for clients, and promotions of learners.

use std::sync::atomic::Ordering::Relaxed;

use quorate_node::Node;
use quorate_runtime::metrics::{Kind, Page, label};

pub(super) fn add(page: &mut Page, node: &Node) {
    add_compactions(page, node);
    let metrics = node.metrics();
    let maintenance = &metrics.maintenance;
    page.gauge(
        "etcd_disk_defrag_inflight",
        "Whether a defragmentation is in progress.",
        maintenance.defragmentations.running().min(1),
    );
    page.histogram(
        "etcd_disk_backend_defrag_duration_seconds",
        "Time of a defragmentation, which writes a checkpoint, in seconds.",
        &maintenance.defragmentations.times,
    );
    page.histogram(
        "etcd_disk_backend_snapshot_duration_seconds",
        "Time to send a snapshot to a client, in seconds.",
        &maintenance.snapshots,
    );
    page.counter(
        "etcd_server_learner_promote_successes",
        "Number of requests to this member that have promoted a learner.",
        metrics.promotions.successes.get(),
    );
    let mut failures = page.family(
        "etcd_server_learner_promote_failures",
        Kind::Counter,
        "Number of requests to this member that have failed to promote a learner.",
    );
    for (reason, count) in metrics.promotions.failures() {
        failures.sample(&label("Reason", reason), count);
    }
}

fn add_compactions(page: &mut Page, node: &Node) {
    let compactions = &node.replica().metrics.compactions;
    page.counter(
        "etcd_debugging_mvcc_db_compaction_keys_total",
        "Number of versions of keys that compactions have removed.",
        compactions.removed.get(),
    );
    page.gauge(
        "etcd_debugging_mvcc_db_compaction_last",
        "When the last compaction ended, in seconds since 1970; 0 if there was none since the start.",
        compactions.ended_at_s.load(Relaxed),
    );
    page.histogram(
        "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
        "Time of a step of a compaction, during which requests wait, in milliseconds.",
        &compactions.steps_ms,
    );
    page.histogram(
        "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
        "Time from the first step of a compaction to its last one, in milliseconds.",
        &compactions.totals_ms,
    );
}
