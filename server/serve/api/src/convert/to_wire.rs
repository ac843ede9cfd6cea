//! Converts responses of the core to protobuf messages. Keys and values are shared, not copied.

use quorate_core::{
    kv::{Event, KeyValue, LeaseId},
    members::Member,
    response::{DeleteRangeResponse, OpResponse, PutResponse, RangeResponse, TxnResponse},
    watch::WatchResponse,
};
use quorate_proto::{
    etcdserverpb::{self as pb, ResponseHeader, response_op::Response as PbOp},
    mvccpb,
};

pub(crate) fn range_response(response: RangeResponse, header: ResponseHeader) -> pb::RangeResponse {
    pb::RangeResponse {
        header: Some(header),
        kvs: response.kvs.into_iter().map(key_value).collect(),
        more: response.more,
        count: response.count,
    }
}

pub(crate) fn put_response(response: PutResponse, header: ResponseHeader) -> pb::PutResponse {
    pb::PutResponse {
        header: Some(header),
        prev_kv: response.prev_kv.map(key_value),
    }
}

pub(crate) fn delete_range_response(
    response: DeleteRangeResponse,
    header: ResponseHeader,
) -> pb::DeleteRangeResponse {
    pb::DeleteRangeResponse {
        header: Some(header),
        deleted: response.deleted,
        prev_kvs: response.prev_kvs.into_iter().map(key_value).collect(),
    }
}

pub(crate) fn txn_response(response: TxnResponse, header: ResponseHeader) -> pb::TxnResponse {
    pb::TxnResponse {
        header: Some(header),
        succeeded: response.succeeded,
        responses: response.responses.into_iter().map(op_response).collect(),
    }
}

/// Converts a response within a transaction. Its header contains only the revision, and that of a
/// nested transaction is empty.
pub(super) fn op_response(response: OpResponse) -> pb::ResponseOp {
    let response = match response {
        OpResponse::Range(response) => {
            let header = only(response.revision);
            PbOp::ResponseRange(range_response(response, header))
        }
        OpResponse::Put(response) => {
            let header = only(response.revision);
            PbOp::ResponsePut(put_response(response, header))
        }
        OpResponse::DeleteRange(response) => {
            let header = only(response.revision);
            PbOp::ResponseDeleteRange(delete_range_response(response, header))
        }
        OpResponse::Txn(response) => {
            PbOp::ResponseTxn(txn_response(response, ResponseHeader::default()))
        }
    };
    pb::ResponseOp {
        response: Some(response),
    }
}

/// The header of a response within a transaction.
pub(super) fn only(revision: i64) -> ResponseHeader {
    ResponseHeader {
        revision,
        ..Default::default()
    }
}

pub(crate) fn watch_response(response: WatchResponse, header: ResponseHeader) -> pb::WatchResponse {
    pb::WatchResponse {
        header: Some(header),
        watch_id: response.watch_id,
        created: response.created,
        canceled: response.canceled,
        compact_revision: response.compact_revision,
        cancel_reason: response.cancel_reason,
        fragment: response.fragment,
        events: response.events.into_iter().map(event).collect(),
    }
}

pub(crate) fn member(member: &Member) -> pb::Member {
    pb::Member {
        id: member.id,
        name: member.name.clone(),
        peer_ur_ls: member.peer_urls.clone(),
        client_ur_ls: member.client_urls.clone(),
        is_learner: !member.is_voter(),
    }
}

pub(crate) fn key_value(kv: KeyValue) -> mvccpb::KeyValue {
    mvccpb::KeyValue {
        key: kv.key,
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
        value: kv.value,
        lease: kv.lease.map_or(0, LeaseId::get),
    }
}

fn event(event: Event) -> mvccpb::Event {
    let (kind, kv, prev) = match event {
        Event::Put { kv, prev } => (mvccpb::event::EventType::Put, key_value(kv), prev),
        Event::Delete {
            key,
            mod_revision,
            prev,
        } => {
            let kv = mvccpb::KeyValue {
                key,
                mod_revision,
                ..Default::default()
            };
            (mvccpb::event::EventType::Delete, kv, prev)
        }
    };
    mvccpb::Event {
        r#type: kind.into(),
        kv: Some(kv),
        prev_kv: prev.map(key_value),
    }
}
