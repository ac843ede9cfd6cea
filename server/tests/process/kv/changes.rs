//! Commands that change several keys.

use std::fs;

use quorate_client::txn;

use super::{assert_has, terminal, with_both};
use crate::harness::{QUORATE, execute};

#[test]
fn a_directory_is_imported_at_once_and_a_bad_push_is_reverted() {
    with_both(async |kv, _| {
        for number in 0..200 {
            kv.write(&format!("config/{}/{number}", number % 7), "a\nb\n");
        }
        kv.write("config/.git/HEAD", "ignored");
        kv.says(
            "import app/ config -n",
            &["200 keys: would create 200.", "--dry-run"],
        )
        .await;
        kv.says("import app/ config", &["Done at revision 2."])
            .await;
        kv.says("import app/ config", &["No key changes."]).await;

        kv.write("bad.yaml", "0/0: \"a\\nc\\n\"\nnew: x\n");
        kv.refuses("import app bad.yaml", "does not end with /")
            .await;
        let undo = "the state before: quorate kv revert app/ --to 2";
        kv.says(
            "import app/ bad.yaml --prune",
            &["1 created, 1 changed, 199 deleted", undo],
        )
        .await;
        kv.says(
            "log app/ -n 1",
            &[
                "revision 3",
                "changed  app/0/0",
                "and 181 more",
                "--until 2",
            ],
        )
        .await;
        kv.says(
            "diff app/0/0 --since 2",
            &["changed  app/0/0\n    a\n  - b\n  + c\n"],
        )
        .await;
        kv.says("revert app/ --to 2", &["Done at revision 4."])
            .await;
        kv.says("diff app/ --since 2", &["No key changes."]).await;

        kv.ok("put app/0/0 other").await;
        kv.ok("del app/1/").await;
        kv.refuses("export app/ config", "--prune").await;
        kv.says("export app/ config --prune", &["Exported 171 keys"])
            .await;
        assert!(
            kv.directory.join("config/.git/HEAD").exists()
                && !kv.directory.join("config/1").exists()
        );
        for target in ["all.json", "all.yaml", "consul --format consul", "config"] {
            kv.ok(&format!("export app/ {target}")).await;
            let file = target.split(' ').next().expect("a name");
            kv.says(&format!("import app/ {file} --prune"), &["No key changes."])
                .await;
        }
    });
}

#[test]
fn a_move_beyond_the_limits_says_so_and_loses_nothing() {
    with_both(async |kv, member| {
        let puts = Vec::from_iter((0..100).map(|it| txn::put(format!("a/{it}"), it.to_string())));
        member.client().txn([], puts).await.expect("written");
        let before = kv.json("export a/").await;
        kv.refuses("mv a/ a/b/", "overlap").await;
        kv.refuses("mv a/ b", "two prefixes").await;
        kv.says("cp a/ c/", &["Done at revision 3."]).await;
        kv.says(
            "mv a/ b/",
            &["This needs 2 transactions", "Done at revision 5."],
        )
        .await;
        kv.refuses("export a/", "no key begins with a/").await;
        assert_eq!(
            [kv.json("export b/").await, kv.json("export c/").await],
            [before.clone(), before]
        );
        kv.ok("mv b/7 seven").await;
        assert_eq!(kv.ok("get seven").await, "7");
    });
}

#[test]
fn keys_with_a_lease_are_left_alone_unless_asked() {
    with_both(async |kv, member| {
        let client = member.client();
        client.grant(0xab, 600).await.expect("a lease");
        let puts = [
            txn::put_with_lease("p/lock", "", 0xab),
            txn::put("p/plain", "1"),
        ];
        client.txn([], puts).await.expect("written");
        kv.write("one.json", r#"{"plain": "2"}"#);
        let skipped = "Skipped: 1 key with a lease";
        for line in [
            "export p/",
            "cp p/ q/",
            "mv p/ r/ -n",
            "import p/ one.json --prune",
            "revert p/ --to 1",
        ] {
            kv.says(line, &[skipped]).await;
        }
        assert_eq!(kv.json("ls -r p/").await["entries"][0]["lease"], "ab");
        kv.ok("put p/lock free").await;
        kv.says(
            "diff p/lock --since 2",
            &["loses lease ab, and will not expire"],
        )
        .await;
        kv.ok("del p/lock").await;
        kv.says("revert p/ --to 2", &[skipped]).await;
        kv.refuses("get p/lock", "there is no key").await;
        kv.says(
            "revert p/ --to 2 --leased -n",
            &["would create  p/lock  (expires with lease ab)"],
        )
        .await;
        let revoke = quorate_proto::etcdserverpb::LeaseRevokeRequest { id: 0xab };
        client.call(revoke).await.expect("revoked");
        kv.says(
            "revert p/ --to 2 --leased",
            &["1 key whose lease has ended"],
        )
        .await;
    });
}

#[test]
fn an_edit_overwrites_no_other_change_and_keeps_the_draft() {
    with_both(async |kv, _| {
        let edit = async |editor: String| {
            let mut command = kv.command("edit k");
            command.env("EDITOR", editor);
            execute(command).await
        };
        kv.ok("put k first").await;
        edit("echo second >".into()).await.expect("saved");
        assert_eq!(kv.ok("get k").await, "second");
        assert_has(
            &edit("false".into()).await.expect_err("no editor"),
            &["nothing was changed"],
        );
        let said = edit(format!("{QUORATE} kv put k theirs; echo mine >"))
            .await
            .expect_err("a conflict");
        assert_has(&said, &["somebody else has changed"]);
        let (_, draft) = said
            .trim_end()
            .rsplit_once("your draft is in ")
            .expect("a path");
        assert_eq!(fs::read_to_string(draft).expect("kept"), "mine\n");
        assert_eq!(kv.ok("get k").await, "theirs");
    });
}

/// While a command waits for confirmation, another client changes one of its keys.
#[test]
fn a_change_during_the_question_is_a_conflict() {
    with_both(async |kv, member| {
        for (count, meanwhile) in [
            (3, "put p/1 theirs"),
            (200, "put p/1 theirs"),
            (200, "del p/1"),
        ] {
            for number in 0..count {
                member
                    .client()
                    .put(format!("p/{number}"), "old")
                    .await
                    .expect("written");
                kv.write(&format!("new/{number}"), "new");
            }
            let said = terminal::answer(kv.command("import p/ new"), "y\n", kv.ok(meanwhile)).await;
            assert_has(
                &said.expect_err("a conflict"),
                &[
                    "somebody else",
                    "nothing was changed",
                    "`quorate kv log p/ --endpoints=",
                ],
            );
            assert_eq!(kv.ok("get p/0").await, "old");
        }
        let said = terminal::answer(kv.command("del p/"), "\n", async {}).await;
        assert_has(
            &said.expect_err("no is the default"),
            &["nothing was changed"],
        );
        let unrelated = kv.ok("put p/other 1");
        let said = terminal::answer(kv.command("import p/ new"), "y\n", unrelated).await;
        assert_has(
            &said.expect("no conflict"),
            &["1 other key meanwhile, beginning with p/other"],
        );
        let elsewhere = kv.ok("put q 1");
        let said = terminal::answer(kv.command("del p/"), "y\n", elsewhere).await;
        assert!(!said.expect("no conflict").contains("meanwhile"));
    });
}

#[test]
fn a_busy_key_between_many_others_does_not_stop_their_revert() {
    with_both(async |kv, member| {
        for value in ["good", "bad"] {
            kv.write(
                "all.yaml",
                &String::from_iter((0..3000).map(|it| format!("{it}: {value}\n"))),
            );
            kv.ok("import p/ all.yaml --brief").await;
        }
        member.client().grant(7, 600).await.expect("a lease");
        let beat = async {
            for _ in 0..100_000 {
                let put = txn::put_with_lease("p/5/heartbeat", "", 7);
                member.client().txn([], [put]).await.expect("written");
            }
        };
        let done = tokio::select! {
            biased;
            done = kv.json("revert p/ --to 2") => done,
            () = beat => panic!("the revert does not end"),
        };
        assert_eq!(
            (&done["transactions"], &done["left"]),
            (&1.into(), &serde_json::json!([]))
        );
        kv.says("diff p/ --since 2", &["1 key: 1 created."]).await;
    });
}

#[test]
fn a_move_names_what_was_added_to_its_source_meanwhile() {
    with_both(async |kv, _| {
        kv.ok("put a/1 x").await;
        let said = terminal::answer(kv.command("mv a/ b/"), "y\n", kv.ok("put a/2 y")).await;
        assert_has(
            &said.expect("no conflict"),
            &["Left as it is", "beginning with a/2"],
        );
    });
}
