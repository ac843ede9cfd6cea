//! The first half of a start: from a data directory to the state and the cluster of its member.

use std::sync::Arc;

use quorate_admission::{Admission, Opening};
use quorate_config::Config;
use quorate_core::StateMachine;
use quorate_founding::{lineage, start::Step};
use quorate_replication::{
    peers::{Outgoing, Peers},
    raft::stored,
};
use quorate_runtime::disk::Disk;
use quorate_storage::{Identity, Layout, Storage, StorageError};

use super::{
    Hooks, RootPassword, StartError, Tuning,
    members::{self, KnownCluster, attributes},
    own_urls,
    serving::{Gates, PeerServices},
    takeover::{self, FirstElection, Takeover},
};
use crate::stage::Stage;

/// A member that has joined its cluster, but has not started Raft.
pub(super) struct Opened {
    pub(super) layout: Arc<Layout>,
    /// As it was at the start.
    pub(super) identity: Identity,
    pub(super) peers: Arc<Peers>,
    pub(super) admission: Arc<Admission>,
    pub(super) storage: Storage,
    /// The state of the newest checkpoint.
    pub(super) state: StateMachine,
    pub(super) cluster: KnownCluster,
    /// If the member has just taken over the data of etcd for its cluster.
    pub(super) election: Option<FirstElection>,
    pub(super) peer_services: PeerServices,
    /// Whether `--force-new-cluster` has taken effect in this start.
    pub(super) is_forced: bool,
}

/// Opens the data directory, and waits until the member has joined its cluster. It serves the peer
/// port meanwhile.
pub(super) async fn open(
    config: &Config,
    disk: Arc<dyn Disk>,
    tuning: &Tuning,
    hooks: &Hooks,
    gates: &mut Gates,
    outgoing: Outgoing,
    root_password: Option<&RootPassword>,
) -> Result<Opened, StartError> {
    let layout = Layout::open(disk).await?;
    let takeover = takeover::prepare(config, tuning, &layout, gates, &outgoing).await?;
    let (directory, mut initial) = match &takeover {
        Some(takeover) => (takeover.claim(layout.clone()).await?, None),
        None => {
            let (layout, outgoing) = (layout.clone(), outgoing.clone());
            members::claim(config, layout, gates, outgoing, root_password).await?
        }
    };
    let identity = directory.identity().clone();
    let peers = peers(&identity, tuning, gates, outgoing.clone());
    let admission = Admission::new(directory, &attributes(config, &identity), peers.clone());
    if !identity.is_member || !identity.origin_state().has_lineage() {
        admission.announce(config.peer_address);
    }
    let peer_services = PeerServices {
        cluster_id: identity.owner.cluster_id,
        etcd_log: takeover.as_ref().and_then(Takeover::log),
        version: *tuning.versions.end(),
        trusts_applicants: config.trusts_applicants,
        admission: admission.clone(),
        notices: gates.notices.clone(),
    };
    let identified = peer_services.at(Stage::Identified);
    gates.peers.serve_meanwhile(identified);
    let mut founded = None;
    if let Some(takeover) = takeover {
        let (cluster, with_state) = takeover
            .complete(&identity, &peers, &admission, tuning.values)
            .await?;
        (initial, founded) = (Some(cluster), with_state);
    } else if let Some(initial) = &initial {
        initial.admit(&peers, &admission).await?;
    }
    let step = admission.may_start(config.force_new_cluster).await?;
    let storage = open_storage(config, tuning, hooks, &admission, step).await?;
    let open = peer_services.at(Stage::Open(storage.values.clone()));
    gates.peers.serve_meanwhile(open);
    let (state, election) = first_state(&storage, founded).await?;
    if let Some(origin) = lineage::upgraded(peers.origin_state(), state.origin_nonce()) {
        admission.record_origin_state(origin).await?;
    }
    peers.check_removal(state.members());
    let cluster = members::recover(config, &identity, &storage, &state, initial, outgoing);
    let cluster = cluster.await?;
    let cluster = cluster.connect(config, step, &peers, &admission).await?;
    own_urls::check(config, &cluster.members, &admission, gates).await?;
    Ok(Opened {
        layout,
        identity,
        peers,
        admission,
        storage,
        state,
        cluster,
        election,
        peer_services,
        is_forced: step != Step::Stay,
    })
}

/// Returns the state that a takeover has just `founded`, or else that of the newest checkpoint.
async fn first_state(
    storage: &Storage,
    founded: Option<(StateMachine, FirstElection)>,
) -> Result<(StateMachine, Option<FirstElection>), StartError> {
    let Some((state, election)) = founded else {
        return Ok((restore(storage).await?, None));
    };
    let missing = storage.values.claim(&state);
    debug_assert!(missing.is_empty(), "the values were just stored");
    Ok((state, Some(election)))
}

fn peers(identity: &Identity, tuning: &Tuning, gates: &Gates, outgoing: Outgoing) -> Arc<Peers> {
    let (owner, origin_state) = (&identity.owner, identity.origin_state());
    let peers = Peers::new(owner.cluster_id, owner.member_id, origin_state, outgoing);
    let peers = peers.with_inflow(gates.inflow.clone());
    Arc::new(peers.with_routes(tuning.peer_routes.clone()))
}

async fn open_storage(
    config: &Config,
    tuning: &Tuning,
    hooks: &Hooks,
    admission: &Admission,
    step: Step,
) -> Result<Storage, StartError> {
    let on_fatal = hooks.on_fatal.clone();
    let opening = Opening {
        log: tuning.log.clone(),
        values: tuning.values,
        on_fatal: Arc::new(move |error: &StorageError| on_fatal(error.to_string())),
        election_timeout: config.election_timeout,
        is_forced: step != Step::Stay,
    };
    Ok(admission.open(&opening).await?)
}

/// Returns the state of the newest checkpoint.
async fn restore(storage: &Storage) -> Result<StateMachine, StartError> {
    let state = stored::checkpoint(storage).await?;
    state.map_err(StartError::Restore)
}
