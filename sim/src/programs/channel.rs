//! A connection for other gRPC clients than `quorate-client`.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

use quorate_net::ChannelOptions;
use tonic::{
    body::Body,
    codegen::http::{Request, Response},
};
use tower::{BoxError, ServiceExt as _, service_fn, util::BoxCloneSyncService};

use super::Node;

/// A simulated connection for clients that tonic has generated.
pub type Channel = BoxCloneSyncService<Request<Body>, Response<Body>, BoxError>;

impl Node {
    /// Returns new connections to all members. Each request goes to a random one, except the one that has
    /// last failed, and is not repeated.
    ///
    /// With its feature `raw-channel`, the crate `etcd-client` takes this as `Channel::Custom`.
    pub fn channel(&self) -> Channel {
        let connect = |addr: &_| quorate_net::Channel::new(*addr, ChannelOptions::for_clients());
        let members: Arc<[_]> = self.members.iter().map(connect).collect();
        let (node, failed) = (self.clone(), Arc::new(AtomicUsize::new(usize::MAX)));
        Channel::new(service_fn(move |request| {
            let drawn = node.random(0..=members.len() as u64 - 1) as usize;
            let member = (drawn + usize::from(drawn == failed.load(Relaxed))) % members.len();
            let (response, failed) = (members[member].clone().oneshot(request), failed.clone());
            async move {
                Ok(response
                    .await
                    .inspect_err(|_| failed.store(member, Relaxed))?)
            }
        }))
    }
}
