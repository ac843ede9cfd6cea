//! How soon the leader sends entries or a snapshot again. The times double until the follower has caught up.

use std::time::Duration;

use quorate_ids::Index;
use quorate_runtime::{backoff::Backoff, clock::Instant};

use super::{context::Context, stall_limit};

/// The pauses after each snapshot.
const SNAPSHOT_PAUSES: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(15));

/// The timeout of an append request grows up to this factor. Its stream stays open meanwhile, so a follower that
/// recovers goes on at once.
const TIMEOUT_FACTOR_MAX: u32 = 16;

/// The attempts with one follower.
pub(super) struct Retries {
    pub(super) append_timeouts: u32,
    snapshot_pauses: Backoff,
    pause: Option<Pause>,
}

/// The pause after the last snapshot.
#[derive(Clone, Copy)]
struct Pause {
    until: Instant,
    /// When the follower could last store something, or the first pause began.
    stored_at: Instant,
}

impl Retries {
    pub(super) const NONE: Self = Self {
        append_timeouts: 0,
        snapshot_pauses: SNAPSHOT_PAUSES,
        pause: None,
    };

    pub(super) fn append_timeout(&self, election_timeout: Duration) -> Duration {
        let first = stall_limit(election_timeout);
        Backoff::new(first, TIMEOUT_FACTOR_MAX * first).after(self.append_timeouts)
    }

    pub(super) fn may_send_snapshot(&self, now: Instant) -> bool {
        self.pause.is_none_or(|it| now >= it.until)
    }

    pub(super) fn snapshot_sent(&mut self, now: Instant) {
        self.pause = Some(Pause {
            until: now + self.snapshot_pauses.advance(),
            stored_at: self.pause.map_or(now, |it| it.stored_at),
        });
    }

    /// Records that the disk of the follower works. If it has not for a while, the pause ends: the follower has to catch
    /// up before it clears its NOSPACE alarm. A snapshot that does not fit fills the disk only for a moment.
    pub(super) fn can_store(&mut self, now: Instant, election_timeout: Duration) {
        if let Some(pause) = &mut self.pause {
            if now - pause.stored_at >= stall_limit(election_timeout) / 2 {
                pause.until = now;
            }
            pause.stored_at = now;
        }
    }
}

/// Decides when the attempts with a follower begin with the shortest times again.
#[derive(Default)]
pub(super) struct RetryResets {
    /// A follower has caught up if it has this entry, which was committed at the previous check.
    committed: Index,
    were_followers_needed: bool,
}

impl RetryResets {
    /// The times begin again when the follower has caught up, and once when a majority begins to need it.
    pub(super) fn check(&mut self, cx: &mut Context, commit_stall: Duration) {
        let are_needed = commit_stall >= cx.timeout();
        let resets_all = !cx.facts.leads || are_needed && !self.were_followers_needed;
        for peer in cx.peers.values_mut() {
            if resets_all || !are_needed && peer.replication.stored >= self.committed {
                peer.retries = Retries::NONE;
            }
        }
        (self.committed, self.were_followers_needed) = (cx.facts.committed, are_needed);
    }
}
