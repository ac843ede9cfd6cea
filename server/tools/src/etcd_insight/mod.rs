//! Answers calls of the Insight service with those that etcd has.

mod changes;

use bytes::Bytes;
use futures_util::future::try_join_all;
use quorate_api::browse::{self, Keys, Scope, Search, items};
use quorate_client::{Client, Rpc};
use quorate_core::kv::KeyRange as Range;
use quorate_proto::{etcdserverpb::*, insight::*, mvccpb::KeyValue};
use tonic::{Code, Status};

pub(crate) use self::changes::{changes, log};

/// Number of keys that a search reads at once.
const SEARCHED_KEYS: i64 = 500;

/// Makes a call. If the member does not know it, gets the answer from calls that etcd has.
pub(crate) async fn or_else<'a, R: Rpc, F: Future<Output = Result<R::Response, Status>>>(
    client: &'a Client,
    request: R,
    substitute: fn(&'a Client, R) -> F,
) -> Result<R::Response, Status> {
    match client.call(request.clone()).await {
        Err(status) if status.code() == Code::Unimplemented => substitute(client, request).await,
        answer => answer,
    }
}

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
        stamp: None,
        preview: None,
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

pub(crate) async fn list(client: &Client, request: ListRequest) -> Result<ListResponse, Status> {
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
pub(crate) async fn history(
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

/// etcd cannot search, so this reads the values.
pub(crate) async fn find(client: &Client, request: FindRequest) -> Result<FindResponse, Status> {
    let (scope, search) = (
        Scope::new(&request.prefix, &request.ranges)?,
        Search::new(&request),
    );
    let mut response = FindResponse::default();
    for range in scope.within(&Range::From(request.from.clone())) {
        let page = RangeRequest {
            limit: SEARCHED_KEYS + 1,
            keys_only: !search.reads_values,
            ..read(&range, request.revision)
        };
        let page = client.call(page).await?;
        response.header = page.header;
        for kv in page.kvs {
            if response.examined == SEARCHED_KEYS as u64
                || response.matches.len() == items(request.limit)
            {
                response.next = kv.key;
                return Ok(response);
            }
            response.examined += 1;
            if let Some(preview) = search.examine(&kv.key, &kv.value) {
                response.matches.push(Version {
                    preview,
                    ..version(kv, search.reads_values)
                });
            }
        }
    }
    Ok(response)
}

/// etcd tells of users and roles only while it has a leader.
pub(crate) async fn access(
    client: &Client,
    request: AccessRequest,
) -> Result<AccessResponse, Status> {
    let mut response = AccessResponse::default();
    let led = client.with(|options| (options.requires_leader, options.retries) = (true, false));
    match led.call(AuthStatusRequest {}).await {
        Ok(status) => response.has_authentication = status.enabled,
        Err(status) if status.message().ends_with("no leader") => response.is_outdated = true,
        // Older versions tell this only to root.
        Err(status) if status.code() == Code::PermissionDenied => {
            response.has_authentication = true
        }
        Err(status) => return Err(status),
    }
    if !request.user.is_empty() {
        response.roles_of_user = led
            .call(AuthUserGetRequest { name: request.user })
            .await?
            .roles;
    }
    if !request.role.is_empty() {
        response.permissions = led
            .call(AuthRoleGetRequest { role: request.role })
            .await?
            .perm;
    }
    if request.lists_names {
        response.users = led.call(AuthUserListRequest {}).await?.users;
        response.roles = led.call(AuthRoleListRequest {}).await?.roles;
    }
    Ok(response)
}

pub(crate) async fn leases(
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
