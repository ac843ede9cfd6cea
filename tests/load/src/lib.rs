//! A load generator for servers with etcd's v3 API, and a benchmark based on it.
//!
//! [`run`] applies a [`Load`] to a [`Target`] and returns latencies and resource usage. [`bench`]
//! starts servers, runs many loads and renders tables. `README.md` describes both.
//!
//! The generator runs on the same machine as the server, so it uses little CPU: generated clients
//! directly on `h2`, single-threaded runtimes, one histogram per thread.

mod channel;
mod client;
mod coalesced;
mod data;
mod error;
mod keep_alive;
mod load;
mod poll;
mod recorder;
mod run;
mod timeline;
mod usage;

pub mod api_servers;
pub mod attack;
pub mod background;
pub mod bench;
pub mod call;
pub mod watch;

pub use error::LoadError;
pub use load::{Load, Workload};
pub use recorder::Recorder;
pub use run::{Outcome, Target, run, run_while};
pub use timeline::Timeline;
pub use usage::Usage;
