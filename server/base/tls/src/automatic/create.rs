//! Creates a self-signed certificate.

use std::{fs, path::Path};

use rcgen::{
    CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
};
use time::{Duration, OffsetDateTime};

use super::SelfSigned;
use crate::{
    TlsError,
    files::{self, PRIVATE_MODE, PUBLIC_MODE},
};

const YEAR: Duration = Duration::days(365);

impl SelfSigned {
    pub(super) fn create(&self, cert_file: &Path, key_file: &Path) -> Result<(), TlsError> {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let cert = self.params()?.self_signed(&key)?;
        if let Some(directory) = cert_file.parent() {
            fs::create_dir_all(directory).map_err(|error| TlsError::write(directory, error))?;
        }
        files::replace(key_file, &key.serialize_pem(), PRIVATE_MODE)
            .map_err(|error| TlsError::write(key_file, error))?;
        files::replace(cert_file, &cert.pem(), PUBLIC_MODE)
            .map_err(|error| TlsError::write(cert_file, error))
    }

    fn params(&self) -> Result<CertificateParams, rcgen::Error> {
        let mut params = CertificateParams::new(&self.hosts[..])?;
        params.distinguished_name = DistinguishedName::new();
        params
            .distinguished_name
            .push(DnType::OrganizationName, "quorate");
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        params.not_before = OffsetDateTime::now_utc();
        let validity = YEAR * i32::from(self.years);
        params.not_after = params.not_before.saturating_add(validity);
        Ok(params)
    }
}
