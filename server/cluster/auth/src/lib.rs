//! Passwords and tokens (docs/etcd/api.md §8), and the audit log. Permissions are checked by the core.

pub mod audit;
mod config;
mod jwt;
mod passwords;
mod provider;
mod simple;

use std::io;

pub use self::config::{AuthConfig, AuthConfigError, JwtConfig, SigningMethod, TokenConfig};
pub use self::{
    jwt::{JwtError, JwtTokens},
    passwords::{PASSWORD_BYTES_MAX, PasswordError, Passwords},
    simple::{SimpleToken, SimpleTokens, TokenEffect},
};

/// The passwords and tokens of a member.
pub struct Auth {
    /// Issues and verifies tokens.
    pub tokens: Tokens,
    /// Hashes and verifies passwords.
    pub passwords: Passwords,
}

/// The type of tokens, which must be the same on all members of a cluster.
pub enum Tokens {
    /// Random tokens, which every member keeps in memory.
    Simple(SimpleTokens),
    /// Signed tokens, which are not stored.
    Jwt(Box<JwtTokens>),
}

impl Auth {
    /// Loads the keys and creates the configured type of tokens.
    ///
    /// # Errors
    /// A key cannot be read, or does not match the signing method.
    pub fn new(config: &AuthConfig) -> Result<Self, StartError> {
        let tokens = match &config.tokens {
            TokenConfig::Simple { ttl } => Tokens::Simple(SimpleTokens::new(*ttl)),
            TokenConfig::Jwt(config) => Tokens::Jwt(Box::new(JwtTokens::load(config)?)),
        };
        Ok(Self {
            tokens,
            passwords: Passwords::new(config.bcrypt_cost),
        })
    }

    /// Ignores the tokens of log entries up to this term and index, the last one in the log when the
    /// member started. They may have expired before the restart.
    pub fn ignoring_tokens_until(mut self, last_term: u64, last_index: u64) -> Self {
        if let Tokens::Simple(tokens) = &mut self.tokens {
            tokens.start_behind(last_term, last_index);
        }
        self
    }

    /// Updates the tokens after an entry with this effect was applied.
    pub fn applied(&self, term: u64, index: u64, effect: TokenEffect) {
        if let Tokens::Simple(tokens) = &self.tokens {
            tokens.applied(term, index, effect);
        }
    }

    /// Discards all tokens after a snapshot was installed, because the skipped entries may have
    /// ended some.
    pub fn restored(&self) {
        if let Tokens::Simple(tokens) = &self.tokens {
            tokens.forget();
        }
    }
}

/// Error for an invalid `--auth-token`.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A key file cannot be read.
    #[error(
        "--auth-token: cannot read {path}: {error}; set {option} to a PEM file that this user can read"
    )]
    Unreadable {
        /// `pub-key` or `priv-key`.
        option: &'static str,
        /// The file.
        path: String,
        /// The error of the operating system.
        error: io::Error,
    },
    /// The file does not contain a key for the signing method.
    #[error(
        "--auth-token: {path} contains no key for {method}: {reason}; set {option} to a PEM file with one"
    )]
    WrongKey {
        /// `pub-key` or `priv-key`.
        option: &'static str,
        /// The file.
        path: String,
        /// The signing method.
        method: &'static str,
        /// What is wrong with the file.
        reason: &'static str,
    },
    /// The public key does not match the private key.
    #[error(
        "--auth-token: pub-key does not match priv-key; use a matching pair, or only one of them"
    )]
    Mismatch,
}
