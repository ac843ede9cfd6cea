//! A running member: its start and shutdown, and everything that it serves beside etcd's gRPC services.

mod http;
mod metrics;
mod peer_service;
mod port;
mod request_times;
mod running;
mod stage;
mod start;
#[cfg(test)]
mod tests;
mod traces;

pub use metrics::Metrics;
pub use quorate_admission::{AdmissionError, runs_etcd_with_data};
pub use running::RunningMember;
pub use start::{
    Hooks, Preview, RestoreError, RestoredMember, RootPassword, RootPasswordError, Source,
    StartError, Starting, TakeoverError, Tuning, Volume, load_credentials, preview, start,
};
