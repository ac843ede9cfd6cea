//! Tells others where the registered services are: by DNS, and by Consul's API.
//!
//! Each server has a thread of its own, so that its readers do not delay the member's clients. It keeps the
//! registrations parsed, and follows them with a watch.

pub mod consul;
pub mod dns;
mod freshness;
mod keys;
mod rights;

use std::sync::Arc;

/// The servers that the flags have turned on.
pub struct Servers {
    /// The name server.
    pub dns: Option<Arc<dns::NameServer>>,
    /// The server of Consul's API.
    pub consul: Option<Arc<consul::ConsulServer>>,
}
