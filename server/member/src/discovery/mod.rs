//! Tells others where the registered services are: by DNS, and by Consul's API.
//!
//! Each server has a thread of its own, so that its readers do not delay the member's clients. It keeps the
//! registrations parsed, and follows them with a watch.

pub(crate) mod consul;
pub(crate) mod dns;
mod freshness;
mod keys;
mod rights;

use std::sync::Arc;

/// The servers that the flags have turned on.
pub(crate) struct Servers {
    pub(crate) dns: Option<Arc<dns::NameServer>>,
    pub(crate) consul: Option<Arc<consul::ConsulServer>>,
}
