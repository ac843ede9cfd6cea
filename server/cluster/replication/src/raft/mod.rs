//! Consensus, based on openraft.
//!
//! openraft's types are not used outside of this module. The rest of the server uses [`Consensus`]
//! to append proposals to the log, to get an index for linearizable reads, and to find the leader.
//! Committed entries are applied to the [`Replica`](crate::replica::Replica).
//!
//! * `types`: openraft's type parameters.
//! * `runtime`: the async runtime of openraft, in production and in the simulator.
//! * `log_store`, `applier`: openraft's storage traits, implemented with [`quorate_storage`] and the
//!   replica. `decoded`: prepares entries for the applier. `checkpoint_builder`: writes checkpoints.
//! * `snapshot`: checkpoints as Raft snapshots, and their transfer.
//! * `leadership`: the current leader. `contact`: the time of the last contact with it.
//!   `transfer`: makes another member the leader. `failover`: replaces one whose process is gone.
//!   `disks`: finds out whether the disk of this member is too slow for a leader. `reach`: replaces a leader
//!   that its followers cannot answer or call. `election`: when this member stands. `priorities`: which
//!   member should lead.
//! * `ranking`: to whom the leader hands over. `stalls`: whether entries make progress.
//! * `purge`, `retries`: what a slow follower may cost in log and in transfers.
//! * `read_index`: what must be applied before a linearizable read.
//! * `divergence`: stops a member whose committed entries are not those of its leader.
//! * `committed`: compares committed entries with a peer's log before fetching its checkpoint.
//! * `progress`: the terms and log positions that other members have acknowledged.
//! * `members`: changes of the members. `founding`: the first entry of a cluster.
//! * `heartbeat`: sends heartbeats. `config`: openraft's configuration.
//! * `network`, `service`, `convert`: client and server of the peer protocol, and its messages.
//! * `traffic`: traces these messages.
//! * `state`: Raft's current state, for tests. `unapplied`: entries that are not applied yet.

mod applier;
mod checkpoint_builder;
mod committed;
mod config;
mod consensus;
mod contact;
mod convert;
mod decoded;
mod disks;
mod divergence;
mod election;
mod failover;
mod founding;
mod heartbeat;
mod leadership;
mod log_store;
mod members;
mod network;
mod priorities;
mod progress;
mod purge;
mod ranking;
mod reach;
mod read_index;
mod retries;
mod runtime;
mod service;
mod snapshot;
mod stalls;
mod state;
mod traffic;
mod transfer;
mod types;
mod unapplied;

pub use config::ConsensusOptions;
pub use consensus::{Consensus, NotAccepted};
pub use disks::DiskTrouble;
pub use divergence::Divergence;
pub use founding::{FOUNDING_TERM, found_with, restore};
pub use leadership::Leadership;
pub use members::{LastChange, NotChanged};
pub use purge::LogBudget;
pub use ranking::{Links, Reason};
pub use read_index::{ReadIndex, ReadIndexError};
pub use snapshot::{Fetched, Fetcher};
pub use stalls::{Stalls, stall_limit};
pub use state::RaftState;
pub use traffic::{
    Audit, Audited, Basis, Confirmation, Message, Moment, Tap, TracedService, Traffic,
};

/// Target of openraft's log messages.
pub const LOG_TARGET: &str = "openraft";
