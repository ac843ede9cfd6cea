//! TLS versions and cipher suites: `--tls-min-version`, `--tls-max-version`, `--cipher-suites`.

use std::{collections::BTreeSet, fmt, str::FromStr};

use rustls::{
    CipherSuite, SupportedCipherSuite, SupportedProtocolVersion,
    crypto::CryptoProvider,
    version::{TLS12, TLS13},
};

use crate::provider;

/// A TLS version that can be configured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TlsVersion {
    /// TLS 1.2.
    Tls12,
    /// TLS 1.3.
    Tls13,
}

/// TLS versions and cipher suites of a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Protocol {
    versions: Vec<TlsVersion>,
    /// Enabled cipher suites of TLS 1.2. `None` enables all supported ones.
    suites: Option<BTreeSet<&'static str>>,
    /// Configured cipher suites that are ignored because they are weak.
    pub weak_suites: Vec<&'static str>,
}

/// Reason why the flags are invalid. The messages are those of etcd.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProtocolError {
    /// The version is unknown or not supported.
    #[error("unexpected TLS version {0:?} (must be one of: TLS1.2, TLS1.3)")]
    Version(String),
    /// The minimum version is greater than the maximum version.
    #[error("min version ({min}) is greater than max version ({max})")]
    Order {
        /// Value of `--tls-min-version`.
        min: TlsVersion,
        /// Value of `--tls-max-version`.
        max: TlsVersion,
    },
    /// Cipher suites are configured, but only TLS 1.3 is enabled.
    #[error("cipher suites cannot be configured when only TLS1.3 is enabled")]
    SuitesOfTls13,
    /// The name of a cipher suite is unknown.
    #[error("unexpected TLS cipher suite {0:?}")]
    Suite(String),
    /// None of the cipher suites required by HTTP/2 is enabled.
    #[error(
        "http2: TLSConfig.CipherSuites is missing an HTTP/2-required AES_128_GCM_SHA256 cipher (need at \
         least one of TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 or TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256)"
    )]
    NoSuiteForHttp2,
}

/// Supported cipher suites of TLS 1.2. The names are those of Go, which etcd uses.
const TLS12_SUITES: [(&str, CipherSuite); 6] = [
    (
        "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
        CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
    ),
    (
        "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
        CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
    ),
    (
        "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
        CipherSuite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
    ),
    (
        "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
        CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
    ),
    (
        "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
        CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
    ),
    (
        "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
        CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
    ),
];

/// HTTP/2 requires one of these for TLS 1.2 (RFC 9113, section 9.2.2).
const HTTP2_SUITES: [&str; 2] = [TLS12_SUITES[0].0, TLS12_SUITES[1].0];

/// Older names of cipher suites.
const ALIASES: [(&str, &str); 2] = [
    (
        "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305",
        "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
    ),
    (
        "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305",
        "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
    ),
];

/// Cipher suites of TLS 1.3. They are always enabled. As in etcd, their names are accepted without
/// effect.
const TLS13_SUITES: [&str; 3] = [
    "TLS_AES_128_GCM_SHA256",
    "TLS_AES_256_GCM_SHA384",
    "TLS_CHACHA20_POLY1305_SHA256",
];

/// Cipher suites that etcd can enable, but which lack forward secrecy or authenticated encryption.
const WEAK_SUITES: [&str; 16] = [
    "TLS_RSA_WITH_RC4_128_SHA",
    "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
];

impl Default for Protocol {
    /// TLS 1.2 and 1.3, with all supported cipher suites.
    fn default() -> Self {
        Self {
            versions: vec![TlsVersion::Tls12, TlsVersion::Tls13],
            suites: None,
            weak_suites: Vec::new(),
        }
    }
}

impl Protocol {
    /// Validates the flags. `max` defaults to the latest version. An empty list of cipher suites
    /// enables all supported ones.
    ///
    /// # Errors
    /// See [`ProtocolError`].
    pub fn new(
        min: TlsVersion,
        max: Option<TlsVersion>,
        suites: &[String],
    ) -> Result<Self, ProtocolError> {
        let max = max.unwrap_or(TlsVersion::Tls13);
        if min > max {
            return Err(ProtocolError::Order { min, max });
        }
        let mut protocol = Self::default();
        protocol
            .versions
            .retain(|version| (min..=max).contains(version));
        if suites.is_empty() {
            return Ok(protocol);
        }
        if min == TlsVersion::Tls13 {
            return Err(ProtocolError::SuitesOfTls13);
        }
        let mut chosen = BTreeSet::new();
        for name in suites {
            let alias = ALIASES.iter().find(|(alias, _)| alias == name);
            let name = alias.map_or(name.as_str(), |(_, name)| name);
            if let Some((name, _)) = TLS12_SUITES.iter().find(|(known, _)| *known == name) {
                chosen.insert(*name);
            } else if let Some(weak) = WEAK_SUITES.iter().find(|weak| **weak == name) {
                protocol.weak_suites.push(weak);
            } else if !TLS13_SUITES.contains(&name) {
                return Err(ProtocolError::Suite(name.to_owned()));
            }
        }
        if !HTTP2_SUITES.iter().any(|suite| chosen.contains(suite)) {
            return Err(ProtocolError::NoSuiteForHttp2);
        }
        protocol.suites = Some(chosen);
        Ok(protocol)
    }

    pub(crate) fn versions(&self) -> Vec<&'static SupportedProtocolVersion> {
        let supported = |version: &TlsVersion| match version {
            TlsVersion::Tls12 => &TLS12,
            TlsVersion::Tls13 => &TLS13,
        };
        self.versions.iter().map(supported).collect()
    }

    /// Returns the cryptography provider, limited to the enabled cipher suites.
    pub(crate) fn provider(&self) -> Option<CryptoProvider> {
        let mut provider = provider::default_provider()?;
        if let Some(chosen) = &self.suites {
            provider.cipher_suites.retain(|suite| match suite {
                SupportedCipherSuite::Tls13(_) => true,
                SupportedCipherSuite::Tls12(_) => TLS12_SUITES
                    .iter()
                    .any(|(name, known)| *known == suite.suite() && chosen.contains(name)),
            });
        }
        Some(provider)
    }
}

impl FromStr for TlsVersion {
    type Err = ProtocolError;

    fn from_str(text: &str) -> Result<Self, ProtocolError> {
        match text {
            "TLS1.2" => Ok(Self::Tls12),
            "TLS1.3" => Ok(Self::Tls13),
            _ => Err(ProtocolError::Version(text.to_owned())),
        }
    }
}

impl fmt::Display for TlsVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Tls12 => "TLS1.2",
            Self::Tls13 => "TLS1.3",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn new(min: &str, max: Option<&str>, suites: &[&str]) -> Result<Protocol, String> {
        let parse = |text: &str| {
            text.parse::<TlsVersion>()
                .map_err(|error| error.to_string())
        };
        let suites: Vec<String> = suites.iter().map(ToString::to_string).collect();
        let max = max.map(parse).transpose()?;
        Protocol::new(parse(min)?, max, &suites).map_err(|error| error.to_string())
    }

    fn offered(protocol: &Protocol) -> Vec<CipherSuite> {
        let suites = protocol.provider().unwrap().cipher_suites;
        suites.iter().map(SupportedCipherSuite::suite).collect()
    }

    #[test]
    fn enables_all_versions_and_cipher_suites_by_default() {
        let protocol = new("TLS1.2", None, &[]).expect("the defaults");
        assert_eq!(protocol, Protocol::default());
        assert_eq!(offered(&protocol).len(), 9);
        assert_eq!(protocol.versions().len(), 2);
        let newest = new("TLS1.3", None, &[]).expect("a version");
        assert_eq!(newest.versions(), [&TLS13]);
        let oldest = new("TLS1.2", Some("TLS1.2"), &[]).expect("a version");
        assert_eq!(oldest.versions(), [&TLS12]);
    }

    #[test]
    fn limits_cipher_suites_of_tls_1_2() {
        let suites = [
            "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
            "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305",
            "TLS_AES_128_GCM_SHA256",
            "TLS_RSA_WITH_AES_128_CBC_SHA",
        ];
        let protocol = new("TLS1.2", None, &suites).expect("known names");
        let offered = offered(&protocol);
        assert_eq!(offered.len(), 5, "{offered:?}");
        assert!(offered.contains(&CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256));
        assert_eq!(protocol.weak_suites, ["TLS_RSA_WITH_AES_128_CBC_SHA"]);
    }

    #[test]
    fn rejects_invalid_flags_with_the_messages_of_etcd() {
        for (min, max, suites, expected) in [
            (
                "TLS1.1",
                None,
                &[][..],
                r#"unexpected TLS version "TLS1.1" (must be one of: TLS1.2, TLS1.3)"#,
            ),
            (
                "TLS1.3",
                Some("TLS1.2"),
                &[],
                "min version (TLS1.3) is greater than max version (TLS1.2)",
            ),
            (
                "TLS1.3",
                None,
                &["TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"],
                "cipher suites cannot be configured when only TLS1.3 is enabled",
            ),
            (
                "TLS1.2",
                None,
                &["FOO"],
                r#"unexpected TLS cipher suite "FOO""#,
            ),
        ] {
            assert_eq!(new(min, max, suites), Err(expected.to_owned()));
        }
        let without = new("TLS1.2", None, &["TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"]);
        let error = without.expect_err("HTTP/2 requires another cipher suite");
        assert!(
            error.starts_with("http2: TLSConfig.CipherSuites is missing"),
            "{error}"
        );
    }
}
