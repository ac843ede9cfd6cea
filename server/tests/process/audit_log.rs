//! `--audit-log`.

use std::{fs, os::unix::fs::PermissionsExt as _, path::Path, process::Command, time::Duration};

use quorate_client::txn;
use quorate_proto::etcdserverpb::{SnapshotRequest, WatchCreateRequest, WatchRequest};
use serde_json::Value;

use crate::{
    harness::{Cluster, FAST_ALONE, Observed as _, Writers, eventually, lease_id, run},
    tokens::{self, PASSWORD},
};

const LIMIT: Duration = Duration::from_secs(60);

async fn start(directory: &Path, file: &Path, flags: &[&str]) -> Cluster {
    let flag = format!("--audit-log={}", file.display());
    Cluster::start(directory, 1, &[FAST_ALONE, &[&flag], flags].concat()).await
}

fn lines(text: &str) -> impl Iterator<Item = Value> {
    text.lines().map(|it| serde_json::from_str(it).expect(it))
}

#[test]
fn it_has_changes_administration_logins_and_refusals_but_no_secrets() {
    run(async |directory| {
        let file = directory.join("audit.log");
        let mut cluster = start(&directory, &file, &[]).await;
        let client = cluster.members[0].client().clone();
        let leased = txn::put_with_lease("gone", "hunter2", lease_id(client.grant(0, 2).await));
        client
            .txn([], [leased, txn::put("kept", "hunter2")])
            .await
            .expect("written");
        eventually("the expiry", LIMIT, async || {
            client.get("gone").await?.equal_to(None)
        })
        .await;
        crate::grpc::send(&client, "user add al hunter2")
            .await
            .expect("a user");
        tokens::enable(&client).await;
        client.log_in("al", "hunter3").await.expect_err("wrong");
        let al = client.with_token(Some(&client.log_in("al", "hunter2").await.expect("right")));
        al.put("kept", "hunter2").await.expect_err("denied");
        al.get("kept").await.expect_err("denied");
        let watch = WatchCreateRequest {
            key: "kept".into(),
            ..Default::default()
        };
        let mut stream = al.call(WatchRequest::from(watch)).await.expect("a stream");
        assert!(stream.message().await.expect("a response").canceled);
        let root = client.with_token(Some(&client.log_in("root", PASSWORD).await.expect("right")));
        root.get("kept").await.expect("read");
        root.delete("kept").await.expect("deleted");
        drop(root.call(SnapshotRequest {}).await.expect("a stream"));
        cluster.members[0].stop().await;

        let text = fs::read_to_string(&file).expect("a file");
        assert!(
            !["hunter", PASSWORD, "$2"]
                .iter()
                .any(|it| text.contains(it)),
            "{text}"
        );
        let summary = |line: Value| {
            let has_address = line["address"]
                .as_str()
                .is_some_and(|it| it.starts_with("127.0.0.1:"));
            assert_eq!(has_address, line["call"] != "expiry", "{line}");
            let fields =
                ["event", "call", "user", "revision", "keys", "subject"].map(|it| &line[it]);
            let fields = fields
                .iter()
                .filter(|it| !it.is_null())
                .map(|it| it.to_string().replace('"', ""));
            fields.collect::<Vec<_>>().join(" ")
        };
        let expected = [
            "change KV/Txn 2 [gone,kept]",
            "change expiry 3 [gone]",
            "admin Auth/UserAdd 3 user al",
            "admin Auth/UserAdd 3 user root",
            "admin Auth/UserGrantRole 3 user root, role root",
            "admin Auth/AuthEnable 3 authentication",
            "refusal Auth/Authenticate al 3",
            "login Auth/Authenticate al 3",
            "refusal KV/Put al 3 [kept]",
            "refusal KV/Range al 3 [kept]",
            "refusal Watch/Watch al 3 [kept]",
            "login Auth/Authenticate root 3",
            "change KV/DeleteRange root 4 [kept]",
            "admin Maintenance/Snapshot root 4",
        ];
        assert_eq!(lines(&text).map(summary).collect::<Vec<_>>(), expected);
        assert_eq!(
            fs::metadata(&file).expect("a file").permissions().mode() & 0o777,
            0o600
        );
    });
}

#[test]
fn it_rotates_and_loses_no_line() {
    run(async |directory| {
        let logs = crate::snapshots::create(&directory, "logs");
        let flags = [
            "--enable-log-rotation",
            r#"--log-rotation-config-json={"maxsize":1}"#,
        ];
        let mut cluster = start(&directory, &logs.join("audit.log"), &flags).await;
        for _ in 0..400 {
            cluster.members[0]
                .client()
                .put([b'k'; 4000], "")
                .await
                .expect("written");
        }
        cluster.members[0].stop().await;
        let files = fs::read_dir(logs).expect("readable").flatten();
        let texts: Vec<_> = files.flat_map(|it| fs::read_to_string(it.path())).collect();
        assert_eq!((texts.len(), lines(&texts.concat()).count()), (2, 400));
    });
}

#[test]
fn a_file_that_was_removed_is_created_again() {
    run(async |directory| {
        let file = directory.join("audit.log");
        let mut cluster = start(&directory, &file, &[]).await;
        fs::remove_file(&file).expect("it is there");
        cluster.members[0]
            .client()
            .put("k", "")
            .await
            .expect("written");
        cluster.members[0].stop().await;
        assert_eq!(
            lines(&fs::read_to_string(&file).expect("a file")).count(),
            1
        );
    });
}

#[test]
fn a_file_that_hangs_or_is_full_stops_no_write() {
    run(async |directory| {
        let cluster = start(&directory, Path::new("/dev/full"), &[]).await;
        let client = cluster.members[0].client();
        client.put("k", "").await.expect("written");
        let is_counted = async || {
            client
                .metric("quorate_audit_dropped_total")
                .await
                .equal_to(1.0)
        };
        eventually("the line is counted", LIMIT, is_counted).await;
        cluster.members[0]
            .wait_for_log("cannot write the audit log")
            .await;

        let pipe = directory.join("pipe");
        assert!(
            Command::new("mkfifo")
                .arg(&pipe)
                .status()
                .expect("mkfifo")
                .success()
        );
        let _unread = fs::File::options()
            .read(true)
            .write(true)
            .open(&pipe)
            .expect("a pipe");
        let mut cluster = start(&crate::snapshots::create(&directory, "other"), &pipe, &[]).await;
        let writers = Writers::start(&cluster.clients(), 8, &"w".repeat(1000));
        writers.write(200).await;
        writers.stop().await;
        assert!(cluster.members[0].stop().await.success());
        assert!(cluster.members[0].log().contains("because its file hangs"));
    });
}

#[test]
fn its_directory_is_created_and_so_is_that_of_a_rotated_log() {
    run(async |directory| {
        let (audit, log) = (directory.join("a/b/audit"), directory.join("c/d/log"));
        drop(start(&directory, &audit, &[]).await);
        assert!(audit.exists());

        let output = format!("--log-outputs={}", log.display());
        let _cluster = start(
            &directory.join("a"),
            &audit,
            &["--enable-log-rotation", &output],
        )
        .await;
        eventually("a line", LIMIT, async || {
            fs::read_to_string(&log)?.such_that(|it| !it.is_empty())
        })
        .await;
    });
}

#[test]
fn no_part_of_a_request_hides_another() {
    run(async |directory| {
        let (file, long) = (directory.join("audit.log"), "x".repeat(5000));
        let mut cluster = start(&directory, &file, &[]).await;
        let client = cluster.members[0].client().clone();
        let keys = || {
            (0..30)
                .map(|it| format!("{it}{long}"))
                .chain(["last".to_owned()])
        };
        client
            .txn([], Vec::from_iter(keys().map(|it| txn::put(it, ""))))
            .await
            .expect("written");
        client
            .txn([], Vec::from_iter(keys().map(txn::delete)))
            .await
            .expect("deleted");
        let setup = format!("user add {long} no_password\nuser grant-role {long} root");
        crate::grpc::send(&client, &setup).await.expect("a user");
        tokens::enable(&client).await;
        client
            .txn([], Vec::from_iter(keys().map(txn::delete)))
            .await
            .expect_err("no user");
        client
            .log_in(&long, "any")
            .await
            .expect_err("it has no password");
        cluster.members[0].stop().await;

        let lines: Vec<_> = lines(&fs::read_to_string(&file).expect("a file")).collect();
        let [put, deleted, _, granted, .., denied, login] = &lines[..] else {
            panic!("too few lines")
        };
        assert_eq!([&put["keys"][30], &denied["keys"][30]], ["last"; 2]);
        assert!(deleted["subject"].as_str().unwrap().ends_with("; key last"));
        assert!(
            granted["subject"]
                .as_str()
                .unwrap()
                .ends_with("…, role root")
        );
        assert_eq!([&denied["event"], &login["event"]], ["refusal"; 2]);
    });
}
