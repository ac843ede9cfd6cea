//! Moves the files of a flat directory to `member/`, while the member runs.
//!
//! The identity moves first, so that an earlier release refuses the directory from then on. A marker
//! exists during the move, and the next start completes it.

use std::sync::{Arc, atomic::Ordering::Relaxed};

use super::{Entry, LOCK_FILE, Layout, MEMBER_DIRECTORY};
use crate::{IDENTITY_FILE, StorageError, is_own_file};

/// The marker.
const MOVING_FILE: &str = "member/moving";

impl Layout {
    /// Moves the files to `member/`, unless they are there. Earlier releases cannot use them afterwards.
    ///
    /// # Errors
    /// A file cannot be moved. If the directory [is still flat](Self::is_flat), nothing was moved.
    /// Otherwise the process has to exit.
    pub async fn move_files(self: &Arc<Self>) -> Result<(), StorageError> {
        self.apart(|it| Box::pin(it.begin_move())).await
    }

    pub(super) async fn begin_move(&self) -> Result<(), StorageError> {
        let _alone = self.place.write().await;
        if !self.is_flat() {
            return Ok(());
        }
        self.fence().await?;
        self.mark(MOVING_FILE, MEMBER_DIRECTORY).await?;
        let moved = self.complete_move().await;
        if moved.is_err() && self.is_flat() {
            // Otherwise the next start would fail for the same reason.
            self.unmark(MOVING_FILE, MEMBER_DIRECTORY).await?;
        }
        moved
    }

    pub(super) async fn resume_move(&self) -> Result<(), StorageError> {
        match self.look(MOVING_FILE).await? {
            Entry::File => self.complete_move().await,
            Entry::Missing | Entry::Directory(_) => Ok(()),
        }
    }

    async fn complete_move(&self) -> Result<(), StorageError> {
        let mut names = self.names("").await?;
        names.retain(|name| is_own_file(name));
        let moved = self.names(MEMBER_DIRECTORY).await?;
        if names.iter().any(|name| moved.contains(name)) {
            return Err(self.ambiguity("", MEMBER_DIRECTORY));
        }
        names.sort_by_key(|name| name != IDENTITY_FILE);
        for name in names {
            let target = format!("{MEMBER_DIRECTORY}/{name}");
            self.relocate(&name, &target).await?;
            self.is_flat.store(false, Relaxed);
        }
        self.sync(MEMBER_DIRECTORY).await?;
        self.sync("").await?;
        self.unmark(LOCK_FILE, "").await?;
        self.unmark(MOVING_FILE, MEMBER_DIRECTORY).await
    }
}
