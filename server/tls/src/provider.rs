//! The cryptography library.

#[cfg(not(madsim))]
pub(crate) use aws_lc_rs::digest;
#[cfg(madsim)]
pub(crate) use ring::digest;
#[cfg(not(madsim))]
pub(crate) use rustls::crypto::aws_lc_rs::default_provider;

/// Deprecated because it has no post-quantum algorithms, which the simulator does not need.
#[cfg(madsim)]
#[allow(deprecated)]
pub(crate) fn default_provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}

#[cfg(not(madsim))]
mod aws_lc;
#[cfg(not(madsim))]
pub(crate) use aws_lc::find_chain;

/// The simulator does not use TLS.
#[cfg(madsim)]
pub(crate) fn find_chain<'a, Cert>(
    _leaf: &'a Cert,
    _intermediates: &'a [Cert],
    _root: &'a Cert,
    _now: rustls::pki_types::UnixTime,
) -> Result<Vec<&'a Cert>, rustls::Error> {
    Err(rustls::CertificateError::UnknownIssuer.into())
}
