//! A client for etcd's v3 API.
//!
//! [`Client::call`] executes every RPC. The type of the request selects the method:
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let cluster = quorate_server::local::LocalCluster::start(1).await?;
//! use quorate_client::{Client, etcdserverpb::LeaseGrantRequest};
//!
//! let urls = ["10.0.0.1:2379", "10.0.0.2:2379"];
//! # let urls = cluster.endpoints();
//! let client = Client::connect(urls)?;
//! client.put("key", "value").await?;
//! let granted = client.call(LeaseGrantRequest { id: 0, ttl: 60 }).await?;
//! assert_eq!(granted.ttl, 60);
//! # Ok(())
//! # }
//! ```
//!
//! [`Session`], [`Mutex`], [`Election`] and [`Cache`] build on these calls, and survive failures of members.

#[cfg(feature = "change-auth")]
mod administration;
mod auth;
mod cache;
mod call;
mod connect;
mod election;
mod endpoints;
mod kv;
mod lease;
mod mutex;
mod observer;
mod options;
mod queue;
mod retry;
mod rpc;
mod session;
mod stream;
pub mod txn;
mod watch;

use std::{fmt, sync::Arc};

pub use auth::{Credentials, Login, Token};
pub use cache::Cache;
pub use connect::ConnectError;
pub use election::{Election, Leader, LeaderObserver, Leadership};
use endpoints::Endpoints;
pub use kv::prefix_range;
pub use lease::LeaseKeepAlive;
pub use mutex::{Mutex, MutexGuard};
pub use observer::{Attempt, AttemptObserver};
pub use options::CallOptions;
use quorate_net::{Channel, ChannelOptions, Endpoint};
pub use quorate_proto::{etcdserverpb, mvccpb};
pub use quorate_tls::TlsOptions;
pub use retry::Repeat;
pub use rpc::{Observe, RangeStream, Rpc, Wire};
pub use session::Session;
pub use stream::BidiStream;
pub use tonic::{Code, Status};
pub use watch::{Watch, WatchError};

/// A client of one cluster. Clones share their connections.
#[derive(Clone)]
pub struct Client {
    endpoints: Arc<Endpoints>,
    options: CallOptions,
}

/// Shows no credentials.
impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client")
            .field("endpoints", &self.endpoints.count())
            .field("endpoint", &self.endpoint())
            .field("timeout", &self.options.timeout)
            .field("retries", &self.options.retries)
            .finish_non_exhaustive()
    }
}

impl Client {
    /// Creates a client. It uses the first endpoint until that fails, and then the next one.
    /// Connects on the first call.
    ///
    /// # Panics
    /// There are no endpoints.
    pub fn new(
        endpoints: impl IntoIterator<Item = impl Into<Endpoint>>,
        channel_options: ChannelOptions,
        options: CallOptions,
    ) -> Self {
        let endpoints = Arc::new(Endpoints::new(endpoints, channel_options));
        Self { endpoints, options }
    }

    /// Returns a client with other options. It shares the connections of this one.
    ///
    /// ```no_run
    /// # fn example(client: quorate_client::Client) {
    /// let second_member = client.with(|options| options.endpoint = Some(1));
    /// # }
    /// ```
    pub fn with(&self, change: impl FnOnce(&mut CallOptions)) -> Self {
        let mut changed = self.clone();
        change(&mut changed.options);
        changed
    }

    /// Returns the connection to the current endpoint, for services that this crate does not know.
    pub fn channel(&self) -> Channel {
        self.endpoints.channel(self.endpoint())
    }

    /// Returns a client that leaves a member without a leader, whose streams would stay silent.
    fn following_leader(&self) -> Self {
        self.with(|options| (options.retries, options.requires_leader) = (true, true))
    }

    /// Returns the endpoint for the next attempt.
    fn endpoint(&self) -> usize {
        let chosen = self.options.endpoint;
        chosen.unwrap_or_else(|| self.endpoints.current())
    }
}
