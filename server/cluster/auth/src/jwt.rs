//! JSON web tokens. They are signed by the member that has verified the password, or by an external
//! service with the key. Every member can verify them without stored state. The claims are those of
//! etcd: `username`, `revision` (the auth revision) and `exp` (seconds since 1970).

use std::{fs, path::Path};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use quorate_runtime::clock;
use serde_json::{Value, json};

use super::{
    StartError,
    config::{Algorithm, Hash, JwtConfig, SigningMethod},
    provider::{PrivateKey, PublicKey, hmac},
};

/// Error of signing a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JwtError {
    /// Only a key for verification is configured.
    VerifyOnly,
    /// Signing failed.
    Signing,
}

/// Signs and verifies JSON web tokens.
pub struct JwtTokens {
    method: SigningMethod,
    keys: Keys,
    ttl_s: u64,
}

enum Keys {
    Secret(Box<hmac::Key>),
    Pair(Option<PrivateKey>, PublicKey),
}

impl JwtTokens {
    /// Loads the keys.
    ///
    /// # Errors
    /// See [`StartError`].
    pub(super) fn load(config: &JwtConfig) -> Result<Self, StartError> {
        Ok(Self {
            method: config.method,
            keys: Keys::load(config)?,
            ttl_s: config.ttl.as_secs(),
        })
    }

    /// Signs a token for a user whose password was right at this auth revision.
    ///
    /// # Errors
    /// A [`JwtError`].
    pub fn sign(&self, user: &str, auth_revision: u64) -> Result<String, JwtError> {
        self.encode(&json!({
            "username": user,
            "revision": auth_revision,
            "exp": now_s() + self.ttl_s,
        }))
    }

    /// The compact form of RFC 7515.
    fn encode(&self, claims: &Value) -> Result<String, JwtError> {
        let header = json!({ "alg": self.method.name, "typ": "JWT" });
        let signed = [&header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
        let signed = signed.join(".");
        let signature = self.keys.sign(signed.as_bytes())?;
        Ok(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }

    /// Returns the claims if the signature is valid. The configured method is used, whatever the
    /// header says, and nothing is parsed before.
    fn decode(&self, token: &str) -> Option<Value> {
        let (signed, signature) = token.rsplit_once('.')?;
        let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
        if !self.keys.verify(signed.as_bytes(), &signature) {
            return None;
        }
        let parse =
            |part| serde_json::from_slice::<Value>(&URL_SAFE_NO_PAD.decode(part).ok()?).ok();
        let (header, claims) = signed.split_once('.')?;
        parse(claims).filter(|_| parse(header).is_some_and(|it| it["alg"] == self.method.name))
    }

    /// Returns the user and the auth revision of a token, or `None` if it is invalid or has
    /// expired.
    pub fn verify(&self, token: &str) -> Option<(String, u64)> {
        let claims = self.decode(token)?;
        let now_s = now_s() as f64;
        let is_at = |claim: &str, ok: fn(f64, f64) -> bool| match claims.get(claim) {
            None => Some(true),
            Some(time) => Some(ok(now_s, time.as_f64()?)),
        };
        if !is_at("exp", |now, exp| now < exp)? || !is_at("nbf", |now, nbf| nbf.floor() <= now)? {
            return None;
        }
        let user = claims.get("username")?.as_str()?.to_owned();
        let revision = claims.get("revision")?;
        // Other libraries may encode the revision as a floating-point number.
        let revision = revision
            .as_u64()
            .or_else(|| revision.as_f64().map(|r| r as u64))?;
        Some((user, revision))
    }
}

/// Returns the wall-clock time. Tokens depend on it, because they can be signed elsewhere.
fn now_s() -> u64 {
    clock::wall_ms() / 1000
}

impl Keys {
    fn load(config: &JwtConfig) -> Result<Self, StartError> {
        let method = config.method;
        let (private, public) = (config.private_key.as_deref(), config.public_key.as_deref());
        if let (Algorithm::Hmac(hash), Some(path)) = (method.algorithm, private) {
            let algorithm = match hash {
                Hash::Sha256 => hmac::HMAC_SHA256,
                Hash::Sha384 => hmac::HMAC_SHA384,
                Hash::Sha512 => hmac::HMAC_SHA512,
            };
            let secret = |_, secret: &[u8]| match secret {
                [] => Err("it is empty"),
                secret => Ok(Box::new(hmac::Key::new(algorithm, secret))),
            };
            return read("priv-key", path, method, secret).map(Self::Secret);
        }
        let public = public.map(|path| read("pub-key", path, method, PublicKey::parse));
        let private = private.map(|path| read("priv-key", path, method, PrivateKey::parse));
        let (private, derived) = private.transpose()?.unzip();
        let public = public.transpose()?.or(derived);
        let keys = Self::Pair(private, public.expect("one of the keys is configured"));
        match keys.sign(b"") {
            Ok(signature) if !keys.verify(b"", &signature) => Err(StartError::Mismatch),
            _ => Ok(keys),
        }
    }

    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, JwtError> {
        match self {
            Self::Secret(key) => Ok(hmac::sign(key, message).as_ref().to_vec()),
            Self::Pair(Some(key), _) => key.sign(message).ok_or(JwtError::Signing),
            Self::Pair(None, _) => Err(JwtError::VerifyOnly),
        }
    }

    fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        match self {
            Self::Secret(key) => hmac::verify(key, message, signature).is_ok(),
            Self::Pair(_, key) => key.verify(message, signature),
        }
    }
}

/// Reads the file of an option. The error of `parse` says what the method needs.
fn read<Key>(
    option: &'static str,
    file: &Path,
    method: SigningMethod,
    parse: impl FnOnce(Algorithm, &[u8]) -> Result<Key, &'static str>,
) -> Result<Key, StartError> {
    let path = file.display().to_string();
    match fs::read(file).map(|content| parse(method.algorithm, &content)) {
        Ok(Ok(key)) => Ok(key),
        Ok(Err(reason)) => Err(StartError::WrongKey {
            option,
            path,
            method: method.name,
            reason,
        }),
        Err(error) => Err(StartError::Unreadable {
            option,
            path,
            error,
        }),
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::{AuthConfig, TokenConfig};

    fn key(name: &str) -> String {
        let keys = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/test_keys");
        keys.join(name).display().to_string()
    }

    fn load(options: &str) -> Result<JwtTokens, StartError> {
        let config = AuthConfig::new(&format!("jwt,{options}"), 300, 4);
        match config.expect("options").tokens {
            TokenConfig::Jwt(config) => JwtTokens::load(&config),
            TokenConfig::Simple { .. } => unreachable!("the option says jwt"),
        }
    }

    fn pair(method: &str, name: &str) -> String {
        let (private, public) = (key(&format!("{name}.pem")), key(&format!("{name}.pub.pem")));
        format!("sign-method={method},priv-key={private},pub-key={public}")
    }

    const METHODS: [(&str, &str); 10] = [
        ("RS256", "rsa"),
        ("RS384", "rsa"),
        ("RS512", "rsa"),
        ("PS256", "rsa"),
        ("PS384", "rsa"),
        ("PS512", "rsa"),
        ("ES256", "es256"),
        ("ES384", "es384"),
        ("ES512", "es512"),
        ("EdDSA", "ed25519"),
    ];

    #[test]
    fn tokens_contain_user_and_revision() {
        for (method, name) in METHODS {
            let tokens = load(&pair(method, name)).expect(method);
            let token = tokens.sign("al", 7).expect(method);
            assert_eq!(
                tokens.verify(&token),
                Some(("al".to_owned(), 7)),
                "{method}"
            );
        }
        for method in ["HS256", "HS384", "HS512"] {
            let options = format!("sign-method={method},priv-key={}", key("secret.txt"));
            let tokens = load(&options).expect(method);
            let token = tokens.sign("al", 7).expect(method);
            assert_eq!(
                tokens.verify(&token),
                Some(("al".to_owned(), 7)),
                "{method}"
            );
        }
    }

    #[test]
    fn works_with_either_key() {
        for (method, name) in METHODS {
            let private = format!(
                "sign-method={method},priv-key={}",
                key(&format!("{name}.pem"))
            );
            let public = format!(
                "sign-method={method},pub-key={}",
                key(&format!("{name}.pub.pem"))
            );
            let (signing, verifying) = (load(&private), load(&public));
            let (signing, verifying) = (signing.expect(method), verifying.expect(method));
            let token = signing.sign("al", 7).expect(method);
            assert!(signing.verify(&token).is_some(), "{method}");
            assert!(verifying.verify(&token).is_some(), "{method}");
            assert_eq!(verifying.sign("al", 7), Err(JwtError::VerifyOnly));
        }
    }

    #[test]
    fn rejects_invalid_tokens() {
        let tokens = load(&pair("ES256", "es256")).expect("a pair");
        let token = tokens.sign("al", 7).expect("a token");
        let parts: Vec<&str> = token.split('.').collect();
        let other = tokens.sign("bo", 7).expect("a token");
        let others: Vec<&str> = other.split('.').collect();
        let unsigned = format!("{}.{}.", parts[0], parts[1]);
        let swapped = format!("{}.{}.{}", parts[0], others[1], parts[2]);
        let of_other_key = load(&pair("ES384", "es384")).expect("a pair").sign("al", 7);
        let of_other_key = of_other_key.expect("a token");
        for none in ["", "al", "a.b.c", &unsigned, &swapped, &of_other_key] {
            assert_eq!(tokens.verify(none), None, "{none}");
        }
    }

    /// A known attack: the public key is used as the secret of a symmetric method.
    #[test]
    fn rejects_tokens_signed_with_the_public_key_as_a_secret() {
        let tokens = load(&pair("RS256", "rsa")).expect("a pair");
        let forger = load(&format!(
            "sign-method=HS256,priv-key={}",
            key("rsa.pub.pem")
        ));
        let forged = forger.expect("a secret").sign("root", 7);
        assert_eq!(tokens.verify(&forged.expect("a token")), None);
    }

    #[test]
    fn rejects_a_header_with_another_method() {
        let tokens = load(&pair("RS256", "rsa")).expect("a pair");
        let mut liar = load(&pair("RS256", "rsa")).expect("a pair");
        liar.method.name = "none";
        assert_eq!(tokens.verify(&liar.sign("al", 7).expect("a token")), None);
    }

    #[test]
    fn verifies_the_claims() {
        let tokens = load(&pair("ES256", "es256")).expect("a pair");
        let sign = |claims: Value| tokens.encode(&claims).expect("a token");
        let al = Some(("al".to_owned(), 7));
        let now = now_s();
        for (claims, expected) in [
            (json!({ "username": "al", "revision": 7 }), &al),
            (json!({ "username": "al", "revision": 7.0 }), &al),
            (
                json!({ "username": "al", "revision": 7, "exp": now + 60 }),
                &al,
            ),
            (
                json!({ "username": "al", "revision": 7, "nbf": now - 60, "aud": "us" }),
                &al,
            ),
            (
                json!({ "username": "al", "revision": 7, "nbf": now as f64 + 0.999 }),
                &al,
            ),
            (
                json!({ "username": "al", "revision": 7, "exp": now - 1 }),
                &None,
            ),
            (
                json!({ "username": "al", "revision": 7, "exp": "never" }),
                &None,
            ),
            (
                json!({ "username": "al", "revision": 7, "nbf": now + 60 }),
                &None,
            ),
            (json!({ "username": "al" }), &None),
            (json!({ "username": 1, "revision": 7 }), &None),
            (json!({ "revision": 7 }), &None),
            (json!([]), &None),
        ] {
            assert_eq!(&tokens.verify(&sign(claims.clone())), expected, "{claims}");
        }
    }

    #[test]
    fn rejects_unusable_keys() {
        let refused = |options: &str| {
            let error = load(options).map(drop).expect_err(options).to_string();
            let keys = format!("{}/", PathBuf::from(key("")).display());
            error.replace(keys.trim_end_matches('/'), "KEYS")
        };
        let nowhere = format!("sign-method=RS256,priv-key={}", key("nowhere.pem"));
        let said = refused(&nowhere);
        assert!(
            said.starts_with("--auth-token: cannot read KEYS/nowhere.pem: "),
            "{said}"
        );
        let wrong = format!("sign-method=RS256,priv-key={}", key("es256.pem"));
        assert_eq!(
            refused(&wrong),
            "--auth-token: KEYS/es256.pem contains no key for RS256: it needs an RSA key with 2048 to \
             8192 bits; set priv-key to a PEM file with one"
        );
        let wrong = format!("sign-method=ES384,priv-key={}", key("es256.pem"));
        assert!(refused(&wrong).contains("contains no key for ES384"));
        let strangers = format!(
            "sign-method=ES256,priv-key={},pub-key={}",
            key("es256.pem"),
            key("sec1.cert.pem")
        );
        assert!(refused(&strangers).contains("does not match priv-key"));
    }
}
