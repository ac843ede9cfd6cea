//! The revocation list of a port, which follows its file even while other files of the port are invalid.

use std::{
    collections::BTreeSet,
    path::Path,
    sync::{Arc, PoisonError, RwLock},
};

use rustls::CertificateError;

use crate::{TlsError, files};

/// The serial numbers of revoked certificates, or `None` while the file cannot be read. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct Revocations(Arc<RwLock<Option<BTreeSet<Vec<u8>>>>>);

impl Default for Revocations {
    /// Returns an empty list.
    fn default() -> Self {
        Self(Arc::new(RwLock::new(Some(BTreeSet::new()))))
    }
}

impl Revocations {
    /// Reads the revocation list from a file. If the file cannot be read, all certificates are refused, as in etcd,
    /// because the previous list may lack a certificate that was stolen.
    pub(crate) fn read(&self, path: &Path) -> Result<(), TlsError> {
        let read = files::read_revoked(path);
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = read.as_ref().ok().cloned();
        read.map(drop)
    }

    /// Checks the serial number of a certificate.
    pub(crate) fn check(&self, serial: &[u8]) -> Result<(), CertificateError> {
        match &*self.0.read().unwrap_or_else(PoisonError::into_inner) {
            None => Err(CertificateError::UnknownRevocationStatus),
            Some(revoked) if revoked.contains(serial) => Err(CertificateError::Revoked),
            Some(_) => Ok(()),
        }
    }
}
