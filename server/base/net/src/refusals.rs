//! Rate-limited logging of refused connections, for servers and clients. A member with a wrong
//! certificate reconnects many times per second until the certificate is replaced.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::{Mutex, PoisonError},
    time::Duration,
};

use quorate_runtime::clock;

use super::endpoint::Endpoint;

/// How long a repeated error from the same address is not logged again.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);

/// Limit on the remembered pairs of address and error, because an attacker could use many
/// addresses.
const REMEMBERED_MAX: usize = 1000;

/// The errors that were logged recently.
#[derive(Debug, Default)]
pub(super) struct Refusals {
    recent: Mutex<BTreeMap<(Option<IpAddr>, String), Recent>>,
}

#[derive(Debug)]
struct Recent {
    logged_at: clock::Instant,
    unlogged: u64,
}

impl Refusals {
    /// Logs that this member refused a connection. `endpoint` is `client` or `peer`.
    pub(super) fn refused(&self, endpoint: &str, remote: Option<SocketAddr>, error: &str) {
        if let Some(unlogged) = self.is_due(remote.map(|addr| addr.ip()), error, clock::now()) {
            tracing::warn!(
                code = "connection-rejected",
                remote_addr = remote.map(tracing::field::display),
                error,
                unlogged = (unlogged > 0).then_some(unlogged),
                "rejected connection on {endpoint} endpoint"
            );
        }
    }

    /// Logs that a connection to another member failed, most likely because it rejects this
    /// member's certificate.
    pub(super) fn refused_by(&self, peer: &Endpoint, error: &str) {
        if self.is_due(None, error, clock::now()).is_some() {
            tracing::warn!(
                code = "peer-tls-failed",
                %peer,
                error,
                "TLS connection to another member failed"
            );
        }
    }

    /// Returns `None` if this error must not be logged now, and otherwise how many like it were
    /// suppressed.
    fn is_due(&self, remote: Option<IpAddr>, error: &str, now: clock::Instant) -> Option<u64> {
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (remote, error.to_owned());
        if let Some(known) = recent.get_mut(&key) {
            if now < known.logged_at + REPEAT_INTERVAL {
                known.unlogged += 1;
                return None;
            }
            known.logged_at = now;
            return Some(std::mem::take(&mut known.unlogged));
        }
        if recent.len() >= REMEMBERED_MAX {
            recent.clear();
        }
        let new = Recent {
            logged_at: now,
            unlogged: 0,
        };
        recent.insert(key, new);
        Some(0)
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn logs_a_repeated_refusal_once_a_minute() {
        let refusals = Refusals::default();
        let (one, another) = (IpAddr::from([127, 0, 0, 1]), IpAddr::from([127, 0, 0, 2]));
        let start = clock::now();
        let due = |addr, error, seconds| {
            refusals.is_due(Some(addr), error, start + Duration::from_secs(seconds))
        };
        assert_eq!(due(one, "expired", 0), Some(0));
        assert_eq!(due(one, "expired", 1), None);
        assert_eq!(due(one, "expired", 59), None);
        assert_eq!(due(another, "expired", 59), Some(0));
        assert_eq!(due(one, "unknown", 59), Some(0));
        assert_eq!(due(one, "expired", 60), Some(2));
    }
}
