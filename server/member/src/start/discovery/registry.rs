//! Finds the members by their keys in another cluster, the discovery service of etcd 3.6.

use std::{collections::BTreeSet, str, sync::Arc, time::Duration};

use quorate_client::{CallOptions, Client, Credentials, Rpc, prefix_range};
use quorate_config::{ClusterError, Initial, Registry};
use quorate_ids::MemberId;
use quorate_net::{ChannelOptions, Endpoint, EndpointError};
use quorate_proto::{
    etcdserverpb::{PutRequest, RangeRequest, WatchCreateRequest},
    mvccpb::KeyValue,
};
use quorate_runtime::{backoff::Backoff, clock};
use quorate_tls::{Tls, TlsError};

/// Start of all keys.
const PREFIX: &str = "/_etcd/registry";

/// Pause after the first failed request. It doubles with each further failure.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(32);

/// Minimum interval of pings to a client port.
const PING_INTERVAL_MIN: Duration = Duration::from_secs(10);

/// Why a member does not find the others. The messages begin with those of etcd.
#[derive(Debug, thiserror::Error)]
pub enum RegistryError {
    /// The number of members is unknown.
    #[error(
        "failed to join discovery cluster (discovery: size key not found); write the number of \
         members in the cluster of --discovery-endpoints: etcdctl put {0} 3"
    )]
    NoSize(String),
    /// The number of members is invalid.
    #[error(
        "failed to join discovery cluster (discovery: size key is bad); the value of {0} must be the \
         number of members"
    )]
    InvalidSize(String),
    /// Other members have already formed the cluster.
    #[error(
        "failed to join discovery cluster (discovery: cluster is full); add this member with `etcdctl \
         member add` and start it with --initial-cluster, or use a new --discovery-token for a new \
         cluster"
    )]
    Full,
    /// Two members have the same name.
    #[error(
        "failed to join discovery cluster: several members have the same name in {0}; give each its \
         own --name, and use a new --discovery-token"
    )]
    SameName(String),
    /// The peer URLs of this member are invalid.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The address of the other cluster cannot be used.
    #[error("--discovery-endpoints: {0}")]
    Endpoint(#[from] EndpointError),
    /// The certificates for the other cluster cannot be used.
    #[error("--discovery-cert, --discovery-key or --discovery-cacert: {0}")]
    Tls(#[from] TlsError),
}

/// The members that have registered, and how many there will be.
struct Registered {
    /// In the order of their registration.
    members: Vec<KeyValue>,
    size: usize,
    /// Revision of this state.
    revision: i64,
}

/// The keys of a new cluster.
struct Keys {
    size: String,
    /// Start of the keys of all members.
    members: String,
    /// The key of this member.
    own: String,
}

/// Registers this member, and waits until there are enough. Returns them in the form of
/// `--initial-cluster`.
pub(super) async fn find(initial: &Initial, registry: &Registry) -> Result<String, RegistryError> {
    let alone = initial.cluster()?;
    let keys = Keys::new(&registry.token, alone.member_id);
    let client = connect(registry)?;
    // A member that comes too late must not leave a key.
    registered(&client, &keys).await?;
    let name = initial.name();
    let urls = alone.own().peer_urls.iter();
    let urls: Vec<_> = urls.map(|url| format!("{name}={url}")).collect();
    let request = PutRequest {
        key: keys.own.clone().into(),
        value: urls.join(",").into(),
        ..Default::default()
    };
    insist(&client, request).await;
    loop {
        let found = registered(&client, &keys).await?;
        let (count, size) = (found.members.len(), found.size);
        if count >= size {
            let list = found.list()?;
            tracing::info!(
                initial_cluster = list,
                "found the members by --discovery-token"
            );
            return Ok(list);
        }
        tracing::info!(
            count,
            size,
            "waiting for other members to use the same --discovery-token"
        );
        wait_for_change(&client, &keys, found.revision).await;
    }
}

fn connect(registry: &Registry) -> Result<Client, RegistryError> {
    let tls = registry.tls.clone().map(Tls::load).transpose()?;
    let tls = tls.map(Arc::new);
    let endpoints = registry.endpoints.iter();
    let endpoints = endpoints.map(|url| Endpoint::of(url, tls.as_ref()));
    let defaults = ChannelOptions::for_clients();
    // As in Go, 0 selects another value.
    let given = |time: Duration, default| if time.is_zero() { default } else { time };
    let channel_options = ChannelOptions {
        connect_timeout: given(registry.dial_timeout, defaults.connect_timeout),
        keep_alive_interval: registry.keep_alive_interval.max(PING_INTERVAL_MIN),
        keep_alive_timeout: given(registry.keep_alive_timeout, defaults.keep_alive_timeout),
        ..defaults
    };
    let options = CallOptions {
        credentials: match &registry.user {
            Some((name, password)) => Credentials::password(name, password),
            None => Credentials::None,
        },
        timeout: registry.request_timeout,
        ..CallOptions::default()
    };
    let endpoints = endpoints.collect::<Result<Vec<_>, _>>()?;
    Ok(Client::new(endpoints, channel_options, options))
}

/// Returns the members that have registered. It is an error if they form a cluster without this one.
async fn registered(client: &Client, keys: &Keys) -> Result<Registered, RegistryError> {
    let request = RangeRequest {
        key: keys.size.clone().into(),
        ..Default::default()
    };
    let size = insist(client, request).await.kvs.pop();
    let size = size.ok_or_else(|| RegistryError::NoSize(keys.size.clone()))?;
    let size = str::from_utf8(&size.value)
        .ok()
        .and_then(|size| size.parse().ok());
    let size = size.filter(|size| *size > 0);
    let size = size.ok_or_else(|| RegistryError::InvalidSize(keys.size.clone()))?;
    let (key, range_end) = prefix_range(&keys.members);
    let request = RangeRequest {
        key,
        range_end,
        ..Default::default()
    };
    let response = insist(client, request).await;
    let mut members = response.kvs;
    // Other values are not a member. etcd ignores them, too.
    members.retain(|member| member.value.contains(&b'='));
    members.sort_by_key(|member| member.create_revision);
    let own = members
        .iter()
        .position(|member| member.key == keys.own.as_bytes());
    if own.unwrap_or(members.len()) >= size {
        return Err(RegistryError::Full);
    }
    Ok(Registered {
        members,
        size,
        revision: response.header.map_or(0, |header| header.revision),
    })
}

/// Returns after a key of the members has changed, or may have changed.
async fn wait_for_change(client: &Client, keys: &Keys, revision: i64) {
    let (key, range_end) = prefix_range(&keys.members);
    let request = WatchCreateRequest {
        key,
        range_end,
        start_revision: revision + 1,
        ..Default::default()
    };
    let changed = async { client.watch(request).await?.next().await };
    if let Err(error) = changed.await {
        tracing::warn!(
            code = "discovery-failed",
            %error,
            "the watch of --discovery-endpoints has failed; retrying"
        );
        clock::sleep(PAUSE_MIN).await;
    }
}

/// Sends a request until it succeeds, as etcd does. The members of a new cluster may start before the
/// other cluster is available.
async fn insist<R: Rpc>(client: &Client, request: R) -> R::Response {
    let mut pauses = Backoff::new(PAUSE_MIN, PAUSE_MAX);
    loop {
        let pause = pauses.advance();
        match client.call(request.clone()).await {
            Ok(response) => return response,
            Err(status) => {
                let reason = status.message();
                tracing::warn!(
                    code = "discovery-failed",
                    reason,
                    ?pause,
                    "--discovery-endpoints do not answer; retrying"
                );
            }
        }
        clock::sleep(pause).await;
    }
}

impl Keys {
    fn new(token: &str, member_id: MemberId) -> Self {
        let cluster = format!("{PREFIX}/{}", token.trim_matches('/'));
        let members = format!("{cluster}/members/");
        Self {
            size: format!("{cluster}/_config/size"),
            own: format!("{members}{member_id:x}"),
            members,
        }
    }
}

impl Registered {
    /// Returns the first members in the form of `--initial-cluster`.
    fn list(&self) -> Result<String, RegistryError> {
        let first = self.members.iter().take(self.size);
        let entries: Vec<_> = first
            .map(|member| String::from_utf8_lossy(&member.value))
            .collect();
        let names = entries
            .iter()
            .filter_map(|entry| entry.trim().split('=').next());
        let has_same_name = names.collect::<BTreeSet<_>>().len() < entries.len();
        let list = entries.join(",");
        match has_same_name {
            true => Err(RegistryError::SameName(list)),
            false => Ok(list),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(size: usize) -> Result<String, RegistryError> {
        let member = |value: &'static str| KeyValue {
            value: value.into(),
            ..Default::default()
        };
        let members = ["a=http://a:1,a=http://a:2", "b=http://b:1", "a=http://c:1"];
        let registered = Registered {
            members: members.map(member).into(),
            size,
            revision: 1,
        };
        registered.list()
    }

    #[test]
    fn first_members_with_different_names_form_the_cluster() {
        let first = list(2).expect("their names differ");
        assert_eq!(first, "a=http://a:1,a=http://a:2,b=http://b:1");
        assert!(matches!(list(3), Err(RegistryError::SameName(_))));
    }
}
