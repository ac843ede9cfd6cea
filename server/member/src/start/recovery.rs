//! Starts the node with the state from the data directory.

use std::{io, sync::Arc};

use quorate_auth::Auth;
use quorate_config::Config;
use quorate_core::{Command, StateMachine, limits::WatchLimits};
use quorate_founding::start::Source;
use quorate_ids::{DirectoryId, Index};
use quorate_node::{KnownUsers, Node, NodeOptions, Surroundings};
use quorate_replication::{
    peers::Peers,
    raft::{Consensus, ConsensusOptions, Tap, stored},
    replica::{Replica, ReplicaOptions},
};
use quorate_runtime::clock;
use quorate_storage::{LogPosition, Storage};
use quorate_tls::Tls;

use super::{Hooks, Tuning, members::KnownCluster, random_id};

/// What a node is created from.
pub(super) struct Recovered {
    pub(super) options: NodeOptions,
    pub(super) state: StateMachine,
    pub(super) cluster: KnownCluster,
    /// The ID of the data directory.
    pub(super) directory_id: DirectoryId,
    pub(super) peers: Arc<Peers>,
    pub(super) auth: Auth,
    /// The TLS configuration of each port that has one.
    pub(super) certificates: Vec<(&'static str, Arc<Tls>)>,
}

pub(super) async fn start_node(
    config: &Config,
    recovered: Recovered,
    tuning: &Tuning,
    storage: &Storage,
    hooks: &Hooks,
) -> io::Result<Arc<Node>> {
    let Recovered {
        options: node_options,
        state,
        cluster,
        directory_id,
        peers,
        auth,
        certificates,
    } = recovered;
    let request_bytes_max = config.max_request_bytes + quorate_api::MESSAGE_OVERHEAD_BYTES;
    let watch_limits = WatchLimits {
        fragment_bytes: tuning.watch_fragment_bytes.unwrap_or(request_bytes_max),
        ..tuning.watch
    };
    let restored = storage.checkpoints.latest();
    let checkpoint_bytes = restored.map_or(0, |checkpoint| checkpoint.content.bytes);
    let last = storage.recovered.last;
    let last_index = last.map_or(Index(0), LogPosition::entry_index);
    let replica = Arc::new(Replica::new(
        state,
        storage.values.clone(),
        auth.ignoring_tokens_until(last.map_or(0, |it| it.term), last_index.get()),
        ReplicaOptions {
            watch_limits,
            inline_keys_max: tuning.inline_command_keys,
            memory_bytes_max: node_options.state_peak_bytes_max,
            checkpoint_bytes,
            first_request: random_id()?,
            observer: hooks.observer.clone(),
            audit_log: hooks.audit_log.clone(),
        },
    ));
    let options = ConsensusOptions {
        member_id: node_options.member_id,
        heartbeat_interval: config.heartbeat_interval,
        election_timeout: config.election_timeout,
        leader_priority: config.leader_priority,
        leader_probation: tuning.leader_probation,
        catchup_entries: tuning.catchup_entries.unwrap_or(config.catchup_entries),
        append_entries_max: tuning.append_entries_max,
        checkpoint_chunk_bytes: tuning.checkpoint_chunk_bytes,
        founders: cluster.founders(peers.origin_state()),
        remove_others: cluster.source == Source::Forced,
        requires_raise: cluster.may_lack_writes,
        version: *tuning.versions.end(),
    };
    let tap = Tap::new(hooks.traffic.clone(), hooks.audit.clone());
    let consensus = Consensus::start(options, storage, replica.clone(), peers.clone(), tap).await?;
    let users = known_users(&replica, &consensus, directory_id).await?;
    let node = Node::start(
        node_options,
        replica,
        consensus,
        peers,
        surroundings(config, storage, certificates),
        users,
    );
    node.consensus().leaders.elect_if_sole_voter().await;
    Ok(node)
}

fn surroundings(
    config: &Config,
    storage: &Storage,
    certificates: Vec<(&'static str, Arc<Tls>)>,
) -> Surroundings {
    Surroundings {
        started: clock::now(),
        log: storage.log.clone(),
        space: storage.space.clone(),
        certificates,
        is_peer_port_open: config.peers.is_open_to_other_hosts(),
        is_client_port_open: config.clients.is_open_to_other_hosts(),
        has_root_password_file: config.root_password_file.is_some(),
        is_local: config.has_fixed_members,
    }
}

/// Finds out how much the state that a member starts with says about users and permissions.
async fn known_users(
    replica: &Replica,
    consensus: &Consensus,
    directory_id: DirectoryId,
) -> io::Result<KnownUsers> {
    // The directory ID is registered after the first start, so a state that has it is newer than that.
    let (applied_index, has_directory_id) = replica.with_state(|state| {
        let own = state.members().get(consensus.member_id().get());
        (
            Index(state.applied_index()),
            own.is_some_and(|own| own.instance == directory_id.get()),
        )
    });
    let has_unapplied = |is_wanted| stored::has_unapplied(&consensus.log, applied_index, is_wanted);
    // A forced member must apply its own entries before it serves, however long its election takes.
    if !has_directory_id || has_unapplied(|it| *it == Command::RequireRaise).await? {
        return Ok(KnownUsers::NotReceived);
    }
    let may_change_auth = has_unapplied(|it| matches!(it, Command::Auth(_)));
    Ok(match may_change_auth.await? {
        true => KnownUsers::InLog,
        false => KnownUsers::Applied,
    })
}
