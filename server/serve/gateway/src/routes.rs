//! The paths of the gateway (docs/etcd/server.md §7.1).

use std::{collections::BTreeMap, sync::LazyLock};

use prost_reflect::{DescriptorPool, MethodDescriptor};
use quorate_proto::CLIENT_SERVICES;

/// Paths below `/v3/`, with their service and method.
#[rustfmt::skip]
const ROUTES: &[(&str, &str, &str)] = &[
    ("auth/authenticate", "etcdserverpb.Auth", "Authenticate"),
    ("auth/disable", "etcdserverpb.Auth", "AuthDisable"),
    ("auth/enable", "etcdserverpb.Auth", "AuthEnable"),
    ("auth/role/add", "etcdserverpb.Auth", "RoleAdd"),
    ("auth/role/delete", "etcdserverpb.Auth", "RoleDelete"),
    ("auth/role/get", "etcdserverpb.Auth", "RoleGet"),
    ("auth/role/grant", "etcdserverpb.Auth", "RoleGrantPermission"),
    ("auth/role/list", "etcdserverpb.Auth", "RoleList"),
    ("auth/role/revoke", "etcdserverpb.Auth", "RoleRevokePermission"),
    ("auth/status", "etcdserverpb.Auth", "AuthStatus"),
    ("auth/user/add", "etcdserverpb.Auth", "UserAdd"),
    ("auth/user/changepw", "etcdserverpb.Auth", "UserChangePassword"),
    ("auth/user/delete", "etcdserverpb.Auth", "UserDelete"),
    ("auth/user/get", "etcdserverpb.Auth", "UserGet"),
    ("auth/user/grant", "etcdserverpb.Auth", "UserGrantRole"),
    ("auth/user/list", "etcdserverpb.Auth", "UserList"),
    ("auth/user/revoke", "etcdserverpb.Auth", "UserRevokeRole"),
    ("cluster/member/add", "etcdserverpb.Cluster", "MemberAdd"),
    ("cluster/member/list", "etcdserverpb.Cluster", "MemberList"),
    ("cluster/member/promote", "etcdserverpb.Cluster", "MemberPromote"),
    ("cluster/member/remove", "etcdserverpb.Cluster", "MemberRemove"),
    ("cluster/member/update", "etcdserverpb.Cluster", "MemberUpdate"),
    ("election/campaign", "v3electionpb.Election", "Campaign"),
    ("election/leader", "v3electionpb.Election", "Leader"),
    ("election/observe", "v3electionpb.Election", "Observe"),
    ("election/proclaim", "v3electionpb.Election", "Proclaim"),
    ("election/resign", "v3electionpb.Election", "Resign"),
    ("kv/compaction", "etcdserverpb.KV", "Compact"),
    ("kv/deleterange", "etcdserverpb.KV", "DeleteRange"),
    ("kv/lease/leases", "etcdserverpb.Lease", "LeaseLeases"),
    ("kv/lease/revoke", "etcdserverpb.Lease", "LeaseRevoke"),
    ("kv/lease/timetolive", "etcdserverpb.Lease", "LeaseTimeToLive"),
    ("kv/put", "etcdserverpb.KV", "Put"),
    ("kv/range", "etcdserverpb.KV", "Range"),
    ("kv/txn", "etcdserverpb.KV", "Txn"),
    ("lease/grant", "etcdserverpb.Lease", "LeaseGrant"),
    ("lease/keepalive", "etcdserverpb.Lease", "LeaseKeepAlive"),
    ("lease/leases", "etcdserverpb.Lease", "LeaseLeases"),
    ("lease/revoke", "etcdserverpb.Lease", "LeaseRevoke"),
    ("lease/timetolive", "etcdserverpb.Lease", "LeaseTimeToLive"),
    ("lock/lock", "v3lockpb.Lock", "Lock"),
    ("lock/unlock", "v3lockpb.Lock", "Unlock"),
    ("maintenance/alarm", "etcdserverpb.Maintenance", "Alarm"),
    ("maintenance/defragment", "etcdserverpb.Maintenance", "Defragment"),
    ("maintenance/downgrade", "etcdserverpb.Maintenance", "Downgrade"),
    ("maintenance/hash", "etcdserverpb.Maintenance", "Hash"),
    ("maintenance/hashkv", "etcdserverpb.Maintenance", "HashKV"),
    ("maintenance/snapshot", "etcdserverpb.Maintenance", "Snapshot"),
    ("maintenance/status", "etcdserverpb.Maintenance", "Status"),
    ("maintenance/transfer-leadership", "etcdserverpb.Maintenance", "MoveLeader"),
    ("quorate/access", "quoratepb.Insight", "Access"),
    ("quorate/activity", "quoratepb.Insight", "Activity"),
    ("quorate/changes", "quoratepb.Insight", "Changes"),
    ("quorate/find", "quoratepb.Insight", "Find"),
    ("quorate/history", "quoratepb.Insight", "History"),
    ("quorate/leases", "quoratepb.Insight", "Leases"),
    ("quorate/list", "quoratepb.Insight", "List"),
    ("quorate/log", "quoratepb.Insight", "Log"),
    ("quorate/overview", "quoratepb.Insight", "Overview"),
    ("quorate/queues", "quoratepb.Insight", "Queues"),
    ("quorate/quota/delete", "quoratepb.Quotas", "Delete"),
    ("quorate/quota/list", "quoratepb.Quotas", "List"),
    ("quorate/quota/set", "quoratepb.Quotas", "Set"),
    ("quorate/report", "quoratepb.Insight", "Report"),
    ("quorate/revision", "quoratepb.Insight", "RevisionAt"),
    ("quorate/sizes", "quoratepb.Insight", "Sizes"),
    ("watch", "etcdserverpb.Watch", "Watch"),
];

/// The method of each path.
pub(crate) static METHODS: LazyLock<BTreeMap<&str, MethodDescriptor>> = LazyLock::new(|| {
    let pool = DescriptorPool::decode(CLIENT_SERVICES).expect("the build writes valid descriptors");
    let method = |(path, service, name): &(&'static str, &str, &str)| {
        let service = pool.get_service_by_name(service);
        let method = service.and_then(|service| service.methods().find(|m| m.name() == *name));
        (*path, method.expect("the table contains existing methods"))
    };
    ROUTES.iter().map(method).collect()
});
