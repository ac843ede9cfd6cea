//! The replicated state: keys, watchers, leases.

use quorate_node::Node;
use quorate_runtime::metrics::{Kind, Page, label};

/// The quota that is reported if there is none. With 0, the alerts of etcd would fire.
const NO_QUOTA: &str = "+Inf";

pub(super) fn add(page: &mut Page, node: &Node) {
    let (keys, revision, compacted, auth_revision, alarms) = node.with_state(|state| {
        (
            state.live_keys(),
            state.revision(),
            state.compact_revision(),
            state.auth_revision(),
            state.alarms().collect::<Vec<_>>(),
        )
    });
    let status = node.status();
    page.gauge(
        "etcd_mvcc_db_total_size_in_bytes",
        "Size of the state in bytes, including the values that are in files.",
        quorate_api::shown_size(status.db_size_bytes),
    );
    page.gauge(
        "etcd_mvcc_db_total_size_in_use_in_bytes",
        "The same as etcd_mvcc_db_total_size_in_bytes: there are no free pages.",
        quorate_api::shown_size(status.db_size_bytes),
    );
    page.gauge(
        "etcd_server_quota_backend_bytes",
        "Size of the state at which writes are refused, in bytes; +Inf if there is no quota.",
        status
            .quota_bytes
            .map_or(NO_QUOTA.to_owned(), |bytes| bytes.to_string()),
    );
    add_memory(page, node);
    page.gauge("etcd_debugging_mvcc_keys_total", "Number of keys.", keys);
    page.gauge(
        "etcd_debugging_mvcc_current_revision",
        "The store's revision.",
        revision,
    );
    page.gauge(
        "etcd_debugging_mvcc_compact_revision",
        "The revision of the last compaction; -1 if there was none.",
        compacted,
    );
    page.gauge(
        "etcd_debugging_auth_revision",
        "The revision of users and roles.",
        auth_revision,
    );
    let mut raised = page.family(
        "etcd_debugging_server_alarms",
        Kind::Gauge,
        "The raised alarms, each with the value 1.",
    );
    for alarm in alarms {
        let kind = label("alarm_type", quorate_api::alarm_kind_name(alarm.kind));
        let member = label("server_id", format_args!("{:x}", alarm.member_id));
        raised.sample(&format!("{kind},{member}"), 1);
    }
    add_applied(page, node);
    add_watches(page, node);
    add_hashes(page, node);
}

fn add_memory(page: &mut Page, node: &Node) {
    page.gauge(
        "quorate_state_memory_bytes",
        "Estimated memory for keys, small values, and large ones that are not in files yet, in bytes.",
        node.replica().memory_bytes(),
    );
    page.gauge(
        "quorate_state_memory_limit_bytes",
        "The value of quorate_state_memory_bytes at which writes are refused.",
        node.options().state_memory_bytes_max,
    );
    let memory = node.memory();
    page.gauge(
        "quorate_response_memory_bytes",
        "Memory for responses that are being built or sent, in bytes.",
        memory.reserved_bytes() + memory.taken_bytes(),
    );
}

fn add_applied(page: &mut Page, node: &Node) {
    let applied = &node.replica().metrics;
    let help = "Time to apply an entry of the log, in seconds.";
    let mut times = page.family("etcd_server_apply_duration_seconds", Kind::Histogram, help);
    applied.for_each_time(|operation, is_ok, values| {
        let labels = format!("op=\"{operation}\",success=\"{is_ok}\",version=\"v3\"");
        times.histogram(&labels, values);
    });
    page.counter(
        "etcd_server_slow_apply_total",
        "Number of entries that took more than 100 ms to apply.",
        applied.slow.get(),
    );
    let keys = &applied.keys;
    for name in ["etcd_mvcc_range_total", "etcd_debugging_mvcc_range_total"] {
        page.counter(name, "Number of reads of keys.", keys.ranges());
    }
    for (name, help, value) in [
        ("etcd_mvcc_put_total", "Number of puts.", &keys.puts),
        (
            "etcd_mvcc_delete_total",
            "Number of deletes.",
            &keys.deletes,
        ),
        (
            "etcd_mvcc_txn_total",
            "Number of transactions with more than one operation.",
            &keys.transactions,
        ),
        (
            "etcd_debugging_lease_granted_total",
            "Number of leases that were granted.",
            &applied.leases_granted,
        ),
        (
            "etcd_debugging_lease_revoked_total",
            "Number of leases that clients have revoked.",
            &applied.leases_revoked,
        ),
        (
            "etcd_debugging_server_lease_expired_total",
            "Number of leases that have expired.",
            &applied.leases_expired,
        ),
        (
            "etcd_debugging_lease_renewed_total",
            "Number of keep-alives that this member has answered as the leader.",
            &node.metrics().leases_renewed,
        ),
    ] {
        page.counter(name, help, value.get());
    }
    page.gauge(
        "etcd_debugging_mvcc_total_put_size_in_bytes",
        "Size of the keys and values of all puts, in bytes.",
        keys.put_bytes.get(),
    );
    page.histogram(
        "etcd_debugging_lease_ttl_total",
        "Times to live of granted leases, in seconds.",
        &applied.lease_ttls,
    );
}

fn add_hashes(page: &mut Page, node: &Node) {
    let hashes = &node.metrics().hashes;
    page.histogram(
        "etcd_mvcc_hash_duration_seconds",
        "Time to compute a hash of the whole content, in seconds.",
        &hashes.content,
    );
    page.histogram(
        "etcd_mvcc_hash_rev_duration_seconds",
        "Time to compute a hash of the keys at a revision, in seconds.",
        &hashes.keys,
    );
}

fn add_watches(page: &mut Page, node: &Node) {
    let watches = &node.replica().watches;
    let counts = watches.counts();
    for (name, help, value) in [
        (
            "etcd_debugging_mvcc_watch_stream_total",
            "Number of watch streams.",
            counts.streams,
        ),
        (
            "etcd_debugging_mvcc_watcher_total",
            "Number of watchers.",
            counts.watchers,
        ),
        (
            "etcd_debugging_mvcc_slow_watcher_total",
            "Number of watchers that still read past revisions.",
            counts.behind,
        ),
        (
            "etcd_debugging_mvcc_pending_events_total",
            "Number of responses with events that wait to be sent.",
            counts.pending,
        ),
    ] {
        page.gauge(name, help, value);
    }
    page.counter(
        "etcd_debugging_mvcc_events_total",
        "Number of events sent to watchers.",
        watches.events_sent.get(),
    );
    page.histogram(
        "quorate_watch_lag_revisions",
        "Number of revisions between an event and the newest one when the event was sent.",
        &watches.lag_revisions,
    );
}
