//! A member does its slow work with a bounded number of threads.

#![cfg(target_os = "linux")]

use std::{cell::Cell, fs, os::unix::fs::PermissionsExt as _, time::Duration};

use futures_util::future::{join, join_all};
use quorate_proto::{
    etcdserverpb::{DeleteRangeRequest, RequestOp, TxnRequest, request_op},
    v3electionpb::LeaderRequest,
    v3lockpb::LockRequest,
};

use crate::harness::{
    Client, Cluster, FAST_ALONE, Member, Observed as _, QUORATE, eventually, run,
};

/// More keys than are read or changed in place.
const KEYS: usize = 3_000;

const LIMIT: Duration = Duration::from_secs(60);

async fn put_keys(client: &Client) -> i64 {
    let keys = (0..KEYS).map(|number| format!("p/{number}"));
    client.put_all(keys, "", 0).await.expect("puts")
}

fn count(member: &Member, prefix: &str) -> usize {
    let threads = member.threads();
    threads.iter().filter(|it| it.0.starts_with(prefix)).count()
}

#[test]
fn entries_that_are_applied_apart_start_no_threads_and_do_not_hold_up_a_compaction() {
    const CLIENTS: usize = 8;
    const TRANSACTIONS_MIN: usize = 200;
    /// Those for blocking work come and go.
    const FURTHER_THREADS_MAX: usize = 16;
    run(async |directory| {
        let flags = [FAST_ALONE, &["--worker-threads=2"]].concat();
        let cluster = Cluster::start(&directory, 1, &flags).await;
        let member = &cluster.members[0];
        let client = member.client().with_timeout(LIMIT);
        let mut revision = 0;
        for _ in 0..10 {
            revision = put_keys(&client).await;
        }
        let delete = request_op::Request::RequestDeleteRange(DeleteRangeRequest {
            key: "p/".into(),
            range_end: "p0".into(),
            prev_kv: false,
        });
        let untaken = TxnRequest {
            failure: vec![RequestOp {
                request: Some(delete),
            }],
            ..Default::default()
        };
        let before = member.threads().len();
        let (done, is_compacted) = (Cell::new(0), Cell::new(false));
        let repeat = async |_| {
            while done.get() < TRANSACTIONS_MIN || !is_compacted.get() {
                assert!(client.call(untaken.clone()).await.expect("txn").succeeded);
                done.set(done.get() + 1);
                let threads = member.threads();
                assert!(threads.len() <= before + FURTHER_THREADS_MAX, "{threads:?}");
            }
        };
        let compact = async {
            client
                .compact_physically(revision)
                .await
                .expect("it ends meanwhile");
            is_compacted.set(true);
        };
        join(join_all((0..CLIENTS).map(repeat)), compact).await;
    });
}

/// The only worker has no thread for blocking work until a request needs one, and none after a restart.
#[test]
fn locks_and_elections_read_wide_prefixes_on_another_thread() {
    run(async |directory| {
        let flags = [FAST_ALONE, &["--worker-threads=1"]].concat();
        let mut cluster = Cluster::start(&directory, 1, &flags).await;
        let member = &mut cluster.members[0];
        put_keys(member.client()).await;
        assert_eq!(count(member, "run_blocking-"), 0);
        let leader = member
            .client()
            .call(LeaderRequest { name: "p".into() })
            .await;
        assert_eq!(leader.expect("a leader").kv.expect("its key").key, "p/0");
        assert!(count(member, "run_blocking-") > 0, "{:?}", member.threads());

        member.crash().await;
        assert_eq!(count(member, "run_blocking-"), 0);
        let lock = LockRequest {
            name: "p".into(),
            lease: 0,
        };
        let patient = member.client().with_timeout(LIMIT);
        let has_read = async || count(member, "run_blocking-").such_that(|it| *it > 0);
        tokio::select! {
            locked = patient.call(lock) => panic!("other keys are first: {locked:?}"),
            _ = eventually("a thread for blocking work", LIMIT, has_read) => {}
        }
    });
}

#[test]
fn the_number_of_workers_follows_the_memory_limit_or_the_flag() {
    run(async |directory| {
        let flags = [FAST_ALONE, &["--memory-limit=100000000"]].concat();
        let mut cluster = Cluster::start(&directory, 1, &flags).await;
        let member = &mut cluster.members[0];
        assert_eq!(count(member, "worker-"), 1);
        member.add_flags(&["--worker-threads=5"]);
        member.crash().await;
        assert_eq!(count(member, "worker-"), 5);
    });
}

#[test]
fn helper_threads_are_nicer_than_the_process_whatever_its_niceness() {
    run(async |directory| {
        let script = directory.join("quorate-nice");
        let text = format!("#!/bin/sh\nexec nice -n 3 {QUORATE} \"$@\"\n");
        fs::write(&script, text).expect("writable");
        fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).expect("executable");
        let cluster = Cluster::start_program(&script, &directory, 1, FAST_ALONE).await;
        let member = &cluster.members[0];
        put_keys(member.client()).await;
        member.client().local("p/").await.expect("a wide read");
        let threads = member.threads();
        let nice = |name: &str| {
            threads
                .iter()
                .find(|it| it.0.starts_with(name))
                .map(|it| it.1)
        };
        let own = nice("worker-").expect("a worker");
        let expected = [5, 10].map(|added| Some((own + added).min(19)));
        assert_eq!(
            [nice("run_blocking-"), nice("purge")],
            expected,
            "{threads:?}"
        );
    });
}
