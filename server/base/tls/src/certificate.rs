//! Information about the certificates in use, for log messages.

use std::path::{Path, PathBuf};

use rustls::pki_types::CertificateDer;
use sha2::{Digest as _, Sha256};
use time::{Duration, OffsetDateTime};

use crate::rules::parse;

/// A certificate that was read from a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// Path of the file.
    pub file: PathBuf,
    /// Time of expiry.
    pub valid_until: OffsetDateTime,
    /// SHA-256 fingerprint in hex, in the format of `openssl x509 -fingerprint -sha256`.
    pub fingerprint: String,
}

impl Certificate {
    /// Returns `None` if the certificate cannot be parsed.
    pub(crate) fn describe(cert: &CertificateDer<'_>, file: &Path) -> Option<Self> {
        let fingerprint = Sha256::digest(cert);
        let bytes = fingerprint.iter();
        let bytes: Vec<String> = bytes.map(|byte| format!("{byte:02X}")).collect();
        Some(Self {
            file: file.to_owned(),
            valid_until: parse(cert).ok()?.validity().not_after.to_datetime(),
            fingerprint: bytes.join(":"),
        })
    }

    /// Number of whole days until the certificate expires; negative if it has expired.
    pub fn days_left(&self) -> i64 {
        let left = self.valid_until - OffsetDateTime::now_utc();
        left.whole_seconds()
            .div_euclid(Duration::DAY.whole_seconds())
    }
}
