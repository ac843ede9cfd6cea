//! Hashes and verifies passwords. Hashing is slow on purpose, so it runs on separate threads, and
//! the number of concurrent hashes is limited.

use std::sync::{
    OnceLock,
    atomic::{AtomicUsize, Ordering},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bcrypt::{HashParts, Version};
use quorate_runtime::{task, turns};
use tokio::sync::Semaphore;

/// Number of hashes that are computed concurrently. One takes about 50 ms at the default cost.
const CONCURRENT_MAX: usize = 2;

/// Number of passwords that may be waiting or being hashed, of all connections together. Each
/// connection has at most two of them.
const WAITING_MAX: usize = 256;

/// bcrypt ignores all further bytes of a password.
pub const PASSWORD_BYTES_MAX: usize = 72;

/// Error of hashing or comparing a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PasswordError {
    /// Longer than 72 bytes.
    TooLong,
    /// Not a hash of bcrypt in Base64.
    InvalidHash,
    /// Too many other passwords are waiting.
    Busy,
    /// The system returned no random numbers.
    NoEntropy,
}

/// Hashes and verifies passwords with limited concurrency.
pub struct Passwords {
    cost: u32,
    permits: Semaphore,
    waiting: AtomicUsize,
    nobodys: OnceLock<String>,
}

impl Passwords {
    pub(super) fn new(cost: u32) -> Self {
        Self {
            cost,
            permits: Semaphore::new(CONCURRENT_MAX),
            waiting: AtomicUsize::new(0),
            nobodys: OnceLock::new(),
        }
    }

    /// Returns the hash for storing a password.
    ///
    /// # Errors
    /// A [`PasswordError`].
    pub async fn hash(&self, password: String) -> Result<String, PasswordError> {
        if password.len() > PASSWORD_BYTES_MAX {
            return Err(PasswordError::TooLong);
        }
        let cost = self.cost;
        let hashed = self.in_turn(move || bcrypt::hash_with_result(password, cost));
        let parts = hashed.await?.map_err(|_| PasswordError::NoEntropy)?;
        // The version that etcd writes and reads.
        Ok(parts.format_for_version(Version::TwoA))
    }

    /// Returns the hash in the field `hashedPassword` of a request.
    ///
    /// # Errors
    /// [`PasswordError::InvalidHash`].
    pub fn decode_hash(encoded: &str) -> Result<String, PasswordError> {
        let bytes = STANDARD.decode(encoded.replace(['\r', '\n'], "")).ok();
        let hash = bytes.and_then(|it| String::from_utf8(it).ok());
        hash.filter(|it| it.parse::<HashParts>().is_ok())
            .ok_or(PasswordError::InvalidHash)
    }

    /// Returns whether a password matches a hash. Takes the same time in either case.
    ///
    /// # Errors
    /// [`PasswordError::Busy`].
    pub async fn is_right(&self, password: String, hash: String) -> Result<bool, PasswordError> {
        // A malformed hash matches no password.
        self.in_turn(move || bcrypt::verify(password, &hash).unwrap_or(false))
            .await
    }

    /// Returns a hash to compare with if the user does not exist, so that the response time does
    /// not reveal it.
    pub fn dummy_hash(&self) -> String {
        // The hash of an arbitrary password. Only its cost matters.
        let salt_and_digest = "XajjQvNhvvRt5GSeFk1xFeyqRrsxkhBkUiQeg0dt.wU1qD4aFDcga";
        let hash = || format!("$2a${:02}${salt_and_digest}", self.cost);
        self.nobodys.get_or_init(hash).clone()
    }

    async fn in_turn<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, PasswordError> {
        // A client that sends many passwords over one connection delays only itself.
        let turn = turns::turn().await;
        let _place = Place::take(&self.waiting).ok_or(PasswordError::Busy)?;
        let _permit = self
            .permits
            .acquire()
            .await
            .expect("the semaphore is never closed");
        Ok(task::run_in_turn(turn, work).await)
    }
}

/// Counts a waiting password until it is dropped, also when the client cancels the call.
struct Place<'a>(&'a AtomicUsize);

impl<'a> Place<'a> {
    fn take(waiting: &'a AtomicUsize) -> Option<Self> {
        let place = Self(waiting);
        let others = waiting.fetch_add(1, Ordering::Relaxed);
        (others < WAITING_MAX).then_some(place)
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    fn passwords() -> Passwords {
        Passwords::new(4)
    }

    #[tokio::test]
    async fn a_hash_matches_only_its_password() {
        let passwords = passwords();
        let hash = passwords.hash("secret".into()).await.expect("a hash");
        assert!(hash.starts_with("$2a$04$"), "{hash}");
        for (password, is_right) in [("secret", true), ("secret2", false), ("", false)] {
            let answer = passwords.is_right(password.into(), hash.clone()).await;
            assert_eq!(answer, Ok(is_right), "{password:?}");
        }
    }

    #[tokio::test]
    async fn verifies_hashes_of_etcd() {
        // A hash from Go's implementation.
        let hash = "$2a$10$XajjQvNhvvRt5GSeFk1xFeyqRrsxkhBkUiQeg0dt.wU1qD4aFDcga";
        let right = passwords().is_right("allmine".into(), hash.into()).await;
        assert_eq!(right, Ok(true));
        let wrong = passwords().is_right("allyours".into(), hash.into()).await;
        assert_eq!(wrong, Ok(false));
    }

    #[tokio::test]
    async fn accepts_passwords_of_up_to_72_bytes() {
        let passwords = passwords();
        let hash = passwords.hash("x".repeat(72)).await.expect("a hash");
        assert_eq!(
            passwords.is_right("x".repeat(72), hash.clone()).await,
            Ok(true)
        );
        assert_eq!(passwords.is_right("x".repeat(71), hash).await, Ok(false));
        let too_long = passwords.hash("x".repeat(73)).await;
        assert_eq!(too_long, Err(PasswordError::TooLong));
    }

    #[tokio::test]
    async fn the_dummy_hash_is_valid_and_matches_no_password() {
        let passwords = passwords();
        let hash = passwords.dummy_hash();
        assert!(bcrypt::verify("x", &hash).is_ok(), "{hash} is well-formed");
        assert_eq!(passwords.is_right("x".into(), hash).await, Ok(false));
    }

    #[tokio::test]
    async fn limits_the_number_of_waiting_passwords() {
        let waiting = AtomicUsize::new(0);
        let places: Vec<_> = (0..WAITING_MAX).map(|_| Place::take(&waiting)).collect();
        assert!(places.iter().all(Option::is_some));
        assert!(Place::take(&waiting).is_none());
        drop(places);
        assert_eq!(waiting.into_inner(), 0);
    }
}
