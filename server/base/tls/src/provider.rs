//! The cryptography library.

use rustls::crypto::CryptoProvider;

#[cfg(all(feature = "aws-lc", not(madsim)))]
mod aws_lc;
#[cfg(all(feature = "aws-lc", not(madsim)))]
pub(crate) use aws_lc::find_chain;

/// Returns AWS-LC, or else the provider that the program has installed.
pub(crate) fn default_provider() -> Option<CryptoProvider> {
    #[cfg(feature = "aws-lc")]
    return Some(quorate_crypto::default_provider());
    #[cfg(not(feature = "aws-lc"))]
    CryptoProvider::get_default().map(|it| CryptoProvider::clone(it))
}

/// Without AWS-LC, only the chains that webpki can check are valid.
#[cfg(not(all(feature = "aws-lc", not(madsim))))]
pub(crate) fn find_chain<'a, Cert>(
    _leaf: &'a Cert,
    _intermediates: &'a [Cert],
    _root: &'a Cert,
    _now: rustls::pki_types::UnixTime,
) -> Result<Vec<&'a Cert>, rustls::Error> {
    Err(crate::refusal::refused(
        "a chain with policy constraints needs the feature `aws-lc` of quorate-client",
    ))
}
