//! TLS certificates of both ports. They are loaded at startup and reloaded when their files change.
//! Warns before they expire.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use quorate_config::{Config, Listen, PortConfig};
use quorate_net::{Listener, Security, url::ListenAddr};
use quorate_replication::peers::Outgoing;
use quorate_runtime::{clock, task};
use quorate_tls::{Certificate, Tls, TlsError};
use tokio::sync::Notify;
use tracing::{error, info, warn};

use super::StartError;
use crate::port::Listeners;

/// How often the files are checked for changes.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A warning is logged when a certificate is valid for less than each of these numbers of days, and
/// finally when it has expired.
const WARNING_DAYS: [i64; 4] = [30, 7, 1, 0];

/// The open listeners.
pub(super) struct Bound {
    pub(super) clients: Listeners,
    pub(super) peers: Listeners,
    pub(super) metrics: Listeners,
    pub(super) consul: Listeners,
}

impl Bound {
    /// Addresses for clients, with the ports that were assigned.
    pub(super) fn client_addrs(&self) -> Vec<ListenAddr> {
        let addr = |(listener, _): &(Listener, _)| listener.local_addr();
        self.clients.iter().map(addr).collect()
    }
}

/// TLS configuration of both ports; `None` for a port that does not use TLS.
#[derive(Clone)]
pub(super) struct Certificates {
    clients: Option<Arc<Tls>>,
    peers: Option<Arc<Tls>>,
}

impl Certificates {
    /// # Errors
    /// See [`TlsError`].
    pub(super) fn load(config: &Config) -> Result<Self, TlsError> {
        let load = |port: &PortConfig| {
            let loaded = port.tls.clone().map(Tls::load).transpose()?;
            Ok::<_, TlsError>(loaded.map(Arc::new))
        };
        Ok(Self {
            clients: load(&config.clients)?,
            peers: load(&config.peers)?,
        })
    }

    /// See [`Tls::prepare_handshakes`].
    pub(super) fn prepare_handshakes(&self) {
        self.ports().iter().for_each(|it| it.1.prepare_handshakes());
    }

    /// How the member connects to its peers.
    pub(super) fn outgoing(&self, config: &Config) -> Outgoing {
        Outgoing {
            tls: self.peers.clone(),
            local_addr: config.peer_local_addr,
        }
    }

    /// The configuration of each port with TLS.
    pub(super) fn ports(&self) -> Vec<(&'static str, Arc<Tls>)> {
        let ports = [("client", &self.clients), ("peer", &self.peers)];
        let with_tls = ports.into_iter();
        with_tls
            .filter_map(|(name, tls)| Some((name, tls.clone()?)))
            .collect()
    }

    /// Opens the listeners of all ports.
    pub(super) async fn bind(&self, config: &Config) -> Result<Bound, StartError> {
        let (clients, peers) = (self.clients.as_ref(), self.peers.as_ref());
        let consul = config.consul.as_ref().map_or(&[][..], |it| &it.listen);
        Ok(Bound {
            clients: bind(
                "--listen-client-urls",
                "client",
                &config.clients.listen,
                clients,
            )
            .await?,
            peers: bind("--listen-peer-urls", "peer", &config.peers.listen, peers).await?,
            metrics: bind("--listen-metrics-urls", "metrics", &config.metrics, clients).await?,
            consul: bind("--listen-consul", "consul", consul, clients).await?,
        })
    }

    /// Starts [`Self::follow`]. Returns what makes it check the files at once.
    pub(super) fn start_following(&self) -> Arc<Notify> {
        let check = Arc::new(Notify::new());
        task::spawn(self.clone().follow(check.clone()));
        check
    }

    /// Reloads the files when they change. `check_now` triggers a check immediately.
    async fn follow(self, check_now: Arc<Notify>) {
        let mut ports: Vec<WatchedPort> = self.ports().into_iter().map(WatchedPort::new).collect();
        if ports.is_empty() {
            return;
        }
        let mut is_asked = false;
        loop {
            for port in &mut ports {
                port.check(is_asked).await;
            }
            is_asked = tokio::select! {
                biased;
                () = check_now.notified() => true,
                () = clock::sleep(CHECK_INTERVAL) => false,
            };
        }
    }
}

/// TLS configuration of one port, and the messages already logged about it.
struct WatchedPort {
    port: &'static str,
    tls: Arc<Tls>,
    failure: Option<String>,
    /// Number of [`WARNING_DAYS`] that have been reached, by fingerprint of the certificate.
    warnings: BTreeMap<String, usize>,
}

impl WatchedPort {
    fn new((port, tls): (&'static str, Arc<Tls>)) -> Self {
        if tls.options().automatic.is_some() {
            warn!(
                code = "automatic-certificate",
                port,
                "connections are encrypted with an automatic certificate, but the other side is not authenticated"
            );
        }
        report_hosts(port, &tls);
        Self {
            port,
            tls,
            failure: None,
            warnings: BTreeMap::new(),
        }
    }

    /// Reloads the files if they have changed. If the check was requested, its result is always
    /// logged.
    async fn check(&mut self, is_asked: bool) {
        if is_asked {
            self.failure = None;
        }
        let tls = self.tls.clone();
        // The file system may be slow.
        match task::run_blocking(move || tls.reload()).await {
            Ok(false) if is_asked => info!(port = self.port, "certificate files have not changed"),
            Ok(false) => self.failure = None,
            Ok(true) => {
                info!(port = self.port, "using changed certificate files");
                report_hosts(self.port, &self.tls);
                self.failure = None;
                // The log names all certificates again, also one that had been in use earlier.
                self.warnings.clear();
            }
            Err(reason) => self.report_failure(reason.to_string()),
        }
        for certificate in self.tls.certificates() {
            self.report_expiry(&certificate);
        }
    }

    fn report_failure(&mut self, reason: String) {
        if self.failure.as_ref() != Some(&reason) {
            error!(
                code = "certificate-not-reloaded",
                port = self.port,
                error = reason,
                "cannot use changed certificate files; the previous certificates and CAs stay in use; while a \
                 revocation list is invalid, all certificates are refused"
            );
            self.failure = Some(reason);
        }
    }

    fn report_expiry(&mut self, certificate: &Certificate) {
        let reached = warnings_due(certificate.days_left());
        let known = self.warnings.get(&certificate.fingerprint);
        if known.is_some_and(|known| *known >= reached) {
            return;
        }
        self.warnings
            .insert(certificate.fingerprint.clone(), reached);
        let file = certificate.file.display();
        let valid_until = certificate.valid_until.date().to_string();
        let fingerprint = &certificate.fingerprint;
        match reached {
            0 => info!(port = self.port, %file, valid_until, fingerprint, "certificate"),
            _ if certificate.days_left() < 0 => {
                error!(
                    code = "certificate-expired",
                    port = self.port,
                    %file,
                    valid_until,
                    fingerprint,
                    "certificate has expired"
                )
            }
            _ => {
                warn!(
                    code = "certificate-expires",
                    port = self.port,
                    %file,
                    valid_until,
                    fingerprint,
                    "certificate expires soon"
                )
            }
        }
    }
}

fn report_hosts(port: &str, tls: &Tls) {
    for host in tls.hosts_without_certificate() {
        warn!(
            code = "certificate-lacks-host",
            port,
            host,
            "the certificate is not valid for an advertised host; others will refuse it"
        );
    }
}

/// How many of [`WARNING_DAYS`] have been reached.
fn warnings_due(days_left: i64) -> usize {
    let reached = WARNING_DAYS.iter().filter(|days| days_left < **days);
    reached.count()
}

async fn bind(
    flag: &'static str,
    endpoint: &'static str,
    addresses: &[Listen],
    tls: Option<&Arc<Tls>>,
) -> Result<Listeners, StartError> {
    let mut listeners = Vec::with_capacity(addresses.len());
    for Listen {
        addr,
        accepts_plain,
        accepts_tls,
        refuses_plain_grpc,
        shares_port,
    } in addresses
    {
        let listener = Listener::bind_with(addr.clone(), *shares_port).await;
        let listener = listener.map_err(|error| StartError::listen(flag, addr, error))?;
        let security = match tls.filter(|_| *accepts_tls) {
            Some(tls) => Security::tls(tls.clone(), *accepts_plain, endpoint),
            None => Security::default(),
        };
        listeners.push((listener, security.refusing_plain_grpc(*refuses_plain_grpc)));
    }
    Ok(listeners)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warns_before_and_after_a_certificate_expires() {
        let due = [365, 30, 29, 7, 6, 1, 0, -1].map(warnings_due);
        assert_eq!(due, [0, 0, 1, 1, 2, 2, 3, 4]);
    }
}
