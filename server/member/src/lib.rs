//! A running member: its start and shutdown, and everything that it serves beside etcd's gRPC services.

mod applicants;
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
pub use quorate_admission::{AdmissionError, LISTEN_TIME, Listener, PROXY_REMEDY};
pub use running::RunningMember;
pub use start::{
    Hooks, LISTENER_TIMEOUT, Preview, RESTORE_SPACE_FACTOR, RestoreError, RestoredMember,
    RootPassword, RootPasswordError, Source, StartError, Starting, TakeoverError, TriedPort,
    Tuning, Volume, load_credentials, preview, start, try_ports,
};
