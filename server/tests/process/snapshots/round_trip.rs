//! Data moves from etcd to Quorate and back, with the real `etcdutl`.
//!
//! `QUORATE_HISTORIES=500` and `QUORATE_KEYS=1000000` make these tests larger. `QUORATE_SEED` is the seed
//! of the first history.

use std::{env, fs, path::Path, process::Command, time::Duration};

use quorate_proto::etcdserverpb::{AuthStatusRequest, RequestOp, TxnRequest, request_op::Request};
use quorate_tests::{
    differential::generate,
    scenario::{self, Settings, Step},
};

use super::{contents::Contents, create, fill, text};
use crate::{
    grpc::{Program, Session},
    harness::{
        Client, Cluster, FAST, FAST_ALONE, Peers, Port, QUORATE, Writers, assert_kept, creating,
        eventually, execute, in_directory, peers, put, run, runtime, save,
    },
};

/// Number of steps in a random history.
const STEPS: usize = 240;

const KEYS_PER_TXN: u64 = 100;

/// Enough for a million keys.
const START_LIMIT: Duration = Duration::from_secs(120);

fn number(variable: &str, default: u64) -> u64 {
    env::var(variable).map_or(default, |text| text.parse().expect("a number"))
}

async fn as_root(client: &Client) -> Client {
    client.with_token(client.log_in("root", "pw").await.ok().as_deref())
}

/// Creates a member with `command`, and starts it.
pub(crate) async fn restore(program: &Path, command: &[&str], directory: &Path) -> Cluster {
    let mut cluster = Cluster::new(program, directory, Port::pairs(1), FAST_ALONE);
    let member = &mut cluster.members[0];
    execute(creating(command, member)).await.expect("restored");
    member.start();
    let status = async || {
        as_root(member.client())
            .await
            .call(AuthStatusRequest {})
            .await
    };
    eventually("the member serves", START_LIMIT, status).await;
    cluster
}

/// Imports a snapshot or a data directory of etcd, and exports it to etcd again.
async fn round_trip(from: &Path, expected: &Contents, peers: &Peers, directory: &Path) {
    let command = [QUORATE, "restore", "--bump-revision=0", text(from)];
    let quorate = restore(QUORATE.as_ref(), &command, &create(directory, "there")).await;
    let client = quorate.members[0].client();
    Contents::of(client)
        .await
        .assert_same(expected, "in Quorate");

    let (file, etcdutl) = (
        directory.join("back.db"),
        peers.etcd.with_file_name("etcdutl"),
    );
    save(&as_root(client).await, &file).await;
    let command = [text(&etcdutl), "snapshot", "restore", text(&file)];
    let etcd = restore(&peers.etcd, &command, &create(directory, "back")).await;
    let client = etcd.members[0].client();
    Contents::of(client)
        .await
        .assert_same(expected, "in etcd again");
    as_root(client).await.put("k", "").await.expect("writable");
}

#[test]
fn a_snapshot_of_etcd_survives_the_round_trip() {
    let Some(peers) = peers() else { return };
    let test = async |directory: &Path| {
        let etcd = Cluster::start_program(&peers.etcd, directory, 1, FAST_ALONE).await;
        let (client, value) = (etcd.members[0].client(), "v".repeat(256));
        fill(client).await;
        for txn in 0..number("QUORATE_KEYS", 1_000) / KEYS_PER_TXN {
            let puts = (0..KEYS_PER_TXN).map(|key| RequestOp {
                request: Some(Request::RequestPut(put(
                    &format!("many/{key:02}/{txn:08}"),
                    &value,
                ))),
            });
            let txn = TxnRequest {
                success: puts.collect(),
                ..TxnRequest::default()
            };
            client.call(txn).await.expect("written");
        }
        let file = directory.join("there.db");
        save(client, &file).await;
        round_trip(&file, &Contents::of(client).await, &peers, directory).await;
    };
    in_directory(|directory| runtime().block_on(test(directory)));
}

/// etcd writes its database after many kinds of requests. Here it gets an early one back, so that most of
/// the history is only in the log.
#[test]
fn random_histories_in_the_log_of_etcd_survive_the_round_trip() {
    let Some(peers) = peers() else { return };
    let first = number("QUORATE_SEED", 1);
    for seed in first..first + number("QUORATE_HISTORIES", 4) {
        println!("seed {seed}");
        run(async |directory| {
            let (data, early) = (directory.join("data"), directory.join("early.db"));
            let data_dir = format!("--data-dir={}", data.display());
            let (program, flags) = (
                Program::Etcd(peers.clone()),
                [FAST_ALONE, &[&data_dir]].concat(),
            );
            let mut etcd = Session::start(&program, &directory, &Settings::default(), &flags).await;
            let mut user = None;
            let steps = generate(seed, STEPS).into_iter().flat_map(|it| it.steps);
            for (position, step) in steps.enumerate() {
                if position == STEPS / 4 {
                    save(etcd.client(), &early).await;
                }
                match step {
                    Step::As(name) => user = name,
                    // etcd would return its hash for all later revisions (docs/etcd/snapshot.md §4).
                    Step::Call(scenario::Request::Compact { revision: 0, .. }) => {}
                    Step::Call(request) => drop(etcd.call(user.as_deref(), request).await),
                    _ => {}
                }
            }
            let expected = Contents::of(etcd.client()).await;
            drop(etcd);
            fs::rename(early, data.join("member/snap/db")).expect("writable");
            round_trip(&data, &expected, &peers, &directory).await;
        });
    }
}

#[test]
fn the_printed_command_imports_a_killed_etcd() {
    let Some(peers) = peers() else { return };
    run(async |directory| {
        let flags = [FAST, &["--backend-batch-interval=1h"]].concat();
        let mut cluster = Cluster::start_program(&peers.etcd, &directory, 1, &flags).await;
        let writers = Writers::start(&cluster.clients(), 4, "w/");
        writers.write(300).await;
        let member = &mut cluster.members[0];
        let early = execute(creating(
            &[QUORATE, "restore", text(&member.data_dir())],
            member,
        ))
        .await;
        assert!(early.expect_err("etcd runs").contains("in use by etcd"));
        member.kill();
        let acknowledged = writers.stop().await;

        member.set_program(QUORATE.as_ref());
        member.add_flags(&["--take-over-etcd=false"]);
        let refusal = execute(member.command()).await.expect_err("not imported");
        let (_, printed) = refusal.split_once("with: quorate ").expect("a command");
        let (printed, _) = printed.split_once('"').expect("a JSON string");
        let mut import = Command::new(QUORATE);
        import.args(printed.split(' '));
        let said = execute(import).await.expect("imported");
        assert!(!said.contains(" 0 later entries"), "{said}");
        member.start();
        member.serves().await;
        assert_kept(&acknowledged, member).await;
    });
}

#[test]
fn an_outdated_list_of_members_is_refused() {
    let Some(peers) = peers() else { return };
    run(async |directory| {
        let mut etcd = Cluster::start_program(&peers.etcd, &directory, 2, FAST).await;
        etcd.members[0].client().put("k", "").await.expect("put");
        etcd.members[0].stop().await;
        let (from, alone) = (
            etcd.members[0].data_dir(),
            Cluster::stopped(&create(&directory, "new"), 1, &[]),
        );
        let import = || creating(&[QUORATE, "restore", text(&from)], &alone.members[0]);
        let said = execute(import())
            .await
            .expect_err("it would split the cluster");
        assert!(said.contains("etcd had more members"), "{said}");
        let mut forced = import();
        forced.args(["--force-new-cluster", "--allow-minority"]);
        execute(forced).await.expect("imported");
    });
}

#[test]
fn a_restore_needs_the_directories_of_a_majority_of_etcd() {
    let Some(peers) = peers() else { return };
    run(async |directory| {
        let mut etcd = Cluster::start_program(&peers.etcd, &directory, 3, FAST).await;
        let lagging = (etcd.leader().await + 1) % 3;
        let current = (lagging + 1) % 3;
        etcd.members[lagging].stop().await;
        let writers = Writers::start(&etcd.clients()[current..=current], 1, "w/");
        writers.write(10).await;
        let acknowledged = writers.stop().await;
        for running in [current, (current + 1) % 3] {
            etcd.members[running].kill();
        }

        let [lagging, current] = [lagging, current].map(|it| etcd.members[it].data_dir());
        let mut alone = Cluster::stopped(&create(&directory, "new"), 1, FAST);
        let member = &mut alone.members[0];
        let restore = [QUORATE, "restore", "--force-new-cluster", text(&lagging)];
        let said = execute(creating(&restore, member)).await;
        let said = said.expect_err("a minority");
        assert!(said.contains("or give --allow-minority"), "{said}");
        let both = [&restore[..], &[text(&current)]].concat();
        execute(creating(&both, member)).await.expect("a majority");
        member.start();
        member.serves().await;
        assert_kept(&acknowledged, member).await;
    });
}
