use std::{io, path::PathBuf};

/// Errors of `quorate cert`.
#[derive(Debug, thiserror::Error)]
pub enum CertError {
    /// The directory already contains a CA. Replacing it would invalidate existing certificates.
    #[error(
        "{0} exists already; use another --dir, or remove it if no member uses its certificates"
    )]
    AuthorityExists(PathBuf),
    /// The CA cannot be read.
    #[error("cannot read {path}: {error}; create a CA with: quorate cert init --dir {dir}")]
    NoAuthority {
        /// Path of its certificate or key.
        path: PathBuf,
        /// The directory of the CA.
        dir: String,
        /// The error of the operating system.
        error: io::Error,
    },
    /// The files of the CA are invalid.
    #[error("{path} is not usable as a CA: {error}")]
    BadAuthority {
        /// The file.
        path: PathBuf,
        /// Description of the error.
        error: rcgen::Error,
    },
    /// The key belongs to another CA, or to no CA.
    #[error("{0} has no certificate of a CA for the key in ca.key; put both files of one CA there")]
    KeyMismatch(PathBuf),
    /// An argument does not have the form `NAME=HOST`.
    #[error("{0:?} is not a member; write each member as NAME=HOST")]
    Member(String),
    /// A host is not valid in a certificate.
    #[error("{0:?} is not a host name or an IP address")]
    Host(String),
    /// A name cannot be used in a file name.
    #[error("{0:?} cannot be part of a file name: it is empty, or contains a slash")]
    Name(String),
    /// A client certificate must not have the name of member certificates.
    #[error("the name {0:?} is reserved for the certificates of members")]
    ReservedName(String),
    /// A file cannot be written.
    #[error("cannot write {path}: {error}")]
    Write {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        error: io::Error,
    },
    /// An error of the cryptography library.
    #[error("cannot create the certificate: {0}")]
    Generate(#[from] rcgen::Error),
}
