//! The flags `--auth-token`, `--auth-token-ttl` and `--bcrypt-cost`.

use std::{path::PathBuf, time::Duration};

/// The costs that bcrypt supports, and the default of etcd, which also replaces unsupported values.
/// Each increment doubles the time.
const BCRYPT_COST_MIN: u32 = 4;
const BCRYPT_COST_MAX: u32 = 31;
const DEFAULT_BCRYPT_COST: u32 = 10;

/// Default time to live of a token.
const DEFAULT_TTL: Duration = Duration::from_secs(5 * 60);

/// Configuration of passwords and tokens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthConfig {
    /// The type of tokens.
    pub tokens: TokenConfig,
    /// Cost of hashing a password: the binary logarithm of the number of rounds.
    pub bcrypt_cost: u32,
}

/// The type of tokens, with its options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TokenConfig {
    /// Random tokens, which all members keep in memory.
    Simple {
        /// Time to live of an unused token.
        ttl: Duration,
    },
    /// JSON web tokens.
    Jwt(JwtConfig),
}

/// How JSON web tokens are signed. At least one of the keys is configured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JwtConfig {
    /// The signing method.
    pub method: SigningMethod,
    /// File with the key for verification. Without it, the public key is derived from the private
    /// one.
    pub public_key: Option<PathBuf>,
    /// File with the key for signing. Without it, this member can only verify tokens.
    pub private_key: Option<PathBuf>,
    /// Time to live of a token.
    pub ttl: Duration,
}

/// A signing method, with its name in the headers of tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SigningMethod {
    pub(super) name: &'static str,
    pub(super) algorithm: Algorithm,
}

/// The kind of key and signature (RFC 7518, section 3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Algorithm {
    /// The same secret is used for signing and verification.
    Hmac(Hash),
    Rsa(Hash),
    RsaPss(Hash),
    /// With the curve P-256, P-384 or P-521.
    Ecdsa(Hash),
    Ed25519,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hash {
    Sha256,
    Sha384,
    Sha512,
}

/// The methods of etcd 3.6.
const METHODS: [SigningMethod; 13] = {
    const fn method(name: &'static str, algorithm: Algorithm) -> SigningMethod {
        SigningMethod { name, algorithm }
    }
    [
        method("RS256", Algorithm::Rsa(Hash::Sha256)),
        method("RS384", Algorithm::Rsa(Hash::Sha384)),
        method("RS512", Algorithm::Rsa(Hash::Sha512)),
        method("PS256", Algorithm::RsaPss(Hash::Sha256)),
        method("PS384", Algorithm::RsaPss(Hash::Sha384)),
        method("PS512", Algorithm::RsaPss(Hash::Sha512)),
        method("ES256", Algorithm::Ecdsa(Hash::Sha256)),
        method("ES384", Algorithm::Ecdsa(Hash::Sha384)),
        method("ES512", Algorithm::Ecdsa(Hash::Sha512)),
        method("HS256", Algorithm::Hmac(Hash::Sha256)),
        method("HS384", Algorithm::Hmac(Hash::Sha384)),
        method("HS512", Algorithm::Hmac(Hash::Sha512)),
        method("EdDSA", Algorithm::Ed25519),
    ]
};

/// Error for invalid authentication flags.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuthConfigError {
    /// Unknown type of tokens.
    #[error(
        "--auth-token {0:?}: auth: invalid auth options; use simple, or \
         jwt,sign-method=METHOD,priv-key=FILE"
    )]
    Kind(String),
    /// An option that is not `NAME=VALUE`, or is given twice.
    #[error(
        "--auth-token: {0:?} is not an option, or given twice; use NAME=VALUE, separated by commas"
    )]
    Option(String),
    /// Unknown option.
    #[error(
        "--auth-token: unknown option {0:?}; the options are sign-method, pub-key, priv-key and ttl"
    )]
    Unknown(String),
    /// Unknown or missing signing method.
    #[error(
        "--auth-token: unknown sign-method {0:?}; use one of RS256, RS384, RS512, PS256, PS384, \
         PS512, ES256, ES384, ES512, HS256, HS384, HS512, EdDSA"
    )]
    Method(String),
    /// No key is configured.
    #[error("--auth-token: {0} needs a key; use priv-key=FILE, or pub-key=FILE to verify only")]
    KeyMissing(&'static str),
    /// Invalid time to live.
    #[error("--auth-token: invalid ttl {0:?}; use a number with a unit, such as 10m or 1h30m")]
    Ttl(String),
}

impl AuthConfig {
    /// Parses the three flags. As in etcd, an unsupported cost and a time of 0 mean the default.
    pub fn new(token: &str, token_ttl_s: u64, bcrypt_cost: u32) -> Result<Self, AuthConfigError> {
        let known = BCRYPT_COST_MIN..=BCRYPT_COST_MAX;
        let bcrypt_cost = match known.contains(&bcrypt_cost) {
            true => bcrypt_cost,
            false => DEFAULT_BCRYPT_COST,
        };
        let (kind, options) = token.split_once(',').unwrap_or((token, ""));
        let tokens = match kind {
            "simple" if token_ttl_s == 0 => TokenConfig::Simple { ttl: DEFAULT_TTL },
            "simple" => TokenConfig::Simple {
                ttl: Duration::from_secs(token_ttl_s),
            },
            "jwt" => TokenConfig::Jwt(JwtConfig::parse(options)?),
            _ => return Err(AuthConfigError::Kind(token.to_owned())),
        };
        Ok(Self {
            tokens,
            bcrypt_cost,
        })
    }
}

impl JwtConfig {
    fn parse(options: &str) -> Result<Self, AuthConfigError> {
        let [mut method, mut public_key, mut private_key, mut ttl] = [None; 4];
        for option in options.split(',').filter(|option| !option.is_empty()) {
            let refused = || AuthConfigError::Option(option.to_owned());
            let (name, value) = option.split_once('=').ok_or_else(refused)?;
            let place = match name {
                "sign-method" => &mut method,
                "pub-key" => &mut public_key,
                "priv-key" => &mut private_key,
                "ttl" => &mut ttl,
                _ => return Err(AuthConfigError::Unknown(name.to_owned())),
            };
            if place.replace(value).is_some() {
                return Err(refused());
            }
        }
        let method = SigningMethod::parse(method.unwrap_or_default())?;
        let path = |value: Option<&str>| value.filter(|value| !value.is_empty()).map(PathBuf::from);
        let (public_key, private_key) = (path(public_key), path(private_key));
        if private_key.is_none() && (public_key.is_none() || method.is_symmetric()) {
            return Err(AuthConfigError::KeyMissing(method.name));
        }
        let ttl = match ttl.filter(|text| !text.is_empty()) {
            None => DEFAULT_TTL,
            Some(text) => parse_ttl(text).ok_or_else(|| AuthConfigError::Ttl(text.to_owned()))?,
        };
        Ok(Self {
            method,
            public_key,
            private_key,
            ttl,
        })
    }
}

impl SigningMethod {
    fn parse(name: &str) -> Result<Self, AuthConfigError> {
        let found = METHODS.into_iter().find(|method| method.name == name);
        found.ok_or_else(|| AuthConfigError::Method(name.to_owned()))
    }

    fn is_symmetric(self) -> bool {
        matches!(self.algorithm, Algorithm::Hmac(_))
    }
}

/// Parses a duration in Go's format: numbers with units, such as `1h30m`. Returns `None` for
/// invalid durations and zero.
fn parse_ttl(text: &str) -> Option<Duration> {
    let mut rest = text;
    let mut seconds = 0.0;
    while !rest.is_empty() {
        let unit_at = rest.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let number: f64 = rest[..unit_at].parse().ok()?;
        let unit_end = rest[unit_at..].find(|c: char| c.is_ascii_digit() || c == '.');
        let unit_end = unit_end.map_or(rest.len(), |at| unit_at + at);
        seconds += number
            * match &rest[unit_at..unit_end] {
                "h" => 3600.0,
                "m" => 60.0,
                "s" => 1.0,
                "ms" => 1e-3,
                "us" | "µs" => 1e-6,
                "ns" => 1e-9,
                _ => return None,
            };
        rest = &rest[unit_end..];
    }
    let ttl = Duration::try_from_secs_f64(seconds).ok()?;
    (!ttl.is_zero()).then_some(ttl)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn jwt(options: &str) -> Result<TokenConfig, AuthConfigError> {
        AuthConfig::new(options, 300, 10).map(|config| config.tokens)
    }

    #[test]
    fn the_flag_sets_the_ttl_of_simple_tokens() {
        let config = AuthConfig::new("simple", 3, 4).expect("a kind of tokens");
        let ttl = Duration::from_secs(3);
        assert_eq!(config.tokens, TokenConfig::Simple { ttl });
        assert_eq!(
            AuthConfig::new("simple", 0, 4),
            AuthConfig::new("simple", 300, 4)
        );
    }

    #[test]
    fn replaces_unsupported_costs_by_the_default() {
        let cost = |asked| {
            AuthConfig::new("simple", 300, asked)
                .expect("the cost is replaced")
                .bcrypt_cost
        };
        assert_eq!([3, 4, 31, 32].map(cost), [10, 4, 31, 10]);
    }

    #[test]
    fn parses_jwt_options() {
        let config = jwt("jwt,priv-key=k,sign-method=ES256,ttl=1h30m,pub-key=p");
        let Ok(TokenConfig::Jwt(config)) = config else {
            panic!("{config:?}");
        };
        assert_eq!(config.method.name, "ES256");
        assert_eq!(config.ttl, Duration::from_secs(5400));
        assert_eq!(config.public_key, Some("p".into()));
        assert_eq!(config.private_key, Some("k".into()));
        assert!(jwt("jwt,pub-key=p,sign-method=RS256").is_ok());
    }

    #[test]
    fn rejects_invalid_options() {
        for (options, error) in [
            ("", AuthConfigError::Kind(String::new())),
            ("jtw,ttl=1s", AuthConfigError::Kind("jtw,ttl=1s".into())),
            ("jwt", AuthConfigError::Method(String::new())),
            (
                "jwt,sign-method=none",
                AuthConfigError::Method("none".into()),
            ),
            (
                "jwt,sign-method=RS256",
                AuthConfigError::KeyMissing("RS256"),
            ),
            (
                "jwt,sign-method=HS256,pub-key=p",
                AuthConfigError::KeyMissing("HS256"),
            ),
            ("jwt,ttl", AuthConfigError::Option("ttl".into())),
            (
                "jwt,ttl=1s,ttl=2s",
                AuthConfigError::Option("ttl=2s".into()),
            ),
            ("jwt,key=k", AuthConfigError::Unknown("key".into())),
            (
                "jwt,sign-method=RS256,priv-key=k,ttl=5",
                AuthConfigError::Ttl("5".into()),
            ),
            (
                "jwt,sign-method=RS256,priv-key=k,ttl=0s",
                AuthConfigError::Ttl("0s".into()),
            ),
        ] {
            assert_eq!(jwt(options), Err(error), "{options}");
        }
    }
}
