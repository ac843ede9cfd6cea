//! The members of the cluster, and the attributes that they publish.

pub(super) mod changes;
mod reconfiguration;
mod transfer;

use std::{sync::Arc, time::Duration};

use quorate_core::{Command, auth::Author, command::MemberAttributes, members::Members};
use quorate_ids::{DirectoryId, MemberId};
use quorate_probe::probe;
use quorate_runtime::clock;

pub use self::reconfiguration::Changed;
pub(super) use self::reconfiguration::Reconfiguration;
use super::{Node, NodeError};

/// Pause before attributes are proposed again.
const PUBLISH_RETRY: Duration = Duration::from_millis(200);

impl Node {
    /// The members of the cluster, as this member has applied them.
    pub fn members(&self) -> Members {
        self.with_state(|state| state.members().clone())
    }

    /// Whether this member is a learner. Members that are joining as voters are not.
    pub fn is_learner(&self) -> bool {
        self.with_state(|state| {
            let own = state.members().get(self.member_id().get());
            own.is_some_and(|member| !member.is_voter())
        })
    }

    /// Whether this member is a learner that answers only the few calls that one of etcd does.
    pub fn refuses_clients(&self) -> bool {
        probe!(LearnerServes if self.options.serves_as_learner && self.is_learner());
        !self.options.serves_as_learner && self.is_learner()
    }

    /// Returns the number that identifies a member's data directory, if it is registered.
    pub fn directory_id_of(&self, member_id: MemberId) -> Option<DirectoryId> {
        self.with_state(|state| {
            DirectoryId::unless_zero(state.members().get(member_id.get())?.instance)
        })
    }

    /// Proposes the attributes of a member.
    pub async fn propose_attributes(&self, attributes: MemberAttributes) -> Result<(), NodeError> {
        let command = Command::MemberAttributes(attributes);
        let proposed = self.proposer.propose(&Author::Member, &command).await;
        proposed.map(drop)
    }

    /// Publishes the attributes of this member if they differ from those in the replicated state.
    /// Retries until this succeeds. Calls `on_fatal` if this member is registered with another data
    /// directory.
    pub async fn publish(
        &self,
        attributes: MemberAttributes,
        on_fatal: Arc<dyn Fn(String) + Send + Sync>,
    ) {
        let member_id = attributes.member_id;
        let is_known = || {
            self.with_state(|state| {
                let known = state.members().get(member_id);
                known.is_some_and(|known| {
                    known.name == attributes.name
                        && known.client_urls == attributes.client_urls
                        && known.instance == attributes.instance
                })
            })
        };
        while !is_known() && !self.is_stopping() {
            if let Err(error) = self.propose_attributes(attributes.clone()).await {
                tracing::debug!(%error, "cannot publish this member's attributes yet");
                clock::sleep(PUBLISH_RETRY).await;
                continue;
            }
            let known = self.directory_id_of(MemberId(member_id));
            if known.is_some_and(|known| known != DirectoryId(attributes.instance)) {
                on_fatal(format!(
                    "this member, {member_id:x}, is registered with another data directory, in which it may have \
                     voted; once you are sure that its newest directory is lost, move this directory away and use \
                     `quorate member replace {member_id:x}` with the usual flags; see \
                     docs/recover/emergency.md#a-member-has-the-wrong-directory"
                ));
                return;
            }
            if known.is_none() {
                // The member was removed, or has not applied the change that adds it.
                clock::sleep(PUBLISH_RETRY).await;
            }
        }
    }
}
