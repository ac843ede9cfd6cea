//! A single member that is killed during writes, or stopped by a signal, keeps its data.

use std::{thread, time::Duration};

use quorate_core::Command;
use quorate_proto::etcdserverpb::DeleteRangeRequest;

use crate::harness::{
    Cluster, ERROR, FAST_ALONE, InProcess, Observed as _, Signal, Writers, assert_kept, eventually,
    run,
};

const KILLS: usize = 6;

/// Minimum number of writes before each kill. The number grows, so that the kills hit different
/// states of the files.
const WRITES_MIN: usize = 40;

const WRITE_LIMIT: Duration = Duration::from_secs(30);

#[test]
fn killed_member_keeps_acknowledged_writes() {
    run(async |directory| {
        let flags = [FAST_ALONE, &["--snapshot-count=100"]].concat();
        let mut cluster = Cluster::start(&directory, 1, &flags).await;
        let writers = Writers::start(&cluster.clients(), 16, "w/");
        for life in 0..KILLS {
            writers.write(WRITES_MIN + 37 * life).await;
            cluster.members[0].kill_and_start_at_once();
            cluster.members[0].serves().await;
        }
        // On a fast machine, no checkpoint may have been finished between two kills.
        eventually("a checkpoint", WRITE_LIMIT, async || {
            let log = cluster.members[0].log();
            log.containing("checkpoint written")
        })
        .await;
        cluster.members[0].kill_and_start_at_once();
        cluster.members[0].serves().await;
        let acknowledged = writers.stop().await;
        assert_kept(&acknowledged, &cluster.members[0]).await;
    });
}

/// Time for applying a delete. Deletes of several keys are applied on another thread, so the member
/// stays responsive.
const DELETE_TIME: Duration = Duration::from_millis(500);

#[test]
fn killed_member_applies_its_log_before_it_serves_clients() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let client = cluster.members[0].client().clone();
        client.put("a", "1").await.expect("the member answers");
        client.put("b", "1").await.expect("the member answers");
        let delete = DeleteRangeRequest {
            key: "a".into(),
            range_end: "c".into(),
            prev_kv: false,
        };
        client.call(delete).await.expect("the member answers");
        cluster.members[0].kill();

        let member = InProcess::start(&cluster.members[0], |entry| {
            if matches!(entry.command, Command::DeleteRange(_)) {
                thread::sleep(DELETE_TIME);
            }
        });
        cluster.members[0].serves().await;
        assert_eq!(client.local("").await.expect("read after the restart"), []);
        member.stop().await;
    });
}

#[test]
fn stopped_member_exits_with_0_and_keeps_all_data() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let client = cluster.members[0].client().clone();
        let mut watch = client.watch("k", 0).await.expect("the member answers");
        for (name, signal) in [("TERM", Signal::TERM), ("INT", Signal::INT)] {
            let revision = client.put("k", name).await.expect("the member answers");
            let member = &mut cluster.members[0];
            assert_eq!(
                member.stop_with_signal(signal).await.code(),
                Some(0),
                "after SIG{name}"
            );
            member.start();
            member.serves().await;
            let kvs = client.local("k").await.expect("read after the restart");
            assert_eq!(kvs[0].value.as_ref(), name.as_bytes());
            assert_eq!(kvs[0].mod_revision, revision);
        }
        // The server must end open watches.
        while watch.response().await.is_ok() {}
        assert!(!cluster.members[0].log().contains(ERROR));
    });
}
