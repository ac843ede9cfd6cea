//! Carries out the [steps of a start](quorate_founding::start) with or without `--force-new-cluster`.

use std::io;

use futures_util::future::join_all;
use quorate_founding::{
    lineage,
    start::{Refusal, Source, Start, Step},
};
use quorate_ids::MemberId;
use quorate_replication::peers::PeerClient;
use quorate_storage::StorageError;

use super::{
    ANSWER_TIMEOUT, Admission, AdmissionError, OTHER_ORIGIN, answers::STARTING, random_nonce,
};

impl Admission {
    async fn start(&self, has_flag: bool) -> Start {
        let directory = self.directory.lock().await;
        let identity = directory.identity();
        Start {
            has_flag,
            was_forced: identity.was_forced,
            is_forcing: identity.is_forcing,
            is_displaced: identity.is_displaced,
        }
    }

    /// Whether the flag has an effect at this start. A start without it gives it its effect back, even if
    /// that start fails: the flag may be the remedy.
    pub async fn is_forced(&self, has_flag: bool) -> bool {
        let start = self.start(has_flag).await;
        match (start.was_forced, has_flag) {
            (false, _) => {}
            (true, true) => tracing::warn!(
                code = "force-repeated",
                "--force-new-cluster has no effect, because it was also set at the last start; remove \
                 the flag; after a start without it, even one that fails, it has an effect again"
            ),
            // If this fails, the end of the start tries again.
            (true, false) => _ = self.record_forced(false).await,
        }
        start.is_forced()
    }

    /// Whether this member is to continue without the others.
    ///
    /// # Errors
    /// The start is refused, or another member answers.
    pub async fn leaves_others(
        &self,
        has_flag: bool,
        source: Source,
    ) -> Result<bool, AdmissionError> {
        let step = self.start(has_flag).await.next(source);
        match step.map_err(|it| AdmissionError::of_start(it, &self.introduction.name))? {
            Step::Stay => Ok(false),
            Step::Leave => Ok(true),
            Step::LeaveUnlessAnswered => {
                let others = self.others();
                let running = join_all(others.iter().map(|id| self.runs(*id))).await;
                self.check_not_removed()?;
                if let Some((&peer_id, _)) = others.iter().zip(running).find(|(_, runs)| *runs) {
                    return Err(AdmissionError::OthersAreRunning { peer_id });
                }
                let refusal = others
                    .into_iter()
                    .find_map(|id| AdmissionError::of_tls(id, &self.peers.get(id)?));
                refusal.map_or(Ok(true), Err)
            }
        }
    }

    /// Whether a peer with data answers. One that is starting or has another origin counts: it may be forced, too.
    async fn runs(&self, peer_id: MemberId) -> bool {
        let asked = self.introduce_to(peer_id, &self.introduction, ANSWER_TIMEOUT);
        match asked.await {
            Some(Ok(_)) => true,
            Some(Err(refusal)) => [STARTING, OTHER_ORIGIN].contains(&refusal.message()),
            None => false,
        }
    }

    /// Stores a new origin, unless an interrupted start has done so.
    ///
    /// # Errors
    /// The system provides no random numbers, or the directory cannot be written.
    pub async fn leave_lineage(&self, has_others: bool) -> io::Result<()> {
        let mut directory = self.directory.lock().await;
        if !directory.identity().is_forcing {
            let origin = lineage::forced(self.origin_state(), has_others, random_nonce()?);
            let stored = directory.begin_forcing(origin).await;
            stored.map_err(io::Error::other)?;
            self.peers.set_origin_state(origin);
        }
        Ok(())
    }

    /// Records whether this member was started with the flag. Call this only after the others were
    /// removed, because the flag has no effect at the next start.
    pub async fn record_forced(&self, was_forced: bool) -> Result<(), StorageError> {
        let mut directory = self.directory.lock().await;
        directory.record_forced(was_forced).await
    }
}

impl AdmissionError {
    /// Returns the error for a forced start if the last call to this peer has failed because of TLS.
    pub fn of_tls(peer_id: MemberId, peer: &PeerClient) -> Option<Self> {
        let reason = peer.tls_error()?;
        Some(Self::OthersRefuseTls { peer_id, reason })
    }

    /// Returns the error for the member with this name.
    pub fn of_start(refusal: Refusal, name: &str) -> Self {
        match refusal {
            Refusal::ForceInterrupted => Self::ForceInterrupted,
            Refusal::NothingToForce => Self::NothingToForce,
            Refusal::Displaced => Self::Displaced {
                name: name.to_owned(),
            },
        }
    }
}
