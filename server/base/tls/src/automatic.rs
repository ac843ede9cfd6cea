//! Self-signed certificates for `--auto-tls` and `--peer-auto-tls`.

use std::path::Path;

use crate::TlsError;

#[cfg(feature = "aws-lc")]
mod create;

/// A self-signed certificate. It is created at the first start and reused until its files are
/// deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SelfSigned {
    /// Host names and IP addresses in the certificate.
    pub hosts: Vec<String>,
    /// Validity in years of 365 days.
    pub years: u16,
}

impl SelfSigned {
    /// Creates the files unless both exist.
    pub(crate) fn provide(&self, cert_file: &Path, key_file: &Path) -> Result<(), TlsError> {
        if cert_file.exists() && key_file.exists() {
            return Ok(());
        }
        if self.years == 0 {
            return Err(TlsError::NoValidity);
        }
        #[cfg(feature = "aws-lc")]
        return self.create(cert_file, key_file);
        #[cfg(not(feature = "aws-lc"))]
        Err(TlsError::NoGenerator)
    }
}
