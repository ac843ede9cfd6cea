//! Metrics of the name server.

use quorate_dns::Code;
use quorate_metrics::{Kind, Page, label};

use crate::dns::Figures;

pub(super) fn add(page: &mut Page, figures: &Figures) {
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
