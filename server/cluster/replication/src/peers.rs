//! Connections to the other members. Each has two: one for entries, snapshots and values, and one for heartbeats and
//! all other calls, which must not wait behind those on a slow link.

mod caller;
mod metrics;

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::{IpAddr, SocketAddr},
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use http::{Response, uri::Authority};
use quorate_core::members::Members;
use quorate_founding::OriginState;
use quorate_ids::{ClusterId, MemberId};
use quorate_net::{Channel, ChannelOptions, Endpoint, Meter, url::Url};
use quorate_proto::{
    peer::{
        Neighbour, SurveyRequest, VersionRequest, generations_client::GenerationsClient,
        peer_client, takeover_client::TakeoverClient,
    },
    refusal::{FORCED_KEY, Refusal},
};
use quorate_runtime::{Signal, clock, task};
use quorate_storage::Addresses;
use quorate_tls::Tls;
use tonic::{Status, service::interceptor::InterceptedService};

pub use self::{
    caller::{Caller, Claim},
    metrics::{PeerMetrics, PeersMetrics},
};

/// Time limit for a TCP connection to a peer. After it, the dial is repeated.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1000);

/// Time limit for the TLS handshake with a peer. The handshake can take three round trips: TLS 1.2 needs two, and a TCP
/// proxy connects to the peer only after it has accepted the connection.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Limit on the size of a message from a peer in bytes. Append requests contain up to 1 MiB of
/// entries, or a single larger entry.
pub const PEER_MESSAGE_BYTES_MAX: usize = 512 << 20;

/// What the operator does about a member whose release is older than the previous one.
pub const TOO_OLD_REMEDY: &str = "another member runs a release before 0.4.0, and a rolling upgrade must not skip a \
                                  release; install 0.4.0 on that member first; see docs/operate/upgrade.md";

/// Maximum number of members whose announced addresses are kept.
const ADDRESSES_MAX: usize = 32;

/// Addresses to connect to in place of peer URLs.
pub type Routes = BTreeMap<String, SocketAddr>;

/// Clients for all other members.
pub struct Peers {
    member_id: MemberId,
    dialer: Dialer,
    clients: Mutex<BTreeMap<MemberId, PeerClient>>,
    /// Locked after `clients`. It can have members that are not known yet.
    addresses: Mutex<Addresses>,
    metrics: PeersMetrics,
    removed: Signal,
    /// Whether a forced member has told this one so. It is set before `removed` is raised.
    is_left_behind: AtomicBool,
    is_unreachable: AtomicBool,
    has_been_called: AtomicBool,
    inflow: Meter,
    /// The error of the last introduction to each member, if that has failed.
    errors: Mutex<BTreeMap<MemberId, String>>,
    /// The members that have said that they have diverged.
    diverged: Mutex<BTreeSet<MemberId>>,
}

/// How a member connects to its peers.
#[derive(Clone, Default)]
pub struct Outgoing {
    /// Needed for members with `https://` URLs.
    pub tls: Option<Arc<Tls>>,
    /// The address that connections come from, unless the system chooses it.
    pub local_addr: Option<IpAddr>,
}

/// Creates clients for peers.
pub struct Dialer {
    caller: Caller,
    outgoing: Outgoing,
    routes: Routes,
}

/// The connections to one peer. Each is established when it is first used or found missing, and again after
/// it was lost.
#[derive(Clone)]
pub struct PeerClient {
    name: Arc<str>,
    peer_urls: Arc<[String]>,
    channel: Channel,
    transfers: Channel,
    meter: Meter,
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
        outgoing: Outgoing,
    ) -> Self {
        Self::new(Caller::new(cluster_id, None, origin_state), outgoing)
    }

    fn new(caller: Caller, outgoing: Outgoing) -> Self {
        let routes = Routes::new();
        Self {
            caller,
            outgoing,
            routes,
        }
    }

    /// Returns a client for a peer with these URLs.
    pub fn dial(&self, name: &str, peer_urls: &[String]) -> PeerClient {
        self.dial_with(name, peer_urls, None, channel_options())
    }

    fn dial_with(
        &self,
        name: &str,
        peer_urls: &[String],
        address: Option<IpAddr>,
        options: ChannelOptions,
    ) -> PeerClient {
        let channel = match peer_urls.iter().find_map(|url| self.routes.get(url)) {
            Some(addr) => Channel::new(*addr, options),
            None => self.outgoing.channel(peer_urls, address, options),
        };
        let meter = Meter::default();
        PeerClient {
            name: name.into(),
            transfers: channel.for_transfers(meter.clone()),
            meter,
            peer_urls: peer_urls.into(),
            channel,
            caller: self.caller.clone(),
        }
    }
}

impl Peers {
    /// Creates an empty set of clients for a member of this cluster.
    pub fn new(
        cluster_id: ClusterId,
        member_id: MemberId,
        origin_state: OriginState,
        outgoing: Outgoing,
    ) -> Self {
        Self {
            member_id,
            dialer: Dialer::new(
                Caller::new(Some(cluster_id), Some(member_id), origin_state),
                outgoing,
            ),
            clients: Mutex::default(),
            addresses: Mutex::default(),
            metrics: PeersMetrics::default(),
            removed: Signal::new(),
            is_left_behind: AtomicBool::new(false),
            is_unreachable: AtomicBool::new(false),
            has_been_called: AtomicBool::new(false),
            inflow: Meter::default(),
            errors: Mutex::default(),
            diverged: Mutex::default(),
        }
    }

    /// Reaches the members with these URLs at other addresses, without TLS.
    #[must_use]
    pub fn with_routes(mut self, routes: Routes) -> Self {
        self.dialer.routes = routes;
        self
    }

    /// Sets the meter of this member's peer port.
    #[must_use]
    pub fn with_inflow(self, inflow: Meter) -> Self {
        Self { inflow, ..self }
    }

    pub(crate) fn inflow(&self) -> &Meter {
        &self.inflow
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
        self.announced()
            .retain(|id, _| !members.is_removed(id.get()));
        self.metrics.forget_removed(members);
        for member in members.iter() {
            let id = MemberId(member.id);
            let known = clients.get(&id);
            if known.is_none_or(|known| *known.peer_urls != member.peer_urls) {
                clients.insert(id, self.dial_member(id, &member.name, &member.peer_urls));
            }
        }
    }

    /// Notes the address that a member has announced, or that it has none. The address is dialed before
    /// the hosts in the member's URLs, for which DNS may still have an old one. Returns whether it is new.
    pub fn note_address(&self, id: MemberId, address: Option<IpAddr>) -> bool {
        let (mut clients, mut all) = (self.clients(), self.announced());
        let has_room = all.len() < ADDRESSES_MAX || all.contains_key(&id);
        let before = match address {
            Some(_) if !has_room => return false,
            Some(address) => all.insert(id, address),
            None => all.remove(&id),
        };
        drop(all);
        if let Some(client) = clients.get_mut(&id).filter(|_| before != address) {
            *client = self.dial_member(id, &client.name, &client.peer_urls);
        }
        before != address
    }

    /// The addresses that members have announced.
    pub fn addresses(&self) -> Addresses {
        self.announced().clone()
    }

    fn announced(&self) -> MutexGuard<'_, Addresses> {
        self.addresses
            .lock()
            .expect("no panic while this lock is held")
    }

    /// Returns a client whose calls only this member accepts.
    fn dial_member(&self, id: MemberId, name: &str, peer_urls: &[String]) -> PeerClient {
        let address = self.announced().get(&id).copied();
        let client = self
            .dialer
            .dial_with(name, peer_urls, address, channel_options());
        let caller = client.caller.calling(id);
        PeerClient { caller, ..client }
    }

    /// Returns a client for a peer with these URLs.
    pub fn dial(&self, name: &str, peer_urls: &[String]) -> PeerClient {
        self.dialer.dial(name, peer_urls)
    }

    /// Returns a client for the takeover of etcd. It tries to connect at least once in each `interval`.
    pub fn dial_for_takeover(&self, peer_urls: &[String], interval: Duration) -> PeerClient {
        let options = ChannelOptions {
            backoff_max: interval,
            ..channel_options()
        };
        self.dialer.dial_with("", peer_urls, None, options)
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

    /// Whether it was removed by a member that was started with `--force-new-cluster`.
    pub fn is_left_behind(&self) -> bool {
        self.is_left_behind.load(Relaxed)
    }

    /// Handles an error of a peer, which may be that this member was removed.
    pub fn failed(&self, status: &Status) {
        if Refusal::of(status) == Some(Refusal::Removed) {
            let is_forced = status.metadata().contains_key(FORCED_KEY);
            self.is_left_behind.fetch_or(is_forced, Relaxed);
            self.removed.raise();
        }
    }

    /// Records why a call to a member has failed, or that it has succeeded.
    pub fn note_error(&self, id: MemberId, error: Option<&str>) {
        let named = self
            .get(id)
            .zip(error)
            .map(|(peer, error)| peer.describe(error));
        let mut errors = self
            .errors
            .lock()
            .expect("no panic while this lock is held");
        errors.remove(&id);
        errors.extend(named.map(|it| (id, it)));
    }

    /// Names each member whose last recorded call has failed, with the error.
    pub fn errors(&self) -> Vec<String> {
        let ids = self.ids();
        let errors = self
            .errors
            .lock()
            .expect("no panic while this lock is held");
        ids.iter()
            .filter_map(|id| errors.get(id).cloned())
            .collect()
    }

    /// Records that a member has said that it has diverged. Unknown members are ignored.
    pub fn note_diverged(&self, id: MemberId) {
        let known = self.get(id).map(|_| id);
        self.diverged
            .lock()
            .expect("no panic while this lock is held")
            .extend(known);
    }

    /// The members that have said that they have diverged.
    pub fn diverged(&self) -> BTreeSet<MemberId> {
        self.diverged
            .lock()
            .expect("no panic while this lock is held")
            .clone()
    }

    /// Records that another member has called this one.
    pub fn note_call(&self) {
        self.has_been_called.store(true, Relaxed);
    }

    /// Whether there are other members, and none has called this one since its start.
    pub(crate) fn awaits_first_call(&self) -> bool {
        !self.has_been_called.load(Relaxed) && !self.others().is_empty()
    }

    /// Records whether the others answer this member, but do not call it. Returns whether that has changed.
    pub fn set_unreachable(&self, is_unreachable: bool) -> bool {
        self.is_unreachable.swap(is_unreachable, Relaxed) != is_unreachable
    }

    /// Says what helps if they do not.
    pub fn unreachability(&self) -> Option<String> {
        let own = self
            .is_unreachable
            .load(Relaxed)
            .then(|| self.get(self.member_id))??;
        Some(format!(
            "other members answer, but none has reached this member at {}; check --listen-peer-urls and the \
             firewall, or give it a URL that they can reach with `etcdctl member update {:x} --peer-urls=URL`",
            own.peer_urls.join(","),
            self.member_id
        ))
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
    pub fn others(&self) -> Vec<PeerClient> {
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

impl Outgoing {
    /// Returns a channel to any of the URLs of a member. All were checked when the member was added.
    /// With an `address`, each is tried there first.
    fn channel(
        &self,
        peer_urls: &[String],
        address: Option<IpAddr>,
        options: ChannelOptions,
    ) -> Channel {
        let endpoint = |url: &String| {
            let endpoint = Endpoint::of(&Url::parse(url).ok()?, self.tls.as_ref());
            let reported = endpoint.inspect_err(|error| {
                tracing::error!(
                    code = "peer-url-unusable",
                    %error,
                    "cannot connect to a member"
                )
            });
            let endpoint = reported.ok()?.with_local_addr(self.local_addr);
            Some(endpoint.with_handshake_timeout(HANDSHAKE_TIMEOUT))
        };
        let named: Vec<Endpoint> = peer_urls.iter().filter_map(endpoint).collect();
        let announced = named.iter().filter_map(|it| it.at(address?));
        let mut endpoints = announced.chain(named.iter().cloned());
        let invalid = || Authority::from_static("invalid.peer.url:0").into();
        Channel::to_any(endpoints.next().unwrap_or_else(invalid), endpoints, options)
    }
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

    /// Puts the name or the URLs of the peer before an error.
    pub fn describe(&self, error: &str) -> String {
        match &*self.name {
            "" => format!("{}: {error}", self.peer_urls.join(",")),
            name => format!("{name}: {error}"),
        }
    }

    /// Whether the host of the peer refuses a new connection.
    pub(crate) async fn is_refused(&self) -> bool {
        self.channel.is_refused().await
    }

    /// Asks which other voters answer the peer. The answer takes two round trips, each of which may take an election
    /// timeout.
    pub async fn neighbours(&self, election_timeout: Duration) -> Vec<Neighbour> {
        let mut rpc = self.rpc();
        match clock::timeout(2 * election_timeout, rpc.survey(SurveyRequest {})).await {
            Ok(Ok(answer)) => answer.into_inner().neighbours,
            _ => Vec::new(),
        }
    }

    /// Whether this member has a connection to the peer.
    pub fn is_up(&self) -> bool {
        self.channel.is_up()
    }

    /// Whether the last attempt to connect has failed.
    pub fn is_down(&self) -> bool {
        self.channel.is_down()
    }

    /// Whether all URLs of the peer have TLS.
    pub fn uses_tls(&self) -> bool {
        let is_tls = |url: &String| Url::parse(url).is_ok_and(|it| it.is_tls());
        self.peer_urls.iter().all(is_tls)
    }

    /// See [`Channel::tls_error`].
    pub fn tls_error(&self) -> Option<String> {
        self.channel.tls_error()
    }

    /// See [`Channel::page_or_refusal`]. It uses HTTP/1.1, which etcd's peer port needs.
    ///
    /// # Errors
    /// There is no connection, or no response within the `limit`.
    pub async fn page(
        &self,
        path: &str,
        bytes_max: usize,
        limit: Duration,
    ) -> io::Result<Response<Bytes>> {
        let limit = Some(limit);
        self.channel.page_or_refusal(path, bytes_max, limit).await
    }

    /// See [`Channel::has_page_over_http2`].
    pub async fn has_page_over_http2(&self, path: &str) -> bool {
        self.channel.has_page_over_http2(path).await
    }

    /// Waits until the peer is connected, or a dial has failed. A step that is not repeated calls this before its time
    /// limit begins. Otherwise a slow name server would make a running peer count as down.
    pub async fn dialed(self) -> Self {
        self.channel.connect().await;
        self
    }

    /// Returns a client for the takeover of etcd.
    pub fn takeover_rpc(&self) -> TakeoverRpc {
        TakeoverRpc::new(self.service(&self.channel))
    }

    /// Returns a client for the notices about generations.
    pub fn generations_rpc(&self) -> GenerationsClient<InterceptedService<Channel, Caller>> {
        GenerationsClient::new(self.service(&self.channel))
    }

    fn service(&self, channel: &Channel) -> InterceptedService<Channel, Caller> {
        InterceptedService::new(channel.clone(), self.caller.clone())
    }

    /// Returns a client for the calls of the peer protocol.
    pub fn rpc(&self) -> PeerRpc {
        self.rpc_on(&self.channel)
    }

    /// The same for calls with large messages.
    pub fn transfer_rpc(&self) -> PeerRpc {
        self.rpc_on(&self.transfers)
    }

    /// Moves while those calls make progress.
    pub(crate) fn meter(&self) -> &Meter {
        &self.meter
    }

    /// Dials the connections that are missing. After the loss of a leader, a follower needs both to each other member,
    /// and by then DNS may be down or a certificate may have expired.
    pub(crate) fn keep_connected(self) {
        if !self.channel.is_up() || !self.transfers.is_up() {
            task::spawn(async move {
                self.connect(&self.channel).await;
                if self.channel.is_up() {
                    self.connect(&self.transfers).await;
                }
            });
        }
    }

    /// Opens a missing connection with a call. If an outdated address leads to another member, that member refuses the
    /// call, and the channel drops the connection. An unused one would stay until a failover needs it.
    ///
    /// The call has no time limit, because the channel closes a connection that stays silent.
    async fn connect(&self, channel: &Channel) {
        if !channel.is_up() {
            _ = self.rpc_on(channel).version(VersionRequest {}).await;
        }
    }

    fn rpc_on(&self, channel: &Channel) -> PeerRpc {
        peer_client::PeerClient::new(self.service(channel))
            .max_decoding_message_size(PEER_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(PEER_MESSAGE_BYTES_MAX)
    }
}
