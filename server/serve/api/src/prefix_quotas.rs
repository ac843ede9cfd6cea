//! The Quotas service, with which administrators limit the size of prefixes.

use quorate_auth::audit::text;
use quorate_core::{Command, quota::QuotaChange};
use quorate_node::quotas_to_wire;
use quorate_proto::{
    etcdserverpb::ResponseHeader,
    insight::{
        DeleteQuotaRequest, DeleteQuotaResponse, ListQuotasRequest, ListQuotasResponse,
        SetQuotaRequest, SetQuotaResponse, quotas_server::Quotas,
    },
};
use quorate_runtime::stages;
use tonic::{Request, Response, Status};

use super::{caller::Caller, context::Context, errors::ApiError, metadata, permission};

pub(super) struct QuotasService(Context);

#[tonic::async_trait]
impl Quotas for QuotasService {
    async fn set(
        &self,
        request: Request<SetQuotaRequest>,
    ) -> Result<Response<SetQuotaResponse>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        let SetQuotaRequest {
            prefix,
            limit_bytes,
        } = request.into_inner();
        stages::set_subject(format!("prefix {}, {limit_bytes} bytes", text(&prefix)));
        let change = QuotaChange::Set {
            prefix,
            limit_bytes,
        };
        let header = Some(self.change(&caller, change).await?);
        Ok(Response::new(SetQuotaResponse { header }))
    }

    async fn delete(
        &self,
        request: Request<DeleteQuotaRequest>,
    ) -> Result<Response<DeleteQuotaResponse>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        let prefix = request.into_inner().prefix;
        stages::set_subject(format!("prefix {}", text(&prefix)));
        let header = Some(self.change(&caller, QuotaChange::Delete { prefix }).await?);
        Ok(Response::new(DeleteQuotaResponse { header }))
    }

    async fn list(
        &self,
        request: Request<ListQuotasRequest>,
    ) -> Result<Response<ListQuotasResponse>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        self.0.node.read_barrier().await.map_err(ApiError::from)?;
        permission::admin(&self.0, &caller).await?;
        Ok(Response::new(ListQuotasResponse {
            header: Some(self.0.header_now()),
            quotas: self.0.node.with_state(|state| quotas_to_wire(state)),
        }))
    }
}

impl QuotasService {
    pub(super) fn new(context: Context) -> Self {
        Self(context)
    }

    async fn change(
        &self,
        caller: &Caller,
        change: QuotaChange,
    ) -> Result<ResponseHeader, ApiError> {
        let (revision, _) = self.0.propose(caller, Command::Quota(change)).await?;
        Ok(self.0.header(revision))
    }
}
