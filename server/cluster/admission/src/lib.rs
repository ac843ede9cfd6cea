//! Lets a member take part in its cluster with its data directory, or keeps it out.
//!
//! A member that has voted or acknowledged entries must not come back without this data: it could
//! vote twice, and entries that were stored by a majority would have fewer copies. So at each
//! start, a member introduces itself to its peers before it votes, appends or serves.
//!
//! * A member that has never taken part must be admitted. [`quorate_founding`] decides that; this crate makes
//!   the calls, and stores the results.
//! * A member with data asks whether its data is complete: see [`restart_check`].
//! * A member whose log is damaged first gets back what it has acknowledged: see [`repair`].
//! * A member whose flags have other peer URLs than its data may be a copy: see [`copies`].
//! * One whose data contradicts that of its cluster stays out ([`diverged`]), and so does a single founder
//!   that has begun a second cluster ([`displaced`]).

use std::{
    collections::BTreeMap,
    io,
    net::IpAddr,
    sync::{
        self, Arc, OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use futures_util::future::join_all;
use quorate_core::{command::MemberAttributes, members::Members};
use quorate_founding::{
    OriginState,
    introduction::Answer,
    lineage::{self, Relation},
    start::Bar,
    takeover::Mark,
};
use quorate_ids::{ClusterId, DirectoryId, MemberId, Term};
use quorate_node::Node;
use quorate_probe::probe;
use quorate_proto::{peer, refusal::Refusal};
use quorate_replication::peers::{Claim, Peers};
use quorate_runtime::{Signal, clock, task};
use quorate_storage::{Directory, LogPosition, Progress, StateFiles, StorageError, ValueOptions};
use tokio::sync::Mutex;
use tonic::Status;

mod agreement;
mod answers;
mod application;
mod contacts;
mod copies;
mod displaced;
mod diverged;
mod error;
mod forced;
mod listener;
mod repair;
mod restart_check;
mod status;
mod waiting;

pub use contacts::ContactLog;
pub use error::AdmissionError;
pub use forced::LISTEN_TIME;
pub use listener::{Listener, PROXY_REMEDY, QUORATE_HEADER, runs_etcd_with_data};
pub use repair::{OpenError, Opening};
pub use restart_check::PendingPeers;
pub use status::{status_from_wire, status_to_wire};
pub use waiting::{LastWarning, with_errors};

/// Time limit for the answer to a member that waits for its admission, including the connection.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// Admits this member to the cluster, and answers the introductions of others.
pub struct Admission {
    cluster_id: ClusterId,
    member_id: MemberId,
    directory_id: DirectoryId,
    /// Stays locked while the disk is slow or hangs.
    directory: Arc<Mutex<Directory>>,
    stored: sync::Mutex<Stored>,
    /// Whether the member was already admitted, so that its directory is not empty.
    is_member: bool,
    /// Without the address.
    introduction: peer::IntroduceRequest,
    /// The address that this member announces, once it may.
    address: OnceLock<IpAddr>,
    peers: Arc<Peers>,
    contacts: ContactLog,
    /// Whether a call has arrived since this was last cleared.
    was_called: AtomicBool,
    /// Raised by the first call that is meant for this member.
    is_reached: Signal,
    /// The first other member of this lineage that has called this one.
    first_caller: OnceLock<MemberId>,
    /// Raised when the member has a node, and takes part.
    takes_part: Signal,
    /// Raised when this member has to give way to another cluster.
    displaced: Signal,
    /// Raised when this member has stopped listening for an earlier cluster.
    has_listened: Signal,
}

/// A copy of what peers ask about the data directory, so that no answer waits for the disk. A peer takes silence for a
/// member that is down. It would then take part with an older copy of its directory, or take over etcd without this member.
struct Stored {
    founders: BTreeMap<MemberId, DirectoryId>,
    chosen: Option<Mark>,
}

impl Admission {
    /// Creates the admission of the member with these `attributes`, which include the ID of
    /// its data directory.
    pub fn new(
        directory: Directory,
        attributes: &MemberAttributes,

        peers: Arc<Peers>,
    ) -> Arc<Self> {
        for (id, address) in directory.addresses() {
            peers.note_address(*id, Some(*address));
        }
        Arc::new(Self {
            cluster_id: directory.identity().owner.cluster_id,
            member_id: directory.identity().owner.member_id,
            directory_id: directory.identity().directory_id,
            is_member: directory.identity().is_member,
            stored: sync::Mutex::new(Stored {
                founders: directory.identity().founders.clone(),
                chosen: directory.chosen(),
            }),
            directory: Arc::new(Mutex::new(directory)),
            introduction: peer::IntroduceRequest {
                member_id: attributes.member_id,
                instance: attributes.instance,
                name: attributes.name.clone(),
                client_urls: attributes.client_urls.clone(),
                note: false,
                has_etcd_data: false,
                address: String::new(),
            },
            address: OnceLock::new(),
            peers,
            contacts: ContactLog::new(MemberId(attributes.member_id)),
            was_called: AtomicBool::new(false),
            is_reached: Signal::new(),
            first_caller: OnceLock::new(),
            takes_part: Signal::new(),
            displaced: Signal::new(),
            has_listened: Signal::new(),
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
            .acknowledged
            .recall(self.directory.lock().await.acknowledged());
        self.takes_part.raise();
        task::spawn(self.clone().give_way(on_fatal.clone()));
        task::spawn(self.clone().stop_diverged(node.clone(), on_fatal.clone()));
        task::spawn(self.clone().keep_checking(unheard, node.clone(), on_fatal));
        task::spawn(self.clone().ask_while_leaderless(node.clone()));
        task::spawn(self.clone().explain_missing_state(node.clone()));
        task::spawn(self.clone().save_regularly(node));
    }

    /// The ID of this member.
    pub fn member_id(&self) -> MemberId {
        self.member_id
    }

    /// What this member knows about the origin of its lineage.
    pub fn origin_state(&self) -> OriginState {
        self.peers.origin_state()
    }

    /// Returns what a caller is to this member.
    pub fn relation(&self, node: Option<&Arc<Node>>, claim: Claim) -> Relation {
        self.was_called.store(true, Relaxed);
        let is_listed = || Self::may_know(node, claim);
        let judge = |caller| lineage::judge_call(self.origin_state(), caller, is_listed);
        let relation = claim.origin_state.map_or(Relation::Stranger, judge);
        probe!(CallerOfOtherHistory if relation == Relation::Stranger);
        if let (Relation::Stranger, Some(node), Some(_)) = (relation, node, claim.member_id) {
            self.notice_stranger(node);
        }
        let is_callee = !claim.means_another_than(self.member_id);
        if is_callee && relation == Relation::Same {
            self.is_reached.raise();
        }
        if is_callee && let Some(id) = claim.member_id.filter(|id| *id != self.member_id) {
            self.peers.note_call();
            if relation == Relation::Same {
                self.first_caller.get_or_init(|| id);
            }
        }
        relation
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

    /// Stores the end of etcd's log that the cluster continues.
    pub async fn record_chosen(&self, chosen: Mark) -> Result<(), StorageError> {
        let mut directory = self.directory.lock().await;
        directory.record_chosen(chosen).await?;
        self.stored().chosen = Some(chosen);
        Ok(())
    }

    /// Opens only the checkpoints and values of the data directory.
    pub async fn state_files(&self, options: ValueOptions) -> Result<StateFiles, StorageError> {
        self.directory.lock().await.state_files(options).await
    }

    /// Returns the answers that arrive within `patience`, with what this member has acknowledged to each peer.
    async fn introduce(
        &self,
        others: &[MemberId],
        request: &peer::IntroduceRequest,
        patience: Duration,
    ) -> Vec<(Answer, Progress)> {
        let asked = others
            .iter()
            .map(|id| self.introduce_to(*id, request, patience));
        join_all(asked)
            .await
            .into_iter()
            .flatten()
            .flatten()
            .collect()
    }

    /// Returns `None` if the peer is silent.
    async fn introduce_to(
        &self,
        peer_id: MemberId,
        request: &peer::IntroduceRequest,
        patience: Duration,
    ) -> Option<Result<(Answer, Progress), Status>> {
        let mut rpc = self.peers.get(peer_id)?.rpc();
        let request = peer::IntroduceRequest {
            address: self.announced(),
            ..request.clone()
        };
        let answer = clock::timeout(patience, rpc.introduce(request)).await;
        let error = answer.as_ref().map_or(Some("no answer in time"), |it| {
            it.as_ref().err().map(Status::message)
        });
        self.peers.note_error(peer_id, error);
        match answer.ok()? {
            Ok(response) => {
                self.contacts.established(peer_id);
                let response = response.into_inner();
                self.note_address(peer_id, &response.address);
                let Ok(origin_state) = response.origin.parse() else {
                    return Some(Err(Refusal::Other.into()));
                };
                let answer = Answer {
                    peer_id,
                    origin_state,
                    is_founding: response.is_founding,
                    known_directory: DirectoryId::unless_zero(response.known_instance),
                };
                Some(Ok((answer, acknowledged(&response))))
            }
            Err(status) => {
                self.peers.failed(&status);
                self.contacts.failed(peer_id, Refusal::of(&status));
                tracing::debug!(peer_id = peer_id.get(), %status, "cannot introduce this member to a peer");
                Some(Err(status))
            }
        }
    }

    /// Uses the address that a peer has announced, and stores it in the background. When this member has a new one,
    /// too, the two could otherwise find each other only with DNS.
    fn note_address(&self, peer_id: MemberId, address: &str) {
        if self.peers.note_address(peer_id, address.parse().ok()) {
            let (directory, peers) = (self.directory.clone(), self.peers.clone());
            task::spawn(async move {
                let mut directory = directory.lock().await;
                if let Err(error) = directory.save_addresses(peers.addresses()).await {
                    // The log of the storage reports the problem with the disk.
                    tracing::debug!(%error, "cannot save the addresses of other members");
                }
            });
        }
    }

    fn stored(&self) -> sync::MutexGuard<'_, Stored> {
        self.stored.lock().expect("no holder of this lock panics")
    }

    fn check_not_removed(&self) -> Result<(), AdmissionError> {
        match self.peers.removed().is_raised() {
            true => Err(self.removal()),
            false => Ok(()),
        }
    }

    fn removal(&self) -> AdmissionError {
        match self.peers.is_left_behind() {
            true => AdmissionError::LeftBehind,
            false => AdmissionError::Removed,
        }
    }

    /// Waits until this member is removed from the cluster, and records this in the data directory.
    pub async fn removed(&self) -> AdmissionError {
        self.peers.removed().raised().await;
        let removal = self.removal();
        self.remember(&removal).await;
        removal
    }

    /// Records in the data directory that the member must not take part with it.
    async fn remember(&self, refused: &AdmissionError) {
        let bar = match refused {
            AdmissionError::Removed => Bar::Removed,
            AdmissionError::LeftBehind => Bar::LeftBehind,
            AdmissionError::Displaced { .. } => Bar::Displaced,
            AdmissionError::Diverged { cause } => Bar::Diverged(cause.clone()),
            _ => Bar::Refused(refused.to_string()),
        };
        if let Err(error) = self.directory.lock().await.bar(bar).await {
            tracing::error!(
                code = "refusal-not-recorded",
                %error,
                "cannot record that this data directory was refused"
            );
        }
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
