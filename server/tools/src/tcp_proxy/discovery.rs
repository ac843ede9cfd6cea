//! Finds the members by the SRV records of a domain, for `--discovery-srv`.

use std::io;

use quorate_config::SrvService;
use quorate_net::dns::{Resolver, SrvRecord};
use quorate_runtime::clock;
use quorate_tls::{Tls, TlsOptions};
use tokio::net::{TcpStream, lookup_host};
use tokio_rustls::{TlsConnector, rustls::pki_types::ServerName};

use super::{CONNECT_TIMEOUT, ProxyError};
use crate::cli::GatewayCommand;

/// Services of the client ports with and without TLS.
const SERVICES: [(&str, bool); 2] = [("etcd-client-ssl", true), ("etcd-client", false)];

/// Returns the client ports of the members. As in etcd, only those are returned that have a valid
/// certificate for the domain, unless `--insecure-discovery` is set.
pub(super) async fn find(command: &GatewayCommand) -> Result<Vec<SrvRecord>, ProxyError> {
    let service = SrvService {
        domain: command.discovery_srv.clone(),
        suffix: command.discovery_srv_name.clone(),
    };
    let resolver = Resolver::of_system();
    let (mut found, mut failures) = (Vec::new(), Vec::new());
    for (name, has_tls) in SERVICES {
        match resolver.srv(&service.record(name)).await {
            Ok(records) => found.extend(records.into_iter().map(|record| (record, has_tls))),
            Err(error) => failures.push(error.to_string()),
        }
    }
    if found.is_empty() {
        return Err(ProxyError::Discovery(failures.join(" and ")));
    }
    if command.insecure_discovery {
        return Ok(found.into_iter().map(|(record, _)| record).collect());
    }
    let ca_file = command.trusted_ca_file.as_ref();
    let tls = Tls::load(TlsOptions {
        trusted_ca_file: ca_file.filter(|path| !path.is_empty()).map(Into::into),
        ..TlsOptions::default()
    });
    let tls = tls.map_err(|error| ProxyError::Authorities(error.to_string()))?;
    let connector = TlsConnector::from(tls.client());
    let mut valid = Vec::new();
    for (record, has_tls) in found {
        let checked = match has_tls {
            true => check(&record, &service.domain, &connector).await,
            false => Err(io::Error::other("it has no TLS")),
        };
        match checked {
            Ok(()) => valid.push(record),
            Err(error) => tracing::warn!(
                code = "gateway-discovery",
                host = record.host, port = record.port, %error,
                "ignoring an insecure endpoint; --insecure-discovery accepts it"
            ),
        }
    }
    Ok(valid)
}

/// Checks that the certificate of a member is valid for the domain.
async fn check(record: &SrvRecord, domain: &str, connector: &TlsConnector) -> io::Result<()> {
    let domain = domain.trim_end_matches('.').to_owned();
    let name = ServerName::try_from(domain).map_err(io::Error::other)?;
    let addrs: Vec<_> = lookup_host((record.host.as_str(), record.port))
        .await?
        .collect();
    let handshake = async {
        let stream = TcpStream::connect(&addrs[..]).await?;
        connector.connect(name, stream).await.map(drop)
    };
    let checked = clock::timeout(CONNECT_TIMEOUT, handshake).await;
    checked.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}
