//! The first steps of a start, as far as they can run while etcd has the ports. `quorate doctor --before-takeover` uses them.

use quorate_auth::Auth;
use quorate_config::Config;
use quorate_net::{Listener, dns, url::ListenAddr};
use quorate_replication::peers::Outgoing;

use super::{RootPassword, StartError, certificates::Certificates};

/// Loads all certificates, keys and passwords as a start does. Returns how the member would connect to its peers.
///
/// # Errors
/// A start would fail.
pub fn load_credentials(config: &Config) -> Result<Outgoing, StartError> {
    let outgoing = Certificates::load(config)?.outgoing(config);
    RootPassword::read(config.root_password_file.as_deref())?;
    Auth::new(&config.auth)?;
    Ok(outgoing)
}

/// The result of opening one listen address.
pub struct TriedPort {
    /// The flag with the address.
    pub flag: &'static str,
    /// The address.
    pub addr: ListenAddr,
    /// Whether etcd has this flag, too, and so listens there while it runs.
    pub is_of_etcd: bool,
    /// The error with which a start would end.
    pub error: Option<StartError>,
}

/// Opens each TCP address, and closes it again. Unix sockets are left out, because opening one replaces etcd's file.
pub async fn try_ports(config: &Config) -> Vec<TriedPort> {
    let consul = config.consul.as_ref().map_or(&[][..], |it| &it.listen);
    let mut tried = Vec::new();
    for (flag, listen, is_of_etcd) in [
        ("--listen-client-urls", &config.clients.listen[..], true),
        ("--listen-peer-urls", &config.peers.listen, true),
        ("--listen-metrics-urls", &config.metrics, true),
        ("--listen-consul", consul, false),
    ] {
        for addr in listen.iter().filter_map(|it| it.addr.tcp()) {
            let error = Listener::bind(addr).await.err();
            tried.push((flag, addr, is_of_etcd, error));
        }
    }
    for &addr in config.dns.iter().flat_map(|it| &it.listen) {
        let error = dns::Port::bind(addr).await.err();
        tried.push(("--listen-dns", addr, false, error));
    }
    let tried = tried.into_iter().map(|(flag, addr, is_of_etcd, error)| {
        let addr = ListenAddr::Tcp(addr);
        TriedPort {
            flag,
            is_of_etcd,
            error: error.map(|it| StartError::listen(flag, &addr, it)),
            addr,
        }
    });
    tried.collect()
}
