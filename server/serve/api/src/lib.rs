//! etcd's client services, one file per service. The handlers are thin: they convert the request,
//! call the node, and build the response. All decisions are made by the node and the core.

pub mod browse;

mod alarm;
mod answer;
mod audit;
mod auth;
mod caller;
mod cluster;
mod context;
pub mod convert;
mod downgrade;
mod election;
mod errors;
mod health;
mod insight;
mod kv;
mod lease;
mod lock;
mod login;
mod maintenance;
mod metadata;
mod permission;
mod prefix_quotas;
mod queue;
mod quota;
mod range_stream;
mod reads;
mod reflection;
mod snapshot;
mod watch;

use std::{pin::Pin, sync::Arc};

use futures_util::Stream;
use quorate_config::cli::MetricsLevel;
use quorate_node::Node;
use tonic::{Status, codec::CompressionEncoding};
use tonic_reflection::pb::{
    v1::server_reflection_server::ServerReflectionServer as ReflectionServer,
    v1alpha::server_reflection_server::ServerReflectionServer as ReflectionAlphaServer,
};

use self::context::Context;
pub use self::{
    alarm::{kind as alarm_kind, kind_name as alarm_kind_name},
    errors::{ApiError, status},
    maintenance::shown_size,
    metadata::leader_lost,
};
use prost::Message as _;
use prost_types::FileDescriptorSet;
use quorate_core::members::Rules;
use quorate_net::{CallMetrics, GrpcServices, MethodKind};
use quorate_proto::{
    CLIENT_SERVICES,
    etcdserverpb::{
        auth_server::AuthServer, cluster_server::ClusterServer, kv_server::KvServer,
        lease_server::LeaseServer, maintenance_server::MaintenanceServer,
        watch_server::WatchServer,
    },
    health::health_server::HealthServer,
    insight::{insight_server::InsightServer, quotas_server::QuotasServer},
    v3electionpb::election_server::ElectionServer,
    v3lockpb::lock_server::LockServer,
};
use quorate_runtime::Signal;

/// How much larger than `--max-request-bytes` a gRPC message may be, as in etcd.
pub const MESSAGE_OVERHEAD_BYTES: usize = 512 * 1024;

/// Ranges with up to this number of keys are read on the thread that serves the request, which
/// takes about 0.1 ms.
const INLINE_KEYS_MAX: usize = 500;

/// A stream of responses, or the status that ends it.
type ResponseStream<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// Maximum size of a request message, in bytes.
pub fn received_bytes_max(node: &Node) -> usize {
    node.limits().max_request_bytes + MESSAGE_OVERHEAD_BYTES
}

/// Returns all services of a client port. Raising `stop` ends the streams that would otherwise not
/// end.
pub fn services(
    node: Arc<Node>,
    stop: Signal,
    level: MetricsLevel,
    rules: Option<Rules>,
) -> GrpcServices {
    let received_max = received_bytes_max(&node);
    let services = match node.replica().audit_log {
        None => GrpcServices::default(),
        Some(_) => GrpcServices::default()
            .with_origins()
            .with_observer(Arc::new(audit::CallAudit(node.clone()))),
    };
    let services = services.with_memory(node.memory().requests());
    let context = Context::new(node, stop);
    // The size of responses is not limited: it depends on what the client has requested.
    macro_rules! limited {
        ($server:ident, $service:expr) => {
            $server::new(($service)(context.clone()))
                .max_decoding_message_size(received_max)
                .max_encoding_message_size(usize::MAX)
                .accept_compressed(CompressionEncoding::Gzip)
        };
    }
    let metrics = CallMetrics::new(methods(), level == MetricsLevel::Extensive);
    services
        .with_metrics(metrics)
        .with(limited!(KvServer, kv::KvService::new))
        .with(limited!(WatchServer, watch::WatchService::new))
        .with(limited!(LeaseServer, lease::LeaseService::new))
        .with(limited!(ClusterServer, |context| {
            cluster::ClusterService::new(context, rules)
        }))
        .with(limited!(
            MaintenanceServer,
            maintenance::MaintenanceService::new
        ))
        .with(limited!(AuthServer, auth::AuthService::new))
        .with(limited!(LockServer, lock::LockService::new))
        .with(limited!(ElectionServer, election::ElectionService::new))
        .with(limited!(InsightServer, insight::InsightService::new))
        .with(limited!(QuotasServer, prefix_quotas::QuotasService::new))
        .with(limited!(HealthServer, health::HealthService::new))
        .with(limited!(
            ReflectionServer,
            reflection::ReflectionService::new
        ))
        .with(limited!(
            ReflectionAlphaServer,
            reflection::ReflectionService::new
        ))
}

/// Returns the path and the kind of each method.
fn methods() -> impl Iterator<Item = (String, MethodKind)> {
    let files = FileDescriptorSet::decode(CLIENT_SERVICES);
    let files = files.expect("the build writes valid descriptors").file;
    files.into_iter().flat_map(|file| {
        let package = file.package().to_owned();
        file.service.into_iter().flat_map(move |service| {
            let path = format!("/{package}.{}/", service.name());
            service.method.into_iter().map(move |method| {
                let kind = MethodKind {
                    is_client_streaming: method.client_streaming(),
                    is_server_streaming: method.server_streaming(),
                };
                (format!("{path}{}", method.name()), kind)
            })
        })
    })
}
