//! The cryptography library for TLS, for new certificates, and for the digests of snapshots.

#[cfg(not(madsim))]
use aws_lc_rs::digest;
#[cfg(madsim)]
use ring::digest;
#[cfg(not(madsim))]
pub use rustls::crypto::aws_lc_rs::default_provider;

/// Deprecated because it has no post-quantum algorithms, which the simulator does not need.
#[cfg(madsim)]
#[allow(deprecated)]
pub fn default_provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Computes a SHA-256 digest. Unlike `sha2`, it uses assembly on processors without SHA instructions.
pub struct Sha256(digest::Context);

impl Default for Sha256 {
    fn default() -> Self {
        Self(digest::Context::new(&digest::SHA256))
    }
}

impl Sha256 {
    /// Adds the next part of the data.
    pub fn update(&mut self, part: &[u8]) {
        self.0.update(part);
    }

    /// Returns the digest of all parts.
    pub fn finish(self) -> Vec<u8> {
        self.0.finish().as_ref().to_vec()
    }
}
