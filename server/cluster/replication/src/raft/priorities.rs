//! Lets the healthy voter with the highest `--leader-priority` lead.
//!
//! Followers send their priority and their health with their answers. The leader hands over to one with a
//! higher priority than its own, when that one has been healthy and caught up for a while;
//! [`Succession`] decides for how long. Elections know only whether a priority is 0: such a member holds
//! back like one with a [slow disk](super::disks).

mod succession;

use std::{
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_ids::{Index, MemberId, Term};
use quorate_proto::peer::Candidacy;
use quorate_runtime::clock::{self, Instant};

use self::succession::Succession;
use super::{config::ConsensusOptions, consensus::Consensus, ranking::Merit};

/// What a follower of an older release stands for.
const OLDER_RELEASE: Candidacy = Candidacy {
    priority: 1,
    is_fit: true,
    rest_ms: 0,
};

/// The leader examines its followers at intervals of this many election timeouts. One has caught up if
/// it has all entries that were committed at the previous examination.
const EXAMINATION_ELECTIONS: f64 = 0.5;

/// The priority of this member, and what it knows of the others. Clones share it.
#[derive(Clone)]
pub(super) struct Priorities(Arc<Inner>);

struct Inner {
    own: u32,
    is_healthy: AtomicBool,
    is_stopping: AtomicBool,
    succession: Mutex<Succession>,
    examined: Mutex<Option<Examination>>,
}

#[derive(Clone, Copy)]
struct Examination {
    term: Term,
    at: Instant,
    committed: Index,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder of this lock panics")
}

impl Priorities {
    pub(super) fn new(options: &ConsensusOptions) -> Self {
        Self(Arc::new(Inner {
            own: options.leader_priority,
            is_healthy: AtomicBool::new(false),
            is_stopping: AtomicBool::new(false),
            succession: Mutex::new(Succession::new(options.leader_probation)),
            examined: Mutex::default(),
        }))
    }

    fn succession(&self) -> MutexGuard<'_, Succession> {
        lock(&self.0.succession)
    }

    /// Whether this member should lead only while no other one can.
    pub(super) fn is_last_resort(&self) -> bool {
        self.0.own == 0
    }

    /// What this member sends with its answers.
    pub(super) fn candidacy(&self) -> Candidacy {
        let rest = self.succession().rest_left(clock::now());
        Candidacy {
            priority: self.0.own,
            is_fit: self.0.is_healthy.load(Relaxed) && !self.0.is_stopping.load(Relaxed),
            rest_ms: u64::try_from(rest.as_millis()).unwrap_or(u64::MAX),
        }
    }

    /// Records the answer of a follower.
    pub(super) fn report(&self, member_id: MemberId, candidacy: Option<Candidacy>) {
        let candidacy = candidacy.unwrap_or(OLDER_RELEASE);
        let mut succession = self.succession();
        succession.reported(member_id, candidacy.priority, candidacy.is_fit);
        if candidacy.rest_ms > 0 {
            succession.rest_for(Duration::from_millis(candidacy.rest_ms), clock::now());
        }
    }

    pub(super) fn merit(&self, member_id: MemberId) -> Merit {
        self.succession().merit(member_id, self.0.own, clock::now())
    }

    /// Whether the operator has chosen the leader a short time ago.
    pub(super) fn is_resting(&self) -> bool {
        !self.succession().rest_left(clock::now()).is_zero()
    }
}

impl Consensus {
    /// Records whether this member could lead, and which of its followers could. Call this regularly on each member.
    pub fn examine_candidates(&self, is_healthy: bool) {
        let (priorities, now) = (&self.priorities, clock::now());
        let is_healthy = is_healthy && !self.reach.has_just_handed_over(self.election_timeout());
        priorities.0.is_healthy.store(is_healthy, Relaxed);
        if let Some(leader) = self.leadership().leader {
            let mut succession = priorities.succession();
            succession.reported(self.member_id(), priorities.0.own, false);
            succession.led_by(leader, now);
        }
        let Some(able) = self
            .leading_term()
            .and_then(|term| self.examine_followers(term, now))
        else {
            return;
        };
        let mut succession = priorities.succession();
        let before = succession.awaited(priorities.0.own, now).map(|(id, _)| id);
        succession.examined(&able, now);
        if let Some((id, wait)) = succession.awaited(priorities.0.own, now)
            && before != Some(id)
        {
            tracing::info!(
                successor = format!("{id:x}"),
                in_s = wait.as_secs(),
                "a member with a higher priority will take over if it stays healthy"
            );
        }
    }

    /// Returns the other voters that answer and have caught up, if an examination is due.
    fn examine_followers(&self, term: Term, at: Instant) -> Option<Vec<MemberId>> {
        let interval = self.election_timeout().mul_f64(EXAMINATION_ELECTIONS);
        let mut examined = lock(&self.priorities.0.examined);
        let previous = examined.filter(|it| it.term == term);
        if previous.is_some_and(|it| at - it.at < interval) {
            return None;
        }
        *examined = Some(Examination {
            term,
            at,
            committed: self.committed_index(),
        });
        let Some(previous) = previous else {
            return Some(Vec::new());
        };
        let mut able = self.followers();
        able.retain(|it| it.is_in_touch && it.has_fast_disk && it.stored >= previous.committed);
        Some(able.iter().map(|it| it.id).collect())
    }

    /// Waits briefly for a follower to store the committed entries, and returns whether it has. Its disk may have
    /// begun to hang since the last examination, and a transfer that fails stops all writes until an election.
    pub async fn catches_up(&self, member_id: MemberId) -> bool {
        let (committed, mut metrics) = (self.committed_index(), self.leaders.data_metrics.clone());
        let lags = || self.replicated(member_id) < committed;
        let wait = async { while lags() && metrics.changed().await.is_ok() {} };
        let limit = self.election_timeout().mul_f64(EXAMINATION_ELECTIONS);
        let _ = clock::timeout(limit, wait).await;
        !lags()
    }

    /// `--leader-priority`.
    pub fn priority(&self) -> u32 {
        self.priorities.0.own
    }

    /// Records that the preferred member has not taken over.
    pub fn note_failed_successor(&self, member_id: MemberId) {
        self.priorities.succession().failed(member_id);
    }

    /// Lets priorities rest, because the operator chooses the leader. The next leader learns of it.
    pub fn rest_priorities(&self) {
        (self.priorities.succession()).rest_for(Duration::MAX, clock::now());
    }

    /// Tells leaders not to hand over to this member, because it is about to stop.
    pub fn withdraw_candidacy(&self) {
        self.priorities.0.is_stopping.store(true, Relaxed);
    }
}
