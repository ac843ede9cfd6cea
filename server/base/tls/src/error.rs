use std::{
    fmt, io,
    path::{Path, PathBuf},
};

use crate::ProtocolError;

/// Reason why the TLS configuration cannot be loaded. The messages are those of etcd where it has
/// one.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// Invalid TLS versions or cipher suites.
    #[error(transparent)]
    Protocol(#[from] ProtocolError),
    /// Only one of certificate and key is configured.
    #[error("KeyFile and CertFile must both be present[key: {key}, cert: {cert}]")]
    IncompletePair {
        /// Path of the key, or empty.
        key: String,
        /// Path of the certificate, or empty.
        cert: String,
    },
    /// Only one of certificate and key for connections to other members is configured.
    #[error(
        "ClientKeyFile and ClientCertFile must both be present or both absent: key: {key}, cert: {cert}]"
    )]
    IncompleteClientPair {
        /// Path of the key, or empty.
        key: String,
        /// Path of the certificate, or empty.
        cert: String,
    },
    /// The value of `--self-signed-cert-validity` is 0.
    #[error("selfSignedCertValidity is invalid,it should be greater than 0")]
    NoValidity,
    /// An automatic certificate cannot be created.
    #[error("cannot create a certificate: {0}")]
    #[cfg(feature = "aws-lc")]
    Generate(#[from] rcgen::Error),
    /// The program was built without a cryptography library.
    #[error(
        "TLS needs a cryptography library: call install_default() of a CryptoProvider of \
         rustls first, or turn on the feature `aws-lc` of quorate-client"
    )]
    NoProvider,
    /// An automatic certificate is needed, but the program was built without AWS-LC.
    #[error("an automatic certificate needs the feature `aws-lc` of quorate-client")]
    NoGenerator,
    /// A file of an automatic certificate cannot be written.
    #[error("cannot write {path}: {error}")]
    Write {
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        error: io::Error,
    },
    /// A file does not exist or cannot be read.
    #[error("open {path}: {}", Lowercase(.error))]
    Open {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        error: io::Error,
    },
    /// The content of a file is invalid.
    #[error("{path}: {reason}")]
    Content {
        /// The file.
        path: PathBuf,
        /// Description of the error.
        reason: String,
    },
    /// The key does not belong to the certificate.
    #[error("tls: private key does not match public key: {key} is not the key of {cert}")]
    Mismatch {
        /// Path of the certificate.
        cert: PathBuf,
        /// Path of the key.
        key: PathBuf,
    },
    /// Both allowed common names and allowed host names are configured.
    #[error(
        "AllowedCN and AllowedHostname are mutually exclusive (cns={cns:?}, hostnames={hostnames:?})"
    )]
    ConflictingNameLists {
        /// The allowed common names.
        cns: Vec<String>,
        /// The allowed host names.
        hostnames: Vec<String>,
    },
    /// An allowed host name is not valid.
    #[error("{0:?} is not a host name or an IP address")]
    HostName(String),
    /// An error of the TLS library.
    #[error("{}", crate::refusal::describe_tls(.0))]
    Library(#[from] rustls::Error),
}

impl TlsError {
    pub(crate) fn write(path: &Path, error: io::Error) -> Self {
        Self::Write {
            path: path.to_owned(),
            error,
        }
    }
}

/// Formats an error of the operating system as Go does.
struct Lowercase<'a>(&'a io::Error);

impl fmt::Display for Lowercase<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.0.to_string();
        let text = text.split(" (os error").next().unwrap_or_default();
        f.write_str(&text.to_ascii_lowercase())
    }
}
