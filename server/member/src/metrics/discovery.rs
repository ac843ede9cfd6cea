//! Metrics of the name server, and of Consul's API.

use quorate_discovery::{Servers, consul, dns};
use quorate_dns::Code;
use quorate_runtime::metrics::{Kind, Page, label};

pub(super) fn add(page: &mut Page, servers: &Servers) {
    if let Some(server) = &servers.dns {
        add_dns(page, &server.figures());
    }
    if let Some(server) = &servers.consul {
        add_consul(page, &server.figures());
    }
}

fn add_consul(page: &mut Page, figures: &consul::Figures) {
    let mut responses = page.family(
        "quorate_consul_responses_total",
        Kind::Counter,
        "Number of responses of Consul's API.",
    );
    for (code, count) in &figures.responses {
        responses.sample(&label("code", code.as_str()), *count);
    }
    page.gauge(
        "quorate_consul_blocking_queries",
        "Number of queries that wait for a change.",
        figures.waiting,
    );
    page.gauge(
        "quorate_consul_staleness_seconds",
        "Time since the leader last confirmed that the keys of this member are up to date.",
        figures.staleness.as_secs_f64(),
    );
}

fn add_dns(page: &mut Page, figures: &dns::Figures) {
    let mut responses = page.family(
        "quorate_dns_responses_total",
        Kind::Counter,
        "Number of DNS responses.",
    );
    for (code, count) in Code::NAMES.iter().zip(figures.counts.responses) {
        responses.sample(&label("rcode", code), count);
    }
    page.counter(
        "quorate_dns_truncated_total",
        "Number of DNS responses without room for all records.",
        figures.counts.truncated,
    );
    page.counter(
        "quorate_dns_dropped_total",
        "Number of messages that were no DNS query.",
        figures.counts.dropped,
    );
    page.gauge(
        "quorate_dns_keys",
        "Number of passing instances and of other records.",
        figures.valid_keys,
    );
    page.gauge(
        "quorate_dns_malformed_keys",
        "Number of keys that DNS skips because they are malformed.",
        figures.malformed_keys,
    );
    page.gauge(
        "quorate_dns_staleness_seconds",
        "Time since the leader last confirmed that the keys of this member are up to date.",
        figures.staleness.as_secs_f64(),
    );
}
