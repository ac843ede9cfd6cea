//! Imports and exports beside other programs and their files.

use std::{fs, os::unix::fs::PermissionsExt as _, process::Command};

use quorate_client::txn;
use serde_json::json;

use super::{assert_has, with_both};
use crate::harness::{QUORATE, execute, peers};

#[test]
fn what_an_import_ignores_is_not_pruned() {
    with_both(async |kv, _| {
        for key in [".env", "sub/.hidden/a", "old"] {
            kv.ok(&format!("put app/{key} 1")).await;
        }
        kv.write("config/.env", "2");
        kv.write("config/new", "2");
        kv.says("import app/ config --prune", &["Not pruned: 2 keys"])
            .await;
        assert_eq!(
            kv.json("export app/").await,
            json!({".env": "1", "sub/.hidden/a": "1", "new": "2"})
        );

        kv.ok("put app/ value").await;
        kv.says(
            "export app/ --format consul",
            &["Skipped: the key that equals the prefix"],
        )
        .await;
        assert_eq!(
            kv.json("export app/ consul.json --format consul").await["keys"],
            3
        );
        kv.says("import app/ consul.json --prune", &["No key changes."])
            .await;
    });
}

#[test]
fn a_dump_of_etcdctl_returns_to_its_place() {
    let Some(peers) = peers() else { return };
    with_both(async |kv, member| {
        member.client().grant(7, 600).await.expect("a lease");
        let puts = [
            txn::put("app/a", [0, 255]),
            txn::put("app/empty", ""),
            txn::put_with_lease("app/lock", "", 7),
        ];
        member.client().txn([], puts).await.expect("written");
        let mut get = Command::new(&peers.etcdctl);
        get.env_clear().args([
            "--endpoints",
            &kv.endpoint,
            "get",
            "app/",
            "--prefix",
            "-w",
            "json",
        ]);
        kv.write("dump", &execute(get).await.expect("a dump"));
        for (dump, reason) in [
            (
                r#"[{"key": "app/a", "flags": 0, "value": "eA=="}]"#,
                "would move",
            ),
            (r#"[{"Key": "app/a", …}]"#, "without --keys-only"),
            (
                r#"[{"Key": "app/a", …}, {"Key": "apple", …}]"#,
                "only some keys",
            ),
            (
                r#"[{"Key": "app/a", "Session": "s", …}]"#,
                "there is no key to import",
            ),
        ] {
            let rest =
                r#""Flags": 0, "Value": null, "LockIndex": 0, "CreateIndex": 1, "ModifyIndex": 1"#;
            kv.write("wrong", &dump.replace('…', rest));
            kv.refuses("import app/ wrong --prune", reason).await;
        }
        for line in ["import app/ dump --prune", "import  dump"] {
            kv.ok("del app/").await;
            kv.says(line, &["Ignored: 1 key with a lease"]).await;
            assert_eq!(
                kv.json("export ").await,
                json!({"app/a": {"base64": "AP8="}, "app/empty": ""})
            );
        }
    });
}

#[test]
fn exports_are_private_and_a_huge_key_costs_only_its_size() {
    with_both(async |kv, member| {
        kv.ok("put app/sub/a 1").await;
        kv.ok("export app/ out/").await;
        for path in ["out", "out/sub", "out/sub/a"] {
            assert_eq!(
                fs::metadata(kv.directory.join(path))
                    .unwrap()
                    .permissions()
                    .mode()
                    & 0o77,
                0,
                "{path}"
            );
        }
        member
            .client()
            .put(format!("app/{}", "a/".repeat(50_000)), "")
            .await
            .expect("written");
        assert!(kv.ok("ls -r").await.len() < 101_000);
        kv.refuses("export app/ out/", "too long for the name of a file")
            .await;
    });
}

#[test]
#[cfg(target_os = "linux")]
fn a_failed_write_to_standard_output_is_an_error() {
    with_both(async |kv, _| {
        for line in [
            "kv put k 1",
            "kv get k",
            "kv ls",
            "kv log",
            "kv export ''",
            "services",
            "man",
            "--version",
            "kv --help",
        ] {
            let mut shell = Command::new("/bin/sh");
            shell
                .env_clear()
                .env("ETCDCTL_ENDPOINTS", &kv.endpoint)
                .args(["-c", &format!("\"$0\" {line} >/dev/full"), QUORATE]);
            assert_has(&execute(shell).await.expect_err(line), &["No space left"]);
        }
    });
}

#[test]
fn only_missing_keys_are_created_on_request() {
    with_both(async |kv, _| {
        kv.write("saved.json", r#"{"deleted": "old", "rewritten": "old"}"#);
        kv.ok("put app/rewritten new").await;
        let import = "import app/ saved.json --only-missing";
        kv.says(import, &["1 created", "Kept: 1 existing key"])
            .await;
        assert_eq!(
            kv.json("export app/").await,
            json!({"deleted": "old", "rewritten": "new"})
        );
        let pruned = execute(kv.command(&format!("{import} --prune"))).await;
        pruned.expect_err("it would delete keys");
    });
}
