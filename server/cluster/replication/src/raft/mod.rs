//! Consensus, based on openraft.
//!
//! openraft's types are not used outside of this module. The rest of the server uses [`Consensus`]
//! to append proposals to the log, to get an index for linearizable reads, and to find the leader.
//! Committed entries are applied to the [`Replica`](crate::replica::Replica).
//!
//! * `types`: openraft's type parameters. `config`: its configuration. `status`: what it reports.
//! * `runtime`: the async runtime of openraft, in production and in the simulator.
//! * `log_store`, `applier`: openraft's storage traits, implemented with [`quorate_storage`] and the
//!   replica. `decoded`: prepares entries for the applier. `checkpoint_builder`: writes checkpoints.
//! * `snapshot`: checkpoints as Raft snapshots, and their transfer.
//! * `checkpointing`, `purge`: when checkpoints and entries are removed.
//! * `driver`: connects the [rules of leadership](crate::leadership) to Raft. `leaders`: their handles.
//!   `probes`: their questions for other members. `voting`: the votes that they wait for.
//! * `workarounds`: what these rules need, and openraft has no call for.
//! * `read_index`: what must be applied before a linearizable read.
//! * `divergence`: stops a member whose committed entries are not those of its leader.
//! * `term_edges`: what a leader sends with a snapshot, so that the receiver can notice such a divergence.
//! * `committed`: compares committed entries with a peer's log before fetching its checkpoint.
//! * `progress`: the terms and log positions that other members have acknowledged.
//! * `members`: changes of the members. `founding`: the first entry of a cluster.
//! * `network`, `service`, `convert`: client and server of the peer protocol, and its messages.
//! * `merging`: lets one sync cover all append requests that wait at a follower.
//! * `traffic`: traces these messages.
//! * `state`: Raft's current state, for tests. [`stored`]: the vote and the log, without Raft.

mod applier;
mod checkpoint_builder;
mod checkpointing;
mod committed;
mod config;
mod confirmations;
mod consensus;
mod convert;
mod decoded;
mod divergence;
mod driver;
mod founding;
mod leaders;
mod log_store;
mod members;
mod merging;
mod network;
mod probes;
mod progress;
mod purge;
mod read_index;
mod runtime;
mod service;
mod snapshot;
mod state;
mod status;
pub mod stored;
mod term_edges;
mod traffic;
mod types;
mod voting;
mod workarounds;

pub use checkpointing::Checkpointing;
pub use config::ConsensusOptions;
pub use consensus::{Consensus, NotAccepted};
pub use divergence::{Divergence, Verdict};
pub use founding::{FOUNDING_TERM, found_with, restore};
pub use leaders::Leaders;
pub use log_store::LogStore;
pub use members::{LastChange, MemberChanges, NotChanged};
pub use progress::Acknowledged;
pub use purge::LogBudget;
pub use read_index::{ReadIndex, ReadIndexError, ReadIndexes};
pub use snapshot::{Fetched, Fetcher};
pub use state::RaftState;
pub use status::RaftStatus;
pub use traffic::{
    Audit, Audited, Auditor, Basis, Confirmation, Message, Moment, Tap, TracedService, Traffic,
};

/// Target of openraft's log messages.
pub const LOG_TARGET: &str = "openraft";
