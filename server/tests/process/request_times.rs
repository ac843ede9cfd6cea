//! What the server reports about the time that requests take: warnings and traces.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use quorate_net::{
    Channel, ChannelOptions, GrpcServices, Listener, PortSignals, ServeOptions, Services, serve,
};
use quorate_proto::{
    etcdserverpb::kv_client::KvClient,
    traces::{
        ExportTraceServiceRequest, ExportTraceServiceResponse, Span,
        span::Kind,
        trace_service_server::{TraceService, TraceServiceServer},
    },
};
use quorate_runtime::task::Workers;
use tokio::sync::mpsc;
use tonic::{Request, Response, Status};

use crate::harness::{Cluster, FAST_ALONE, put, run};

/// Longer than the server waits for more spans.
const LIMIT: Duration = Duration::from_secs(60);

const TRACE: [u8; 16] = [7; 16];
const CLIENT_SPAN: [u8; 8] = [9; 8];

#[test]
fn slow_requests_are_logged_with_their_stages() {
    run(async |directory| {
        let limit = "--warning-unary-request-duration=1ns";
        let cluster = Cluster::start(&directory, 1, &[FAST_ALONE, &[limit]].concat()).await;
        let member = &cluster.members[0];
        member.client().put("a", "1").await.expect("put");
        member.wait_for_log("etcdserverpb.KV/Put").await;
        let log = member.log();
        let line = log.lines().find(|line| line.contains("KV/Put"));
        let line = line.expect("the line was found above");
        for part in [
            r#""msg":"request stats""#,
            r#""key":"a""#,
            r#""code":"Ok""#,
            "consensus ",
        ] {
            assert!(line.contains(part), "{part}: {line}");
        }
    });
}

/// Receives traces.
struct Collector(mpsc::UnboundedSender<ExportTraceServiceRequest>);

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        let _ = self.0.send(request.into_inner());
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

#[test]
fn requests_continue_the_traces_of_their_clients() {
    run(async |directory| {
        let (collector, mut traces) = mpsc::unbounded_channel();
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        let listener = Listener::bind(any).await.expect("a free port");
        let address = format!("--distributed-tracing-address={}", listener.local_addr());
        let service = TraceServiceServer::new(Collector(collector));
        let services = Services::new(
            Arc::new(GrpcServices::default().with(service)),
            axum::Router::new(),
        );
        let signals = PortSignals::default();
        signals.ready.raise();
        let workers = Workers::start(std::num::NonZeroUsize::MIN).expect("a thread");
        let options = ServeOptions::default();
        tokio::spawn(serve(listener, services.into(), workers, signals, options));

        let flags = ["--enable-distributed-tracing", &address];
        let cluster = Cluster::start(&directory, 1, &[FAST_ALONE, &flags].concat()).await;
        let server = SocketAddr::from(([127, 0, 0, 1], cluster.members[0].client_port()));
        let mut kv = KvClient::new(Channel::new(server, ChannelOptions::for_clients()));
        // Not part of a trace, and therefore not reported with the default sampling rate.
        kv.put(put("a", "1")).await.expect("put");
        let mut request = Request::new(put("b", "1"));
        let hex = |id: &[u8]| {
            id.iter()
                .map(|byte| format!("{byte:02x}"))
                .collect::<String>()
        };
        let parent = format!("00-{}-{}-01", hex(&TRACE), hex(&CLIENT_SPAN));
        let parent = parent.parse().expect("ASCII");
        request.metadata_mut().insert("traceparent", parent);
        kv.put(request).await.expect("put");

        let received = tokio::time::timeout(LIMIT, traces.recv()).await;
        let received = received.expect("in time").expect("the collector runs");
        let mut resources = received.resource_spans.into_iter();
        let scopes = resources.next().expect("one resource").scope_spans;
        let spans: Vec<Span> = scopes.into_iter().flat_map(|scope| scope.spans).collect();
        let (calls, stages): (Vec<_>, Vec<_>) =
            spans.iter().partition(|span| span.kind() == Kind::Server);
        let [call] = calls[..] else {
            panic!("one call was traced: {calls:?}");
        };
        assert_eq!(call.name, "etcdserverpb.KV/Put");
        assert_eq!(call.trace_id[..], TRACE);
        assert_eq!(call.parent_span_id[..], CLIENT_SPAN);
        assert!(
            stages.iter().any(|stage| stage.name == "consensus"),
            "{stages:?}"
        );
        for stage in stages {
            assert_eq!(stage.parent_span_id, call.span_id);
            assert!(stage.start_time_unix_nano >= call.start_time_unix_nano);
            assert!(stage.end_time_unix_nano <= call.end_time_unix_nano);
        }
    });
}
