//! Measures calls, for the charts of the console and for the histograms of etcd.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use quorate_net::{CallObserver, EndedCall};
use quorate_node::NodeMetrics;
use quorate_runtime::metrics::{Histogram, Kind, Page};
use tonic::Code;

/// Upper bound of the first bucket, and number of buckets, as in etcd.
const REQUEST_BUCKETS: (Duration, u32) = (Duration::from_millis(1), 14);
const RANGE_BUCKETS: (Duration, u32) = (Duration::from_micros(100), 20);

/// The methods that etcd measures, and its label `type` for them. The frequent ones come first.
const TYPES: [(&str, &str); 26] = [
    ("KV/Range", "Range"),
    ("KV/Put", "Put"),
    ("KV/Txn", "Txn"),
    (READ_ONLY_TXN, "ReadonlyTxn"),
    ("KV/DeleteRange", "DeleteRange"),
    ("KV/Compact", "Compaction"),
    ("Lease/LeaseGrant", "LeaseGrant"),
    ("Lease/LeaseRevoke", "LeaseRevoke"),
    ("Maintenance/Alarm", "Alarm"),
    ("Auth/Authenticate", "Authenticate"),
    ("Auth/AuthEnable", "AuthEnable"),
    ("Auth/AuthDisable", "AuthDisable"),
    ("Auth/AuthStatus", "AuthStatus"),
    ("Auth/UserAdd", "AuthUserAdd"),
    ("Auth/UserDelete", "AuthUserDelete"),
    ("Auth/UserChangePassword", "AuthUserChangePassword"),
    ("Auth/UserGrantRole", "AuthUserGrantRole"),
    ("Auth/UserGet", "AuthUserGet"),
    ("Auth/UserRevokeRole", "AuthUserRevokeRole"),
    ("Auth/UserList", "AuthUserList"),
    ("Auth/RoleAdd", "AuthRoleAdd"),
    ("Auth/RoleGrantPermission", "AuthRoleGrantPermission"),
    ("Auth/RoleGet", "AuthRoleGet"),
    ("Auth/RoleRevokePermission", "AuthRoleRevokePermission"),
    ("Auth/RoleDelete", "AuthRoleDelete"),
    ("Auth/RoleList", "AuthRoleList"),
];

/// Stands for `KV/Txn` if the transaction cannot write.
const READ_ONLY_TXN: &str = "KV/Txn, read-only";

pub(crate) struct RequestTimes {
    node: Arc<NodeMetrics>,
    /// In the order of [`TYPES`].
    requests: [Outcomes; TYPES.len()],
    ranges: Outcomes,
}

/// The times of calls that have failed, and of those that have succeeded. As in etcd, each is shown from its first call.
#[derive(Default)]
struct Outcomes([OnceLock<Histogram>; 2]);

impl Outcomes {
    fn observe(&self, is_ok: bool, time: Duration, (first, buckets): (Duration, u32)) {
        let times =
            self.0[usize::from(is_ok)].get_or_init(|| Histogram::doubling_times(first, buckets));
        times.observe_time(time);
    }

    fn used(&self) -> impl Iterator<Item = (bool, &Histogram)> {
        let all = [false, true].into_iter().zip(&self.0);
        all.filter_map(|(is_ok, times)| Some((is_ok, times.get()?)))
    }
}

impl RequestTimes {
    pub(crate) fn new(node: Arc<NodeMetrics>) -> Self {
        Self {
            node,
            requests: Default::default(),
            ranges: Outcomes::default(),
        }
    }

    pub(crate) fn add_to(&self, page: &mut Page) {
        let help = "Time of a call, by its type, in seconds.";
        let mut family = page.family(
            "etcd_server_request_duration_seconds",
            Kind::Histogram,
            help,
        );
        for ((_, name), outcomes) in TYPES.iter().zip(&self.requests) {
            for (is_ok, times) in outcomes.used() {
                family.histogram(&format!("success=\"{is_ok}\",type=\"{name}\""), times);
            }
        }
        let help = "Time of a call of Range, without the wait for the leader, in seconds.";
        let mut family = page.family("etcd_server_range_duration_seconds", Kind::Histogram, help);
        for (is_ok, times) in self.ranges.used() {
            family.histogram(&format!("success=\"{is_ok}\""), times);
        }
    }
}

impl CallObserver for RequestTimes {
    fn ended(&self, call: &EndedCall<'_>) {
        let method = match call.path.strip_prefix("/etcdserverpb.") {
            Some(_) if call.stages.is_read_only() => READ_ONLY_TXN,
            Some(method) => method,
            None => return,
        };
        let (time, is_ok) = (call.ended - call.begun, call.code() == Code::Ok);
        if let Some(at) = TYPES.iter().position(|(known, _)| *known == method) {
            self.requests[at].observe(is_ok, time, REQUEST_BUCKETS);
        }
        if method == "KV/Range" {
            self.node.requests.reads.observe_time(time);
            if let Some((_, begun, ended)) = call.stages.until(call.ended).last() {
                self.ranges.observe(is_ok, ended - begun, RANGE_BUCKETS);
            }
        } else if method.starts_with("KV/") {
            self.node.requests.writes.observe_time(time);
        }
    }
}
