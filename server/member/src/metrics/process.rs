//! The process, and its certificates.

use std::sync::Arc;

use quorate_runtime::{
    metrics::{Kind, Page, label},
    process::{self, Usage},
};
use quorate_tls::Tls;
use rustix::process::{Resource, getrlimit};

pub(super) fn add(page: &mut Page, certificates: &[(&'static str, Arc<Tls>)]) {
    if let Some(usage) = Usage::now() {
        add_usage(page, &usage);
    }
    if let Some(limit) = getrlimit(Resource::Nofile).current {
        page.gauge("process_max_fds", "Maximum number of open files.", limit);
        page.gauge("os_fd_limit", "Maximum number of open files.", limit);
    }
    page.gauge(
        "process_virtual_memory_max_bytes",
        "Maximum virtual memory of this process; +Inf if there is no limit.",
        getrlimit(Resource::As)
            .current
            .map_or("+Inf".to_owned(), |bytes| bytes.to_string()),
    );
    if let Some(open) = process::open_files() {
        page.gauge("process_open_fds", "Number of open files.", open);
        page.gauge("os_fd_used", "Number of open files.", open);
    }
    let mut expiries = page.family(
        "quorate_certificate_expiry_time_seconds",
        Kind::Gauge,
        "Expiry time of each certificate in use, in seconds since 1970.",
    );
    for (port, tls) in certificates {
        for certificate in tls.certificates() {
            let file = label("file", certificate.file.display());
            let expiry = certificate.valid_until.unix_timestamp();
            expiries.sample(&format!("{file},port=\"{port}\""), expiry);
        }
    }
}

fn add_usage(page: &mut Page, usage: &Usage) {
    page.counter(
        "process_cpu_seconds_total",
        "CPU time of this process, in seconds.",
        usage.cpu_s,
    );
    page.gauge(
        "process_start_time_seconds",
        "Start time of this process, in seconds since 1970.",
        usage.started_at_s,
    );
    page.gauge(
        "process_virtual_memory_bytes",
        "Virtual memory of this process.",
        usage.virtual_bytes,
    );
    page.gauge(
        "process_resident_memory_bytes",
        "Memory that this process uses.",
        usage.resident_bytes,
    );
}
