//! The cryptography library for signed tokens.

#[cfg(not(madsim))]
mod pairs;

#[cfg(not(madsim))]
pub(crate) use {
    aws_lc_rs::hmac,
    pairs::{PrivateKey, PublicKey},
};
#[cfg(madsim)]
pub(crate) use {
    ring::hmac,
    simulated::{PrivateKey, PublicKey},
};

/// The simulator uses only `HS256`, which ring provides. It compiles much faster than AWS-LC.
#[cfg(madsim)]
mod simulated {
    use crate::config::Algorithm;

    const ONLY_SECRETS: &str = "the simulator has only HS256, HS384 and HS512";

    pub(crate) struct PrivateKey;
    pub(crate) struct PublicKey;

    impl PrivateKey {
        pub(crate) fn parse(_: Algorithm, _: &[u8]) -> Result<(Self, PublicKey), &'static str> {
            Err(ONLY_SECRETS)
        }

        pub(crate) fn sign(&self, _: &[u8]) -> Option<Vec<u8>> {
            None
        }
    }

    impl PublicKey {
        pub(crate) fn parse(_: Algorithm, _: &[u8]) -> Result<Self, &'static str> {
            Err(ONLY_SECRETS)
        }

        pub(crate) fn verify(&self, _: &[u8], _: &[u8]) -> bool {
            false
        }
    }
}
