//! URLs of all flags except `--initial-cluster`, with their defaults.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use quorate_net::url::{ListenAddr, Url};

use super::ConfigError;
use crate::cli::{DEFAULT_CLIENT_URL, Options, SET_MEMBER_LOCAL_ADDR, UrlList};

const DEFAULT_PEER_URL: &str = "http://localhost:2380";

/// Addresses for documentation (RFC 5737, RFC 3849), to which only the default route leads.
const FAR_AWAY: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(203, 0, 113, 1)),
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
];

const HTTP_FLAG: &str = "listen-client-http-urls";

pub(super) struct Urls {
    pub(super) listen_client: Vec<ListenUrl>,
    pub(super) listen_peer: Vec<ListenUrl>,
    pub(super) listen_metrics: Vec<ListenUrl>,
    pub(super) listen_consul: Vec<ListenUrl>,
    pub(super) advertise_client: Vec<Url>,
    pub(super) advertise_peer: Vec<Url>,
    pub(super) peer_local_addr: Option<IpAddr>,
    /// `--socket-reuse-port`.
    may_overlap: bool,
}

/// A listen URL and its address.
pub(super) struct ListenUrl {
    pub(super) url: Url,
    pub(super) addr: ListenAddr,
    /// Whether it is one of `--listen-client-http-urls`.
    pub(super) is_for_http: bool,
}

impl Urls {
    /// The URLs under which others know this member.
    pub(super) fn advertised(&self) -> impl Iterator<Item = &Url> {
        self.advertise_client.iter().chain(&self.advertise_peer)
    }

    pub(super) fn new(options: &Options) -> Result<Self, ConfigError> {
        let listen_client_given = given(&options.listen_client_urls);
        let advertise_client_given = given(&options.advertise_client_urls);
        if listen_client_given.is_some() && advertise_client_given.is_none() {
            return Err(ConfigError::AdvertiseMissing);
        }
        let or_default = |urls: Option<Vec<Url>>, default| {
            urls.unwrap_or_else(|| vec![Url::parse(default).expect("a default URL is well-formed")])
        };
        let mut listen_client = listen_urls(
            "listen-client-urls",
            or_default(listen_client_given, DEFAULT_CLIENT_URL),
        )?;
        listen_client.extend(listen_urls(
            HTTP_FLAG,
            given(&options.listen_client_http_urls).unwrap_or_default(),
        )?);
        let advertise_peer = given(&options.initial_advertise_peer_urls)
            .or_else(|| of_default_route(options, default_address));
        let advertise_peer = or_default(advertise_peer, DEFAULT_PEER_URL);
        Ok(Self {
            listen_client,
            may_overlap: options.socket_reuse_port,
            peer_local_addr: member_local_addr(options, &advertise_peer),
            listen_peer: listen_urls(
                "listen-peer-urls",
                or_default(given(&options.listen_peer_urls), DEFAULT_PEER_URL),
            )?,
            listen_metrics: listen_urls(
                "listen-metrics-urls",
                given(&options.listen_metrics_urls).unwrap_or_default(),
            )?,
            listen_consul: listen_urls(
                "listen-consul",
                given(&options.consul.listen_consul).unwrap_or_default(),
            )?,
            advertise_client: advertised(
                "advertise-client-urls",
                or_default(advertise_client_given, DEFAULT_CLIENT_URL),
            )?,
            advertise_peer: advertised("initial-advertise-peer-urls", advertise_peer)?,
        })
    }

    /// Whether a listener may share its port with another one of this member. etcd lets all listeners do so, but then
    /// a second member with the same ports starts, too, and gets a part of the connections.
    pub(super) fn shares_port(&self, addr: &ListenAddr) -> bool {
        let Some(own) = addr.tcp().filter(|it| self.may_overlap && it.port() != 0) else {
            return false;
        };
        let all = [
            &self.listen_client,
            &self.listen_peer,
            &self.listen_metrics,
            &self.listen_consul,
        ];
        let mut others = all.into_iter().flatten().filter_map(|it| it.addr.tcp());
        others.any(|other| {
            let has_wildcard = own.ip().is_unspecified() || other.ip().is_unspecified();
            other != own && other.port() == own.port() && has_wildcard
        })
    }
}

/// Returns the URL that etcd announces if it listens on all addresses and is given none.
fn of_default_route(
    options: &Options,
    address: impl FnOnce() -> Option<IpAddr>,
) -> Option<Vec<Url>> {
    let listened = given(&options.listen_peer_urls)?.into_iter().next()?;
    let addr = listened.listen_addr().ok()?.tcp()?;
    // These flags found a cluster with the usual default.
    let own_entry = format!("{}={DEFAULT_PEER_URL}", options.name);
    let mut entries = options.initial_cluster.iter().flat_map(|it| it.split(','));
    if !addr.ip().is_unspecified() || entries.any(|it| it.trim() == own_entry) {
        return None;
    }
    let scheme = if listened.is_tls() { "https" } else { "http" };
    let url = Url::parse(&format!(
        "{scheme}://{}",
        SocketAddr::new(address()?, addr.port())
    ));
    Some(vec![url.ok()?])
}

/// Returns the address that the default route has on this machine. Connecting a UDP socket sends nothing.
pub fn default_address() -> Option<IpAddr> {
    let any = [
        IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED),
    ];
    any.into_iter().zip(FAR_AWAY).find_map(|(any, far_away)| {
        let socket = UdpSocket::bind((any, 0)).ok()?;
        socket.connect((far_away, 1)).ok()?;
        Some(socket.local_addr().ok()?.ip())
    })
}

/// Returns the address from which etcd connects to its peers with the feature gate `SetMemberLocalAddr`.
fn member_local_addr(options: &Options, advertised: &[Url]) -> Option<IpAddr> {
    if !options.feature_gates().is_enabled(SET_MEMBER_LOCAL_ADDR) {
        return None;
    }
    let mut addresses = advertised
        .iter()
        .filter_map(|url| url.host()?.parse::<IpAddr>().ok());
    addresses.find(|it| !it.is_loopback() && !it.is_unspecified())
}

fn given(urls: &Option<UrlList>) -> Option<Vec<Url>> {
    urls.clone().and_then(UrlList::into_given)
}

fn listen_urls(flag: &'static str, urls: Vec<Url>) -> Result<Vec<ListenUrl>, ConfigError> {
    let with_addr = |url: Url| match url.listen_addr() {
        Ok(addr) => Ok(ListenUrl {
            url,
            addr,
            is_for_http: flag == HTTP_FLAG,
        }),
        Err(error) => Err(ConfigError::Listen { flag, error }),
    };
    urls.into_iter().map(with_addr).collect()
}

fn advertised(flag: &'static str, urls: Vec<Url>) -> Result<Vec<Url>, ConfigError> {
    for url in &urls {
        url.require_host().map_err(|error| ConfigError::Advertise {
            flag,
            url: url.clone(),
            error,
        })?;
    }
    Ok(urls)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Invocation, Sources, parse};

    fn options(flags: &str) -> Options {
        match parse(format!("quorate {flags}").split(' '), &Sources::NONE).unwrap() {
            Invocation::Run { options, .. } => *options,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_member_that_listens_everywhere_announces_the_default_route() {
        let announced = |flags: &str| {
            let options = options(&format!("--listen-peer-urls={flags}"));
            let urls = of_default_route(&options, || Some([10, 0, 0, 7].into()));
            urls.map(|urls| urls[0].to_string())
        };
        assert_eq!(
            announced("http://0.0.0.0:7001").unwrap(),
            "http://10.0.0.7:7001"
        );
        assert_eq!(announced("http://127.0.0.1:7001"), None);
        assert_eq!(
            announced("http://0.0.0.0:2380 --initial-cluster=default=http://localhost:2380"),
            None
        );
    }

    #[test]
    fn the_feature_gate_selects_the_first_advertised_address_that_others_can_reach() {
        let urls = "--initial-advertise-peer-urls=http://a:1,http://127.0.0.1:1,http://10.0.0.7:1";
        let local_addr = |flags: &str| Urls::new(&options(flags)).unwrap().peer_local_addr;
        assert_eq!(local_addr(urls), None);
        let flags = format!("{urls} --feature-gates=SetMemberLocalAddr=true");
        assert_eq!(local_addr(&flags), Some([10, 0, 0, 7].into()));
    }
}
