//! A running member: its start and shutdown, and everything that it serves beside etcd's gRPC services.

mod discovery;
mod http;
pub mod import;
mod metrics;
mod pages;
mod peer_service;
pub mod registration;
mod request_times;
pub mod server;
mod stage;
#[cfg(test)]
mod tests;
mod traces;
