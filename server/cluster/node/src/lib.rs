//! A cluster member as the API services use it.
//!
//! [`Node`] passes each call on to the part that is responsible for it:
//!
//! * `proposals`: gives commands their turns, sends them to the leader, and appends them there.
//! * `reads`: waits until a linearizable read is possible, or a restarted member has caught up.
//! * `leases`: renews leases, and replicates their renewals and expiries.
//! * `members`: the members of the cluster, their changes, and transfers of leadership.
//! * `space`: refuses writes while the disk is full or the state has reached its quota, and marks full
//!   prefixes.
//! * `condition`: what is wrong with this member. `survey`: which voters reach each other.
//! * `upkeep`: regular tasks, such as checkpoints, compactions and the check for corruption.
//! * `leader_streams`: requests to the leader. `peer_calls`: requests from other members.
//! * `load`: the sizes of queues. `metrics`: counts failed requests. `report`: all of this, for operators.

pub mod memory;
pub mod slow_requests;

mod condition;
mod leader_streams;
mod leases;
mod load;
mod members;
mod metrics;
mod peer_calls;
mod proposals;
mod reads;
mod report;
mod space;
mod survey;
mod types;
mod upkeep;

use std::{sync::Arc, time::Duration};

use quorate_auth::{Auth, audit};
use quorate_core::{Command, Response, StateMachine, View, auth::Author, kv::LeaseId};
use quorate_founding::OriginState;
use quorate_ids::{ClusterId, Index, MemberId, Term};
use quorate_proto::peer::Neighbour;
use quorate_replication::{
    peers::Peers,
    raft::Consensus,
    replica::{LeaseTimes, Replica, WatchStream},
};
use quorate_runtime::{BoxFuture, Signal, Switch, task, turns};
use quorate_snapshot::ReadValue;
use quorate_storage::Values;

pub use self::{
    condition::{Aspect, Condition, Trouble},
    load::Load,
    metrics::NodeMetrics,
    reads::KnownUsers,
    types::{NodeError, NodeOptions, RequestLimits, Retention, Status, Surroundings, Versions},
};
use self::{
    leases::{LeaseUpkeep, Leases},
    members::Reconfiguration,
    proposals::{Asked, HeavyCommands, LeaderLog, Proposer, check_values, deletions, kept_values},
    reads::{CatchUp, Reads},
    space::{PrefixQuotas, SpaceGuard},
    survey::Survey,
    upkeep::{
        AutoCompaction, Checkpoints, ClusterVersion, Compaction, Comparison, CorruptionCheck,
        Raise, Upkeep, ValueFiles,
    },
};
pub use self::{
    members::{
        Changed,
        changes::{
            members_from_wire, request as member_request, result as member_result,
            to_wire as members_to_wire,
        },
    },
    peer_calls::PeerCalls,
    proposals::within_value_limit,
    space::{lease_cost, put_cost, quotas_to_wire},
};
use crate::memory::{Memory, Reservation};

/// Pause before a request is retried that the leader could not answer.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// What the parts of a node are created from. Each part keeps only what it needs.
struct Setup {
    options: NodeOptions,
    replica: Arc<Replica>,
    consensus: Consensus,
    peers: Arc<Peers>,
    stopping: Signal,
    metrics: Arc<NodeMetrics>,
}

impl Setup {
    fn new(
        options: NodeOptions,
        replica: Arc<Replica>,
        consensus: Consensus,
        peers: Arc<Peers>,
    ) -> Self {
        debug_assert!(!matches!(peers.origin_state(), OriginState::Undecided(_)));
        Self {
            options,
            replica,
            consensus,
            peers,
            stopping: Signal::new(),
            metrics: Arc::default(),
        }
    }
}

/// A cluster member: proposes commands, serves reads, watches and leases.
pub struct Node {
    options: NodeOptions,
    replica: Arc<Replica>,
    consensus: Consensus,
    proposer: Arc<Proposer>,
    reads: Arc<Reads>,
    leases: Arc<Leases>,
    lease_upkeep: Arc<LeaseUpkeep>,
    space: Arc<SpaceGuard>,
    reconfiguration: Arc<Reconfiguration>,
    checkpoints: Arc<Checkpoints>,
    compaction: Arc<Compaction>,
    catch_up: CatchUp,
    survey: Survey,
    cluster_version: Arc<ClusterVersion>,
    raise: Raise,
    corruption_check: Arc<CorruptionCheck>,
    peer_calls: PeerCalls,
    peers: Arc<Peers>,
    heavy_commands: HeavyCommands,
    memory: Memory,
    surroundings: Surroundings,
    metrics: Arc<NodeMetrics>,
    stopping: Signal,
}

impl Node {
    /// Creates the node and starts its background tasks. `users` decides when clients are served; see
    /// [`Self::ready`] and [`Self::caught_up`].
    pub fn start(
        options: NodeOptions,
        replica: Arc<Replica>,
        consensus: Consensus,
        peers: Arc<Peers>,
        surroundings: Surroundings,
        users: KnownUsers,
    ) -> Arc<Self> {
        let setup = Setup::new(options, replica, consensus, peers);
        let log = Arc::new(LeaderLog::new(&setup));
        let proposer = Arc::new(Proposer::new(&setup, log.clone()));
        let reads = Arc::new(Reads::new(&setup));
        let lease_upkeep = Arc::new(LeaseUpkeep::new(&setup, log.clone()));
        let leases = Arc::new(Leases::new(&setup, reads.clone(), lease_upkeep.clone()));
        let corruption_check = CorruptionCheck::start(&setup, proposer.clone(), reads.clone());
        let space = surroundings.space.clone();
        let space = SpaceGuard::new(&setup, space, proposer.clone(), reads.clone());
        let checkpoints = Arc::new(Checkpoints::new(&setup, surroundings.log.clone()));
        let compaction = Arc::new(Compaction::new(&setup));
        let reconfiguration = Reconfiguration::start(&setup, log.clone(), lease_upkeep.clone());
        let cluster_version = Arc::new(ClusterVersion::new(&setup, log.clone()));
        AutoCompaction::start(&setup, &log);
        task::spawn(reads.clone().run());
        task::spawn(lease_upkeep.clone().run());
        let upkeep = Upkeep::new(&setup, cluster_version.clone(), checkpoints.clone());
        task::spawn(upkeep.run(PrefixQuotas::new(&setup, log.clone())));
        ValueFiles::start(&setup);
        task::spawn(upkeep::report_old_releases(setup.peers.clone()));
        task::spawn(compaction.clone().run());
        task::spawn(proposer.clone().run());
        task::spawn(space.clone().run());
        let node = Arc::new(Self {
            catch_up: CatchUp::new(&setup, reads.clone(), users),
            raise: Raise::new(&setup, log.clone()),
            peer_calls: PeerCalls {
                consensus: setup.consensus.clone(),
                log,
                reads: reads.clone(),
                leases: leases.clone(),
                corruption_check: corruption_check.clone(),
                comparison: Comparison::start(&setup, corruption_check.clone()),
                reconfiguration: reconfiguration.clone(),
                cluster_id: setup.options.cluster_id,
            },
            reconfiguration,
            cluster_version,
            corruption_check,
            heavy_commands: HeavyCommands::new(&setup),
            survey: Survey::new(&setup),
            memory: Memory::new(setup.options.memory_limit_bytes),
            surroundings,
            options: setup.options,
            replica: setup.replica,
            consensus: setup.consensus,
            proposer,
            reads,
            leases,
            lease_upkeep,
            space,
            checkpoints,
            compaction,
            peers: setup.peers,
            metrics: setup.metrics,
            stopping: setup.stopping,
        });
        task::spawn(node.clone().avoid_leading_badly());
        node
    }

    /// The cluster's id.
    pub fn cluster_id(&self) -> ClusterId {
        self.options.cluster_id
    }

    /// This member's id.
    pub fn member_id(&self) -> MemberId {
        self.options.member_id
    }

    /// Time without a leader before an election.
    pub fn election_timeout(&self) -> Duration {
        self.consensus.election_timeout()
    }

    /// Limits of client requests.
    pub fn limits(&self) -> &RequestLimits {
        &self.options.limits
    }

    /// The settings of this member.
    pub fn options(&self) -> &NodeOptions {
        &self.options
    }

    /// Raft, for the parts of the server that start and stop it or handle its messages, and for
    /// tests.
    pub fn consensus(&self) -> &Consensus {
        &self.consensus
    }

    /// Answers requests that other members have forwarded to this one.
    pub fn peer_calls(&self) -> &PeerCalls {
        &self.peer_calls
    }

    /// Counts of requests that failed or took long.
    pub fn metrics(&self) -> &Arc<NodeMetrics> {
        &self.metrics
    }

    /// The clients for the other members.
    pub fn peers(&self) -> &Peers {
        &self.peers
    }

    /// This member's copy of the state.
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// The large values that results and events refer to.
    pub fn values(&self) -> &Values {
        &self.replica.values
    }

    /// Returns the source of these values for a snapshot or a backup.
    pub fn read_value(&self) -> ReadValue {
        Arc::new(self.values().reader())
    }

    /// Checks passwords and tokens.
    pub fn auth(&self) -> &Auth {
        &self.replica.auth
    }

    /// The current term.
    pub fn term(&self) -> Term {
        self.consensus.leaders.current().term
    }

    /// Returns the current leader, if there is one.
    pub fn leader(&self) -> Option<MemberId> {
        self.consensus.leaders.current().leader
    }

    /// Whether there was a leader within the last election timeout, which may have been this member.
    pub fn has_just_had_leader(&self) -> bool {
        self.consensus.leaders.status().has_just_had_leader
    }

    /// Waits until clients should be served: when this member has caught up with its leader, has
    /// had no leader for several seconds, or stops. A member that lags far behind would answer
    /// late, and could not determine the outcome of writes that it receives as part of a snapshot.
    ///
    /// A new member waits for a leader without a time limit. So it accepts no call, and opens no
    /// stream, before it has the users of its cluster.
    pub async fn ready(&self) {
        self.catch_up.ready().await;
        let raised = self.cluster_version.wait_for_first();
        self.stopping.unless_raised(raised).await;
    }

    /// Waits until no [raise of the revision](quorate_core::raise) is pending, or the member stops. Proposes the raise while
    /// this member leads. `range_end` is the first revision of the next generation, if the cluster has a generation.
    ///
    /// Every member must call this after [`Self::ready`], and before it serves clients.
    pub async fn raise_revision(&self, range_end: Option<i64>) {
        let raised = self.raise.finish(range_end);
        self.stopping.unless_raised(raised).await;
    }

    /// Waits until the state contains all changes of users and permissions that were in this
    /// member's log at startup. Until then, authentication may seem to be disabled, and permissions
    /// may be outdated.
    ///
    /// # Errors
    /// See [`Node::read_barrier`].
    pub async fn caught_up(&self) -> Result<(), NodeError> {
        self.catch_up.done().await
    }

    /// Whether [`Self::caught_up`] would return immediately.
    pub fn is_caught_up(&self) -> bool {
        self.catch_up.is_done()
    }

    /// Proposes a command of `author` and waits until this member has applied it. Returns the
    /// revision after the command, and its response.
    ///
    /// # Errors
    /// [`NodeError::Refused`] if the state machine refused the command, which then had no effect.
    /// [`NodeError::NotSupported`] if some members run an older version. After [`NodeError::Timeout`] and [`NodeError::LeaderFailed`], the command may still take
    /// effect.
    pub async fn propose(
        &self,
        author: &Author,
        command: &Command,
    ) -> Result<(i64, Response), NodeError> {
        self.propose_for(None, author, command).await
    }

    /// Like [`Self::propose`]. The audit log names the `client`.
    ///
    /// # Errors
    /// As [`Self::propose`].
    pub async fn propose_for(
        &self,
        client: Option<Arc<audit::Client>>,
        author: &Author,
        command: &Command,
    ) -> Result<(i64, Response), NodeError> {
        self.space.check(command).await?;
        let mut kept_bytes = 0;
        if command.reads_values() {
            Box::pin(check_values(&self.replica, command)).await?;
            kept_bytes = self.with_keys(|it| kept_values::bytes(it, command)).await;
        }
        let keys = self.heavy_commands.weigh(command);
        let keys = keys.filter(|_| kept_bytes <= kept_values::LIGHT_BYTES_MAX);
        let asked = Asked {
            client,
            kept_bytes,
            turn: turns::connection().zip(keys),
        };
        if keys.is_none() {
            return Box::pin(self.propose_heavy(asked, author, command)).await;
        }
        self.check_deletions(command).await?;
        self.proposer.propose_for(asked, author, command).await
    }

    /// Refuses a command whose deletions do not fit into the memory.
    async fn check_deletions(&self, command: &Command) -> Result<(), NodeError> {
        let limit_bytes = self.options.state_peak_bytes_max;
        match deletions::has_range(command) && deletions::may_not_fit(&self.replica, limit_bytes) {
            true => Box::pin(deletions::check(&self.replica, command, limit_bytes)).await,
            false => Ok(()),
        }
    }

    /// Proposes a heavy command. Its turn lasts until it is applied, even if the client is gone.
    async fn propose_heavy(
        &self,
        asked: Asked,
        author: &Author,
        command: &Command,
    ) -> Result<(i64, Response), NodeError> {
        let turn = self.heavy_commands.turn().await?;
        if asked.kept_bytes > kept_values::LIGHT_BYTES_MAX {
            kept_values::check(&self.view().await, command)?;
        }
        if deletions::has_range(command) {
            // Otherwise a member that lags would count too few keys, or miss the last delete.
            self.read_barrier().await?;
        }
        self.check_deletions(command).await?;
        let proposer = self.proposer.clone();
        let (author, command) = (author.clone(), command.clone());
        let proposed = task::spawn(async move {
            let outcome = proposer.propose_for(asked, &author, &command).await;
            drop(turn);
            outcome
        });
        proposed.await.unwrap_or(Err(NodeError::Stopped))
    }

    /// Refuses a request that would make the state reach its quota. `cost` is its size, for example
    /// from [`put_cost`]. The first refusal raises the alarm and waits for it, so that a client
    /// whose request is refused can see the alarm.
    ///
    /// # Errors
    /// [`Error::NoSpace`](quorate_core::Error::NoSpace).
    pub async fn check_quota(&self, cost: u64) -> Result<(), NodeError> {
        self.space.check_quota(cost).await
    }

    /// Waits until this member has applied everything that any member acknowledged before the call.
    ///
    /// # Errors
    /// [`NodeError::Timeout`] after the request timeout, or [`NodeError::Stopped`].
    pub async fn read_barrier(&self) -> Result<(), NodeError> {
        self.reads.barrier().await
    }

    /// Waits until this member has applied `index`, or the server stops.
    pub async fn applied(&self, index: Index) {
        self.replica.applied_index.reached(index).await;
    }

    /// Reserves memory for a large response. Returns `None` if others still use it after a while.
    pub async fn reserve_memory(&self, bytes: u64) -> Option<Reservation> {
        self.memory
            .reserve(bytes, self.replica.memory_bytes())
            .await
    }

    /// The memory for responses.
    pub fn memory(&self) -> &Memory {
        &self.memory
    }

    /// See [`Replica::with_state`].
    pub fn with_state<T>(&self, f: impl FnOnce(&StateMachine) -> T) -> T {
        self.replica.with_state(f)
    }

    /// See [`Replica::with_keys`].
    pub fn with_keys<T>(&self, f: impl FnOnce(&StateMachine) -> T) -> impl Future<Output = T> {
        self.replica.with_keys(f)
    }

    /// Returns an immutable view of the state, for scans. See [`Replica::view`].
    pub fn view(&self) -> impl Future<Output = View> {
        self.replica.view()
    }

    /// Opens a watch stream.
    pub fn watch(&self) -> WatchStream {
        WatchStream::open(self.replica.clone())
    }

    /// Renews a lease, on this member or on the leader. Returns `None` if the lease does not exist.
    ///
    /// # Errors
    /// [`NodeError::NoLeader`] if no leader answers in time that can confirm its leadership.
    pub async fn lease_keep_alive(&self, id: LeaseId) -> Result<Option<LeaseTimes>, NodeError> {
        self.leases.keep_alive(id).await
    }

    /// Returns the remaining time of a lease by the leader's clock, or `None` if the lease does not
    /// exist.
    ///
    /// # Errors
    /// [`NodeError::NoLeader`] if no leader answers in time that can confirm its leadership.
    pub async fn lease_time_to_live(&self, id: LeaseId) -> Result<Option<LeaseTimes>, NodeError> {
        self.leases.time_to_live(id).await
    }

    /// If this member leads, stops acknowledging keep-alives, replicates all renewals that it has
    /// acknowledged, and records in the log that they are complete. Call this before leadership is
    /// transferred and before the server stops.
    pub async fn flush_lease_renewals(&self) {
        self.lease_upkeep.flush_renewals().await;
    }

    /// Waits until the history that was compacted before this call is removed.
    pub async fn compacted(&self) {
        self.compaction.finished().await;
    }

    /// Waits until a checkpoint on disk covers every entry that was applied before this call, and
    /// writes one if necessary. Soon afterwards, the log is trimmed up to the previous checkpoint.
    /// Reads and writes continue in the meantime. The checkpoint is completed even if the caller
    /// gives up. Memory and value files need no defragmentation.
    ///
    /// # Errors
    /// [`NodeError::Stopped`], or [`NodeError::DiskFull`] if the disk has no space for the checkpoint.
    pub async fn defragment(&self) -> Result<(), NodeError> {
        self.checkpoints.defragment().await
    }

    /// Returns the other voters that answer this member.
    pub fn neighbours(&self) -> BoxFuture<'_, Vec<Neighbour>> {
        Box::pin(self.survey.neighbours())
    }

    /// Saves what the next start might not find elsewhere: repaired values, those of removed files, and the
    /// effects of entries that have read values. Failures are ignored.
    pub async fn prepare_next_start(&self) {
        let values = self.values();
        let _ = (values.replace_removed().await, values.write_repairs().await);
        if self.replica.log_growth().needs_values() && !values.space().is_out() {
            let _ = self.checkpoints.defragment().await;
        }
    }

    /// Starts a checkpoint that contains `index`, unless there is one. Has no effect while another one is
    /// being written, or before the entry is applied.
    pub async fn start_checkpoint_for(&self, index: Index) {
        self.checkpoints.start_for(index).await;
    }

    /// Returns this member's status, without contacting other members.
    pub fn status(&self) -> Status {
        let leadership = self.consensus.leaders.current();
        let (applied_index, db_size_bytes) =
            self.with_state(|state| (Index(state.applied_index()), state.size_bytes()));
        Status {
            leader: leadership.leader,
            term: leadership.term,
            committed_index: self.consensus.status.committed_index().max(applied_index),
            applied_index,
            db_size_bytes,
            quota_bytes: self.options.quota_bytes,
        }
    }

    /// Ends all watches, including those of calls that wait for a lock or an election.
    pub fn end_watches(&self) {
        self.replica.watches.close();
    }

    /// Ends all waiting requests. Later requests fail with [`NodeError::Stopped`].
    pub fn stop(&self) {
        self.stopping.raise();
        self.replica.proposals.close();
        self.replica.applied_index.close();
        self.replica.watches.close();
    }

    /// Returns a switch that is on while the disk of this member is full, and other members serve.
    pub fn sends_clients_away(&self) -> Switch {
        self.space.sends_clients_away.clone()
    }

    /// Whether [`Self::stop`] was called.
    pub fn is_stopping(&self) -> bool {
        self.stopping.is_raised()
    }
}
