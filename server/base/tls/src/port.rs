//! TLS configuration of a port, and of connections to the same port of other members.

use std::sync::{Arc, PoisonError, RwLock};

use rustls::{
    ClientConfig, ServerConfig,
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::danger::ClientCertVerifier,
};

use crate::{
    Certificate, TlsError, TlsOptions, hosts::Hosts, refusal::describe_tls,
    revocations::Revocations,
};

/// The TLS configuration in use. [`Tls::reload`] updates it after changes of its files.
#[derive(Debug)]
pub struct Tls {
    options: TlsOptions,
    current: RwLock<Current>,
    revocations: Revocations,
}

/// Configuration created from the content of the files.
#[derive(Clone, Debug)]
pub(crate) struct Current {
    /// `None` if there is no certificate.
    pub(crate) server: Option<Arc<ServerConfig>>,
    pub(crate) client: Arc<ClientConfig>,
    /// The certificate of this port.
    pub(crate) cert: Option<CertificateDer<'static>>,
    /// The chain that this side presents as a client. Empty if it has none.
    pub(crate) client_chain: Vec<CertificateDer<'static>>,
    /// Checks the certificates of clients. `None` if the port asks for none.
    pub(crate) client_verifier: Option<Arc<dyn ClientCertVerifier>>,
    pub(crate) certificates: Vec<Certificate>,
    pub(crate) files: Versions,
}

/// Metadata of the files, to detect changes without reading them.
pub(crate) type Versions = Vec<Option<(u64, u64, i64, i64, u64)>>;

impl Tls {
    /// Reads the files and creates the configuration.
    ///
    /// # Errors
    /// See [`TlsError`].
    pub fn load(options: TlsOptions) -> Result<Self, TlsError> {
        if let (Some(automatic), Some(cert), Some(key)) =
            (&options.automatic, &options.cert_file, &options.key_file)
        {
            automatic.provide(cert, key)?;
        }
        let revocations = Revocations::default();
        let current = options.read(&revocations)?;
        Ok(Self {
            options,
            current: RwLock::new(current),
            revocations,
        })
    }

    /// The settings from the command line.
    pub fn options(&self) -> &TlsOptions {
        &self.options
    }

    /// Configuration for new incoming connections. `None` if there is no certificate.
    pub fn server(&self) -> Option<Arc<ServerConfig>> {
        self.read(|current| current.server.clone())
    }

    /// Configuration for new connections to other members.
    pub fn client(&self) -> Arc<ClientConfig> {
        self.read(|current| current.client.clone())
    }

    /// The common name in this side's certificate, if it has one.
    pub fn common_name(&self) -> Option<String> {
        let name = self.read(|current| current.cert.as_ref().map(crate::common_name_of));
        name.filter(|name| !name.is_empty())
    }

    /// The certificates in use, including those of trusted CAs.
    pub fn certificates(&self) -> Vec<Certificate> {
        self.read(|current| current.certificates.clone())
    }

    /// Returns the hosts in the advertised URLs for which the certificate of this port is not
    /// valid. Clients that use these URLs will reject it. Always empty for automatic certificates,
    /// which are not verified.
    pub fn hosts_without_certificate(&self) -> Vec<String> {
        let is_checked = self.options.automatic.is_none();
        let cert = self.read(|current| current.cert.clone());
        let Some(cert) = cert.filter(|_| is_checked) else {
            return Vec::new();
        };
        let valid = Hosts::of(&cert);
        let is_valid = |host: &&String| {
            let name = ServerName::try_from(host.as_str());
            name.is_ok_and(|name| valid.contains(&name))
        };
        let hosts = self.options.own_hosts.iter();
        hosts.filter(|host| !is_valid(host)).cloned().collect()
    }

    /// Checks the certificate with which this side connects, as a port with the same settings would. Returns its hosts,
    /// or `None` if such a port asks for no certificate.
    ///
    /// # Errors
    /// The reason why the port would refuse the certificate.
    pub fn check_as_client(&self) -> Result<Option<Hosts>, String> {
        let current = self.read(Current::clone);
        let presented = current.client_chain.split_first();
        let (Some(verifier), Some((leaf, intermediates))) = (current.client_verifier, presented)
        else {
            return Ok(None);
        };
        let verified = verifier.verify_client_cert(leaf, intermediates, UnixTime::now());
        verified.map_err(|error| describe_tls(&error))?;
        Ok(Some(Hosts::of(leaf)))
    }

    /// Makes AWS-LC seed its random numbers now. That takes about 50 ms of CPU time, for which the first handshake
    /// would otherwise wait.
    pub fn prepare_handshakes(&self) {
        let random = self.client().crypto_provider().secure_random;
        // If this fails, the handshakes report the error.
        let _ = random.fill(&mut [0]);
    }

    fn read<T>(&self, get: impl FnOnce(&Current) -> T) -> T {
        get(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Reads the files again if any of them has changed. Returns whether this was the case.
    ///
    /// # Errors
    /// See [`TlsError`]. The previous configuration remains in use, except for the revocation list.
    pub fn reload(&self) -> Result<bool, TlsError> {
        let files = self.options.versions();
        if self.read(|current| current.files == files) {
            return Ok(false);
        }
        // Forget the versions of the files. A failed reload still changes the revocation list, so the files must be read
        // again even if the operator puts the previous ones back.
        self.current
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .files
            .clear();
        let mut read = self.options.read(&self.revocations);
        // Files that were replaced meanwhile may have been read partly in their old version.
        if self.options.versions() != files {
            read = self.options.read(&self.revocations);
        }
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = read?;
        Ok(true)
    }
}

#[cfg(test)]
mod tests;
