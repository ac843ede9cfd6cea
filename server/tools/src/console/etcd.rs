//! Answers calls of the Insight service with those that etcd has.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::try_join_all;
use quorate_api::browse::{self, Keys, Scope, items};
use quorate_client::{Client, WatchError};
use quorate_core::kv::KeyRange as Range;
use quorate_proto::{etcdserverpb::*, insight::*, mvccpb::KeyValue};
use quorate_runtime::clock;
use tonic::{Code, Status};

/// Number of the newest revisions in which changes are searched.
const REVISIONS_EXAMINED_MAX: i64 = 1000;

/// How long a watch may need for these, and how often it is asked whether it has sent them all.
const WATCH_TIMEOUT: Duration = Duration::from_secs(5);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(50);

fn read(range: &Range, revision: i64) -> RangeRequest {
    RangeRequest {
        key: range.start().clone(),
        range_end: Bytes::copy_from_slice(range.wire_end()),
        revision,
        serializable: true,
        ..RangeRequest::default()
    }
}

fn version(kv: KeyValue, has_value: bool) -> Version {
    Version {
        value_bytes: (has_value && kv.version > 0).then_some(kv.value.len() as u64),
        key: kv.key,
        revision: kv.mod_revision,
        version: kv.version,
        lease: kv.lease,
    }
}

/// etcd gives its status only to root, so this reads the first key of a range that the user has asked for.
async fn header(client: &Client, range: Option<Range>) -> Result<ResponseHeader, Status> {
    let Some(range) = range else {
        return Ok(ResponseHeader::default());
    };
    let request = RangeRequest {
        count_only: true,
        ..read(&Range::Key(range.start().clone()), 0)
    };
    Ok(client.call(request).await?.header.unwrap_or_default())
}

struct Remote<'a> {
    client: &'a Client,
    revision: i64,
}

impl Keys for Remote<'_> {
    type Error = Status;

    async fn first(&self, range: &Range, limit: usize) -> Result<Vec<Version>, Status> {
        let request = RangeRequest {
            limit: limit as i64,
            keys_only: true,
            ..read(range, self.revision)
        };
        let found = self.client.call(request).await?.kvs.into_iter();
        Ok(found.map(|kv| version(kv, false)).collect())
    }

    async fn count(&self, range: &Range) -> Result<u64, Status> {
        let request = RangeRequest {
            count_only: true,
            ..read(range, self.revision)
        };
        Ok(self.client.call(request).await?.count.unsigned_abs())
    }
}

pub(super) async fn list(client: &Client, request: ListRequest) -> Result<ListResponse, Status> {
    let scope = Scope::new(&request.prefix, &request.ranges)?;
    let header = header(client, scope.ranges().next()).await?;
    let revision = if request.revision > 0 {
        request.revision
    } else {
        header.revision
    };
    let listed = browse::list(&Remote { client, revision }, &scope, &request).await?;
    Ok(ListResponse {
        header: Some(header),
        ..listed
    })
}

/// Reads the key just before each of its versions. This finds nothing before the key was last created.
pub(super) async fn history(
    client: &Client,
    request: HistoryRequest,
) -> Result<HistoryResponse, Status> {
    let mut response = HistoryResponse {
        header: Some(header(client, Some(Range::Key(request.key.clone()))).await?),
        ..HistoryResponse::default()
    };
    let (key, mut revision) = (
        Range::Key(request.key),
        request.before.saturating_sub(1).max(0),
    );
    loop {
        let found = match client.call(read(&key, revision)).await {
            Err(status) if status.code() == Code::OutOfRange => None,
            found => found?.kvs.pop(),
        };
        response.more = found.is_some() && response.versions.len() == items(request.limit);
        let Some(kv) = found.filter(|_| !response.more) else {
            return Ok(response);
        };
        revision = kv.mod_revision - 1;
        response.versions.push(version(kv, true));
    }
}

pub(super) async fn changes(
    client: &Client,
    request: ChangesRequest,
) -> Result<ChangesResponse, Status> {
    let scope = Scope::new(&request.prefix, &request.ranges)?;
    let header = header(client, scope.ranges().next()).await?;
    let wanted = request.after.max(0).saturating_add(1);
    let first = wanted.max(header.revision - REVISIONS_EXAMINED_MAX);
    let mut response = ChangesResponse {
        header: Some(header),
        is_partial: first > wanted,
        ..ChangesResponse::default()
    };
    let limit = items(request.limit);
    for range in scope.ranges().filter(|_| first <= header.revision) {
        let watched = watch(
            client,
            &range,
            first..=header.revision,
            limit,
            &mut response,
        );
        let silent = |_| Status::unavailable("etcd has not sent the latest changes in time");
        clock::timeout(WATCH_TIMEOUT, watched)
            .await
            .map_err(silent)??;
    }
    response.changes.reverse();
    Ok(response)
}

/// Adds the changes of a range, and keeps the newest ones, oldest first.
async fn watch(
    client: &Client,
    range: &Range,
    revisions: std::ops::RangeInclusive<i64>,
    limit: usize,
    response: &mut ChangesResponse,
) -> Result<(), Status> {
    let RangeRequest { key, range_end, .. } = read(range, 0);
    let (mut create, last) = (
        WatchCreateRequest {
            key,
            range_end,
            ..Default::default()
        },
        *revisions.end(),
    );
    create.start_revision = *revisions.start();
    let mut watch = client.watch(create.clone()).await;
    loop {
        let next = match &mut watch {
            Ok(watch) => {
                watch.request_progress();
                clock::timeout(PROGRESS_INTERVAL, watch.next()).await
            }
            Err(error) => Ok(Err(error.clone())),
        };
        match next {
            Err(_) => {}
            Ok(Err(WatchError::Failed(status))) => return Err(status),
            Ok(Err(WatchError::Compacted(revision))) => {
                (create.start_revision, response.is_partial) = (revision, true);
                watch = client.watch(create.clone()).await;
            }
            Ok(Ok(received)) => {
                let pairs: Vec<KeyValue> =
                    received.events.into_iter().filter_map(|it| it.kv).collect();
                let progress = received.header.map_or(0, |it| it.revision);
                let reached = pairs.last().map_or(progress, |it| it.mod_revision);
                for kv in pairs.into_iter().filter(|it| it.mod_revision <= last) {
                    response.count += 1;
                    response.changes.push(version(kv, true));
                }
                response.changes.sort_by_key(|it| it.revision);
                response
                    .changes
                    .drain(..response.changes.len().saturating_sub(limit));
                if reached >= last {
                    return Ok(());
                }
            }
        }
    }
}

pub(super) async fn leases(
    client: &Client,
    request: LeasesRequest,
) -> Result<LeasesResponse, Status> {
    let mut ids = vec![request.id];
    if request.id == 0 {
        let listed = client.call(LeaseLeasesRequest {}).await?.leases;
        ids = listed.into_iter().map(|lease| lease.id).collect();
        ids.sort_unstable();
    }
    let rest = ids
        .iter()
        .filter(|id| request.after == 0 || **id > request.after);
    let first = rest.clone().take(items(request.limit));
    let times = try_join_all(first.map(|id| {
        client.call(LeaseTimeToLiveRequest {
            id: *id,
            keys: true,
        })
    }))
    .await?;
    let asked = times.len();
    let lease = |mut it: LeaseTimeToLiveResponse| {
        let count = it.keys.len() as u64;
        it.keys.sort();
        it.keys.truncate(items(request.keys_limit));
        Lease {
            id: it.id,
            ttl: it.ttl,
            granted_ttl: it.granted_ttl,
            keys: it.keys,
            count,
        }
    };
    let leases: Vec<Lease> = times
        .into_iter()
        .filter(|it| it.ttl >= 0)
        .map(lease)
        .collect();
    let count = (ids.len() - asked + leases.len()) as u64;
    Ok(LeasesResponse {
        header: None,
        leases,
        more: rest.count() > asked,
        count,
    })
}
