//! Members of the previous release take part. `ci/upgrade` builds it.

use std::path::Path;

use super::{Etcd, assert_all_kept};
use crate::{
    harness::{Cluster, FAST, QUORATE, Writers, run},
    upgrade::previous,
};

/// Calls `test` with the programs of each mixture: `o` is the release, and `n` this version. The first two are a
/// majority, and the third comes late. One of the first two must be the release, because otherwise they choose a level that
/// it does not support.
fn with_each(mixtures: &[&str], test: impl AsyncFn(&Path, Vec<&Path>)) {
    let release = previous();
    let program = |letter| match letter {
        'o' => release.as_path(),
        _ => Path::new(QUORATE),
    };
    for mixture in mixtures {
        run(async |directory| test(&directory, mixture.chars().map(program).collect()).await);
    }
}

#[test]
#[ignore = "needs an older server; ci/upgrade runs it"]
fn etcd_is_taken_over_together_with_the_previous_release() {
    let Some(etcd) = Etcd::find() else { return };
    with_each(
        &["oon", "non", "onn", "noo"],
        async |directory, programs| {
            let mut cluster = etcd.start(directory, 3, &[]).await;
            let writers = Writers::start(&cluster.clients(), 1, "w/");
            for (member, program) in cluster.members.iter_mut().zip(programs) {
                writers.write(20).await;
                member.kill();
                member.set_program(program);
                member.start();
            }
            assert_all_kept(&writers.stop().await, &cluster).await;
        },
    );
}

#[test]
#[ignore = "needs an older server; ci/upgrade runs it"]
fn a_cluster_is_founded_and_joined_together_with_the_previous_release() {
    with_each(
        &["oon", "non", "onn", "noo"],
        async |directory, programs| {
            let mut cluster = Cluster::stopped(directory, 3, FAST);
            let founders = cluster.members[..2].iter();
            let list: Vec<String> = founders
                .map(|it| format!("{}={}", it.name(), it.peer_url()))
                .collect();
            for (member, program) in cluster.members.iter_mut().zip(programs) {
                member.set_program(program);
                member.add_flags(&[&format!("--initial-cluster={}", list.join(","))]);
            }
            cluster.members[0].start();
            cluster.members[1].start();
            let writers = Writers::start(&cluster.clients()[..2], 1, "w/");
            writers.write(20).await;
            let url = cluster.members[0].peer_url();
            cluster.members[2].join(&url).await;
            assert_all_kept(&writers.stop().await, &cluster).await;
        },
    );
}
