//! Carries out the [steps of a start](quorate_founding::start) with or without `--force-new-cluster`.

use std::{io, time::Duration};

use futures_util::future::{join, join_all};
use quorate_founding::{
    lineage,
    start::{self, Bar, Force, Step},
};
use quorate_ids::MemberId;
use quorate_node::Node;
use quorate_proto::refusal::Refusal;
use quorate_replication::peers::PeerClient;
use quorate_runtime::clock;
use quorate_storage::StorageError;

use super::{
    ANSWER_TIMEOUT, Admission, AdmissionError, listener::SILENT_AFTER_HANDSHAKE, random_nonce,
};

/// How long a forced member, or an empty sole founder, listens for calls of the others. A leader pauses for up to a second
/// between its dials of a missing member. With TLS, its call then needs up to four round trips, each of which may take
/// almost a second.
pub const LISTEN_TIME: Duration = Duration::from_secs(5);

impl Admission {
    /// Decides whether the member may start with its directory. A start without the flag gives the flag its effect
    /// back, even if that start fails: the flag may be the remedy.
    ///
    /// # Errors
    /// The start is refused.
    pub async fn may_start(&self, has_flag: bool) -> Result<Step, AdmissionError> {
        let record = self.directory.lock().await.identity().record.clone();
        match (record.force, has_flag) {
            (Force::Used, true) => tracing::warn!(
                code = "force-repeated",
                "--force-new-cluster has no effect, because it was also set at the last start; remove \
                 the flag; after a start without it, even one that fails, it has an effect again"
            ),
            // If this fails, the end of the start tries again.
            (Force::Used, false) => _ = self.record_forced(false).await,
            _ => {}
        }
        let step = record.may_start(has_flag);
        step.map_err(|it| AdmissionError::of_start(it, &self.introduction.name))
    }

    /// Checks that no other member runs, before this one continues without them. A member that cannot be reached, for
    /// example because its name does not resolve here, may still run and call this one.
    ///
    /// # Errors
    /// Another member answers or calls, or this one was removed.
    pub async fn check_others_stopped(&self) -> Result<(), AdmissionError> {
        let others = self.others();
        let asked = join_all(others.iter().map(|id| self.runs(*id)));
        let listen_time = if others.is_empty() {
            Duration::ZERO
        } else {
            LISTEN_TIME
        };
        let (running, ()) = join(asked, clock::sleep(listen_time)).await;
        self.check_not_removed()?;
        let mut answers = others.iter().zip(&running);
        let answering = answers.clone().find(|(_, runs)| **runs == Some(true));
        if let Some(&peer_id) = answering.map(|(id, _)| id).or(self.first_caller.get()) {
            return Err(AdmissionError::OthersAreRunning { peer_id });
        }
        let refusal = answers.find_map(|(id, runs)| {
            AdmissionError::of_tls(*id, &self.peers.get(*id)?, runs.is_none())
        });
        refusal.map_or(Ok(()), Err)
    }

    /// Whether another member of this cluster answers at the address of a peer, and has joined. Any refusal counts, so
    /// that a new kind of refusal cannot open this guard. A member with another origin may be forced, too.
    /// Returns `None` if the call gets no answer.
    async fn runs(&self, peer_id: MemberId) -> Option<bool> {
        use Refusal::{NotJoined, OtherCluster, OwnCall};
        if let Some(peer) = self.peers.get(peer_id) {
            peer.dialed().await;
        }
        let asked = self.introduce_to(peer_id, &self.introduction, ANSWER_TIMEOUT);
        Some(match asked.await? {
            Ok(_) => true,
            Err(status) => Refusal::of(&status)
                .is_some_and(|it| !matches!(it, NotJoined | OtherCluster | OwnCall)),
        })
    }

    /// Stores a new origin, unless an interrupted start has done so.
    ///
    /// # Errors
    /// The system provides no random numbers, or the directory cannot be written.
    pub async fn leave_lineage(&self, has_others: bool) -> io::Result<()> {
        let mut directory = self.directory.lock().await;
        if directory.identity().record.force != Force::Interrupted {
            let origin = lineage::forced(self.origin_state(), has_others, random_nonce()?);
            let stored = directory.begin_forcing(origin).await;
            stored.map_err(io::Error::other)?;
            self.peers.set_origin_state(origin);
        }
        Ok(())
    }

    /// Whether the end of the log is lost, so that even an only voter may lack writes. That stays recorded until
    /// [`Self::record_forced`].
    pub async fn has_lost_end(&self) -> bool {
        self.directory.lock().await.has_lost_end()
    }

    /// Records whether this member was started with the flag. Call this only after the others were
    /// removed, because the flag has no effect at the next start.
    pub async fn record_forced(&self, was_forced: bool) -> Result<(), StorageError> {
        let mut directory = self.directory.lock().await;
        directory.record_forced(was_forced).await
    }

    /// Stores the revision that a forced member has from its old cluster. Call this before the revision is
    /// raised, and before clients can write. After a failure, the revision stays unknown, which is safe.
    pub async fn record_forced_revision(&self, node: &Node) {
        let is_settled = node.with_state(|state| state.has_pending_raise());
        if is_settled || node.read_barrier().await.is_ok() {
            let revision = node.with_state(|state| state.revision());
            let mut directory = self.directory.lock().await;
            let _ = directory.record_forced_revision(revision).await;
        }
    }

    /// Returns that revision, if this member was forced.
    pub async fn forced_revision(&self) -> Option<i64> {
        self.directory.lock().await.forced_revision().await.ok()?
    }
}

impl AdmissionError {
    /// Returns the error for a forced start if TLS shows that a server runs at the address of a peer that has not answered.
    fn of_tls(peer_id: MemberId, peer: &PeerClient, is_silent: bool) -> Option<Self> {
        let has_shaken_hands = is_silent && peer.uses_tls() && peer.is_up();
        let reason =
            (peer.tls_error()).or(has_shaken_hands.then(|| SILENT_AFTER_HANDSHAKE.to_owned()))?;
        Some(Self::OthersRefuseTls { peer_id, reason })
    }

    /// Returns the error for the member with this name.
    pub fn of_start(refusal: start::Refusal, name: &str) -> Self {
        use start::Refusal::{Barred, ForceInterrupted, NothingToForce};
        match refusal {
            ForceInterrupted => Self::ForceInterrupted,
            NothingToForce => Self::NothingToForce,
            Barred(Bar::Removed) => Self::Removed,
            Barred(Bar::LeftBehind) => Self::LeftBehind,
            Barred(Bar::Refused(reason)) => Self::RefusedEarlier { reason },
            Barred(Bar::Diverged(cause)) => Self::Diverged { cause },
            Barred(Bar::Displaced) => Self::Displaced {
                name: name.to_owned(),
            },
        }
    }
}
