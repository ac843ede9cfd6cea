//! Quotas of prefixes, the clients whose writes wait, and the priority as a leader.

use quorate_core::escape;
use quorate_node::{Node, quotas_to_wire};
use quorate_proto::insight::Quota;
use quorate_runtime::metrics::{Kind, Page, label};

/// Without names, series are told apart by their position in `quorate quota list` or among the busiest clients.
pub(super) fn add(page: &mut Page, node: &Node, has_names: bool) {
    let named = |kind, text: &[u8], position: usize| match has_names {
        true => label(kind, escape(text)),
        false => label(kind, format!("#{position}")),
    };
    page.gauge(
        "quorate_leader_priority",
        "The value of --leader-priority.",
        node.consensus().leaders.status().priority,
    );
    let quotas = node.with_state(|state| quotas_to_wire(state));
    let mut add = |name, help, value: fn(&Quota) -> u64| {
        let mut family = page.family(name, Kind::Gauge, help);
        for (position, quota) in (1..).zip(&quotas) {
            family.sample(&named("prefix", &quota.prefix, position), value(quota));
        }
    };
    add(
        "quorate_prefix_size_bytes",
        "Size of all versions of the keys of a prefix that has a quota, in bytes.",
        |it| it.used_bytes,
    );
    add(
        "quorate_prefix_quota_bytes",
        "The value of quorate_prefix_size_bytes at which puts are refused.",
        |it| it.limit_bytes,
    );
    add(
        "quorate_prefix_is_full",
        "Whether puts to a prefix are refused: 1 or 0.",
        |it| it.is_full.into(),
    );
    let mut waiting = page.family(
        "quorate_flow_waiting_writes",
        Kind::Gauge,
        "Number of writes that waited in the fair queue at a recent peak, for the few clients with most.",
    );
    for (position, flow) in (1..).zip(node.busiest_flows()) {
        let user = named("user", flow.user.as_bytes(), position);
        let labels = [named("host", flow.host.as_bytes(), position), user];
        waiting.sample(&labels.join(","), flow.waiting);
    }
}
