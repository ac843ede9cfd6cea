//! URLs of all flags except `--initial-cluster`, with their defaults.

use quorate_net::url::{ListenAddr, Url};

use super::ConfigError;
use crate::cli::{DEFAULT_CLIENT_URL, Options, UrlList};

const DEFAULT_PEER_URL: &str = "http://localhost:2380";

const HTTP_FLAG: &str = "listen-client-http-urls";

pub(super) struct Urls {
    pub(super) listen_client: Vec<ListenUrl>,
    pub(super) listen_peer: Vec<ListenUrl>,
    pub(super) listen_metrics: Vec<ListenUrl>,
    pub(super) advertise_client: Vec<Url>,
    pub(super) advertise_peer: Vec<Url>,
}

/// A listen URL and its address.
pub(super) struct ListenUrl {
    pub(super) url: Url,
    pub(super) addr: ListenAddr,
    /// Whether it is one of `--listen-client-http-urls`.
    pub(super) is_for_http: bool,
}

impl Urls {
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
        Ok(Self {
            listen_client,
            listen_peer: listen_urls(
                "listen-peer-urls",
                or_default(given(&options.listen_peer_urls), DEFAULT_PEER_URL),
            )?,
            listen_metrics: listen_urls(
                "listen-metrics-urls",
                given(&options.listen_metrics_urls).unwrap_or_default(),
            )?,
            advertise_client: advertised(
                "advertise-client-urls",
                or_default(advertise_client_given, DEFAULT_CLIENT_URL),
            )?,
            advertise_peer: advertised(
                "initial-advertise-peer-urls",
                or_default(
                    given(&options.initial_advertise_peer_urls),
                    DEFAULT_PEER_URL,
                ),
            )?,
        })
    }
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
