//! A cluster can grow from a single founder. If that member loses its data directory, its flags tell
//! it to found a cluster, and it has no peer to ask. The real cluster refuses its origin, so that one
//! is safe. But the member serves clients as a second cluster, so it stops when it learns of the real
//! one.

use std::sync::Arc;

use quorate_config::ids;
use quorate_founding::InitialData;
use quorate_node::Node;

use super::{Admission, AdmissionError};

impl Admission {
    /// Handles a message from the leader of another lineage with the same cluster ID. Only a member
    /// that has founded its cluster alone and empty, and is still alone, gives way. So neither a
    /// restored cluster nor one with several members is ever stopped by a stranger.
    pub fn notice_other_leader(&self, node: &Node) {
        let began_empty = self.origin_state().data() == Some(InitialData::Empty);
        let began_alone = node.cluster_id() == ids::cluster_id([node.member_id()]);
        if began_empty && began_alone && node.members().len() == 1 {
            self.displaced.raise();
        }
    }

    /// Ends the process when the member has to give way. It does not start again with this directory.
    pub(super) async fn give_way(self: Arc<Self>, on_fatal: Arc<dyn Fn(String) + Send + Sync>) {
        self.displaced.raised().await;
        let displaced = self.displacement();
        self.remember(&displaced).await;
        on_fatal(displaced.to_string());
    }

    /// Checks that the member has not given way at an earlier start.
    ///
    /// # Errors
    /// [`AdmissionError::Displaced`].
    pub async fn check_not_displaced(&self) -> Result<(), AdmissionError> {
        match self.directory.lock().await.identity().is_displaced {
            true => Err(self.displacement()),
            false => Ok(()),
        }
    }

    fn displacement(&self) -> AdmissionError {
        AdmissionError::Displaced {
            name: self.introduction.name.clone(),
        }
    }
}
