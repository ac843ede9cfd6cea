//! Connections to the other members: one for each, shared by raft and forwarded requests.

mod caller;
mod metrics;

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use http::uri::Authority;
use quorate_core::members::Members;
use quorate_ids::{ClusterId, MemberId};
use quorate_net::{Channel, ChannelOptions, Endpoint, url::Url};
use quorate_proto::peer::{peer_client, takeover_client::TakeoverClient};
use quorate_runtime::Signal;
use quorate_storage::OriginState;
use quorate_tls::Tls;
use tonic::{Status, service::interceptor::InterceptedService};

pub use self::{
    caller::{Caller, Claim},
    metrics::{PeerMetrics, PeersMetrics},
};

/// Time limit for a TCP connection to a peer. After it, the dial is repeated.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1000);

/// Limit on the size of a message from a peer in bytes. Append requests contain up to 1 MiB of
/// entries, or a single larger entry.
pub const PEER_MESSAGE_BYTES_MAX: usize = 512 << 20;

/// Message of the error for calls from a removed member, as in etcd.
pub const MEMBER_REMOVED: &str = "the member has been permanently removed from the cluster";

/// Addresses to connect to in place of peer URLs.
pub type Routes = BTreeMap<String, SocketAddr>;

/// Clients for all other members.
pub struct Peers {
    member_id: MemberId,
    dialer: Dialer,
    clients: Mutex<BTreeMap<MemberId, PeerClient>>,
    metrics: PeersMetrics,
    removed: Signal,
}

/// Creates clients for peers.
pub struct Dialer {
    caller: Caller,
    tls: Option<Arc<Tls>>,
    routes: Routes,
}

/// A connection to one peer. It is established when it is first used, and again after it was lost.
#[derive(Clone)]
pub struct PeerClient {
    name: Arc<str>,
    peer_urls: Arc<[String]>,
    channel: Channel,
    caller: Caller,
}

/// A client for the service of the peer port.
pub type PeerRpc = peer_client::PeerClient<InterceptedService<Channel, Caller>>;

/// A client for the service with which members take over a cluster of etcd.
pub type TakeoverRpc = TakeoverClient<InterceptedService<Channel, Caller>>;

impl Dialer {
    /// For a member that is not added yet. At first, it does not know its cluster either.
    pub fn of_applicant(
        cluster_id: Option<ClusterId>,
        origin_state: OriginState,
        tls: Option<Arc<Tls>>,
    ) -> Self {
        Self::new(Caller::new(cluster_id, None, origin_state), tls)
    }

    fn new(caller: Caller, tls: Option<Arc<Tls>>) -> Self {
        let routes = Routes::new();
        Self {
            caller,
            tls,
            routes,
        }
    }

    /// Returns a client for a peer with these URLs.
    pub fn dial(&self, name: &str, peer_urls: &[String]) -> PeerClient {
        self.dial_with(name, peer_urls, channel_options())
    }

    fn dial_with(&self, name: &str, peer_urls: &[String], options: ChannelOptions) -> PeerClient {
        let channel = match peer_urls.iter().find_map(|url| self.routes.get(url)) {
            Some(addr) => Channel::new(*addr, options),
            None => Channel::new(endpoint(peer_urls, self.tls.as_ref()), options),
        };
        PeerClient {
            name: name.into(),
            peer_urls: peer_urls.into(),
            channel,
            caller: self.caller.clone(),
        }
    }
}

impl Peers {
    /// Creates an empty set of clients for a member of this cluster. `tls` is needed for members
    /// with `https://` URLs.
    pub fn new(
        cluster_id: ClusterId,
        member_id: MemberId,
        origin_state: OriginState,
        tls: Option<Arc<Tls>>,
    ) -> Self {
        Self {
            member_id,
            dialer: Dialer::new(
                Caller::new(Some(cluster_id), Some(member_id), origin_state),
                tls,
            ),
            clients: Mutex::default(),
            metrics: PeersMetrics::default(),
            removed: Signal::new(),
        }
    }

    /// Reaches the members with these URLs at other addresses, without TLS.
    #[must_use]
    pub fn with_routes(mut self, routes: Routes) -> Self {
        self.dialer.routes = routes;
        self
    }

    /// ID of this member.
    pub fn member_id(&self) -> MemberId {
        self.member_id
    }

    /// What this member knows about the origin of its lineage.
    pub fn origin_state(&self) -> OriginState {
        self.dialer.caller.origin_state()
    }

    /// Sends another origin state with all further calls. It must be stored already.
    pub fn set_origin_state(&self, origin_state: OriginState) {
        self.dialer.caller.set_origin_state(origin_state);
    }

    /// Updates the clients after a change of the members. Calls in progress continue with the
    /// previous URLs.
    pub fn follow(&self, members: &Members) {
        let mut clients = self.clients();
        clients.retain(|id, _| members.get(id.get()).is_some());
        for member in members.iter() {
            let id = MemberId(member.id);
            let known = clients.get(&id);
            if known.is_none_or(|known| *known.peer_urls != member.peer_urls) {
                clients.insert(id, self.dial(&member.name, &member.peer_urls));
            }
        }
    }

    /// Returns a client for a peer with these URLs.
    pub fn dial(&self, name: &str, peer_urls: &[String]) -> PeerClient {
        self.dialer.dial(name, peer_urls)
    }

    /// Returns a client for the takeover of etcd. It tries to connect at least once in each `interval`.
    pub fn dial_for_takeover(&self, peer_urls: &[String], interval: Duration) -> TakeoverRpc {
        let options = ChannelOptions {
            backoff_max: interval,
            ..channel_options()
        };
        TakeoverRpc::new(self.dialer.dial_with("", peer_urls, options).service())
    }

    /// Notices whether this member was removed. The `members` must be committed.
    pub fn check_removal(&self, members: &Members) {
        if members.is_removed(self.member_id().get()) {
            self.removed.raise();
        }
    }

    /// Raised when this member was removed from the cluster.
    pub fn removed(&self) -> &Signal {
        &self.removed
    }

    /// Handles an error of a peer, which may be that this member was removed.
    pub fn failed(&self, status: &Status) {
        if status.message() == MEMBER_REMOVED {
            self.removed.raise();
        }
    }

    /// The messages to and from the members.
    pub fn metrics(&self) -> &PeersMetrics {
        &self.metrics
    }

    /// Returns the ids of all known members.
    pub fn ids(&self) -> Vec<MemberId> {
        self.clients().keys().copied().collect()
    }

    /// Returns the clients for all members except this one.
    pub(crate) fn others(&self) -> Vec<PeerClient> {
        let clients = self.clients();
        let others = clients.iter().filter(|(id, _)| **id != self.member_id());
        others.map(|(_, client)| client.clone()).collect()
    }

    /// Returns the client for a member if it is known.
    pub fn get(&self, id: MemberId) -> Option<PeerClient> {
        self.clients().get(&id).cloned()
    }

    fn clients(&self) -> MutexGuard<'_, BTreeMap<MemberId, PeerClient>> {
        self.clients
            .lock()
            .expect("no panic while this lock is held")
    }
}

/// Returns the address of the first valid URL of a member. All URLs were checked when the member
/// was added.
fn endpoint(peer_urls: &[String], tls: Option<&Arc<Tls>>) -> Endpoint {
    let url = peer_urls.iter().find_map(|url| Url::parse(url).ok());
    let endpoint = url.map(|url| Endpoint::of(&url, tls));
    endpoint
        .and_then(|endpoint| {
            let reported =
                endpoint.inspect_err(|error| tracing::error!(%error, "cannot connect to a member"));
            reported.ok()
        })
        .unwrap_or_else(|| Authority::from_static("invalid.peer.url:0").into())
}

fn channel_options() -> ChannelOptions {
    ChannelOptions {
        connect_timeout: CONNECT_TIMEOUT,
        ..ChannelOptions::default()
    }
}

impl PeerClient {
    /// Name of the peer when the client was created.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Whether the host of the peer refuses a new connection.
    pub(crate) async fn is_refused(&self) -> bool {
        self.channel.is_refused().await
    }

    fn service(&self) -> InterceptedService<Channel, Caller> {
        InterceptedService::new(self.channel.clone(), self.caller.clone())
    }

    /// Returns a client for the calls of the peer protocol.
    pub fn rpc(&self) -> PeerRpc {
        peer_client::PeerClient::new(self.service())
            .max_decoding_message_size(PEER_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(PEER_MESSAGE_BYTES_MAX)
    }
}
