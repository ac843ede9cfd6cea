//! Runs the load of Kubernetes against members in this process. Speed is not tested.

use std::{cell::RefCell, time::Duration};

use quorate_load::{
    Target,
    api_servers::{ApiServers, Shape},
};
use quorate_runtime::task;
use quorate_server::local::LocalCluster;

#[test]
fn watchers_get_all_events_although_the_leader_is_killed() {
    let runtime = task::main_thread().unwrap();
    let cluster = runtime.block_on(LocalCluster::start(3)).unwrap();
    let endpoints = cluster.endpoints().into_iter();
    let target = Target {
        endpoints: endpoints.map(|url| url.replace("http://", "")).collect(),
        pids: Vec::new(),
    };
    let shape = Shape {
        objects: 250,
        lease_bytes: 600,
        compaction_interval: Duration::from_secs(2),
    };
    let servers = ApiServers::fill(&target, shape).unwrap();
    let leader = runtime.block_on(cluster.leader()).unwrap();
    let cluster = RefCell::new(cluster);
    let kill = || {
        cluster.borrow_mut().kill(leader);
        Ok(())
    };
    let report = servers.run(&target, 0.001, Some(&kill)).unwrap();
    assert_eq!((report.missed, &report.events.first_error), (0, &None));
    // The measured 6 s have 78 updates of Leases, 6 new pods and 3 puts of the compaction key.
    // Each of the three API servers gets all these events.
    assert_eq!(report.events.operations(), 3 * (78 + 6 + 3));
    assert!(report.writes.operations() >= 78 + 2 * 6 + 3);

    let mut survivors = target;
    survivors.endpoints.remove(leader);
    servers.verify(&survivors).unwrap();
    // Other API servers overwrite the objects.
    ApiServers::fill(&survivors, shape).unwrap();
    let error = servers.verify(&survivors).unwrap_err().to_string();
    assert!(error.contains("has other Leases"), "{error}");
}
