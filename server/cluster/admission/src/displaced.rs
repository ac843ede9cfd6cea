//! A cluster can grow from a single founder. If that member loses its data directory, its flags tell
//! it to found a cluster, and it has no peer to ask. The real cluster refuses its origin, so that one
//! is safe. But the member serves clients as a second cluster, so it stops when it learns of the real
//! one.

use std::sync::Arc;

use quorate_config::ids;
use quorate_founding::lineage;
use quorate_node::Node;

use super::{Admission, AdmissionError};

impl Admission {
    /// Handles a message from the leader of another lineage with the same cluster ID.
    pub fn notice_other_leader(&self, node: &Node) {
        let began_alone = node.cluster_id() == ids::cluster_id([node.member_id()]);
        if lineage::gives_way(self.origin_state(), began_alone, node.members().len()) {
            self.displaced.raise();
        }
    }

    /// Ends the process when the member has to give way. It does not start again with this directory.
    pub(super) async fn give_way(self: Arc<Self>, on_fatal: Arc<dyn Fn(String) + Send + Sync>) {
        self.displaced.raised().await;
        let displaced = AdmissionError::Displaced {
            name: self.introduction.name.clone(),
        };
        self.remember(&displaced).await;
        on_fatal(displaced.to_string());
    }
}
