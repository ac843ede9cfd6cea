//! Listeners and TLS settings for clients and peers.

use std::{
    collections::BTreeMap,
    iter,
    path::{Path, PathBuf},
};

use quorate_net::url::{ListenAddr, Url};
use quorate_tls::{Protocol, ProtocolError, SelfSigned, TlsOptions, TlsVersion};

use super::{
    ConfigError, Initial,
    urls::{ListenUrl, Urls},
};
use crate::cli::{DEFAULT_TLS_MIN_VERSION, TlsFlags};

/// Subdirectory of the data directory for automatic certificates.
const FIXTURES: &str = "fixtures";

/// Listeners and TLS settings of the client port or the peer port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortConfig {
    /// The addresses, without duplicates.
    pub listen: Vec<Listen>,
    /// TLS settings, if any connection uses TLS.
    pub tls: Option<TlsOptions>,
}

impl PortConfig {
    /// Whether other hosts can connect without a certificate.
    pub fn is_open_to_other_hosts(&self) -> bool {
        let mut addresses = self.open_listeners().filter_map(|it| it.addr.tcp());
        addresses.any(|it| !it.ip().is_loopback())
    }

    /// Whether any program can connect without a certificate.
    pub fn is_open(&self) -> bool {
        self.open_listeners().next().is_some()
    }

    fn open_listeners(&self) -> impl Iterator<Item = &Listen> {
        let needs_certificate = self.tls.as_ref().is_some_and(demands_certificate);
        let all = self.listen.iter();
        all.filter(move |listen| listen.accepts_plain || !needs_certificate)
    }
}

fn demands_certificate(tls: &TlsOptions) -> bool {
    tls.client_cert_auth || tls.trusted_ca_file.is_some()
}

/// A listener. As in etcd, a single address can accept both http and https.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listen {
    /// Address to listen on.
    pub addr: ListenAddr,
    /// Whether connections without TLS are accepted.
    pub accepts_plain: bool,
    /// Whether connections with TLS are accepted.
    pub accepts_tls: bool,
    /// Whether gRPC calls without TLS are refused, because they would get around client certificates.
    pub refuses_plain_grpc: bool,
    /// Whether another listener has the same port, and one of the two listens on all addresses.
    pub shares_port: bool,
}

/// Reason why the TLS flags are invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PortTlsError {
    /// There is an https URL for clients, but no certificate.
    #[error(
        "TLS key/cert (--cert-file, --key-file) must be provided for client url {0} with HTTPS scheme"
    )]
    NoClientCertificate(Url),
    /// There is an https URL for metrics, but no certificate.
    #[error(
        "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url"
    )]
    NoMetricsCertificate,
    /// There is an https URL for peers, but no certificate.
    #[error(
        "cannot listen on TLS for {0}: KeyFile and CertFile are not presented; give --peer-cert-file and \
         --peer-key-file, or --peer-auto-tls"
    )]
    NoPeerCertificate(ListenAddr),
    /// Invalid TLS versions or cipher suites.
    #[error(transparent)]
    Protocol(#[from] ProtocolError),
}

pub(super) struct Ports {
    pub(super) clients: PortConfig,
    pub(super) peers: PortConfig,
    pub(super) metrics: Vec<Listen>,
    pub(super) consul: Vec<Listen>,
    pub(super) warnings: Vec<String>,
}

impl Ports {
    pub(super) fn new(
        flags: &TlsFlags,
        data_dir: &Path,
        urls: &Urls,
        initial: &Initial,
        has_gateway: bool,
    ) -> Result<Self, ConfigError> {
        let (client_urls, peer_urls) = (&urls.listen_client[..], &urls.listen_peer[..]);
        let protocol = protocol(flags).map_err(PortTlsError::from)?;
        let mut warnings = Vec::new();
        warn_of_weak_suites(&protocol, &mut warnings);
        let fixtures = data_dir.join(FIXTURES);
        let automatic = |name, urls| automatic(flags, &fixtures.join(name), urls);
        let mut clients = choose(
            client_options(flags, &protocol),
            "auto-tls",
            flags.auto_tls.then(|| automatic("client", client_urls)),
            &mut warnings,
        );
        let mut peers = choose(
            peer_options(flags, &protocol),
            "peer-auto-tls",
            flags.peer_auto_tls.then(|| automatic("peer", peer_urls)),
            &mut warnings,
        );
        if peers.trusted_ca_file.is_none() {
            peers.server_name = initial.domain();
        }
        clients.own_hosts = tls_hosts(&urls.advertise_client);
        peers.own_hosts = tls_hosts(&initial.advertised);
        let tls_url = |urls: &[ListenUrl]| {
            let mut urls = urls.iter().map(|listen| &listen.url);
            urls.find(|url| url.is_tls()).cloned()
        };
        let client_tls_url = tls_url(client_urls).or_else(|| tls_url(&urls.listen_consul));
        let metrics_tls_url = tls_url(&urls.listen_metrics);
        let uses_tls = client_tls_url.is_some() || metrics_tls_url.is_some();
        match (client_tls_url, metrics_tls_url) {
            _ if clients.has_certificate() => {}
            (Some(url), _) => return Err(PortTlsError::NoClientCertificate(url).into()),
            (None, Some(_)) => return Err(PortTlsError::NoMetricsCertificate.into()),
            (None, None) => {}
        }
        if let Some(listen) = peer_urls.iter().find(|listen| listen.url.is_tls())
            && !peers.has_certificate()
        {
            return Err(PortTlsError::NoPeerCertificate(listen.addr.clone()).into());
        }
        warn_of_trust(flags, &mut warnings);
        warn_of_public_ports(client_urls, peer_urls, &mut warnings);
        warn_of_plain_urls(&clients, client_urls, &mut warnings);
        warn_of_plain_urls(&clients, &urls.listen_consul, &mut warnings);
        warn_of_plain_urls(&peers, peer_urls, &mut warnings);
        check_for_duplicate_addresses(urls)?;
        let is_guarded = guards_clients(&clients, client_urls, has_gateway, &mut warnings);
        let dials_tls = peers.has_certificate() || initial.has_tls();
        Ok(Self {
            clients: PortConfig {
                listen: listeners(urls, client_urls, is_guarded),
                tls: uses_tls.then_some(clients),
            },
            metrics: listeners(urls, &urls.listen_metrics, false),
            consul: listeners(urls, &urls.listen_consul, false),
            peers: PortConfig {
                listen: listeners(urls, peer_urls, false),
                tls: dials_tls.then_some(peers),
            },
            warnings,
        })
    }
}

fn protocol(flags: &TlsFlags) -> Result<Protocol, ProtocolError> {
    let min: TlsVersion = match flags.tls_min_version.as_str() {
        "" => DEFAULT_TLS_MIN_VERSION.parse()?,
        version => version.parse()?,
    };
    let max = match flags.tls_max_version.as_str() {
        "" => None,
        version => Some(version.parse()?),
    };
    Protocol::new(min, max, &names(&flags.cipher_suites))
}

fn client_options(flags: &TlsFlags, protocol: &Protocol) -> TlsOptions {
    TlsOptions {
        cert_file: file(&flags.cert_file),
        key_file: file(&flags.key_file),
        client_cert_file: file(&flags.client_cert_file),
        client_key_file: file(&flags.client_key_file),
        client_cert_auth: flags.client_cert_auth,
        trusted_ca_file: file(&flags.trusted_ca_file),
        crl_file: file(&flags.client_crl_file),
        allowed_cns: names(&flags.client_cert_allowed_cn),
        allowed_hostnames: names(&flags.client_cert_allowed_hostname),
        protocol: protocol.clone(),
        ..TlsOptions::default()
    }
}

fn peer_options(flags: &TlsFlags, protocol: &Protocol) -> TlsOptions {
    TlsOptions {
        cert_file: file(&flags.peer_cert_file),
        key_file: file(&flags.peer_key_file),
        client_cert_file: file(&flags.peer_client_cert_file),
        client_key_file: file(&flags.peer_client_key_file),
        client_cert_auth: flags.peer_client_cert_auth,
        trusted_ca_file: file(&flags.peer_trusted_ca_file),
        crl_file: file(&flags.peer_crl_file),
        allowed_cns: names(&flags.peer_cert_allowed_cn),
        allowed_hostnames: names(&flags.peer_cert_allowed_hostname),
        check_addresses: !flags.peer_skip_client_san_verification,
        protocol: protocol.clone(),
        ..TlsOptions::default()
    }
}

/// Treats an empty value as not set.
pub(super) fn file(path: &Option<String>) -> Option<PathBuf> {
    let given = path.as_ref().filter(|path| !path.is_empty());
    given.map(PathBuf::from)
}

fn names(list: &[String]) -> Vec<String> {
    let names = list.iter().map(|name| name.trim());
    let given = names.filter(|name| !name.is_empty());
    given.map(str::to_owned).collect()
}

/// Settings for `--auto-tls` and `--peer-auto-tls`. As in etcd, the other side needs no
/// certificate.
fn automatic(flags: &TlsFlags, directory: &Path, urls: &[ListenUrl]) -> TlsOptions {
    let mut hosts: Vec<String> = Vec::new();
    for host in urls.iter().filter_map(|listen| listen.url.host()) {
        if !hosts.iter().any(|known| known == host) {
            hosts.push(host.to_owned());
        }
    }
    TlsOptions {
        cert_file: Some(directory.join("cert.pem")),
        key_file: Some(directory.join("key.pem")),
        automatic: Some(SelfSigned {
            hosts,
            years: flags.self_signed_cert_validity,
        }),
        ..TlsOptions::default()
    }
}

/// Uses automatic certificates only if no others are configured.
fn choose(
    given: TlsOptions,
    flag: &str,
    automatic: Option<TlsOptions>,
    warnings: &mut Vec<String>,
) -> TlsOptions {
    match automatic {
        None => given,
        Some(_) if given.has_certificate() => {
            warnings.push(format!("ignoring --{flag} since certs given"));
            given
        }
        Some(automatic) => TlsOptions {
            protocol: given.protocol,
            ..automatic
        },
    }
}

fn tls_hosts(urls: &[Url]) -> Vec<String> {
    let hosts = urls.iter().filter(|url| url.is_tls()).filter_map(Url::host);
    hosts.map(str::to_owned).collect()
}

fn warn_of_weak_suites(protocol: &Protocol, warnings: &mut Vec<String>) {
    if !protocol.weak_suites.is_empty() {
        let weak = protocol.weak_suites.join(", ");
        warnings.push(format!("ignoring weak cipher suites: {weak}"));
    }
}

/// Warns if other machines can connect without TLS.
fn warn_of_public_ports(
    client_urls: &[ListenUrl],
    peer_urls: &[ListenUrl],
    warnings: &mut Vec<String>,
) {
    let is_open = |urls: &[ListenUrl]| {
        urls.iter().any(|listen| match &listen.addr {
            ListenAddr::Tcp(addr) => !listen.url.is_tls() && !addr.ip().is_loopback(),
            ListenAddr::Unix(_) => false,
        })
    };
    if is_open(peer_urls) {
        warnings.push(
            "the peer port has no TLS: anyone who can connect to it can read and change all data, \
             even if authentication is enabled"
                .to_owned(),
        );
    }
    if is_open(client_urls) {
        warnings
            .push("the client port has no TLS: passwords and data are sent unencrypted".to_owned());
    }
}

/// Warns of two combinations of flags with unexpected effects.
fn warn_of_trust(flags: &TlsFlags, warnings: &mut Vec<String>) {
    let has_ca = file(&flags.trusted_ca_file).is_some();
    if flags.client_cert_auth && !has_ca && file(&flags.cert_file).is_some() {
        warnings.push(
            "--client-cert-auth without --trusted-ca-file accepts certificates of all CAs that \
             the system trusts"
                .to_owned(),
        );
    }
    if has_ca && !flags.client_cert_auth {
        warnings.push(
            "--trusted-ca-file without --client-cert-auth: clients need a certificate, but its \
             common name is not used as their user name"
                .to_owned(),
        );
    }
}

fn warn_of_plain_urls(tls: &TlsOptions, urls: &[ListenUrl], warnings: &mut Vec<String>) {
    for ListenUrl { url, .. } in urls.iter().filter(|listen| !listen.url.is_tls()) {
        if tls.has_certificate() {
            warnings.push(format!(
                "{url} is served without TLS although a certificate is configured; use https:// or unixs://"
            ));
        } else if tls.client_cert_auth {
            warnings.push(format!(
                "{url} is served without TLS: client certificates are not checked"
            ));
        }
    }
}

/// Whether gRPC is refused at a URL. `is_guarded` says whether one of `--listen-client-urls` demands
/// client certificates. etcd serves no gRPC at `--listen-client-http-urls`, so operators do not expect
/// those URLs to bypass the certificate check.
fn refuses_grpc(listen: &ListenUrl, is_guarded: bool) -> bool {
    is_guarded && listen.is_for_http && !listen.url.is_tls()
}

/// Returns whether a client URL demands certificates, and warns of each URL that then refuses gRPC.
fn guards_clients(
    tls: &TlsOptions,
    urls: &[ListenUrl],
    has_gateway: bool,
    warnings: &mut Vec<String>,
) -> bool {
    let is_secure = |it: &ListenUrl| !it.is_for_http && it.url.is_tls();
    let is_guarded = demands_certificate(tls) && urls.iter().any(is_secure);
    for ListenUrl { url, .. } in urls.iter().filter(|it| refuses_grpc(it, is_guarded)) {
        warnings.push(format!(
            "{url} refuses gRPC, which would get around the client certificates; gRPC clients must \
             use --listen-client-urls"
        ));
        if has_gateway {
            warnings.push(format!(
                "the JSON gateway at {url} needs no client certificate; use https://, or turn it \
                 off with --enable-grpc-gateway=false"
            ));
        }
    }
    is_guarded
}

/// Combines URLs with and without TLS for the same address into one listener.
fn listeners(all: &Urls, urls: &[ListenUrl], is_guarded: bool) -> Vec<Listen> {
    let mut listeners: Vec<Listen> = Vec::new();
    for listen in urls {
        let (addr, is_tls) = (&listen.addr, listen.url.is_tls());
        let refuses_plain_grpc = refuses_grpc(listen, is_guarded);
        match listeners
            .iter_mut()
            .find(|known| known.addr == *addr && !is_any_port(addr))
        {
            Some(known) => {
                known.accepts_tls |= is_tls;
                known.accepts_plain |= !is_tls;
                known.refuses_plain_grpc |= refuses_plain_grpc;
            }
            None => listeners.push(Listen {
                addr: addr.clone(),
                accepts_plain: !is_tls,
                accepts_tls: is_tls,
                refuses_plain_grpc,
                shares_port: all.shares_port(addr),
            }),
        }
    }
    listeners
}

/// For port 0, the system chooses a different port for each listener.
fn is_any_port(addr: &ListenAddr) -> bool {
    matches!(addr, ListenAddr::Tcp(addr) if addr.port() == 0)
}

fn check_for_duplicate_addresses(urls: &Urls) -> Result<(), ConfigError> {
    let mut seen = BTreeMap::new();
    let flags = [
        ("listen-client-urls", &urls.listen_client),
        ("listen-peer-urls", &urls.listen_peer),
        ("listen-metrics-urls", &urls.listen_metrics),
        ("listen-consul", &urls.listen_consul),
    ];
    let of_flag = |(flag, urls)| iter::zip(iter::repeat(flag), urls);
    for (flag, listen) in flags.into_iter().flat_map(of_flag) {
        let ListenUrl { url, addr, .. } = listen;
        let other = match listen.is_for_http {
            true => "listen-client-http-urls",
            false => flag,
        };
        if is_any_port(addr) {
            continue;
        }
        if let Some((port, one, is_tls)) = seen.insert(addr, (flag, other, url.is_tls()))
            && (port != flag || is_tls == url.is_tls())
        {
            let addr = addr.clone();
            return Err(ConfigError::ListenTwice { one, other, addr });
        }
    }
    Ok(())
}
