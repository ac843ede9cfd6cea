//! Decides whether a member may take part in its cluster with its data directory.
//!
//! A member that has voted or acknowledged entries must not come back without this data: it could
//! vote twice, and entries that were stored by a majority would have fewer copies. So at each
//! start, a member introduces itself to its peers before it votes, appends or serves. A member with
//! data asks whether its data is complete: see [`restart_check`]. A member with an empty directory
//! must be admitted ([`application`]), and so must a restored one. All of this happens within one
//! lineage: [`origin`] keeps members of different ones apart. A member whose log is damaged first gets
//! back what it has acknowledged: see [`repair`]. One whose data contradicts that of its cluster stays out:
//! see [`diverged`].
//!
//! Each data directory has a random number, its *directory ID*. A member takes part only after its
//! directory ID has been recorded where every later directory of the same member will be compared with
//! it:
//!
//! * If the cluster has or had a leader: in the replicated state.
//! * Otherwise: in the identity files of enough founders that they and this member are a majority.
//!
//! Only the first directory ID of a member is accepted. Before a new one is recorded, enough peers have
//! to answer that at least one of them would know an earlier directory ID: more than half of the other
//! voters, or a majority of the founders. If one of them knows an earlier directory ID, the member is refused.
//! This is recorded in its directory, so it stays refused even if that peer is unreachable,
//! restarted or no longer the leader at the next start.
//!
//! One case cannot be distinguished from a first start, as in etcd with
//! `--initial-cluster-state=new`: a majority of members with empty directories that cannot reach
//! any member with data. They create a second cluster. If that majority is a single founder, it
//! stops when it learns of the real cluster: see [`displaced`].

use std::{io, sync::Arc, time::Duration};

use futures_util::future::join_all;
use quorate_core::{command::MemberAttributes, members::Members, probe};
use quorate_ids::{DirectoryId, MemberId, Term};
use quorate_node::Node;
use quorate_proto::peer;
use quorate_replication::peers::{Claim, Peers};
use quorate_runtime::{Signal, clock, task};
use quorate_storage::{
    Directory, InitialData, LogPosition, Origin, OriginState, Progress, StateFiles, StorageError,
    ValueOptions,
};
use tokio::sync::Mutex;

mod agreement;
mod answers;
mod application;
mod contacts;
mod decision;
mod displaced;
mod diverged;
mod error;
mod forced;
mod origin;
mod repair;
mod restart_check;

pub use application::with_jitter;
pub use contacts::{Contacts, OTHER_CLUSTER, OTHER_ORIGIN};
pub use error::AdmissionError;
pub use origin::{Relation, judge as judge_origin};
pub use repair::{OpenError, Opening};
pub use restart_check::PendingPeers;

/// Message of the error for calls to a member that does not take part yet.
pub const NOT_JOINED: &str = "this member has not joined the cluster yet";

/// How often a member without an origin checks whether its cluster has got one.
const UPGRADE_INTERVAL: Duration = Duration::from_millis(200);

/// Time limit for the answer to a member that waits for its admission, including the connection.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// Admits this member to the cluster, and answers the introductions of others.
pub struct Admission {
    member_id: MemberId,
    directory_id: DirectoryId,
    directory: Mutex<Directory>,
    /// Whether the member was already admitted, so that its directory is not empty.
    is_member: bool,
    introduction: peer::IntroduceRequest,
    peers: Arc<Peers>,
    contacts: Contacts,
    /// Raised when the member has a node, and takes part.
    takes_part: Signal,
    /// Raised when this member has to give way to another cluster.
    displaced: Signal,
}

impl Admission {
    /// Creates the admission of the member with these `attributes`, which include the ID of
    /// its data directory.
    pub fn new(
        directory: Directory,
        attributes: &MemberAttributes,
        peers: Arc<Peers>,
    ) -> Arc<Self> {
        Arc::new(Self {
            member_id: directory.identity().owner.member_id,
            directory_id: directory.identity().directory_id,
            is_member: directory.identity().is_member,
            directory: Mutex::new(directory),
            introduction: peer::IntroduceRequest {
                member_id: attributes.member_id,
                instance: attributes.instance,
                name: attributes.name.clone(),
                client_urls: attributes.client_urls.clone(),
                note: false,
            },
            peers,
            contacts: Contacts::new(MemberId(attributes.member_id)),
            takes_part: Signal::new(),
            displaced: Signal::new(),
        })
    }

    /// Returns the ids of all other members.
    fn others(&self) -> Vec<MemberId> {
        let mut ids = self.peers.ids();
        ids.retain(|id| *id != self.member_id);
        ids
    }

    /// Lets the member take part from now on. The `unheard` peers are still asked in the
    /// background; `on_fatal` is called if one of them refuses the member.
    pub async fn take_part(
        self: &Arc<Self>,
        node: Arc<Node>,
        unheard: PendingPeers,
        on_fatal: Arc<dyn Fn(String) + Send + Sync>,
    ) {
        node.consensus()
            .recall(self.directory.lock().await.acknowledged());
        self.takes_part.raise();
        task::spawn(self.clone().give_way(on_fatal.clone()));
        task::spawn(self.clone().stop_diverged(node.clone(), on_fatal.clone()));
        task::spawn(self.clone().follow_upgrade(node.clone()));
        task::spawn(self.clone().keep_checking(unheard, node.clone(), on_fatal));
        task::spawn(self.clone().notice_removal(node.clone()));
        task::spawn(self.clone().save_regularly(node));
    }

    /// What this member knows about the origin of its lineage.
    pub fn origin_state(&self) -> OriginState {
        self.peers.origin_state()
    }

    /// Decides whether a caller belongs to the same lineage as this member. A cluster of an earlier release
    /// gets its origin in an upgrade. A caller that has no origin yet is then accepted only if it is or was
    /// a member, or asks to be added, and if its release can store an origin.
    pub fn relation(&self, node: Option<&Arc<Node>>, claim: Claim) -> Relation {
        let own = self.origin_state();
        let caller = claim.origin_state.unwrap_or(OriginState::Missing);
        let relation = origin::judge(own, caller);
        probe!(CallerOfOtherHistory if relation == Relation::Stranger);
        let is_excused = || claim.origin_state.is_some() && Self::may_know(node, claim);
        match (relation, own, caller) {
            (Relation::Same, OriginState::Known(_), OriginState::Missing) if !is_excused() => {
                Relation::Stranger
            }
            _ => relation,
        }
    }

    /// Whether the caller can be a present or former member, or asks to be added.
    fn may_know(node: Option<&Arc<Node>>, claim: Claim) -> bool {
        let Some(id) = claim.member_id.map(MemberId::get) else {
            return claim.is_applicant;
        };
        let is_listed = |members: &Members| members.get(id).is_some() || members.is_removed(id);
        node.is_none_or(|node| node.with_state(|state| is_listed(state.members())))
    }

    /// Stores the origin state of this member, and uses it from then on.
    pub async fn record_origin_state(&self, origin_state: OriginState) -> Result<(), StorageError> {
        let mut directory = self.directory.lock().await;
        directory.record_origin_state(origin_state).await?;
        self.peers.set_origin_state(origin_state);
        Ok(())
    }

    /// Stores the origin that a cluster of an earlier release gets with its new cluster version.
    async fn follow_upgrade(self: Arc<Self>, node: Arc<Node>) {
        while self.origin_state() == OriginState::Missing && !node.is_stopping() {
            clock::sleep(UPGRADE_INTERVAL).await;
            let Some(nonce) = node.with_state(|state| state.origin_nonce()) else {
                continue;
            };
            let data = InitialData::Upgraded;
            let origin = OriginState::Known(Origin { data, nonce });
            match self.record_origin_state(origin).await {
                Ok(()) => tracing::info!(%origin, "origin of the cluster stored"),
                // The log of the storage reports the problem with the disk.
                Err(error) => tracing::debug!(%error, "cannot store the origin yet"),
            }
        }
    }

    /// Opens only the checkpoints and values of the data directory.
    pub async fn state_files(&self, options: ValueOptions) -> Result<StateFiles, StorageError> {
        self.directory.lock().await.state_files(options).await
    }

    /// Returns the answers that arrive within `patience`.
    async fn introduce(
        &self,
        others: &[MemberId],
        request: &peer::IntroduceRequest,
        patience: Duration,
    ) -> Vec<Answer> {
        let asked = others
            .iter()
            .map(|id| introduce(self, *id, request, patience));
        join_all(asked).await.into_iter().flatten().collect()
    }

    fn check_not_removed(&self) -> Result<(), AdmissionError> {
        match self.peers.removed().is_raised() {
            true => Err(AdmissionError::Removed),
            false => Ok(()),
        }
    }

    /// Waits until this member is removed from the cluster, and records this in the data directory.
    pub async fn removed(&self) -> AdmissionError {
        self.peers.removed().raised().await;
        self.remember(&AdmissionError::Removed).await;
        AdmissionError::Removed
    }

    /// Records in the data directory that the member must not take part with it.
    async fn remember(&self, refused: &AdmissionError) {
        let mut directory = self.directory.lock().await;
        let recorded = match refused {
            AdmissionError::Removed => directory.retire().await,
            AdmissionError::Displaced { .. } => directory.record_displaced().await,
            AdmissionError::Diverged { cause } => directory.record_divergence(cause.clone()).await,
            _ => directory.refuse(refused.to_string()).await,
        };
        if let Err(error) = recorded {
            tracing::error!(%error, "cannot record that this data directory was refused");
        }
    }
}

/// The answer of a peer to an introduction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Answer {
    peer_id: MemberId,
    /// The origin of the peer's lineage.
    origin_state: OriginState,
    /// Whether the peer has not received anything from a leader, so that its answer is not that of
    /// a cluster.
    is_founding: bool,
    /// The directory ID that the peer has recorded for the asking member. `None` if it has none, or cannot
    /// tell.
    known_directory: Option<DirectoryId>,
    /// The progress that the asking member has acknowledged to the peer.
    acknowledged: Progress,
}

impl Answer {
    /// Whether the peer has recorded another directory of the asking member.
    fn knows_another_than(&self, directory_id: DirectoryId) -> bool {
        self.known_directory
            .is_some_and(|known| known != directory_id)
    }
}

/// Returns the progress that the asking member has acknowledged to the answering one.
fn acknowledged(answer: &peer::IntroduceResponse) -> Progress {
    let last = answer.last_log_id.map(|last| LogPosition {
        term: last.term,
        index: last.index,
    });
    let term = Term(answer.term);
    Progress { term, last }
}

/// Returns the random part of a new origin.
fn random_nonce() -> io::Result<u64> {
    Ok(getrandom::u64().map_err(io::Error::other)?.max(1))
}

async fn introduce(
    admission: &Admission,
    peer_id: MemberId,
    request: &peer::IntroduceRequest,
    patience: Duration,
) -> Option<Answer> {
    let Admission {
        peers, contacts, ..
    } = admission;
    let mut rpc = peers.get(peer_id)?.rpc();
    let answer = clock::timeout(patience, rpc.introduce(request.clone())).await;
    match answer.ok()? {
        Ok(answer) => {
            contacts.established(peer_id);
            let answer = answer.into_inner();
            Some(Answer {
                peer_id,
                origin_state: answer.origin.parse().ok()?,
                is_founding: answer.is_founding,
                known_directory: DirectoryId::unless_zero(answer.known_instance),
                acknowledged: acknowledged(&answer),
            })
        }
        Err(status) => {
            peers.failed(&status);
            contacts.failed(peer_id, status.message());
            tracing::debug!(peer_id = peer_id.get(), %status, "cannot introduce this member to a peer");
            None
        }
    }
}
