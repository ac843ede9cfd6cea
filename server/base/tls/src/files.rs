//! Reads and writes files with certificates, keys and revocation lists.

use std::{
    collections::BTreeSet,
    fs::{self, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    sync::Arc,
};

use encoding_rs::UTF_8;
use pem::Pem;
use rustls::{
    Error,
    crypto::CryptoProvider,
    pki_types::{CertificateDer, PrivateKeyDer},
    sign::CertifiedKey,
};
use x509_parser::parse_x509_crl;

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

/// Returns the blocks of a file in PEM format whose label ends with `label`. As in etcd, a file may have other blocks,
/// and labels such as `TRUSTED CERTIFICATE` count, too.
///
/// # Errors
/// There is no such block. The message begins with `failure`, and says what the file is instead.
fn blocks(path: &Path, bytes: &[u8], label: &str, failure: &str) -> Result<Vec<Pem>, TlsError> {
    let all = pem::parse_many(UTF_8.decode(bytes).0.as_bytes())
        .map_err(|error| content(path, format!("tls: malformed PEM data: {error}")))?;
    let (wanted, others): (Vec<_>, Vec<_>) =
        all.into_iter().partition(|it| it.tag().ends_with(label));
    let kind = match (others.first().map(Pem::tag), bytes) {
        _ if !wanted.is_empty() => return Ok(wanted),
        (Some(other), _) if other.ends_with("PRIVATE KEY") && label == "CERTIFICATE" => {
            let reason =
                "tls: this is a private key, not a certificate; are the two files swapped?";
            return Err(content(path, reason));
        }
        (Some(other), _) => &format!("has the label {other:?}, not {label:?}"),
        (None, []) => "is empty",
        (None, [0x30, 0x81 | 0x82, ..]) => "is in DER or PKCS #12; convert it to PEM with openssl",
        (None, _) => "has no block that begins with the line -----BEGIN",
    };
    Err(content(path, format!("{failure}: the file {kind}")))
}

/// Returns at least one certificate.
pub(crate) fn read_certs(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let failure = "tls: failed to find any PEM data in certificate input";
    let certs = blocks(path, &read(path)?, "CERTIFICATE", failure)?;
    Ok(certs
        .into_iter()
        .map(|it| it.into_contents().into())
        .collect())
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
    let key = blocks(
        path,
        &read(path)?,
        "PRIVATE KEY",
        "tls: failed to find a private key",
    )?
    .remove(0);
    if key.tag().starts_with("ENCRYPTED") || key.headers().get("DEK-Info").is_some() {
        return Err(content(
            path,
            "tls: the private key is encrypted; decrypt it with openssl pkey",
        ));
    }
    let label = key.tag().to_owned();
    PrivateKeyDer::try_from(key.into_contents()).map_err(|_| {
        content(
            path,
            format!("{UNSUPPORTED_KEY}, in PKCS #8; the file has the label {label:?}"),
        )
    })
}

/// Reads the serial numbers of revoked certificates from one list in DER format or several lists in
/// PEM format. As in etcd, signatures and dates of the lists are ignored.
pub(crate) fn read_revoked(path: &Path) -> Result<BTreeSet<Vec<u8>>, TlsError> {
    let bytes = read(path)?;
    let failure = "x509: malformed certificate revocation list";
    let malformed = || content(path, failure);
    let lists = match parse_x509_crl(&bytes).is_ok() {
        true => vec![bytes],
        false => blocks(path, &bytes, "CRL", failure)?
            .into_iter()
            .map(Pem::into_contents)
            .collect(),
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

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(text: &str, label: &str) -> Result<usize, String> {
        let found = blocks("f".as_ref(), text.as_bytes(), label, "no");
        found.map(|it| it.len()).map_err(|it| it.to_string())
    }

    #[test]
    fn blocks_are_found_as_by_etcd_and_other_files_are_named() {
        let block = |label: &str, body: &str| {
            format!("-----BEGIN {label}-----\r\n{body}\r\n-----END {label}-----\r\n")
        };
        let bundle = [
            ("TRUSTED CERTIFICATE", "YQ=="),
            ("X509 CRL", "  YQ=="),
            ("CERTIFICATE", "Comment: x\r\n\r\nYQ=="),
        ];
        let bundle = bundle.map(|(label, body)| block(label, body)).concat();
        assert_eq!(labels(&bundle, "CERTIFICATE"), Ok(2));
        assert_eq!(labels(&bundle, "CRL"), Ok(1));
        assert_eq!(
            labels(&block("ECDSA PRIVATE KEY", "YQ=="), "PRIVATE KEY"),
            Ok(1)
        );
        let request = labels(&block("CERTIFICATE REQUEST", "YQ=="), "CERTIFICATE")
            .expect_err("no certificate");
        assert!(
            request.contains(r#"has the label "CERTIFICATE REQUEST""#),
            "{request}"
        );
        assert!(labels("", "CRL").is_err_and(|it| it.ends_with("is empty")));
    }

    #[test]
    fn blocks_are_found_in_utf_16_and_after_text_in_any_encoding() {
        let block = "-----BEGIN X509 CRL-----\r\nYQ==\r\n-----END X509 CRL-----\r\n";
        let marked = format!("\u{feff}{block}");
        let wide = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [
            wide,
            marked.into(),
            [b"caf\xe9\n", block.as_bytes()].concat(),
        ] {
            let found = blocks("f".as_ref(), &bytes, "CRL", "no").expect("a block");
            assert_eq!(found[0].contents(), b"a");
        }
    }
}
