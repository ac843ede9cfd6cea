//! TLS settings of a port, and the configuration created from them.

use std::{fs, os::unix::fs::MetadataExt as _, path::PathBuf, sync::Arc};

use rustls::{
    ClientConfig, ServerConfig,
    client::Resumption,
    crypto::CryptoProvider,
    server::{NoServerSessionStorage, WebPkiClientVerifier, danger::ClientCertVerifier},
    sign::{CertifiedKey, SingleCertAndKey},
};

use crate::{
    Certificate, Protocol, SelfSigned, TlsError,
    authorities::Authorities,
    files,
    port::{Current, Versions},
    revocations::Revocations,
    rules::{Rules, host_name},
    verify::{AnyServer, Verifier},
};

/// In order of preference.
const ALPN: [&[u8]; 2] = [b"h2", b"http/1.1"];

/// The TLS settings of a port.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsOptions {
    /// Certificate chain of this member (PEM).
    pub cert_file: Option<PathBuf>,
    /// Private key of `cert_file`.
    pub key_file: Option<PathBuf>,
    /// Certificate for connections to other members. Defaults to `cert_file`.
    pub client_cert_file: Option<PathBuf>,
    /// Private key of `client_cert_file`.
    pub client_key_file: Option<PathBuf>,
    /// Whether clients need a certificate. They also need one if `trusted_ca_file` is set.
    pub client_cert_auth: bool,
    /// CAs that sign the certificates of the other side. Defaults to those of the operating system.
    pub trusted_ca_file: Option<PathBuf>,
    /// List of revoked certificates.
    pub crl_file: Option<PathBuf>,
    /// Common names that are accepted. If empty, all are.
    pub allowed_cns: Vec<String>,
    /// Certificates must be valid for one of these host names, if there are any.
    pub allowed_hostnames: Vec<String>,
    /// Another name for which the certificates of servers may be valid, instead of their host.
    pub server_name: Option<String>,
    /// Whether the certificates of servers are not checked.
    pub accepts_any_server: bool,
    /// Settings for an automatic certificate, which is created if it does not exist. Connections
    /// are then encrypted, but the other side is not authenticated.
    pub automatic: Option<SelfSigned>,
    /// Whether the certificate of a client must be valid for the address from which it connects.
    /// Used for connections between members.
    pub check_addresses: bool,
    /// Hosts in the advertised URLs of this port. See
    /// [`Tls::hosts_without_certificate`](crate::Tls::hosts_without_certificate).
    pub own_hosts: Vec<String>,
    /// TLS versions and cipher suites.
    pub protocol: Protocol,
}

impl TlsOptions {
    /// Whether a certificate or a key is configured.
    pub fn has_certificate(&self) -> bool {
        self.cert_file.is_some() || self.key_file.is_some()
    }

    pub(crate) fn versions(&self) -> Versions {
        let version = |path: &PathBuf| {
            let file = fs::metadata(path).ok()?;
            Some((
                file.dev(),
                file.ino(),
                file.ctime(),
                file.ctime_nsec(),
                file.size(),
            ))
        };
        self.files().into_iter().map(version).collect()
    }

    fn files(&self) -> Vec<&PathBuf> {
        let files = [
            &self.cert_file,
            &self.key_file,
            &self.client_cert_file,
            &self.client_key_file,
            &self.trusted_ca_file,
            &self.crl_file,
        ];
        files.into_iter().flatten().collect()
    }

    /// Reads all files and creates the configuration. The `revocations` are updated even if another file is invalid.
    pub(crate) fn read(&self, revocations: &Revocations) -> Result<Current, TlsError> {
        // Get the metadata first, so that the next check detects changes that happen while reading.
        let files = self.versions();
        if let Some(path) = &self.crl_file {
            revocations.read(path)?;
        }
        let provider = Arc::new(self.protocol.provider().ok_or(TlsError::NoProvider)?);
        let read = |pair: Option<(PathBuf, PathBuf)>| {
            let read = pair.map(|(cert, key)| files::read_pair(&cert, &key, &provider));
            read.transpose()
        };
        let own = read(files::pair(
            self.cert_file.as_ref(),
            self.key_file.as_ref(),
        )?)?;
        let as_client = files::pair(
            self.client_cert_file.as_ref(),
            self.client_key_file.as_ref(),
        );
        let as_client = as_client.map_err(|error| match error {
            TlsError::IncompletePair { key, cert } => TlsError::IncompleteClientPair { key, cert },
            error => error,
        })?;
        let as_client = read(as_client)?;
        let authorities = match &self.trusted_ca_file {
            Some(path) => Authorities::read(path)?,
            // The other side is not authenticated, so no CAs are needed.
            None if self.automatic.is_some() => Authorities::default(),
            None => Authorities::of_system(),
        };
        let mut rules = Rules::new(&self.allowed_cns, &self.allowed_hostnames)?;
        // No certificate is valid for an invalid name.
        rules.server_name = self
            .server_name
            .as_ref()
            .and_then(|name| host_name(name).ok());
        rules.revocations = revocations.clone();
        let certificates = self.certificates(own.as_deref(), as_client.as_deref(), &authorities);
        let verifier = Arc::new(Verifier {
            authorities,
            rules,
            provider: provider.clone(),
        });
        let cert = own.as_ref().and_then(|own| own.cert.first().cloned());
        let must_identify = self.client_cert_auth || self.trusted_ca_file.is_some();
        let client_verifier =
            must_identify.then(|| verifier.clone() as Arc<dyn ClientCertVerifier>);
        let server = own.clone().map(|own| {
            let config = self.server_config(own, client_verifier.clone(), &provider);
            config.map(Arc::new)
        });
        let as_client = as_client.or(own);
        Ok(Current {
            server: server.transpose()?,
            client_chain: as_client.iter().flat_map(|it| it.cert.clone()).collect(),
            client_verifier,
            client: Arc::new(self.client_config(as_client, &verifier, &provider)?),
            cert,
            certificates,
            files,
        })
    }

    /// Returns information about the certificates.
    fn certificates(
        &self,
        own: Option<&CertifiedKey>,
        as_client: Option<&CertifiedKey>,
        authorities: &Authorities,
    ) -> Vec<Certificate> {
        let first = |pair: &CertifiedKey| pair.cert.first().cloned();
        let own = own.and_then(first).into_iter();
        let as_client = as_client.and_then(first).into_iter();
        let own = own.zip(&self.cert_file);
        let as_client = as_client.zip(&self.client_cert_file);
        let authorities = authorities
            .certs()
            .iter()
            .cloned()
            .zip(self.trusted_ca_file.iter().cycle());
        own.chain(as_client)
            .chain(authorities)
            .filter_map(|(cert, file)| Certificate::describe(&cert, file))
            .collect()
    }

    fn server_config(
        &self,
        own: Arc<CertifiedKey>,
        verifier: Option<Arc<dyn ClientCertVerifier>>,
        provider: &Arc<CryptoProvider>,
    ) -> Result<ServerConfig, TlsError> {
        let builder = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&self.protocol.versions())?;
        let verifier = verifier.unwrap_or_else(WebPkiClientVerifier::no_client_auth);
        let builder = builder.with_client_cert_verifier(verifier);
        let mut config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(own)));
        config.alpn_protocols = ALPN.map(<[u8]>::to_vec).to_vec();
        // The certificate is not checked when a session is resumed. Clients of etcd never resume
        // sessions.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(config)
    }

    fn client_config(
        &self,
        own: Option<Arc<CertifiedKey>>,
        verifier: &Arc<Verifier>,
        provider: &Arc<CryptoProvider>,
    ) -> Result<ClientConfig, TlsError> {
        let builder = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&self.protocol.versions())?
            .dangerous();
        let builder = builder.with_custom_certificate_verifier(
            match self.automatic.is_some() || self.accepts_any_server {
                true => Arc::new(AnyServer {
                    provider: provider.clone(),
                }),
                false => verifier.clone(),
            },
        );
        let mut config = match own {
            Some(own) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own))),
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![ALPN[0].to_vec()];
        config.resumption = Resumption::disabled();
        Ok(config)
    }
}
