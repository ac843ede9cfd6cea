//! The real disk syncs, and the member depends on the result. A kill cannot show this, because the
//! system keeps unsynced data. So a preloaded library lets the system's syncs fail, or take long.

#![cfg(target_os = "linux")]

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use crate::harness::{Cluster, FAST_ALONE, Member, Process, eventually, run};

const LIMIT: Duration = Duration::from_secs(30);

/// Starts a member with `syncs.c` preloaded. Its [`switch`] controls which syncs fail.
pub(crate) fn start(member: &Member, directory: &Path) -> Process {
    let library = directory.join("syncs.so");
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/process/syncs.c");
    let mut compiler = Command::new(env::var_os("CC").unwrap_or_else(|| "cc".into()));
    compiler
        .args(["-shared", "-fPIC", "-Wall", "-o"])
        .args([&library, &source]);
    assert!(compiler.status().expect("a C compiler").success());
    let mut command = member.command();
    command
        .env("LD_PRELOAD", library)
        .env("FAIL_SYNCS", switch(directory));
    Process::spawn(
        &mut command,
        &directory.join(format!("{}.log", member.name())),
    )
}

pub(crate) fn switch(directory: &Path) -> PathBuf {
    directory.join("fail-syncs")
}

#[test]
fn a_put_is_not_acknowledged_without_a_sync_of_the_log() {
    run(async |directory| {
        let directory = directory.canonicalize().expect("it exists");
        let cluster = Cluster::stopped(&directory, 1, FAST_ALONE);
        let member = &cluster.members[0];
        let process = start(member, &directory);
        eventually("a put", LIMIT, async || member.client().put("a", "1").await).await;
        let segments = member.files().join("log-");
        fs::write(switch(&directory), segments.display().to_string()).expect("writable");
        member
            .client()
            .put("a", "2")
            .await
            .expect_err("the sync fails");
        assert_eq!(process.end(LIMIT).await.code(), Some(1));
        assert!(
            member.log().contains("Input/output error"),
            "{}",
            member.log()
        );
    });
}

#[test]
fn a_member_does_not_start_without_a_sync_of_its_directory() {
    run(async |directory| {
        let directory = directory.canonicalize().expect("it exists");
        let cluster = Cluster::stopped(&directory, 1, FAST_ALONE);
        let member = &cluster.members[0];
        fs::write(switch(&directory), format!("={}", member.files().display())).expect("writable");
        let process = start(member, &directory);
        let ended = eventually("the member ends or serves", LIMIT, async || {
            assert!(member.client().put("a", "1").await.is_err(), "it serves");
            process.ended().ok_or("it runs")
        });
        assert_eq!(ended.await.code(), Some(1));
        assert!(
            member.log().contains("Input/output error"),
            "{}",
            member.log()
        );
    });
}

#[test]
fn a_leader_is_elected_although_all_syncs_are_slow() {
    run(async |directory| {
        let cluster = Cluster::stopped(&directory, 3, &[]);
        let members = &cluster.members;
        let mut processes: Vec<_> = members.iter().map(|it| start(it, &directory)).collect();
        for member in members {
            // From then on, a vote takes two syncs.
            let has_copy = async || fs::metadata(member.files().join("vote"));
            eventually("the copy of the vote", LIMIT, has_copy).await;
        }
        let (leader_id, mut leader) = (members[0].serves().await.leader, 0);
        while members[leader].id().await != leader_id {
            leader += 1;
        }
        fs::write(switch(&directory), "+300").expect("writable");
        processes.remove(leader).kill();
        processes.push(start(&members[leader], &directory));
        for member in members {
            let put = async || member.client().put("a", "1").await;
            eventually("a put", 2 * LIMIT, put).await;
        }
    });
}
