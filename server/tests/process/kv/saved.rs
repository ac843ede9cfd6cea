//! Reads of backups and snapshots with `--from`.

use std::{fs, time::Duration};

use quorate_proto::etcdserverpb::CompactionRequest;

use super::{Kv, assert_has};
use crate::{
    harness::{
        Cluster, FAST_ALONE, Member, Observed as _, copy_directory, eventually, execute, run, save,
    },
    snapshots::text,
};

const LIMIT: Duration = Duration::from_secs(60);

async fn wait_for_backup(kv: &Kv, revision: i64) {
    let listed = async || {
        execute(kv.command("ls --from backups"))
            .await?
            .containing(&format!("at revision {revision},"))
    };
    eventually("the revision is in a backup", LIMIT, listed).await;
}

async fn compact(member: &Member, revision: i64) {
    let request = CompactionRequest {
        revision,
        physical: true,
    };
    member.client().call(request).await.expect("compacted");
}

#[test]
fn a_prefix_that_was_deleted_before_a_compaction_comes_back_from_a_backup() {
    run(async |directory| {
        let flags = [
            &format!("--backup-to={}", text(&directory.join("backups"))),
            "--backup-interval=200ms",
        ];
        let cluster = Cluster::start(&directory, 1, &[FAST_ALONE, &flags].concat()).await;
        let (member, kv) = (
            &cluster.members[0],
            Kv::new(&cluster.members[0], &directory),
        );
        wait_for_backup(&kv, 1).await;
        let large = "x".repeat(5000);
        for line in ["put app/db/host db-1", &format!("put app/large {large}")] {
            kv.ok(line).await;
        }
        let time = kv.json("get app/large").await["time"]
            .as_str()
            .expect("a time")
            .to_owned();
        for line in ["del app/", "put other later"] {
            kv.ok(line).await;
        }
        wait_for_backup(&kv, 5).await;
        kv.refuses(
            "export app/ --from backups",
            "keys were deleted at revision 4, so try --at 3",
        )
        .await;
        // No backup needs to have this very time.
        kv.says(
            &format!("ls app/ -r --from backups --at {time}"),
            &["at revision 3,", "app/db/host", "app/large"],
        )
        .await;
        compact(member, 5).await;
        kv.ok("put other latest").await;
        wait_for_backup(&kv, 6).await;

        let said = execute(kv.command("revert app/ --to 3 --until 4")).await;
        let said = said.expect_err("it is compacted");
        assert!(
            said.contains("kv export") && !said.contains("kv import"),
            "{said}"
        );

        let said = execute(kv.command("revert app/ --to 3"))
            .await
            .expect_err("it is compacted");
        let advised = Vec::from_iter(
            said.lines()
                .filter_map(|it| it.trim_end_matches(" &&").strip_prefix("  quorate kv ")),
        );
        let [export, import] = advised[..] else {
            panic!("{said}")
        };
        assert!(import.contains("--only-missing"), "{import}");
        let said = kv.ok(&export.replace("LOCATION", "backups")).await;
        let cluster_id = member.serves().await.header.expect("a header").cluster_id;
        assert_has(
            &said,
            &[&format!(
                "from cluster {cluster_id:x}, at revision 3, which was written at 20"
            )],
        );
        kv.says(import, &["2 keys: 2 created", "To go back"]).await;
        assert_eq!(kv.ok("get app/large").await, large);
        assert_eq!(kv.ok("get other").await, "latest");
    });
}

#[test]
fn a_snapshot_is_read_without_a_cluster() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let kv = Kv::new(&cluster.members[0], &directory);
        for line in ["put app/a old", "put app/a new", "put app/b/c 1"] {
            kv.ok(line).await;
        }
        save(cluster.members[0].client(), &directory.join("saved.db")).await;
        cluster.members[0].kill();
        kv.says(
            "get app/a --from saved.db --user nobody",
            &["new", "the snapshot", "at revision 4"],
        )
        .await;
        assert_eq!(
            kv.json("get app/a --from saved.db --at 2").await["value"],
            "old"
        );
        kv.says("ls app/ --from saved.db", &["app/a", "app/b/  1 key"])
            .await;
        kv.refuses(
            "get app/a --from saved.db --at 9",
            "the revisions from 1 to 4",
        )
        .await;
        kv.refuses("get app/x --from saved.db", "there is no key app/x")
            .await;
    });
}

#[test]
fn backups_in_doubt_are_listed_with_their_commands() {
    run(async |directory| {
        let backups = directory.join("backups");
        let flags = [
            &format!("--backup-to={}", text(&backups)),
            "--backup-interval=200ms",
        ];
        let mut cluster = Cluster::start(&directory, 1, &[FAST_ALONE, &flags].concat()).await;
        let kv = Kv::new(&cluster.members[0], &directory);
        kv.ok("put app/a 1").await;
        wait_for_backup(&kv, 2).await;
        cluster.members[0].kill();
        copy_directory(&backups, &directory.join("copy"));
        fs::rename(directory.join("copy"), backups.join("generation-2")).expect("moved");

        let said = execute(kv.command("export app/ saved.json --from backups"))
            .await
            .expect_err("a doubt");
        let advised = Vec::from_iter(
            said.lines()
                .filter_map(|it| it.trim().strip_prefix("quorate kv ")),
        );
        assert_eq!(advised.len(), 2, "{said}");
        for line in advised {
            kv.says(
                line,
                &[
                    "Exported 1 key",
                    "quorate kv import app/ saved.json --only-missing",
                ],
            )
            .await;
        }
    });
}

#[test]
fn a_time_is_found_in_the_next_series_and_one_after_all_backups_gets_a_warning() {
    run(async |directory| {
        let flags = [
            &format!("--backup-to={}", text(&directory.join("backups"))),
            "--backup-interval=1h",
        ];
        let mut cluster = Cluster::start(&directory, 1, &[FAST_ALONE, &flags].concat()).await;
        let kv = Kv::new(&cluster.members[0], &directory);
        wait_for_backup(&kv, 1).await;
        let has_passed = async || {
            execute(kv.command("ls --from backups --at 2s"))
                .await?
                .containing("warning: no backup shows")
        };
        eventually("the first backup is two seconds old", LIMIT, has_passed).await;
        for line in ["put app/a 1", "put app/b 2"] {
            kv.ok(line).await;
        }
        let time = kv.json("get app/b").await["time"]
            .as_str()
            .expect("a time")
            .to_owned();
        for line in ["del app/a", "del app/b"] {
            kv.ok(line).await;
        }
        cluster.members[0].crash().await;
        wait_for_backup(&kv, 5).await;
        let said = kv
            .ok(&format!("export app/ --from backups --at {time}"))
            .await;
        assert!(
            said.contains("Exported 2 keys at revision 3") && !said.contains("warning"),
            "{said}"
        );
        kv.refuses("export app/ --from backups", "so try --at 3")
            .await;
    });
}
