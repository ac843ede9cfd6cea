//! How soon the leader repeats a transfer to a follower. The times double until the follower has caught up.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use quorate_ids::MemberId;
use quorate_runtime::clock::{self, Instant};

/// The pause after the first snapshot, and the longest one.
const SNAPSHOT_PAUSE_MIN: Duration = Duration::from_millis(100);
const SNAPSHOT_PAUSE_MAX: Duration = Duration::from_secs(15);

/// The patience with an append request doubles this many times. Its stream stays open meanwhile, so a follower
/// that recovers goes on at once.
const PATIENCE_DOUBLINGS_MAX: u32 = 4;

/// Clones share the counts.
#[derive(Clone)]
pub(super) struct Retries {
    first_patience: Duration,
    followers: Arc<Mutex<BTreeMap<MemberId, Attempts>>>,
}

#[derive(Clone, Copy, Default)]
struct Attempts {
    timeouts: u32,
    pause: Option<Pause>,
}

/// The pause after the last snapshot.
#[derive(Clone, Copy)]
struct Pause {
    length: Duration,
    until: Instant,
    /// When the follower could last store something, or the first pause began.
    stored_at: Instant,
}

impl Retries {
    pub(super) fn new(first_patience: Duration) -> Self {
        Self {
            first_patience,
            followers: Arc::default(),
        }
    }

    fn followers(&self) -> MutexGuard<'_, BTreeMap<MemberId, Attempts>> {
        self.followers
            .lock()
            .expect("no holder of this lock panics")
    }

    /// How long an append request may make no progress.
    pub(super) fn patience(&self, id: MemberId) -> Duration {
        let timeouts = self.followers().get(&id).map_or(0, |it| it.timeouts);
        self.first_patience * (1 << timeouts.min(PATIENCE_DOUBLINGS_MAX))
    }

    pub(super) fn timed_out(&self, id: MemberId) {
        self.followers().entry(id).or_default().timeouts += 1;
    }

    pub(super) fn may_send_snapshot(&self, id: MemberId) -> bool {
        let last = self.followers().get(&id).and_then(|it| it.pause);
        last.is_none_or(|it| clock::now() >= it.until)
    }

    /// Records a snapshot that was installed or refused.
    pub(super) fn sent_snapshot(&self, id: MemberId) {
        let mut followers = self.followers();
        let (last, now) = (&mut followers.entry(id).or_default().pause, clock::now());
        let length = last.map_or(SNAPSHOT_PAUSE_MIN, |it| {
            SNAPSHOT_PAUSE_MAX.min(2 * it.length)
        });
        *last = Some(Pause {
            length,
            until: now + length,
            stored_at: last.map_or(now, |it| it.stored_at),
        });
    }

    /// Records that the disk of a follower works. If it has not for a while, the pause ends: the follower has to catch
    /// up before it clears its NOSPACE alarm. A snapshot that does not fit fills the disk only for a moment.
    pub(super) fn can_store(&self, id: MemberId) {
        if let Some(pause) = self
            .followers()
            .get_mut(&id)
            .and_then(|it| it.pause.as_mut())
        {
            let now = clock::now();
            if now - pause.stored_at >= self.first_patience / 2 {
                pause.until = now;
            }
            pause.stored_at = now;
        }
    }

    /// Begins with the shortest times again, for all followers but those that `lag`.
    pub(super) fn reset_unless(&self, lag: impl Fn(MemberId) -> bool) {
        self.followers().retain(|id, _| lag(*id));
    }
}
