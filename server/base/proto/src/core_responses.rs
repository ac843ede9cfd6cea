//! Converts responses to types of the core, for clients that use them. Panics if a part of a
//! response is missing, because that is a bug of the server.

use quorate_core::{
    auth::{Permission, PermissionKind},
    kv::{self, LeaseId},
    response::{self, OpResponse},
    watch,
};

use crate::{
    authpb,
    etcdserverpb::{
        DeleteRangeResponse, PutResponse, RangeResponse, ResponseHeader, ResponseOp, TxnResponse,
        WatchResponse, response_op::Response,
    },
    mvccpb,
};

/// A permission. `None` if its type is undefined.
pub fn permission(permission: authpb::Permission) -> Option<Permission> {
    let kind = match authpb::permission::Type::try_from(permission.perm_type).ok()? {
        authpb::permission::Type::Read => PermissionKind::Read,
        authpb::permission::Type::Write => PermissionKind::Write,
        authpb::permission::Type::Readwrite => PermissionKind::ReadWrite,
    };
    let range = kv::KeyRange::from_wire(permission.key, permission.range_end);
    Some(Permission { kind, range })
}

/// The revision of a header. Inside a transaction, headers have no other fields.
fn revision(header: Option<ResponseHeader>) -> i64 {
    header.expect("every response has a header").revision
}

/// A read.
pub fn range(reply: RangeResponse) -> response::RangeResponse {
    response::RangeResponse {
        revision: revision(reply.header),
        kvs: reply.kvs.into_iter().map(key_value).collect(),
        more: reply.more,
        count: reply.count,
    }
}

/// A put.
pub fn put(reply: PutResponse) -> response::PutResponse {
    response::PutResponse {
        revision: revision(reply.header),
        prev_kv: reply.prev_kv.map(key_value),
    }
}

/// A delete.
pub fn delete_range(reply: DeleteRangeResponse) -> response::DeleteRangeResponse {
    response::DeleteRangeResponse {
        revision: revision(reply.header),
        deleted: reply.deleted,
        prev_kvs: reply.prev_kvs.into_iter().map(key_value).collect(),
    }
}

/// A transaction.
pub fn txn(reply: TxnResponse) -> response::TxnResponse {
    let op = |op: ResponseOp| match op.response.expect("every operation has a response") {
        Response::ResponseRange(reply) => OpResponse::Range(range(reply)),
        Response::ResponsePut(reply) => OpResponse::Put(put(reply)),
        Response::ResponseDeleteRange(reply) => OpResponse::DeleteRange(delete_range(reply)),
        Response::ResponseTxn(reply) => OpResponse::Txn(txn(reply)),
    };
    response::TxnResponse {
        revision: revision(reply.header),
        succeeded: reply.succeeded,
        responses: reply.responses.into_iter().map(op).collect(),
    }
}

/// A key-value pair.
pub fn key_value(kv: mvccpb::KeyValue) -> kv::KeyValue {
    kv::KeyValue {
        key: kv.key,
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
        value: kv.value,
        lease: LeaseId::new(kv.lease),
    }
}

/// A response of a watch stream.
pub fn watch_response(response: WatchResponse) -> watch::WatchResponse {
    watch::WatchResponse {
        watch_id: response.watch_id,
        revision: revision(response.header),
        created: response.created,
        canceled: response.canceled,
        compact_revision: response.compact_revision,
        cancel_reason: response.cancel_reason,
        fragment: response.fragment,
        events: response.events.into_iter().map(event).collect(),
    }
}

fn event(event: mvccpb::Event) -> kv::Event {
    let kind = event.r#type();
    let kv = event.kv.expect("every event has a key");
    let prev = event.prev_kv.map(key_value);
    match kind {
        mvccpb::event::EventType::Put => kv::Event::Put {
            kv: key_value(kv),
            prev,
        },
        mvccpb::event::EventType::Delete => {
            let (key, mod_revision) = (kv.key.clone(), kv.mod_revision);
            let only = mvccpb::KeyValue {
                key: key.clone(),
                mod_revision,
                ..Default::default()
            };
            assert_eq!(kv, only, "a delete event has only a key and a revision");
            kv::Event::Delete {
                key,
                mod_revision,
                prev,
            }
        }
    }
}
