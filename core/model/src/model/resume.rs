//! Lets the model begin with a state of the core, such as that of a restored cluster.

use quorate_core::{View, kv::KeyValue};

use super::{
    Model,
    auth::{Auth, User},
    lease::Lease,
    members::Members,
};

impl Model {
    /// Copies a state without its earlier revisions, which must not be read, and whose deleted keys do not count
    /// towards the limit of a transaction. `kvs` are its keys with their values.
    pub fn resume(view: &View, kvs: &[KeyValue]) -> Self {
        let lease = |(id, ttl_s, renewed_at_ms)| {
            (
                id,
                Lease {
                    ttl_s,
                    renewed_at_ms,
                },
            )
        };
        let quotas = view.quotas().map(|(it, _)| (it.prefix.clone(), it.clone()));
        let members = view.members();
        Self {
            applied_index: view.applied_index(),
            applied_term: view.applied_term(),
            time_ms: view.time_ms(),
            compact_revision: view.compact_revision(),
            leases: view.leases().map(lease).collect(),
            lease_renewals_flushed: view.lease_renewals_flushed(),
            members: Members {
                all: members.iter().map(|it| (it.id, it.clone())).collect(),
                removed: members.removed_ids().collect(),
            },
            cluster_version: view.cluster_version(),
            downgrade: view.downgrade(),
            has_pending_raise: view.has_pending_raise(),
            alarms: view.alarms().collect(),
            auth: auth(view),
            quotas: quotas.collect(),
            ..Self::with_keys(view.revision(), kvs)
        }
    }
}

fn auth(view: &View) -> Auth {
    let users = view.user_contents().map(|(name, content)| {
        let user = User {
            credential: content.credential,
            since: view.credential_revision(name).expect("the user is listed"),
            roles: content.roles.into_iter().collect(),
        };
        (name.to_owned(), user)
    });
    let roles = view
        .role_contents()
        .map(|(name, content)| (name.to_owned(), content.permissions));
    Auth {
        enabled: view.auth_enabled(),
        revision: view.auth_revision(),
        users: users.collect(),
        roles: roles.collect(),
    }
}
