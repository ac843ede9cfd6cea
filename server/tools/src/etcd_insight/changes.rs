//! Finds the changes of keys with watches.

use std::{ops::RangeInclusive, time::Duration};

use quorate_api::browse::{Scope, items};
use quorate_client::{Client, WatchError};
use quorate_core::kv::KeyRange as Range;
use quorate_proto::{etcdserverpb::*, insight::*, mvccpb::KeyValue};
use quorate_runtime::clock;
use tonic::Status;

use super::{header, read, version};

/// Number of the newest revisions in which changes are searched.
const REVISIONS_EXAMINED_MAX: i64 = 1000;

/// How long a watch may need for these, and how often it is asked whether it has sent them all.
const WATCH_TIMEOUT: Duration = Duration::from_secs(5);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(50);

/// Number of changes that a page of the log is made from.
const LOGGED_CHANGES_MAX: usize = 10_000;

#[derive(Default)]
struct Watched {
    /// The newest ones, oldest first.
    changes: Vec<Version>,
    /// Includes the others.
    count: u64,
    /// 0 unless some of the revisions are compacted.
    compact_revision: i64,
}

pub(crate) async fn changes(
    client: &Client,
    request: ChangesRequest,
) -> Result<ChangesResponse, Status> {
    let scope = Scope::new(&request.prefix, &request.ranges)?;
    let header = header(client, scope.ranges().next()).await?;
    let wanted = request.after.max(0).saturating_add(1);
    let first = wanted.max(header.revision - REVISIONS_EXAMINED_MAX);
    let found = watch_all(
        client,
        &scope,
        first..=header.revision,
        items(request.limit),
    )
    .await?;
    Ok(ChangesResponse {
        header: Some(header),
        changes: found.changes.into_iter().rev().collect(),
        count: found.count,
        is_partial: first > wanted || found.compact_revision > 0,
    })
}

pub(crate) async fn log(client: &Client, request: LogRequest) -> Result<LogResponse, Status> {
    let scope = Scope::new(&request.prefix, &request.ranges)?;
    let header = header(client, scope.ranges().next()).await?;
    let last = match request.before {
        ..=0 => header.revision,
        before => header.revision.min(before - 1),
    };
    // etcd reads all later revisions for each page, so the pages grow.
    let wanted = request.after.max(0).saturating_add(1);
    let first = wanted.max(last - REVISIONS_EXAMINED_MAX.max(header.revision - last));
    let found = watch_all(client, &scope, first..=last, LOGGED_CHANGES_MAX).await?;
    let groups = found
        .changes
        .chunk_by(|one, other| one.revision == other.revision);
    let revision = |changes: &[Version]| Revision {
        revision: changes[0].revision,
        stamp: None,
        changes: changes
            .iter()
            .take(items(request.changes_limit))
            .cloned()
            .collect(),
        count: changes.len() as u64,
    };
    let mut revisions: Vec<Revision> = groups.rev().map(revision).collect();
    let (is_cut, all) = (found.count > found.changes.len() as u64, revisions.len());
    // The oldest one may be incomplete.
    revisions.truncate(items(request.limit).min((all - usize::from(is_cut)).max(1)));
    let next = match revisions.last() {
        Some(oldest) if is_cut || revisions.len() < all => oldest.revision,
        _ if first > wanted && found.compact_revision == 0 => first,
        _ => 0,
    };
    Ok(LogResponse {
        header: Some(header),
        revisions,
        next,
        compact_revision: found.compact_revision,
    })
}

async fn watch_all(
    client: &Client,
    scope: &Scope,
    revisions: RangeInclusive<i64>,
    limit: usize,
) -> Result<Watched, Status> {
    let mut found = Watched::default();
    for range in scope.ranges().filter(|_| !revisions.is_empty()) {
        let watched = watch(client, &range, revisions.clone(), limit, &mut found);
        let silent = |_| Status::unavailable("etcd has not sent the changes in time");
        clock::timeout(WATCH_TIMEOUT, watched)
            .await
            .map_err(silent)??;
    }
    Ok(found)
}

/// Adds the changes of a range, and keeps the newest ones, oldest first.
async fn watch(
    client: &Client,
    range: &Range,
    revisions: RangeInclusive<i64>,
    limit: usize,
    response: &mut Watched,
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
                (create.start_revision, response.compact_revision) = (revision, revision);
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
