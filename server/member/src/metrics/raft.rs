//! Leadership, proposals and reads.

use quorate_config::{
    cli::{FeatureGates, Stage},
    version::{COMMIT, QUORATE_VERSION},
};
use quorate_node::Node;
use quorate_runtime::metrics::{Kind, Page, label};

pub(super) fn add(page: &mut Page, node: &Node) {
    let (status, own_id) = (node.status(), node.member_id());
    page.gauge(
        "etcd_server_has_leader",
        "Whether this member has a leader: 1 or 0.",
        u8::from(status.leader.is_some()),
    );
    page.gauge(
        "etcd_server_is_leader",
        "Whether this member is the leader: 1 or 0.",
        u8::from(status.leader == Some(own_id)),
    );
    page.gauge(
        "etcd_server_is_learner",
        "Whether this member is a learner: 1 or 0.",
        u8::from(node.is_learner()),
    );
    page.gauge(
        "etcd_server_snapshot_apply_in_progress_total",
        "Whether this member is restoring a snapshot: 1 or 0.",
        u8::from(node.replica().metrics.is_restoring()),
    );
    page.counter(
        "etcd_server_leader_changes_seen_total",
        "Number of times that this member has seen a new leader.",
        node.consensus().leaders.status().leader_changes,
    );
    page.gauge(
        "etcd_server_proposals_committed_total",
        "The highest committed log index.",
        status.committed_index,
    );
    page.gauge(
        "etcd_server_proposals_applied_total",
        "The highest applied log index.",
        status.applied_index,
    );
    page.gauge(
        "etcd_server_proposals_pending",
        "Number of proposals that wait for their outcome.",
        node.pending_proposals(),
    );
    add_failures(page, node);
    add_versions(page, node);
    add_health(page, node);
    let mut queues = page.family(
        "quorate_queue_length",
        Kind::Gauge,
        "Number of requests in each queue of this member.",
    );
    for queue in node.queues() {
        queues.sample(&label("queue", queue.name), queue.now);
    }
}

fn add_failures(page: &mut Page, node: &Node) {
    let metrics = node.metrics();
    page.counter(
        "etcd_server_proposals_failed_total",
        "Number of proposals without a known outcome.",
        metrics.proposals_failed.get(),
    );
    page.counter(
        "etcd_server_read_indexes_failed_total",
        "Number of failed attempts to confirm linearizable reads. They are repeated.",
        metrics.read_indexes_failed.get(),
    );
    page.counter(
        "etcd_server_slow_read_indexes_total",
        "Number of linearizable reads that were not confirmed in time.",
        metrics.read_indexes_slow.get(),
    );
    page.counter(
        "quorate_hash_mismatches_total",
        "Number of times that another member had a different hash of the applied entries.",
        node.hash_mismatches(),
    );
}

pub(super) fn add_feature_gates(page: &mut Page, gates: &FeatureGates) {
    let help = "Whether each feature gate of etcd is set: 1 or 0. Not all have an effect.";
    let mut family = page.family("etcd_server_feature_enabled", Kind::Gauge, help);
    for (gate, is_enabled) in gates.all() {
        let stage = match gate.stage {
            Stage::Alpha => "ALPHA",
            Stage::Beta => "BETA",
        };
        let labels = format!("name=\"{}\",stage=\"{stage}\"", gate.name);
        family.sample(&labels, u8::from(is_enabled));
    }
}

fn add_versions(page: &mut Page, node: &Node) {
    let reported = node.options().reported;
    let mut one = |name, help, labels: String| {
        page.family(name, Kind::Gauge, help).sample(&labels, 1);
    };
    one(
        "etcd_server_version",
        "The etcd version with which this member is compatible.",
        label("server_version", reported.etcd),
    );
    one(
        "quorate_version",
        "The version of Quorate, and the commit of a packaged build.",
        [
            label("commit", COMMIT.unwrap_or_default()),
            label("version", QUORATE_VERSION),
        ]
        .join(","),
    );
    one(
        "etcd_server_id",
        "The id of this member in hexadecimal.",
        label("server_id", format_args!("{:x}", node.member_id())),
    );
    one(
        "etcd_server_go_version",
        "The version of the compiler.",
        label(
            "server_go_version",
            format_args!("rust{}", env!("CARGO_PKG_RUST_VERSION")),
        ),
    );
    if node.with_state(|state| state.cluster_version().is_some()) {
        one(
            "etcd_cluster_version",
            "The version that all members support.",
            label(
                "cluster_version",
                reported.etcd_cluster.trim_end_matches(".0"),
            ),
        );
    }
}

fn add_health(page: &mut Page, node: &Node) {
    let checks = node.metrics().health.all();
    let health = checks.get(&("health", "")).copied().unwrap_or_default();
    page.counter(
        "etcd_server_health_success",
        "Number of successful requests of /health.",
        health.successes,
    );
    page.counter(
        "etcd_server_health_failures",
        "Number of failed requests of /health.",
        health.failures,
    );
    let single = || checks.iter().filter(|((_, check), _)| !check.is_empty());
    let labels = |page: &str, check: &str| format!("name=\"{check}\",type=\"{page}\"");
    let mut last = page.family(
        "etcd_server_healthcheck",
        Kind::Gauge,
        "The last result of each check of /livez and /readyz: 1 or 0.",
    );
    for ((page, check), counts) in single() {
        last.sample(&labels(page, check), u8::from(counts.is_healthy));
    }
    let mut total = page.family(
        "etcd_server_healthchecks_total",
        Kind::Counter,
        "Number of results of each check of /livez and /readyz.",
    );
    for ((page, check), counts) in single() {
        for (status, count) in [("success", counts.successes), ("error", counts.failures)] {
            let labels = labels(page, check);
            total.sample(&format!("{labels},status=\"{status}\""), count);
        }
    }
}
