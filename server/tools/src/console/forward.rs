//! gRPC services that pass the calls of the console on to a cluster. Other calls are refused.

use std::{
    convert::Infallible,
    sync::Arc,
    task::{Context, Poll},
};

use quorate_client::{Credentials, Rpc};
use quorate_net::{GrpcServices, RequestBody};
use quorate_proto::{
    etcdserverpb::*,
    insight::*,
    unary::{self, BoxCodec, Method},
};
use tonic::{
    Status,
    body::Body,
    codegen::BoxFuture,
    server::{Grpc, NamedService},
};
use tower::Service;

use super::REQUEST_BYTES_MAX;
use crate::{
    connection::Connection,
    etcd_insight::{self, or_else},
    examination::examine,
};

type Call = http::Request<RequestBody>;
type Reply = http::Response<Body>;

const SERVICES: [&str; 6] = [
    "etcdserverpb.KV",
    "etcdserverpb.Lease",
    "etcdserverpb.Auth",
    "etcdserverpb.Cluster",
    "etcdserverpb.Maintenance",
    "quoratepb.Insight",
];

pub(super) fn services(connection: &Arc<Connection>) -> GrpcServices {
    GrpcServices::default()
        .with(Forward::<0>(connection.clone()))
        .with(Forward::<1>(connection.clone()))
        .with(Forward::<2>(connection.clone()))
        .with(Forward::<3>(connection.clone()))
        .with(Forward::<4>(connection.clone()))
        .with(Forward::<5>(connection.clone()))
}

/// One of [`SERVICES`].
#[derive(Clone)]
struct Forward<const SERVICE: usize>(Arc<Connection>);

impl<const SERVICE: usize> NamedService for Forward<SERVICE> {
    const NAME: &'static str = SERVICES[SERVICE];
}

impl<const SERVICE: usize> Service<Call> for Forward<SERVICE> {
    type Response = Reply;
    type Error = Infallible;
    type Future = BoxFuture<Reply, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, call: Call) -> Self::Future {
        let connection = self.0.clone();
        Box::pin(async move { Ok(answer(connection, call).await) })
    }
}

async fn answer(connection: Arc<Connection>, call: Call) -> Reply {
    // A login in the page takes the place of the credentials in the flags.
    let token = call.headers().get(http::header::AUTHORIZATION);
    let login = token
        .and_then(|it| it.as_bytes().try_into().ok())
        .map(Credentials::Token);
    let client = connection.client.with(|options| {
        if let Some(login) = &login {
            options.credentials = login.clone();
        }
    });
    macro_rules! methods {
        ($($request:ty => $fallback:path,)* ; $($plain:ty),*) => {
            match call.uri().path() {
                OverviewRequest::METHOD => method(move |request: OverviewRequest| async move {
                    examine(&connection, login, request.compare_hashes).await
                }),
                $(<$request>::METHOD => method(move |request: $request| async move {
                    or_else(&client, request, $fallback).await
                }),)*
                $(<$plain>::METHOD => method(move |request: $plain| async move {
                    client.call(request).await
                }),)*
                _ => return Status::permission_denied("the console does not use this call").into_http(),
            }
        };
    }
    let (method, codec) = methods! {
        ListRequest => etcd_insight::list,
        HistoryRequest => etcd_insight::history,
        ChangesRequest => etcd_insight::changes,
        LogRequest => etcd_insight::log,
        FindRequest => etcd_insight::find,
        AccessRequest => etcd_insight::access,
        LeasesRequest => etcd_insight::leases,
        ; QueuesRequest, RevisionAtRequest, SizesRequest, ActivityRequest,
        RangeRequest, TxnRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
        MemberListRequest, StatusRequest,
        AuthenticateRequest, AuthStatusRequest, AuthUserGetRequest, AuthUserListRequest,
        AuthRoleGetRequest, AuthRoleListRequest
    };
    let mut grpc = Grpc::new(codec).max_decoding_message_size(REQUEST_BYTES_MAX);
    grpc.unary(method, call).await
}

fn method<R, F>(handler: impl FnOnce(R) -> F + Clone + Send + 'static) -> (Method, BoxCodec)
where
    R: Rpc<Response: prost::Message> + prost::Message + Default,
    F: Future<Output = Result<R::Response, Status>> + Send + 'static,
{
    let service = tower::service_fn(move |request: tonic::Request<R>| {
        let answer = handler.clone()(request.into_inner());
        async { answer.await.map(tonic::Response::new) }
    });
    unary::erase(service)
}
