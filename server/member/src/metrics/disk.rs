//! The data directory.

use quorate_node::Node;
use quorate_runtime::metrics::Page;
use quorate_storage::{Checkpoints, Log, Values};

pub(super) fn add(page: &mut Page, node: &Node, log: &Log, checkpoints: &Checkpoints) {
    page.histogram(
        "etcd_disk_wal_fsync_duration_seconds",
        "Time to write a batch of log entries and to sync it, in seconds.",
        &log.syncs().times,
    );
    page.histogram(
        "etcd_disk_wal_write_duration_seconds",
        "The same as etcd_disk_wal_fsync_duration_seconds: writing includes the sync.",
        &log.syncs().times,
    );
    page.gauge(
        "etcd_disk_wal_write_bytes_total",
        "Number of bytes written to the log.",
        log.syncs().bytes.get(),
    );
    page.histogram(
        "etcd_disk_backend_commit_duration_seconds",
        "Time to write a part of a checkpoint and to sync it, in seconds.",
        &checkpoints.syncs().times,
    );
    page.histogram(
        "etcd_snap_fsync_duration_seconds",
        "The same as etcd_disk_backend_commit_duration_seconds.",
        &checkpoints.syncs().times,
    );
    page.histogram(
        "etcd_debugging_snap_save_total_duration_seconds",
        "Time to write a whole checkpoint, in seconds.",
        &node.replica().metrics.checkpoints,
    );
    page.gauge(
        "quorate_log_pending_bytes",
        "Size of the log entries that are not on disk yet, in bytes.",
        log.pending_bytes(),
    );
    page.counter(
        "quorate_checkpoint_written_bytes_total",
        "Number of bytes written to checkpoints, including received ones.",
        checkpoints.syncs().bytes.get(),
    );
    if let Some(latest) = checkpoints.latest() {
        page.gauge(
            "quorate_checkpoint_size_bytes",
            "Size of the newest checkpoint, in bytes.",
            latest.content.bytes,
        );
        page.gauge(
            "quorate_checkpoint_index",
            "Log index of the newest checkpoint.",
            latest.position.entry_index(),
        );
    }
    add_values(page, node.values());
}

fn add_values(page: &mut Page, values: &Values) {
    let (usage, metrics) = (values.usage(), values.metrics());
    page.gauge(
        "quorate_value_files",
        "Number of files with large values.",
        usage.files,
    );
    page.gauge(
        "quorate_value_files_size_bytes",
        "Size of these files, in bytes.",
        usage.file_bytes,
    );
    page.gauge(
        "quorate_values_unwritten_bytes",
        "Size of the large values that are only in memory and in the log, in bytes.",
        usage.unwritten_bytes,
    );
    page.gauge(
        "quorate_values_damaged",
        "Number of values that are damaged or missing on the disk.",
        usage.damaged + usage.unsaved_repairs,
    );
    page.counter(
        "quorate_values_written_bytes_total",
        "Number of bytes written to value files, including those of cleaning.",
        metrics.syncs.bytes.get(),
    );
    page.counter(
        "quorate_values_failed_reads_total",
        "Number of reads of values that failed, or did not match their checksums.",
        metrics.failed_reads.get(),
    );
    page.counter(
        "quorate_values_repaired_total",
        "Number of damaged or missing values that were repaired.",
        metrics.repaired.get(),
    );
}
