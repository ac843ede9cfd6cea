//! Waits for host names. A name often appears in DNS only some seconds after its machine or pod has started.

use std::{fmt::Display, time::Duration};

use quorate_config::{ClusterError, Initial, InitialCluster};
use quorate_runtime::clock;

/// Pause before a name is looked up again.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

/// One wait for name servers. It has no end, because a failed lookup does not show that a name is wrong.
#[derive(Default)]
pub(super) struct LookupWait {
    logged: String,
}

impl LookupWait {
    /// Logs why the member waits, unless the previous pause had the same reason, and pauses.
    pub(super) async fn pause(&mut self, reason: &(dyn Display + Sync)) {
        let reason = reason.to_string();
        if reason != self.logged {
            tracing::warn!(code = "lookup-waits", "waiting for DNS: {reason}");
            self.logged = reason;
        }
        clock::sleep(LOOKUP_INTERVAL).await;
    }
}

/// Like [`Initial::cluster`], but waits until the names that it compares have addresses.
pub(super) async fn initial_cluster(initial: &Initial) -> Result<InitialCluster, ClusterError> {
    let mut wait = LookupWait::default();
    loop {
        match initial.cluster() {
            Err(error @ ClusterError::Unresolved(_)) => wait.pause(&error).await,
            result => return result,
        }
    }
}
