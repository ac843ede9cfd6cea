//! `grpc.health.v1.Health`: the health of the whole server. Needs no credentials.

use futures_util::{FutureExt as _, StreamExt as _, stream};
use quorate_node::NodeError;
use quorate_proto::health::{
    HealthCheckRequest, HealthCheckResponse, health_check_response::ServingStatus,
    health_server::Health,
};
use tonic::{Request, Response, Status};

use super::{ResponseStream, context::Context, errors::ApiError, metadata};

pub(super) struct HealthService(Context);

#[tonic::async_trait]
impl Health for HealthService {
    type WatchStream = ResponseStream<HealthCheckResponse>;

    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        metadata::check(&self.0, &request)?;
        if !is_known(request.get_ref()) {
            return Err(Status::not_found("unknown service"));
        }
        Ok(Response::new(response(ServingStatus::Serving)))
    }

    /// The protocol allows watching an unknown service, because it may be added later. This server
    /// never adds one.
    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        metadata::check(&self.0, &request)?;
        let stop = self.0.stop.clone();
        let (first, last) = if is_known(request.get_ref()) {
            (ServingStatus::Serving, Some(ServingStatus::NotServing))
        } else {
            (ServingStatus::ServiceUnknown, None)
        };
        let end = async move {
            stop.raised().await;
            let stopped = Status::from(ApiError::from(NodeError::Stopped));
            stream::iter(last.map(|last| Ok(response(last)))).chain(stream::iter([Err(stopped)]))
        };
        let first = stream::iter([Ok(response(first))]);
        Ok(Response::new(Box::pin(first.chain(end.flatten_stream()))))
    }
}

impl HealthService {
    pub(super) fn new(context: Context) -> Self {
        Self(context)
    }
}

/// Returns whether the request is for the whole server, whose name is empty. It is serving from the
/// moment its port is open until it is stopped.
fn is_known(request: &HealthCheckRequest) -> bool {
    request.service.is_empty()
}

fn response(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse {
        status: status.into(),
    }
}
