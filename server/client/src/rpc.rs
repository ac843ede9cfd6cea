//! The RPCs of etcd's API: the method and the response for each type of request.

use std::{future::Future, time::Duration};

use futures_util::{Stream, stream};
use http::uri::PathAndQuery;
use prost::Message;
use quorate_net::{Channel, EARLY_HEADERS_KEY};
use quorate_proto::{
    MessageCodec, etcdserverpb::*, insight::*, unary, v3electionpb::*, v3lockpb::*,
};
use tonic::{
    Request, Response, Status, Streaming,
    client::Grpc,
    metadata::{AsciiMetadataValue, MetadataMap},
};

use crate::{BidiStream, Repeat};

/// A request for [`Client::call`](crate::Client::call).
pub trait Rpc: Clone + Send + Sync + 'static {
    /// The response: a message, a `Streaming` of messages, or a [`BidiStream`].
    type Response: Send + 'static;

    /// The path of the method.
    const METHOD: &'static str;

    /// Whether the request may be sent twice.
    const REPEAT: Repeat;

    /// Sends the request once.
    fn send(self, wire: Wire) -> impl Future<Output = Result<Self::Response, Status>> + Send;
}

/// Sends the messages of one attempt.
pub struct Wire {
    grpc: Grpc<Channel>,
    method: PathAndQuery,
    metadata: MetadataMap,
    timeout: Duration,
}

impl Wire {
    pub(crate) fn new(
        channel: Channel,
        method: &'static str,
        metadata: MetadataMap,
        timeout: Duration,
    ) -> Self {
        Self {
            grpc: Grpc::new(channel).max_decoding_message_size(usize::MAX),
            method: PathAndQuery::from_static(method),
            metadata,
            timeout,
        }
    }

    async fn unary<Q, A>(mut self, message: Q) -> Result<A, Status>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        let mut request = Request::new(message);
        *request.metadata_mut() = self.metadata;
        request.set_timeout(self.timeout);
        let response = unary::call(&mut self.grpc, request, self.method).await;
        response.map(Response::into_inner)
    }

    /// Opens a stream. The time limit does not apply to it.
    pub(crate) async fn stream<Q, A>(
        mut self,
        messages: impl Stream<Item = Q> + Send + 'static,
    ) -> Result<Streaming<A>, Status>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        self.metadata
            .insert(EARLY_HEADERS_KEY, AsciiMetadataValue::from_static("true"));
        let mut request = Request::new(messages);
        *request.metadata_mut() = self.metadata;
        let codec = MessageCodec::<Q, A>::default();
        let response = self.grpc.streaming(request, self.method, codec).await;
        response.map(Response::into_inner)
    }
}

/// Implements [`Rpc`] for the requests of a service that have one response.
macro_rules! unary {
    ($service:literal { $($repeat:ident $method:literal $request:ident => $response:ident,)* }) => {$(
        impl Rpc for $request {
            type Response = $response;
            const METHOD: &'static str = concat!("/", $service, "/", $method);
            const REPEAT: Repeat = Repeat::$repeat;

            async fn send(self, wire: Wire) -> Result<$response, Status> {
                wire.unary(self).await
            }
        }
    )*};
}

unary!("etcdserverpb.KV" {
    Always "Range" RangeRequest => RangeResponse,
    IfNotSent "Put" PutRequest => PutResponse,
    IfNotSent "DeleteRange" DeleteRangeRequest => DeleteRangeResponse,
    IfNotSent "Txn" TxnRequest => TxnResponse,
    IfNotSent "Compact" CompactionRequest => CompactionResponse,
});
unary!("etcdserverpb.Lease" {
    Always "LeaseGrant" LeaseGrantRequest => LeaseGrantResponse,
    Always "LeaseRevoke" LeaseRevokeRequest => LeaseRevokeResponse,
    Always "LeaseTimeToLive" LeaseTimeToLiveRequest => LeaseTimeToLiveResponse,
    Always "LeaseLeases" LeaseLeasesRequest => LeaseLeasesResponse,
});
unary!("etcdserverpb.Cluster" {
    IfNotSent "MemberAdd" MemberAddRequest => MemberAddResponse,
    IfNotSent "MemberRemove" MemberRemoveRequest => MemberRemoveResponse,
    IfNotSent "MemberUpdate" MemberUpdateRequest => MemberUpdateResponse,
    Always "MemberList" MemberListRequest => MemberListResponse,
    IfNotSent "MemberPromote" MemberPromoteRequest => MemberPromoteResponse,
});
unary!("etcdserverpb.Maintenance" {
    Always "Alarm" AlarmRequest => AlarmResponse,
    Always "Status" StatusRequest => StatusResponse,
    IfNotSent "Defragment" DefragmentRequest => DefragmentResponse,
    Always "Hash" HashRequest => HashResponse,
    Always "HashKV" HashKvRequest => HashKvResponse,
    Always "MoveLeader" MoveLeaderRequest => MoveLeaderResponse,
    IfNotSent "Downgrade" DowngradeRequest => DowngradeResponse,
});
unary!("etcdserverpb.Auth" {
    IfNotSent "AuthEnable" AuthEnableRequest => AuthEnableResponse,
    IfNotSent "AuthDisable" AuthDisableRequest => AuthDisableResponse,
    Always "AuthStatus" AuthStatusRequest => AuthStatusResponse,
    IfNotSent "Authenticate" AuthenticateRequest => AuthenticateResponse,
    IfNotSent "UserAdd" AuthUserAddRequest => AuthUserAddResponse,
    Always "UserGet" AuthUserGetRequest => AuthUserGetResponse,
    Always "UserList" AuthUserListRequest => AuthUserListResponse,
    IfNotSent "UserDelete" AuthUserDeleteRequest => AuthUserDeleteResponse,
    IfNotSent "UserChangePassword" AuthUserChangePasswordRequest => AuthUserChangePasswordResponse,
    IfNotSent "UserGrantRole" AuthUserGrantRoleRequest => AuthUserGrantRoleResponse,
    IfNotSent "UserRevokeRole" AuthUserRevokeRoleRequest => AuthUserRevokeRoleResponse,
    IfNotSent "RoleAdd" AuthRoleAddRequest => AuthRoleAddResponse,
    Always "RoleGet" AuthRoleGetRequest => AuthRoleGetResponse,
    Always "RoleList" AuthRoleListRequest => AuthRoleListResponse,
    IfNotSent "RoleDelete" AuthRoleDeleteRequest => AuthRoleDeleteResponse,
    IfNotSent "RoleGrantPermission"
        AuthRoleGrantPermissionRequest => AuthRoleGrantPermissionResponse,
    IfNotSent "RoleRevokePermission"
        AuthRoleRevokePermissionRequest => AuthRoleRevokePermissionResponse,
});
unary!("v3lockpb.Lock" {
    IfNotSent "Lock" LockRequest => LockResponse,
    IfNotSent "Unlock" UnlockRequest => UnlockResponse,
});
unary!("v3electionpb.Election" {
    IfNotSent "Campaign" CampaignRequest => CampaignResponse,
    IfNotSent "Proclaim" ProclaimRequest => ProclaimResponse,
    Always "Leader" LeaderRequest => LeaderResponse,
    IfNotSent "Resign" ResignRequest => ResignResponse,
});
unary!("quoratepb.Insight" {
    Always "List" ListRequest => ListResponse,
    Always "History" HistoryRequest => HistoryResponse,
    Always "Changes" ChangesRequest => ChangesResponse,
    Always "Log" LogRequest => LogResponse,
    Always "Find" FindRequest => FindResponse,
    Always "RevisionAt" RevisionAtRequest => RevisionAtResponse,
    Always "Access" AccessRequest => AccessResponse,
    Always "Queues" QueuesRequest => QueuesResponse,
    Always "Leases" LeasesRequest => LeasesResponse,
    Always "Sizes" SizesRequest => SizesResponse,
    Always "Activity" ActivityRequest => ActivityResponse,
    Always "Report" ReportRequest => ReportResponse,
    Always "Overview" OverviewRequest => OverviewResponse,
});
unary!("quoratepb.Quotas" {
    Always "Set" SetQuotaRequest => SetQuotaResponse,
    IfNotSent "Delete" DeleteQuotaRequest => DeleteQuotaResponse,
    Always "List" ListQuotasRequest => ListQuotasResponse,
});

/// Like a [`RangeRequest`], but the response is a stream. Only its last message has a header.
#[derive(Clone, Debug, PartialEq)]
pub struct RangeStream(pub RangeRequest);

/// Like a [`LeaderRequest`], but followed by a response for each change.
#[derive(Clone, Debug, PartialEq)]
pub struct Observe(pub LeaderRequest);

/// Implements [`Rpc`] for requests that open a stream.
macro_rules! streams {
    ($($method:literal $request:ident => $response:ty, $send:expr;)*) => {$(
        impl Rpc for $request {
            type Response = $response;
            const METHOD: &'static str = $method;
            const REPEAT: Repeat = Repeat::Always;

            async fn send(self, wire: Wire) -> Result<$response, Status> {
                let send: fn(Self, Wire) -> _ = $send;
                send(self, wire).await
            }
        }
    )*};
}

streams! {
    "/etcdserverpb.KV/RangeStream" RangeStream => Streaming<RangeStreamResponse>,
        |request, wire| wire.stream(stream::iter([request.0]));
    "/etcdserverpb.Maintenance/Snapshot" SnapshotRequest => Streaming<SnapshotResponse>,
        |request, wire| wire.stream(stream::iter([request]));
    "/v3electionpb.Election/Observe" Observe => Streaming<LeaderResponse>,
        |request, wire| wire.stream(stream::iter([request.0]));
    "/etcdserverpb.Watch/Watch" WatchRequest => BidiStream<Self, WatchResponse>,
        BidiStream::open;
    "/etcdserverpb.Lease/LeaseKeepAlive"
        LeaseKeepAliveRequest => BidiStream<Self, LeaseKeepAliveResponse>, BidiStream::open;
}
