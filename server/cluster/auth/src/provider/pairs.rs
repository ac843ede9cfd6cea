//! Private and public keys from PEM files. As in Go, the content of a block determines its format,
//! and not its label.

use aws_lc_rs::{
    rand::SystemRandom,
    rsa,
    signature::{
        self as sig, EcdsaKeyPair, EcdsaSigningAlgorithm, Ed25519KeyPair, KeyPair as _,
        ParsedPublicKey, RsaEncoding, RsaKeyPair, VerificationAlgorithm,
    },
};
use x509_parser::parse_x509_certificate;

use crate::config::{
    Algorithm::{self, Ecdsa, Ed25519, Hmac, Rsa, RsaPss},
    Hash::{Sha256, Sha384, Sha512},
};

/// The sizes of RSA keys that AWS-LC uses: 2048 to 8192 bits.
const RSA_BYTES: std::ops::RangeInclusive<usize> = 256..=1024;

/// A key for signing.
pub(crate) enum PrivateKey {
    Rsa(RsaKeyPair, &'static dyn RsaEncoding),
    Ecdsa(EcdsaKeyPair),
    Ed25519(Ed25519KeyPair),
}

/// A key for verification.
pub(crate) struct PublicKey(ParsedPublicKey);

impl PrivateKey {
    /// Returns the first key in PKCS #8, PKCS #1 or SEC 1, and its public key.
    pub(crate) fn parse(
        algorithm: Algorithm,
        pem: &[u8],
    ) -> Result<(Self, PublicKey), &'static str> {
        find(algorithm, pem, |der| {
            let key = Self::from_der(algorithm, der)?;
            let public = match &key {
                Self::Rsa(key, _) => key.public_key().as_ref(),
                Self::Ecdsa(key) => key.public_key().as_ref(),
                Self::Ed25519(key) => key.public_key().as_ref(),
            };
            let public = PublicKey::from_der(algorithm, public)?;
            Some((key, public))
        })
    }

    fn from_der(algorithm: Algorithm, der: &[u8]) -> Option<Self> {
        let rsa = |padding: &'static dyn RsaEncoding| {
            let key = RsaKeyPair::from_pkcs8(der).or_else(|_| RsaKeyPair::from_der(der));
            Some(Self::Rsa(key.ok()?, padding))
        };
        let ecdsa = |curve: &'static EcdsaSigningAlgorithm| {
            EcdsaKeyPair::from_private_key_der(curve, der)
                .ok()
                .map(Self::Ecdsa)
        };
        match algorithm {
            Rsa(Sha256) => rsa(&sig::RSA_PKCS1_SHA256),
            Rsa(Sha384) => rsa(&sig::RSA_PKCS1_SHA384),
            Rsa(Sha512) => rsa(&sig::RSA_PKCS1_SHA512),
            RsaPss(Sha256) => rsa(&sig::RSA_PSS_SHA256),
            RsaPss(Sha384) => rsa(&sig::RSA_PSS_SHA384),
            RsaPss(Sha512) => rsa(&sig::RSA_PSS_SHA512),
            Ecdsa(Sha256) => ecdsa(&sig::ECDSA_P256_SHA256_FIXED_SIGNING),
            Ecdsa(Sha384) => ecdsa(&sig::ECDSA_P384_SHA384_FIXED_SIGNING),
            Ecdsa(Sha512) => ecdsa(&sig::ECDSA_P521_SHA512_FIXED_SIGNING),
            Ed25519 => Ed25519KeyPair::from_pkcs8_maybe_unchecked(der)
                .ok()
                .map(Self::Ed25519),
            Hmac(_) => None,
        }
    }

    pub(crate) fn sign(&self, message: &[u8]) -> Option<Vec<u8>> {
        let random = SystemRandom::new();
        match self {
            Self::Rsa(key, padding) => {
                let mut signature = vec![0; key.public_modulus_len()];
                key.sign(*padding, &random, message, &mut signature).ok()?;
                Some(signature)
            }
            Self::Ecdsa(key) => Some(key.sign(&random, message).ok()?.as_ref().to_vec()),
            Self::Ed25519(key) => Some(key.try_sign(message).ok()?.as_ref().to_vec()),
        }
    }
}

impl PublicKey {
    /// Returns the first key in X.509 or PKCS #1, or that of a certificate.
    pub(crate) fn parse(algorithm: Algorithm, pem: &[u8]) -> Result<Self, &'static str> {
        find(algorithm, pem, |der| match parse_x509_certificate(der) {
            Ok((_, cert)) => Self::from_der(algorithm, cert.public_key().raw),
            Err(_) => Self::from_der(algorithm, der),
        })
    }

    fn from_der(algorithm: Algorithm, der: &[u8]) -> Option<Self> {
        if let Rsa(_) | RsaPss(_) = algorithm {
            // Otherwise the size would only be checked with each token.
            let key = rsa::PublicKey::from_der(der).ok()?;
            RSA_BYTES.contains(&key.modulus_len()).then_some(())?;
        }
        let algorithm: &'static dyn VerificationAlgorithm = match algorithm {
            Rsa(Sha256) => &sig::RSA_PKCS1_2048_8192_SHA256,
            Rsa(Sha384) => &sig::RSA_PKCS1_2048_8192_SHA384,
            Rsa(Sha512) => &sig::RSA_PKCS1_2048_8192_SHA512,
            RsaPss(Sha256) => &sig::RSA_PSS_2048_8192_SHA256,
            RsaPss(Sha384) => &sig::RSA_PSS_2048_8192_SHA384,
            RsaPss(Sha512) => &sig::RSA_PSS_2048_8192_SHA512,
            Ecdsa(Sha256) => &sig::ECDSA_P256_SHA256_FIXED,
            Ecdsa(Sha384) => &sig::ECDSA_P384_SHA384_FIXED,
            Ecdsa(Sha512) => &sig::ECDSA_P521_SHA512_FIXED,
            Ed25519 => &sig::ED25519,
            Hmac(_) => return None,
        };
        ParsedPublicKey::new(algorithm, der).ok().map(Self)
    }

    pub(crate) fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        self.0.verify_sig(message, signature).is_ok()
    }
}

/// Returns the first block that `parse` accepts, or what is wrong with the file.
fn find<Key>(
    algorithm: Algorithm,
    pem: &[u8],
    parse: impl Fn(&[u8]) -> Option<Key>,
) -> Result<Key, &'static str> {
    let (text, ..) = encoding_rs::UTF_8.decode(pem);
    let blocks = pem::parse_many(text.as_bytes()).unwrap_or_default();
    let found = blocks.iter().find_map(|block| parse(block.contents()));
    found.ok_or_else(|| match algorithm {
        _ if text.contains("ENCRYPTED") => "the key is encrypted",
        Rsa(_) | RsaPss(_) | Ecdsa(_) | Ed25519 if blocks.is_empty() => {
            "it is not in PEM; convert DER or PKCS #12 with openssl"
        }
        Rsa(_) | RsaPss(_) => "it needs an RSA key with 2048 to 8192 bits",
        Ecdsa(Sha256) => "it needs an ECDSA key with the curve P-256 (prime256v1)",
        Ecdsa(Sha384) => "it needs an ECDSA key with the curve P-384 (secp384r1)",
        Ecdsa(Sha512) => "it needs an ECDSA key with the curve P-521 (secp521r1)",
        Ed25519 => "it needs an Ed25519 key",
        Hmac(_) => "it needs a secret",
    })
}
