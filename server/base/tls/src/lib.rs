//! TLS configuration and certificates. This crate does no network I/O and needs no async runtime.

// The functions that write files are only for new certificates.
#![cfg_attr(not(feature = "aws-lc"), allow(dead_code))]

mod authorities;
mod automatic;
#[cfg(feature = "cert")]
pub mod cert;
mod certificate;
mod chain;
mod error;
mod files;
mod hosts;
mod identity;
mod options;
mod port;
mod protocol;
mod provider;
mod refusal;
mod revocations;
mod rules;
mod verify;

pub use automatic::SelfSigned;
pub use certificate::Certificate;
pub use error::TlsError;
pub use hosts::Hosts;
pub use identity::common_name_of;
pub use options::TlsOptions;
pub use port::Tls;
pub use protocol::{Protocol, ProtocolError, TlsVersion};
pub use refusal::describe;
