//! Reads and writes files with certificates, keys and revocation lists.

use std::{
    collections::BTreeSet,
    fs::{self, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    sync::Arc,
};

use rustls::{
    Error,
    crypto::CryptoProvider,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
    sign::CertifiedKey,
};
use x509_parser::{parse_x509_crl, pem::Pem};

use crate::{TlsError, chain, refusal::describe_tls, rules::parse};

/// File mode of certificates.
pub(crate) const PUBLIC_MODE: u32 = 0o644;
/// File mode of private keys.
pub(crate) const PRIVATE_MODE: u32 = 0o600;

const UNSUPPORTED_KEY: &str = "tls: failed to parse private key; use RSA with 2048 to 8192 bits, \
                               Ed25519, or ECDSA with P-256, P-384 or P-521";

/// Replaces a file atomically.
pub(crate) fn replace(path: &Path, content: &str, mode: u32) -> io::Result<()> {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(".new");
    let _ = fs::remove_file(&temporary);
    let mut options = OpenOptions::new();
    let mut file = options
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(&temporary)?;
    file.write_all(content.as_bytes())?;
    file.sync_all()?;
    fs::rename(&temporary, path)
}

fn read(path: &Path) -> Result<Vec<u8>, TlsError> {
    fs::read(path).map_err(|error| TlsError::Open {
        path: path.to_owned(),
        error,
    })
}

fn content(path: &Path, reason: impl Into<String>) -> TlsError {
    TlsError::Content {
        path: path.to_owned(),
        reason: reason.into(),
    }
}

/// The certificate in this file cannot be used.
pub(crate) fn invalid(path: &Path, error: &Error) -> TlsError {
    content(path, describe_tls(error))
}

/// Returns at least one certificate.
pub(crate) fn read_certs(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let pem = read(path)?;
    let certs: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem).collect();
    match certs {
        Ok(certs) if !certs.is_empty() => Ok(certs),
        Ok(_) if PrivateKeyDer::from_pem_slice(&pem).is_ok() => Err(content(
            path,
            "tls: this is a private key, not a certificate; are the two files swapped?",
        )),
        Ok(_) => Err(content(
            path,
            "tls: failed to find any PEM data in certificate input",
        )),
        Err(_) => Err(content(
            path,
            "tls: malformed PEM data in certificate input",
        )),
    }
}

/// Reads a certificate chain and its private key.
pub(crate) fn read_pair(
    cert: &Path,
    key: &Path,
    provider: &CryptoProvider,
) -> Result<Arc<CertifiedKey>, TlsError> {
    let chain = read_certs(cert)?;
    let leaf = parse(&chain[0]).map_err(|error| invalid(cert, &error))?;
    chain::check_key(&leaf).map_err(|error| invalid(cert, &error))?;
    let private = provider.key_provider.load_private_key(read_key(key)?);
    let private = private.map_err(|_| content(key, UNSUPPORTED_KEY))?;
    // `CertifiedKey::keys_match` refuses certificates that the public web does not allow.
    if private.public_key().as_deref() != Some(leaf.public_key().raw) {
        return Err(TlsError::Mismatch {
            cert: cert.to_owned(),
            key: key.to_owned(),
        });
    }
    Ok(Arc::new(CertifiedKey::new(chain, private)))
}

/// As in Go, the content determines the format of a key, and not its label.
fn read_key(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let pem = read(path)?;
    let Ok(labelled) = PrivateKeyDer::from_pem_slice(&pem) else {
        let reason = match String::from_utf8_lossy(&pem).contains("ENCRYPTED") {
            true => "tls: the private key is encrypted; decrypt it with openssl pkey",
            false => "tls: failed to find a private key",
        };
        return Err(content(path, reason));
    };
    Ok(PrivateKeyDer::try_from(labelled.secret_der().to_vec()).unwrap_or(labelled))
}

/// Reads the serial numbers of revoked certificates from one list in DER format or several lists in
/// PEM format. As in etcd, signatures and dates of the lists are ignored.
pub(crate) fn read_revoked(path: &Path) -> Result<BTreeSet<Vec<u8>>, TlsError> {
    let bytes = read(path)?;
    let malformed = || content(path, "x509: malformed certificate revocation list");
    let in_pem: Result<Vec<Pem>, _> = Pem::iter_from_buffer(&bytes).collect();
    let lists = match in_pem {
        Ok(lists) if !lists.is_empty() => lists.into_iter().map(|pem| pem.contents).collect(),
        _ => vec![bytes],
    };
    let mut serials = BTreeSet::new();
    for list in lists {
        let (_, list) = parse_x509_crl(&list).map_err(|_| malformed())?;
        let revoked = list.iter_revoked_certificates();
        serials.extend(revoked.map(|entry| entry.raw_serial().to_vec()));
    }
    Ok(serials)
}

/// Returns the files of a certificate and its key, or `None` if neither is set.
pub(crate) fn pair(
    cert: Option<&PathBuf>,
    key: Option<&PathBuf>,
) -> Result<Option<(PathBuf, PathBuf)>, TlsError> {
    let show =
        |path: Option<&PathBuf>| path.map_or_else(String::new, |path| path.display().to_string());
    match (cert, key) {
        (Some(cert), Some(key)) => Ok(Some((cert.clone(), key.clone()))),
        (None, None) => Ok(None),
        _ => Err(TlsError::IncompletePair {
            key: show(key),
            cert: show(cert),
        }),
    }
}
