//! Files of `quorate cert`.

use std::{
    fs, io,
    net::IpAddr,
    path::{Path, PathBuf},
};

use encoding_rs::UTF_8;
use rustls::pki_types::{CertificateDer, pem::PemObject as _};
use x509_parser::{extensions::GeneralName, parse_x509_certificate};

use super::{
    CertError,
    authority::{Authority, Issued},
};
use crate::files::{PRIVATE_MODE, PUBLIC_MODE, replace};

const AUTHORITY_CERT: &str = "ca.crt";
const AUTHORITY_KEY: &str = "ca.key";

/// The directory for the files of a CA and the certificates signed by it.
pub(super) struct Directory(PathBuf);

impl Directory {
    pub(super) fn of(path: &Path) -> Self {
        Self(path.to_owned())
    }

    pub(super) fn create(path: &Path) -> Result<Self, CertError> {
        fs::create_dir_all(path).map_err(|error| write_error(path, error))?;
        Ok(Self::of(path))
    }

    /// Writes a new CA. The key is written first, because the certificate is useless without it.
    pub(super) fn write_authority(
        &self,
        cert_pem: &str,
        key_pem: &str,
    ) -> Result<String, CertError> {
        let (cert, key) = (self.0.join(AUTHORITY_CERT), self.0.join(AUTHORITY_KEY));
        for path in [&cert, &key] {
            if path.exists() {
                return Err(CertError::AuthorityExists(path.clone()));
            }
        }
        write(&key, key_pem, PRIVATE_MODE)?;
        write(&cert, cert_pem, PUBLIC_MODE)?;
        Ok(format!(
            "{}: CA certificate, for all members and clients\n\
             {}: CA key, which can sign for any name; do not copy it to members or clients\n",
            cert.display(),
            key.display()
        ))
    }

    pub(super) fn authority(&self) -> Result<Authority, CertError> {
        let read = |name| {
            let path = self.0.join(name);
            let text = fs::read(&path).map(|it| UTF_8.decode(&it).0.into_owned());
            text.map_err(|error| CertError::NoAuthority {
                path,
                dir: self.0.display().to_string(),
                error,
            })
        };
        let (cert, key) = (read(AUTHORITY_CERT)?, read(AUTHORITY_KEY)?);
        let path = self.0.join(AUTHORITY_CERT);
        match Authority::load(&cert, &key) {
            Ok(Some(authority)) => Ok(authority),
            Ok(None) => Err(CertError::KeyMismatch(path)),
            Err(error) => Err(CertError::BadAuthority { path, error }),
        }
    }

    /// The hosts in the certificate with this name, if there is one.
    pub(super) fn hosts(&self, name: &str) -> Vec<String> {
        let read = || {
            let der = CertificateDer::from_pem_file(self.0.join(format!("{name}.crt"))).ok()?;
            let (_, cert) = parse_x509_certificate(&der).ok()?;
            let names = &cert.subject_alternative_name().ok()??.value.general_names;
            Some(names.iter().filter_map(host).collect())
        };
        read().unwrap_or_default()
    }

    /// Writes a certificate and its key, replacing existing files. [`check_name`] must accept
    /// `name`.
    pub(super) fn write(
        &self,
        name: &str,
        issued: &Issued,
        purpose: &str,
    ) -> Result<String, CertError> {
        let cert = self.0.join(format!("{name}.crt"));
        let key = self.0.join(format!("{name}.key"));
        write(&key, &issued.key_pem, PRIVATE_MODE)?;
        write(&cert, &issued.cert_pem, PUBLIC_MODE)?;
        Ok(format!(
            "{}, {}: {purpose}; valid until {}\n",
            cert.display(),
            key.display(),
            issued.valid_until
        ))
    }
}

fn host(name: &GeneralName<'_>) -> Option<String> {
    match *name {
        GeneralName::DNSName(name) => Some(name.to_owned()),
        GeneralName::IPAddress(bytes) => {
            let (four, six) = (<[u8; 4]>::try_from(bytes), <[u8; 16]>::try_from(bytes));
            let address = four.map(IpAddr::from).or(six.map(IpAddr::from));
            Some(address.ok()?.to_string())
        }
        _ => None,
    }
}

/// Rejects names that are empty or would refer to another directory.
pub(super) fn check_name(name: &str) -> Result<(), CertError> {
    match name.is_empty() || name.contains(['/', '\0']) {
        true => Err(CertError::Name(name.to_owned())),
        false => Ok(()),
    }
}

fn write(path: &Path, content: &str, mode: u32) -> Result<(), CertError> {
    replace(path, content, mode).map_err(|error| write_error(path, error))
}

fn write_error(path: &Path, error: io::Error) -> CertError {
    CertError::Write {
        path: path.to_owned(),
        error,
    }
}
