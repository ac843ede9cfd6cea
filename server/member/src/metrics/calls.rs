//! gRPC calls of clients.

use quorate_net::{CallMetrics, MethodKind, MethodMetrics};
use quorate_runtime::metrics::{
    Counter,
    Kind::{self, Counter as Total},
    Page, label,
};

/// The names of gRPC's status codes, by number.
const CODES: [&str; 17] = [
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
];

pub(super) fn add(page: &mut Page, calls: &CallMetrics) {
    let methods = calls.methods();
    let methods = methods.map(|(path, kind, method)| (labels(path, kind), method));
    let mut methods: Vec<(String, MethodMetrics)> = methods.collect();
    methods.sort_by(|(one, _), (other, _)| one.cmp(other));
    let mut counters = |name, help, counter: fn(&MethodMetrics) -> &Counter| {
        let mut family = page.family(name, Total, help);
        for (labels, method) in &methods {
            family.sample(labels, counter(method).get());
        }
    };
    counters(
        "grpc_server_started_total",
        "Number of calls that were started.",
        |method| &method.started,
    );
    counters(
        "grpc_server_msg_received_total",
        "Number of messages received in calls.",
        |method| &method.received,
    );
    counters(
        "grpc_server_msg_sent_total",
        "Number of messages sent in calls.",
        |method| &method.sent,
    );
    let mut handled = page.family(
        "grpc_server_handled_total",
        Total,
        "Number of calls that have ended, by status code.",
    );
    for (labels, method) in &methods {
        for (code, count) in CODES.iter().zip(&method.handled) {
            handled.sample(&format!("grpc_code=\"{code}\",{labels}"), count.get());
        }
    }
    if methods.iter().any(|(_, method)| method.times.is_some()) {
        let help = "Time that calls took, in seconds.";
        let mut times = page.family("grpc_server_handling_seconds", Kind::Histogram, help);
        for (labels, method) in &methods {
            if let Some(values) = &method.times {
                times.histogram(labels, values);
            }
        }
    }
    let sum = |counter: fn(&MethodMetrics) -> &Counter| {
        let counts = methods.iter().map(|(_, method)| counter(method).get());
        counts.sum::<u64>()
    };
    page.counter(
        "etcd_network_client_grpc_received_bytes_total",
        "Size of the messages received from clients, in bytes.",
        sum(|method| &method.received_bytes),
    );
    page.counter(
        "etcd_network_client_grpc_sent_bytes_total",
        "Size of the messages sent to clients, in bytes.",
        sum(|method| &method.sent_bytes),
    );
    add_clients(page, calls);
}

fn add_clients(page: &mut Page, calls: &CallMetrics) {
    let mut requests = page.family(
        "etcd_server_client_requests_total",
        Total,
        "Number of calls, by version of the client.",
    );
    for (version, counts) in calls.clients() {
        for (kind, count) in ["unary", "stream"].into_iter().zip(counts) {
            if count > 0 {
                let version = label("client_api_version", &version);
                requests.sample(&format!("{version},type=\"{kind}\""), count);
            }
        }
    }
}

/// Returns the labels of a method with this path, which has the form `/package.Service/Method`.
fn labels(path: &str, kind: MethodKind) -> String {
    let kind = match (kind.is_client_streaming, kind.is_server_streaming) {
        (false, false) => "unary",
        (true, false) => "client_stream",
        (false, true) => "server_stream",
        (true, true) => "bidi_stream",
    };
    let (service, method) = path[1..].split_once('/').unwrap_or_default();
    format!("grpc_method=\"{method}\",grpc_service=\"{service}\",grpc_type=\"{kind}\"")
}
