//! Converts a *flat* directory, which has the member's files in the data directory itself. Builds before release 0.1.0
//! wrote such directories, and so did a restore into a directory of etcd up to release 0.4.0.
//!
//! The identity moves first, so that those programs refuse the directory from then on. A marker exists during the move,
//! and the next start completes it.

use std::io;

use super::{Entry, Layout, MEMBER_DIRECTORY, has_own_files};
use crate::{IDENTITY_FILE, StorageError, error::Context as _, is_own_file};

/// The marker.
const MOVING_FILE: &str = "member/moving";

/// The file that a process locks in a flat directory.
pub const LOCK_FILE: &str = "lock";

impl Layout {
    /// Moves the files to `member/`, if there are any beside it. Durable on return.
    pub(super) async fn convert_flat(&self) -> Result<(), StorageError> {
        let mut names = self.names("").await?;
        let moved = self.names(MEMBER_DIRECTORY).await?;
        if self.look(MOVING_FILE).await? != Entry::File {
            if !has_own_files(&names) {
                return Ok(());
            }
            if has_own_files(&moved) {
                return Err(self.ambiguity("", MEMBER_DIRECTORY));
            }
            self.begin_move().await?;
        }
        names.retain(|name| is_own_file(name));
        if names.iter().any(|name| moved.contains(name)) {
            return Err(self.ambiguity("", MEMBER_DIRECTORY));
        }
        names.sort_by_key(|name| name != IDENTITY_FILE);
        for name in names {
            let renamed = self.root.rename(&name, &super::resolve(&name)).await;
            renamed
                .map_err(with_advice)
                .context("move", &self.root.path(&name))?;
        }
        self.sync(MEMBER_DIRECTORY).await?;
        self.sync("").await?;
        self.unmark(LOCK_FILE, "").await?;
        self.unmark(MOVING_FILE, MEMBER_DIRECTORY).await
    }

    async fn begin_move(&self) -> Result<(), StorageError> {
        self.lock(LOCK_FILE).await?;
        // This may be `member/` of a running member.
        if self.look("snap").await? == Entry::File {
            self.lock("snap").await?;
        }
        if self.find_etcd_files().await?.is_none() {
            self.fence().await?;
        }
        self.mark(MOVING_FILE, MEMBER_DIRECTORY).await
    }
}

/// `member/` may be on another file system.
fn with_advice(error: io::Error) -> io::Error {
    let advice = "move the files in the data directory to member/ yourself, and start again";
    io::Error::new(error.kind(), format!("{error}; {advice}"))
}
