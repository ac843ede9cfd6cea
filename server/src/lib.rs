//! The Quorate server: provides the etcd API for a replicated [state
//! machine](../quorate_core/index.html).

mod admission;
mod api;
pub mod browse;
pub mod cli;
pub mod config;
mod dns;
mod http;
pub mod ids;
pub mod import;
#[cfg(not(madsim))]
pub mod local;
pub mod logging;
mod memory;
mod metrics;
pub mod node;
mod peer_service;
pub mod registration;
mod request_times;
pub mod server;
mod slow_requests;
mod traces;
pub mod version;
