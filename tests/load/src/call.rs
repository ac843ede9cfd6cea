//! Single calls that the benchmark makes between loads or during a load.

use std::{fs::File, io::Write as _, path::Path, time::Duration};

use http::Request;
use http_body_util::{BodyExt as _, Full};
use prost::Message;
use quorate_proto::etcdserverpb::{
    AuthEnableRequest, AuthUserAddRequest, AuthUserGrantRoleRequest, AuthenticateRequest,
    CompactionRequest, DefragmentRequest, DeleteRangeRequest, MemberAddRequest, MemberListRequest,
    MemberRemoveRequest, MoveLeaderRequest, PutRequest, RangeRequest, RequestOp, SnapshotRequest,
    StatusRequest, StatusResponse, TxnRequest, auth_client::AuthClient,
    cluster_client::ClusterClient, kv_client::KvClient, maintenance_client::MaintenanceClient,
    request_op,
};
use tonic::{Code, Status, body::Body, codegen::Service as _};

use crate::{LoadError, channel::Channel, data, poll::poll, run::runtime};

/// Number of keys that [`Call::Delete`] keeps.
pub const KEYS_LEFT: u64 = 1_000;

/// Number of keys in a page of [`Call::List`], as in Kubernetes.
const PAGE_KEYS: u64 = 500;

/// Number of puts in a transaction of [`put_all`].
const TXN_PUTS: usize = 100;

/// Name and password of the only user.
const ROOT: &str = "root";

/// Time limit for a change of the members. etcd refuses it until they have been connected for 5 s.
const HEALTHY_LIMIT: Duration = Duration::from_secs(30);

/// An expensive call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Call {
    /// Reads all keys and values in one response, which is discarded.
    RangeAll,
    /// Reads all keys and values as a stream of responses.
    StreamAll,
    /// Reads keys and values in pages, from the first key up to the one with this number.
    List(u64),
    /// Counts all keys.
    CountAll,
    /// Deletes all keys except the first [`KEYS_LEFT`] in one request.
    Delete,
    /// Compacts to the latest revision and waits until old revisions are removed.
    Compact,
    /// Streams a snapshot, which is discarded.
    Snapshot,
    /// Defragments the database.
    Defragment,
}

impl Call {
    /// Makes the call and waits for the whole response.
    ///
    /// # Errors
    /// Fails if there is no connection or if the server returns an error.
    pub fn ask(self, endpoint: &str) -> Result<(), LoadError> {
        let name = match self {
            Self::RangeAll => "read all keys",
            Self::StreamAll => "stream all keys",
            Self::List(_) => "list keys",
            Self::CountAll => "count all keys",
            Self::Delete => "delete nearly all keys",
            Self::Compact => "compact",
            Self::Snapshot => "take a snapshot",
            Self::Defragment => "defragment",
        };
        call(endpoint, name, async |channel| self.ask_on(channel).await)
    }

    async fn ask_on(self, channel: Channel) -> Result<(), Status> {
        let mut kv = KvClient::new(channel.clone());
        match self {
            Self::RangeAll => discard(channel, "KV/Range", &data::get_all()).await,
            Self::StreamAll => discard(channel, "KV/RangeStream", &data::get_all()).await,
            Self::List(keys) => {
                for first in (0..keys).step_by(PAGE_KEYS as usize) {
                    let page = RangeRequest {
                        key: data::key(first, data::KEY_BYTES),
                        range_end: data::key(keys, data::KEY_BYTES),
                        limit: PAGE_KEYS as i64,
                        ..Default::default()
                    };
                    discard(channel.clone(), "KV/Range", &page).await?;
                }
                Ok(())
            }
            Self::CountAll => count(&mut kv).await.map(drop),
            Self::Delete => {
                let request = DeleteRangeRequest {
                    key: data::key(KEYS_LEFT, data::KEY_BYTES),
                    range_end: data::all_keys().1,
                    prev_kv: false,
                };
                kv.delete_range(request).await.map(drop)
            }
            Self::Compact => {
                let request = CompactionRequest {
                    revision: count(&mut kv).await?,
                    physical: true,
                };
                kv.compact(request).await.map(drop)
            }
            Self::Snapshot => discard(channel, "Maintenance/Snapshot", &SnapshotRequest {}).await,
            Self::Defragment => {
                let mut client = MaintenanceClient::new(channel);
                client.defragment(DefragmentRequest {}).await.map(drop)
            }
        }
    }
}

/// Counts all keys. Returns the latest revision.
async fn count(kv: &mut KvClient<Channel>) -> Result<i64, Status> {
    let request = RangeRequest {
        count_only: true,
        ..data::get_all()
    };
    let answer = kv.range(request).await?.into_inner();
    Ok(answer.header.map_or(0, |header| header.revision))
}

/// Receives a response of any size and discards it. Decoding it would compete with the server for
/// CPU time.
async fn discard(mut channel: Channel, method: &str, message: &impl Message) -> Result<(), Status> {
    let request = Request::post(format!("/etcdserverpb.{method}"))
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(Body::new(Full::new(data::frame(message))))
        .map_err(|error| Status::internal(error.to_string()))?;
    let response = channel.call(request).await.map_err(Status::from_error)?;
    let (head, mut body) = response.into_parts();
    let mut trailers = head.headers;
    while let Some(frame) = body.frame().await {
        if let Ok(received) = frame.map_err(Status::from_error)?.into_trailers() {
            trailers = received;
        }
    }
    match Status::from_header_map(&trailers) {
        Some(status) if status.code() == Code::Ok => Ok(()),
        Some(status) => Err(status),
        None => Err(Status::unknown("the response has no status")),
    }
}

/// Saves a snapshot to a file.
pub(crate) fn save_snapshot(endpoint: &str, path: &Path) -> Result<(), LoadError> {
    call(endpoint, "save a snapshot", async |channel| {
        let mut file = File::create(path)?;
        let mut parts = MaintenanceClient::new(channel)
            .snapshot(SnapshotRequest {})
            .await?
            .into_inner();
        while let Some(part) = parts.message().await? {
            file.write_all(&part.blob)?;
        }
        Ok(file.sync_all()?)
    })
}

/// Returns the status of a member.
///
/// # Errors
/// Fails if there is no connection or if the server returns an error.
pub fn status(endpoint: &str) -> Result<StatusResponse, LoadError> {
    call(endpoint, "ask for the status", async |channel| {
        let mut maintenance = MaintenanceClient::new(channel);
        let status = maintenance.status(StatusRequest {}).await?;
        Ok(status.into_inner())
    })
}

/// Returns the ID of the member with this name.
///
/// # Errors
/// Fails if there is no connection, if the server returns an error, or if there is no such member.
pub fn member_id(endpoint: &str, name: &str) -> Result<u64, LoadError> {
    let members = call(endpoint, "list the members", async |channel| {
        let request = MemberListRequest {
            linearizable: false,
        };
        let answer = ClusterClient::new(channel).member_list(request).await;
        answer.map(|answer| answer.into_inner().members)
    })?;
    let found = members.iter().find(|member| member.name == name);
    found
        .map(|member| member.id)
        .ok_or_else(|| LoadError(format!("there is no member {name}")))
}

/// Adds a voter. Repeats this until the members have been connected for long enough.
///
/// # Errors
/// Fails if there is no connection or if the server returns an error for too long.
pub fn add_member(endpoint: &str, peer_url: &str) -> Result<(), LoadError> {
    poll("a healthy cluster", HEALTHY_LIMIT, || {
        let added = call(endpoint, "add a member", async |channel| {
            let request = MemberAddRequest {
                peer_ur_ls: vec![peer_url.to_owned()],
                is_learner: false,
            };
            ClusterClient::new(channel).member_add(request).await
        });
        Ok(added.ok().map(drop))
    })
}

/// Removes a member. Repeats this until the others have been connected for long enough.
///
/// # Errors
/// Same as [`add_member`].
pub fn remove_member(endpoint: &str, id: u64) -> Result<(), LoadError> {
    poll("a healthy cluster", HEALTHY_LIMIT, || {
        let removed = call(endpoint, "remove a member", async |channel| {
            let request = MemberRemoveRequest { id };
            ClusterClient::new(channel).member_remove(request).await
        });
        Ok(removed.ok().map(drop))
    })
}

/// Makes another member the leader. The endpoint must be that of the present one.
///
/// # Errors
/// Fails if there is no connection or if the server returns an error.
pub fn move_leader(endpoint: &str, target_id: u64) -> Result<(), LoadError> {
    call(endpoint, "transfer leadership", async |channel| {
        let request = MoveLeaderRequest { target_id };
        let mut maintenance = MaintenanceClient::new(channel);
        maintenance.move_leader(request).await.map(drop)
    })
}

/// Creates the user `root` with the password `root` and enables authentication.
///
/// # Errors
/// Fails if there is no connection or if the server returns an error.
pub fn enable_auth(endpoint: &str) -> Result<(), LoadError> {
    call(endpoint, "enable authentication", async |channel| {
        add_administrator(&channel, ROOT).await?;
        let mut auth = AuthClient::new(channel);
        auth.auth_enable(AuthEnableRequest {}).await.map(drop)
    })
}

/// Like [`enable_auth`], with further users that have the role `root`. Returns their tokens.
pub(crate) fn enable_users(endpoint: &str, names: [&str; 2]) -> Result<[String; 2], LoadError> {
    for name in names {
        call(endpoint, "add a user", async |channel| {
            add_administrator(&channel, name).await
        })?;
    }
    enable_auth(endpoint)?;
    let [first, second] = names.map(|name| {
        call(endpoint, "log in", async |channel| {
            log_in_as(&channel, name).await
        })
    });
    Ok([first?, second?])
}

/// Its password is its name.
async fn add_administrator(channel: &Channel, name: &str) -> Result<(), Status> {
    let mut auth = AuthClient::new(channel.clone());
    let user = AuthUserAddRequest {
        name: name.to_owned(),
        password: name.to_owned(),
        ..Default::default()
    };
    auth.user_add(user).await?;
    let role = AuthUserGrantRoleRequest {
        user: name.to_owned(),
        role: ROOT.to_owned(),
    };
    auth.user_grant_role(role).await.map(drop)
}

pub(crate) async fn log_in(channel: &Channel) -> Result<(), Status> {
    log_in_as(channel, ROOT).await.map(drop)
}

async fn log_in_as(channel: &Channel, name: &str) -> Result<String, Status> {
    let request = AuthenticateRequest {
        name: name.to_owned(),
        password: name.to_owned(),
    };
    let mut auth = AuthClient::new(channel.clone());
    Ok(auth.authenticate(request).await?.into_inner().token)
}

/// Reads the first key linearizably, which requires a leader.
///
/// # Errors
/// Fails if there is no connection or if the server returns an error.
pub fn read_first(endpoint: &str) -> Result<(), LoadError> {
    call(endpoint, "read a key", read_first_on)
}

pub(crate) async fn read_first_on(channel: Channel) -> Result<(), Status> {
    let request = data::get(data::key(0, data::KEY_BYTES));
    KvClient::new(channel).range(request).await.map(drop)
}

/// Connects and makes a call.
pub(crate) fn call<T>(
    endpoint: &str,
    name: &str,
    call: impl AsyncFnOnce(Channel) -> Result<T, Status>,
) -> Result<T, LoadError> {
    runtime()?.block_on(async {
        let channel = Channel::connect(endpoint).await?;
        call(channel).await.map_err(LoadError::call(name))
    })
}

/// Writes keys with their values.
pub(crate) fn put_all(
    endpoint: &str,
    pairs: impl IntoIterator<Item = (String, String)>,
) -> Result<(), LoadError> {
    let puts = pairs.into_iter().map(|(key, value)| PutRequest {
        key: key.into(),
        value: value.into(),
        ..Default::default()
    });
    let puts: Vec<_> = puts
        .map(|put| RequestOp {
            request: Some(request_op::Request::RequestPut(put)),
        })
        .collect();
    call(endpoint, "put keys", async |channel| {
        let mut kv = KvClient::new(channel);
        for some in puts.chunks(TXN_PUTS) {
            kv.txn(TxnRequest {
                success: some.to_vec(),
                ..Default::default()
            })
            .await?;
        }
        Ok(())
    })
}
