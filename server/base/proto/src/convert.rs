//! Conversions of requests to operations of a transaction, and to messages of a watch stream.

use crate::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, WatchCancelRequest,
    WatchCreateRequest, WatchProgressRequest, WatchRequest, request_op::Request,
    watch_request::RequestUnion,
};

macro_rules! operations {
    ($($message:ident as $variant:ident),*) => {
        $(impl From<$message> for RequestOp {
            fn from(message: $message) -> Self {
                Self {
                    request: Some(Request::$variant(message.into())),
                }
            }
        })*
    };
}
operations!(
    RangeRequest as RequestRange,
    PutRequest as RequestPut,
    DeleteRangeRequest as RequestDeleteRange,
    TxnRequest as RequestTxn
);

macro_rules! watch_requests {
    ($($message:ident as $variant:ident),*) => {
        $(impl From<$message> for WatchRequest {
            fn from(message: $message) -> Self {
                Self {
                    request_union: Some(RequestUnion::$variant(message)),
                }
            }
        })*
    };
}
watch_requests!(
    WatchCreateRequest as CreateRequest,
    WatchCancelRequest as CancelRequest,
    WatchProgressRequest as ProgressRequest
);
