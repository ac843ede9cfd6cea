//! Times and authors.

use std::{fs, time::Duration};

use quorate_client::txn;
use quorate_proto::etcdserverpb::CompactionRequest;
use serde_json::{Value, json};

use super::{Kv, with_both};
use crate::{
    harness::{
        Cluster, FAST, FAST_ALONE, Observed as _, Process, QUORATE, creating, eventually, execute,
        run, save,
    },
    snapshots::{create, text},
    tokens::{self, PASSWORD},
};

const LIMIT: Duration = Duration::from_secs(60);

/// Returns the revision, the user and the time of each revision in the log.
async fn stamps(kv: &Kv, prefix: &str) -> Vec<Value> {
    let log = kv.json(&format!("log {prefix} -n 0")).await;
    let revisions = log["revisions"].as_array().expect("a list").iter();
    revisions
        .map(|it| json!([it["revision"], it["user"], it["expired"], it["time"]]))
        .collect()
}

#[test]
fn a_user_finds_who_has_changed_what_and_goes_back_in_time() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        let (client, anybody) = (
            cluster.members[0].client(),
            Kv::new(&cluster.members[0], &directory),
        );
        let setup = "user add al secret\nrole add al\nuser grant-role al al\nrole grant-permission al readwrite app/..app0\nrole grant-permission al read one";
        crate::grpc::send(client, setup).await.expect("a user");
        eventually("the cluster version", LIMIT, async || {
            fs::metadata(cluster.members[0].files().join("vote"))
        })
        .await;
        let leased = txn::put_with_lease(
            "app/gone",
            "",
            crate::harness::lease_id(client.grant(0, 2).await),
        );
        client.txn([], [leased]).await.expect("written");
        eventually("the expiry", LIMIT, async || {
            client.get("app/gone").await?.equal_to(None)
        })
        .await;
        tokens::enable(client).await;
        let (root, al) = (
            anybody.as_user("root", PASSWORD),
            anybody.as_user("al", "secret"),
        );
        root.ok("put app/mode good").await;
        root.ok("put other secret").await;
        al.ok("put app/mode bad").await;

        let seen = stamps(&al, "app/").await;
        let who: Value = seen.iter().map(|it| json!([it[0], it[1], it[2]])).collect();
        assert_eq!(
            who,
            json!([
                [6, "al", false],
                [4, "root", false],
                [3, "", true],
                [2, "", false]
            ])
        );
        for line in ["log", "watch oth/"] {
            al.refuses(line, "permission denied; name keys").await;
        }
        for line in ["log one", "ls one"] {
            al.ok(line).await;
        }
        anybody.refuses("log app/", "log in with --user").await;
        al.says(
            "log app/ --author al -p",
            &["revision 6", " +0000  al\n", "- good", "+ bad"],
        )
        .await;
        // The answer tells nothing about the revision of the key that this user may not read.
        let between = stamps(&root, "other").await[0][3]
            .as_str()
            .expect("a time")
            .to_owned();
        al.says(
            &format!("revert app/ --to {between}"),
            &["Going back to revision 4"],
        )
        .await;
        assert_eq!(al.ok("get app/mode").await, "good");
        al.refuses("revert app/ --to 2999-01-01", "is in the future")
            .await;

        let before = stamps(&root, "").await;
        for member in &mut cluster.members {
            member.kill_and_start_at_once();
        }
        let other = Kv::new(&cluster.members[2], &directory).as_user("root", PASSWORD);
        let answers = async || execute(other.command("get other")).await;
        eventually("the cluster works again", LIMIT, answers).await;
        assert_eq!(stamps(&other, "").await, before);
    });
}

#[test]
fn the_stamp_of_a_key_survives_a_compaction_backups_snapshots_and_an_export() {
    run(async |directory| {
        let backups = directory.join("backups");
        let flags = [
            &format!("--backup-to={}", backups.display()),
            "--backup-interval=200ms",
        ];
        let mut cluster = Cluster::start(&directory, 1, &[FAST_ALONE, &flags].concat()).await;
        let (member, kv) = (
            &cluster.members[0],
            Kv::new(&cluster.members[0], &directory),
        );
        for line in ["put old 1", "put new 1", "put new 2"] {
            kv.ok(line).await;
        }
        let compaction = CompactionRequest {
            revision: 4,
            physical: true,
        };
        member.client().call(compaction).await.expect("compacted");
        let is_saved = async |revision: i64| {
            let mut list = std::process::Command::new(QUORATE);
            list.args(["backup", "list", text(&backups)]);
            execute(list).await?.containing(&format!(" {revision}  "))
        };
        eventually("a backup", LIMIT, async || is_saved(4).await).await;
        kv.ok("put later 1").await;
        eventually("an incremental backup", LIMIT, async || is_saved(5).await).await;
        let expected = kv.json("ls").await["entries"].clone();
        assert!(
            expected
                .as_array()
                .expect("a list")
                .iter()
                .all(|it| it["time"].is_string()),
            "{expected}"
        );
        kv.says("log", &["The history before revision 4 is compacted"])
            .await;
        kv.refuses("diff --since 1h", "a revision from 4 on").await;

        let snapshot = directory.join("snapshot.db");
        save(member.client(), &snapshot).await;
        cluster.members[0].kill();
        let (exported, mut export) = (
            directory.join("exported.db"),
            std::process::Command::new(QUORATE),
        );
        export.args([
            "export",
            text(&cluster.members[0].data_dir()),
            "--output",
            text(&exported),
        ]);
        execute(export).await.expect("exported");
        for (name, source) in [
            ("c", &["restore", text(&exported)][..]),
            ("a", &["restore", text(&snapshot)][..]),
            ("b", &["backup", "restore", text(&backups)]),
        ] {
            let mut restored = Cluster::stopped(&create(&directory, name), 1, FAST_ALONE);
            let member = &mut restored.members[0];
            execute(creating(&[&[QUORATE], source].concat(), member))
                .await
                .expect("restored");
            member.start();
            member.serves().await;
            assert_eq!(
                Kv::new(member, &directory).json("ls").await["entries"],
                expected,
                "{source:?}"
            );
        }
    });
}

#[test]
fn a_long_log_has_each_revision_once() {
    with_both(async |kv, member| {
        let put = async |at: usize| {
            for _ in 0..50 {
                member
                    .client()
                    .put(format!("{}/k", at % 2), "")
                    .await
                    .expect("written");
            }
        };
        futures_util::future::join_all((0..50).map(put)).await;
        let revisions: Vec<_> = stamps(&kv, "1/")
            .await
            .iter()
            .map(|it| it[0].as_i64())
            .collect();
        assert!(
            revisions.len() == 1250 && revisions.is_sorted_by(|a, b| a > b),
            "{}",
            revisions.len()
        );
    });
}

#[test]
fn a_watch_prints_differences() {
    with_both(async |kv, _| {
        let log = kv.directory.join("watch.log");
        let _watch = Process::spawn(&mut kv.command("watch a/"), &log);
        let prints = async |text: &str| {
            eventually(text, LIMIT, async || {
                fs::read_to_string(&log)?.containing(text)
            })
            .await
        };
        prints("Watching").await;
        for line in ["put a/k 1", "put b 1", "put a/k 2"] {
            kv.ok(line).await;
        }
        assert!(
            !prints("changed  a/k\n  - 1\n  + 2\n")
                .await
                .contains("revision 3")
        );
    });
}
