//! The cluster of each test.

use std::time::Duration;

use quorate_client::Client;
use quorate_runtime::{clock, task};
use quorate_server::local::LocalCluster;

/// Time limit for a test on a busy machine.
const LIMIT: Duration = Duration::from_secs(600);

/// Size above which the responses of watches are split.
pub(crate) const FRAGMENT_BYTES: usize = 1000;

/// Runs a test with a new cluster.
pub(crate) fn run(test: impl AsyncFnOnce(&mut LocalCluster)) {
    let settings = LocalCluster::builder()
        .members(3)
        .flag("--bcrypt-cost=4")
        .tune(|it| it.watch_fragment_bytes = Some(FRAGMENT_BYTES));
    task::main_thread().expect("a runtime").block_on(async {
        let mut cluster = settings.start().await.expect("the members start");
        clock::timeout(LIMIT, test(&mut cluster))
            .await
            .expect("in time");
        cluster.check().expect("no member has failed");
    });
}

/// A client of all members.
pub(crate) fn patient_client(cluster: &LocalCluster) -> Client {
    cluster.client().with(|options| options.timeout = LIMIT)
}

pub(crate) async fn start(cluster: &mut LocalCluster, member: usize) {
    cluster.restart(member).await.expect("the member starts");
    cluster.leader().await.expect("it catches up");
}
