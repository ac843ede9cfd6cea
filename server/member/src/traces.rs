//! Traces of client requests, exported with the OpenTelemetry protocol.
//!
//! Each unary call is a span, and each of its stages a child of this span. Streams such as watches
//! have no spans, because they are usually open for as long as the client runs.

mod export;
mod parent;

use std::net::SocketAddr;

use bytes::Bytes;
use quorate_config::TraceConfig;
use quorate_net::{CallObserver, EndedCall};
use quorate_proto::traces::{AnyValue, KeyValue, Span, Status, any_value::Value, span, status};
use quorate_runtime::clock::{self, Instant};
use tonic::Code;

use self::{export::Exporter, parent::Parent};

/// Status codes that are errors of the server, by OpenTelemetry's conventions for gRPC.
const SERVER_ERRORS: [Code; 6] = [
    Code::Unknown,
    Code::DeadlineExceeded,
    Code::Unimplemented,
    Code::Internal,
    Code::Unavailable,
    Code::DataLoss,
];

/// Creates the spans of calls.
pub(crate) struct Traces {
    sampled_per_million: u32,
    exporter: Exporter,
}

impl Traces {
    /// Starts the task that exports the spans.
    pub(crate) fn start(config: &TraceConfig) -> Self {
        Self {
            sampled_per_million: config.sampled_per_million,
            exporter: Exporter::start(config),
        }
    }

    /// Returns the trace that a call belongs to, if it is traced.
    fn trace_of(&self, call: &EndedCall<'_>) -> Option<Parent> {
        if let Some(parent) = call.trace_parent.and_then(Parent::parse) {
            return parent.is_sampled.then_some(parent);
        }
        if self.sampled_per_million == 0 {
            return None;
        }
        Parent::root().filter(|root| root.is_among(self.sampled_per_million))
    }
}

impl CallObserver for Traces {
    fn ended(&self, call: &EndedCall<'_>) {
        if let Some(spans) = self.trace_of(call).and_then(|trace| spans(call, &trace)) {
            self.exporter.export(spans);
        }
    }

    fn needs_trace_parent(&self) -> bool {
        true
    }
}

/// Returns the span of a call and those of its stages. `None` if there are no random numbers.
fn spans(call: &EndedCall<'_>, trace: &Parent) -> Option<Vec<Span>> {
    let now = (clock::now(), clock::wall().as_nanos() as u64);
    let wall_ns = |at: Instant| now.1.saturating_sub((now.0 - at).as_nanos() as u64);
    let span = |name: &str, parent: Bytes, begun, ended| {
        Some(Span {
            trace_id: trace.trace_id(),
            span_id: parent::random_id()?,
            parent_span_id: parent,
            name: name.to_owned(),
            start_time_unix_nano: wall_ns(begun),
            end_time_unix_nano: wall_ns(ended),
            ..Span::default()
        })
    };
    let path = call.path.trim_start_matches('/');
    let mut root = span(path, trace.span_id(), call.begun, call.ended)?;
    root.set_kind(span::Kind::Server);
    root.attributes = attributes(path, call.code(), call.remote);
    root.status = SERVER_ERRORS.contains(&call.code()).then(|| Status {
        code: status::Code::Error.into(),
        ..Status::default()
    });
    let stages = call.stages.until(call.ended).map(|(name, begun, ended)| {
        let mut stage = span(name, root.span_id.clone(), begun, ended)?;
        stage.set_kind(span::Kind::Internal);
        Some(stage)
    });
    let mut spans: Vec<Span> = stages.collect::<Option<_>>()?;
    spans.push(root);
    Some(spans)
}

/// The attributes of a gRPC call by OpenTelemetry's conventions.
fn attributes(path: &str, code: Code, remote: Option<SocketAddr>) -> Vec<KeyValue> {
    let (service, method) = path.rsplit_once('/').unwrap_or((path, ""));
    let mut attributes = vec![
        attribute("rpc.system", Value::StringValue("grpc".to_owned())),
        attribute("rpc.service", Value::StringValue(service.to_owned())),
        attribute("rpc.method", Value::StringValue(method.to_owned())),
        attribute("rpc.grpc.status_code", Value::IntValue(code as i64)),
    ];
    if let Some(remote) = remote {
        let (address, port) = (remote.ip().to_string(), i64::from(remote.port()));
        attributes.push(attribute("client.address", Value::StringValue(address)));
        attributes.push(attribute("client.port", Value::IntValue(port)));
    }
    attributes
}

fn attribute(key: &str, value: Value) -> KeyValue {
    KeyValue {
        key: key.to_owned(),
        value: Some(AnyValue { value: Some(value) }),
    }
}
