//! A restored cluster has all features, although one of its initial members has never started.

use std::{path::Path, time::Duration};

use crate::{
    harness::{Member, Observed as _, eventually, run},
    inspect::value_file,
    kv::Kv,
    sharing::quota,
    snapshots::mistakes::two_of_three,
};

const LIMIT: Duration = Duration::from_secs(60);

/// The quota and the time of a change must be there at the first attempt.
pub(crate) async fn assert_has_all_features(member: &Member, directory: &Path) {
    member.serves().await;
    let set = quota(member, "set features/ 1MiB").await;
    set.expect("the cluster has quotas");
    let put = member.client().put("features/a", vec![7; 10_000]).await;
    put.expect("put");
    let log = Kv::new(member, directory).json("log features/").await;
    assert!(log["revisions"][0]["time"].is_string(), "{log}");
    value_file(member).await;
    let has_copy = async || member.files().join("vote").exists().equal_to(true);
    eventually("a second copy of the vote", LIMIT, has_copy).await;
}

#[test]
fn two_of_three_restored_members_have_all_features() {
    run(async |directory| {
        let cluster = two_of_three(&directory).await;
        let follower = 1 - cluster.leader().await;
        assert_has_all_features(&cluster.members[follower], &directory).await;
    });
}
