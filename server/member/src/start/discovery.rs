//! Determines the initial cluster of a member without data. If the flags don't list the members, they
//! find each other (docs/etcd/membership.md §8).

mod registry;
mod srv;

use quorate_config::{Discovery, Initial, InitialCluster, cli::ClusterState};
use quorate_net::dns::Resolver;

use self::{registry::RegistryError, srv::SrvError};
use super::{StartError, lookups};

/// Why the members of a new cluster do not find each other.
#[derive(Debug, thiserror::Error)]
pub enum DiscoveryError {
    /// The SRV records do not list this member.
    #[error(transparent)]
    Srv(#[from] SrvError),
    /// The members do not find each other in another cluster.
    #[error(transparent)]
    Registry(#[from] RegistryError),
}

/// Returns the initial cluster. Waits for other members if necessary.
pub(super) async fn cluster(initial: &Initial) -> Result<InitialCluster, StartError> {
    let list = match initial.discovery() {
        None => None,
        // As in etcd, a member does not find an existing cluster in this way.
        Some(Discovery::Registry(_)) if initial.state() == ClusterState::Existing => None,
        Some(Discovery::Registry(registry)) => {
            let list = registry::find(initial, registry).await;
            Some(list.map_err(DiscoveryError::from)?)
        }
        Some(Discovery::Srv(service)) => {
            let list = srv::find(initial, service, &Resolver::of_system()).await;
            Some(list.map_err(DiscoveryError::from)?)
        }
    };
    let found = list.map(|list| initial.with_list(list));
    Ok(lookups::initial_cluster(found.as_ref().unwrap_or(initial)).await?)
}
