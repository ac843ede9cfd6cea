//! Sends spans to a collector, in batches.

use std::{mem, time::Duration};

use quorate_config::version::QUORATE_VERSION;
use quorate_net::{Channel, ChannelOptions};
use quorate_proto::traces::{
    ExportTraceServiceRequest, InstrumentationScope, Resource, ResourceSpans, ScopeSpans, Span,
    any_value::Value, trace_service_client::TraceServiceClient,
};
use quorate_runtime::{clock, task};
use tokio::sync::mpsc;

use super::{TraceConfig, attribute};

/// Maximum number of calls whose spans wait for the exporter. Those of further calls are dropped.
const CALLS_MAX: usize = 2048;

/// Number of spans after which a request is sent.
const BATCH_SPANS: usize = 512;

/// How long spans wait for others, so that they are sent together.
const BATCH_TIME: Duration = Duration::from_secs(5);

/// Time limit for a request to the collector.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// Sends spans in the background. Spans are dropped if the collector is unavailable or too slow.
pub(super) struct Exporter(mpsc::Sender<Vec<Span>>);

impl Exporter {
    pub(super) fn start(config: &TraceConfig) -> Self {
        let (sender, receiver) = mpsc::channel(CALLS_MAX);
        let channel = Channel::new(config.address.clone(), ChannelOptions::for_clients());
        let task = Task {
            collector: TraceServiceClient::new(channel),
            resource: resource(config),
            is_failing: false,
        };
        task::spawn(task.run(receiver));
        Self(sender)
    }

    pub(super) fn export(&self, spans: Vec<Span>) {
        let _ = self.0.try_send(spans);
    }
}

fn resource(config: &TraceConfig) -> Resource {
    let text = |text: &String| Value::StringValue(text.clone());
    let mut attributes = vec![attribute("service.name", text(&config.service_name))];
    if !config.instance_id.is_empty() {
        attributes.push(attribute("service.instance.id", text(&config.instance_id)));
    }
    Resource { attributes }
}

struct Task {
    collector: TraceServiceClient<Channel>,
    resource: Resource,
    is_failing: bool,
}

impl Task {
    /// Sends spans until the exporter is dropped.
    async fn run(mut self, mut calls: mpsc::Receiver<Vec<Span>>) {
        while let Some(mut spans) = calls.recv().await {
            let deadline = clock::now() + BATCH_TIME;
            while spans.len() < BATCH_SPANS {
                match clock::timeout_at(deadline, calls.recv()).await {
                    Ok(Some(more)) => spans.extend(more),
                    Ok(None) | Err(clock::Elapsed) => break,
                }
            }
            self.send(spans).await;
        }
    }

    /// Logs only the first failure, until a request has succeeded.
    async fn send(&mut self, spans: Vec<Span>) {
        let request = ExportTraceServiceRequest {
            resource_spans: vec![ResourceSpans {
                resource: Some(self.resource.clone()),
                scope_spans: vec![ScopeSpans {
                    scope: Some(InstrumentationScope {
                        name: "quorate".to_owned(),
                        version: QUORATE_VERSION.to_owned(),
                    }),
                    spans,
                }],
            }],
        };
        let sent = clock::timeout(EXPORT_TIMEOUT, self.collector.export(request)).await;
        let error = match sent {
            Ok(Ok(_)) => None,
            Ok(Err(status)) => Some(status.message().to_owned()),
            Err(clock::Elapsed) => Some("no response in time".to_owned()),
        };
        let was_failing = mem::replace(&mut self.is_failing, error.is_some());
        if let Some(error) = error.filter(|_| !was_failing) {
            tracing::warn!(code = "traces-not-exported", error, "cannot export traces");
        }
    }
}
