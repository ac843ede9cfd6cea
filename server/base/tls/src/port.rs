//! TLS configuration of a port, and of connections to the same port of other members.

use std::sync::{Arc, PoisonError, RwLock};

use rustls::{
    ClientConfig, ServerConfig,
    pki_types::{CertificateDer, ServerName},
};

use crate::{Certificate, TlsError, TlsOptions, hosts::Hosts};

/// The TLS configuration in use. [`Tls::reload`] updates it after changes of its files.
#[derive(Debug)]
pub struct Tls {
    options: TlsOptions,
    current: RwLock<Current>,
}

/// Configuration created from the content of the files.
#[derive(Clone, Debug)]
pub(crate) struct Current {
    /// `None` if there is no certificate.
    pub(crate) server: Option<Arc<ServerConfig>>,
    pub(crate) client: Arc<ClientConfig>,
    /// The certificate of this port.
    pub(crate) cert: Option<CertificateDer<'static>>,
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
        let current = options.read()?;
        Ok(Self {
            options,
            current: RwLock::new(current),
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

    fn read<T>(&self, get: impl FnOnce(&Current) -> T) -> T {
        get(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Reads the files again if any of them has changed. Returns whether this was the case.
    ///
    /// # Errors
    /// See [`TlsError`]. The previous configuration remains in use.
    pub fn reload(&self) -> Result<bool, TlsError> {
        let files = self.options.versions();
        if self.read(|current| current.files == files) {
            return Ok(false);
        }
        let mut read = self.options.read();
        // Files that were replaced meanwhile may have been read partly in their old version.
        if self.options.versions() != files {
            read = self.options.read();
        }
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = read?;
        Ok(true)
    }
}

#[cfg(test)]
mod tests;
