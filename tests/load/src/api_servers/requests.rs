//! The keys of Kubernetes' objects, and the calls that its API server makes for them.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_proto::etcdserverpb::{
    CompactionRequest, Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp,
    TxnRequest,
    compare::{CompareResult, CompareTarget, TargetUnion},
    kv_client::KvClient,
    request_op::Request,
    response_op::Response,
};
use tonic::{Code, Status};

use super::link::Link;
use crate::{LoadError, channel::Channel, data};

const NAMESPACES: u64 = 1_000;

const PAGE_OBJECTS: i64 = 10_000;

/// A kind of object. Each has a prefix, and a connection of each API server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Leases,
    Pods,
    /// They never change, so their watchers get only progress notifications.
    ConfigMaps,
    /// The key with which the API servers agree on compactions.
    Compaction,
}

impl Kind {
    pub(super) const OBJECTS: [Self; 3] = [Self::Leases, Self::Pods, Self::ConfigMaps];
    pub(super) const ALL: [Self; 4] =
        [Self::Leases, Self::Pods, Self::ConfigMaps, Self::Compaction];

    pub(super) fn key(self, number: u64) -> Bytes {
        let namespace = number % NAMESPACES;
        let name = match self {
            Self::Leases => format!("kube-node-lease/node-{number:06}"),
            Self::Pods | Self::ConfigMaps => format!("team-{namespace:03}/app-{number:09}"),
            Self::Compaction => "key".to_owned(),
        };
        format!("{}/{name}", self.folder()).into()
    }

    /// Returns start and end of the range of its keys.
    pub(super) fn range(self) -> (Bytes, Bytes) {
        let folder = self.folder();
        (format!("{folder}/").into(), format!("{folder}0").into())
    }

    fn folder(self) -> &'static str {
        match self {
            Self::Leases => "/registry/leases",
            Self::Pods => "/registry/pods",
            Self::ConfigMaps => "/registry/configmaps",
            Self::Compaction => "compact_rev",
        }
    }
}

pub(super) fn put(key: Bytes, value: Bytes) -> RequestOp {
    operation(Request::RequestPut(PutRequest {
        key,
        value,
        ..Default::default()
    }))
}

fn operation(request: Request) -> RequestOp {
    RequestOp {
        request: Some(request),
    }
}

/// Puts a key if it has the `expected` revision, and returns its new revision. If `value` is `None`,
/// deletes the key instead.
pub(super) async fn swap(
    link: &Link<'_>,
    key: Bytes,
    expected: i64,
    value: Option<Bytes>,
) -> Result<i64, LoadError> {
    let unchanged = Compare {
        result: CompareResult::Equal.into(),
        target: CompareTarget::Mod.into(),
        key: key.clone(),
        target_union: Some(TargetUnion::ModRevision(expected)),
        ..Default::default()
    };
    let is_put = value.is_some();
    let change = match value {
        Some(value) => put(key.clone(), value),
        None => operation(Request::RequestDeleteRange(DeleteRangeRequest {
            key: key.clone(),
            ..Default::default()
        })),
    };
    let txn = TxnRequest {
        compare: vec![unchanged],
        success: vec![change],
        failure: vec![operation(Request::RequestRange(data::get(key.clone())))],
    };
    let send = async |channel| KvClient::new(channel).txn(txn.clone()).await;
    let (answer, failures) = link.call("write an object", send).await?;
    let mut answer = answer.into_inner();
    let revision = match answer.responses.pop().and_then(|it| it.response) {
        // Nobody else writes the key, so an attempt that seemed to fail must have been applied.
        Some(Response::ResponseRange(found)) if failures > 0 => match found.kvs.first() {
            Some(kv) => (is_put && kv.mod_revision > expected).then_some(kv.mod_revision),
            None => (!is_put).then_some(0),
        },
        _ => answer
            .header
            .filter(|_| answer.succeeded)
            .map(|it| it.revision),
    };
    revision.ok_or_else(|| {
        LoadError(format!(
            "{key:?} does not have the revision {expected} of its last write"
        ))
    })
}

/// Returns the keys of a kind with the revisions of their last writes.
pub(super) async fn revisions(
    link: &Link<'_>,
    kind: Kind,
) -> Result<BTreeMap<Bytes, i64>, LoadError> {
    let (key, range_end) = kind.range();
    let request = RangeRequest {
        range_end,
        keys_only: true,
        ..data::get(key)
    };
    let send = async |channel| {
        let mut kv = KvClient::new(channel).max_decoding_message_size(usize::MAX);
        kv.range(request.clone()).await
    };
    let (answer, _) = link.call("list keys", send).await?;
    let kvs = answer.into_inner().kvs.into_iter();
    Ok(kvs.map(|kv| (kv.key, kv.mod_revision)).collect())
}

/// Counts the objects of a kind. Returns the latest revision.
pub(super) async fn count(link: &Link<'_>, kind: Kind) -> Result<i64, LoadError> {
    let (key, range_end) = kind.range();
    let request = RangeRequest {
        range_end,
        count_only: true,
        ..data::get(key)
    };
    let send = async |channel| KvClient::new(channel).range(request.clone()).await;
    let (answer, _) = link.call("count objects", send).await?;
    Ok(answer.into_inner().header.map_or(0, |it| it.revision))
}

/// Reads all objects of a kind in pages, at one revision. Gives up if that is compacted meanwhile.
pub(super) async fn list(link: &Link<'_>, kind: Kind) -> Result<(), LoadError> {
    let read = async |channel: Channel| {
        let mut kv = KvClient::new(channel).max_decoding_message_size(usize::MAX);
        let (key, range_end) = kind.range();
        let mut request = RangeRequest {
            range_end,
            limit: PAGE_OBJECTS,
            ..data::get(key)
        };
        loop {
            let page = match kv.range(request.clone()).await {
                Err(status) if status.code() == Code::OutOfRange => break,
                page => page?.into_inner(),
            };
            let Some(last) = page.kvs.last().filter(|_| page.more) else {
                break;
            };
            request.key = [&last.key[..], b"\0"].concat().into();
            if request.revision == 0 {
                request.revision = page.header.map_or(0, |header| header.revision);
            }
        }
        Ok(())
    };
    link.call("list objects", read).await.map(drop)
}

pub(super) async fn compact(link: &Link<'_>, revision: i64) -> Result<(), LoadError> {
    let request = CompactionRequest {
        revision,
        physical: false,
    };
    let send = async |channel| match KvClient::new(channel).compact(request).await {
        // An earlier attempt has been applied.
        Err(status) if status.code() == Code::OutOfRange => Ok::<_, Status>(()),
        answer => answer.map(drop),
    };
    link.call("compact", send).await.map(drop)
}
