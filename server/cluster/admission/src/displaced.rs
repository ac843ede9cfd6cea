//! A cluster can grow from a single founder. If that member loses its data directory, its flags tell
//! it to found a cluster, and it has no peer to ask. The real cluster refuses its origin, so that one
//! is safe. But the member would serve clients as a second cluster. So it first listens for calls of the
//! real one, and stops when such a call arrives, then or later.

use std::{future, sync::Arc};

use quorate_config::ids;
use quorate_founding::lineage;
use quorate_node::Node;
use quorate_runtime::clock::{self, Instant};

use super::{Admission, AdmissionError};

impl Admission {
    fn gives_way(&self, node: &Node) -> bool {
        let began_alone = node.cluster_id() == ids::cluster_id([node.member_id()]);
        lineage::gives_way(self.origin_state(), began_alone, node.members().len())
    }

    /// Handles a call from a member of another lineage with the same cluster ID.
    pub(super) fn notice_stranger(&self, node: &Node) {
        if self.gives_way(node) {
            self.displaced.raise();
        }
    }

    /// Waits `until` this time if the member has founded an empty cluster alone, and has never served. Does not return if
    /// the member has to give way.
    pub async fn listen_for_earlier_cluster(&self, node: &Node, until: Instant) {
        // A founder records the ID of its directory when it begins to serve.
        let has_served = node.directory_id_of(self.member_id).is_some();
        if !has_served && clock::now() < until && self.gives_way(node) {
            tracing::info!(
                "this member is new and alone, so it first listens for calls of an earlier cluster"
            );
            clock::sleep_until(until).await;
        }
        if self.displaced.is_raised() {
            future::pending().await
        }
        self.has_listened.raise();
    }

    /// Waits for the end of that time. A member that joined earlier would serve the empty store at once.
    pub async fn hold_applicant(&self, node: &Node) {
        if self.gives_way(node) {
            self.has_listened.raised().await;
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
