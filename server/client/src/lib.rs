//! A client for etcd's v3 API.
//!
//! [`Client::call`] executes every RPC. The type of the request selects the method:
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use quorate_client::{CallOptions, Client};
//! use quorate_net::{ChannelOptions, Endpoint, url::Url};
//! use quorate_proto::etcdserverpb::LeaseGrantRequest;
//!
//! let endpoint = Endpoint::of(&Url::parse("http://127.0.0.1:2379")?, None)?;
//! let client = Client::new([endpoint], ChannelOptions::for_clients(), CallOptions::default());
//! client.put("key", "value").await?;
//! let granted = client.call(LeaseGrantRequest { id: 0, ttl: 60 }).await?;
//! # Ok(())
//! # }
//! ```

mod administration;
mod auth;
mod call;
mod endpoints;
mod kv;
mod lease;
mod observer;
mod options;
mod retry;
mod rpc;
mod session;
mod stream;
mod watch;

use std::sync::Arc;

pub use auth::{Credentials, Login, Token};
use endpoints::Endpoints;
pub use kv::prefix_range;
pub use lease::LeaseKeepAlive;
pub use observer::{Attempt, AttemptObserver};
pub use options::CallOptions;
use quorate_net::{Channel, ChannelOptions, Endpoint};
pub use retry::Repeat;
pub use rpc::{Observe, RangeStream, Rpc, Wire};
pub use session::Session;
pub use stream::BidiStream;
pub use watch::{Watch, WatchError};

/// A client of one cluster. Clones share their connections.
#[derive(Clone)]
pub struct Client {
    endpoints: Arc<Endpoints>,
    options: CallOptions,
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

    /// Returns the endpoint for the next attempt.
    fn endpoint(&self) -> usize {
        let chosen = self.options.endpoint;
        chosen.unwrap_or_else(|| self.endpoints.current())
    }
}
