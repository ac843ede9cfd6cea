//! `--force-new-cluster`: after the majority is lost, a member continues without the others.
//! That begins a new lineage.
//!
//! The flag may stay in the configuration of a service. It must not remove members that were added
//! later, so it has an effect only once, until the member was started without it.

use std::io;

use quorate_founding::lineage;
use quorate_storage::StorageError;

use super::{ANSWER_TIMEOUT, Admission, AdmissionError, random_nonce};

impl Admission {
    /// Whether the flag has an effect at this start. A start without it gives it its effect back, even if
    /// that start fails: the flag may be the remedy.
    pub async fn is_forced(&self, has_flag: bool) -> bool {
        let mut directory = self.directory.lock().await;
        match (has_flag, directory.identity().was_forced) {
            (_, false) => return has_flag,
            (true, true) => tracing::warn!(
                "--force-new-cluster has no effect, because it was also set at the last start; remove \
                 the flag; after a start without it, even one that fails, it has an effect again"
            ),
            // If this fails, the end of the start tries again.
            (false, true) => _ = directory.record_forced(false).await,
        }
        false
    }

    /// Whether this member, which was started with the flag, is to continue without the others.
    ///
    /// # Errors
    /// Another member takes part in the cluster, or knows that this one was removed.
    pub async fn removes_others(&self) -> Result<bool, AdmissionError> {
        let identity = self.directory.lock().await.identity().clone();
        if identity.is_forcing {
            return Ok(true);
        }
        if identity.was_forced {
            return Ok(false);
        }
        let (others, introduction) = (self.others(), &self.introduction);
        let answers = self.introduce(&others, introduction, ANSWER_TIMEOUT).await;
        self.check_not_removed()?;
        match answers.first() {
            Some((answer, _)) => Err(AdmissionError::OthersAreRunning {
                peer_id: answer.peer_id,
            }),
            None => Ok(true),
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

    /// Checks that a start with the flag was not interrupted. The member then has no way back.
    ///
    /// # Errors
    /// [`AdmissionError::ForceInterrupted`].
    pub async fn check_not_forcing(&self) -> Result<(), AdmissionError> {
        match self.directory.lock().await.identity().is_forcing {
            true => Err(AdmissionError::ForceInterrupted),
            false => Ok(()),
        }
    }

    /// Records whether this member was started with the flag. Call this only after the others were
    /// removed, because the flag has no effect at the next start.
    pub async fn record_forced(&self, was_forced: bool) -> Result<(), StorageError> {
        let mut directory = self.directory.lock().await;
        directory.record_forced(was_forced).await
    }
}
