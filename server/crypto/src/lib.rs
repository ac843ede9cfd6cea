//! The cryptography library for TLS and for new certificates.

#[cfg(not(madsim))]
pub use rustls::crypto::aws_lc_rs::default_provider;

/// Deprecated because it has no post-quantum algorithms, which the simulator does not need.
#[cfg(madsim)]
#[allow(deprecated)]
pub fn default_provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}
