//! Pastes what the commands print into a shell whose variables name another cluster.

use std::{path::Path, process::Command};

use quorate_client::txn;
use serde_json::json;

use super::{Kv, assert_has};
use crate::{
    harness::{Cluster, FAST_ALONE, Member, QUORATE, execute, peers, run},
    sharing::{fill, set_quota},
    snapshots::create,
};

struct Shell {
    staging: Kv,
    production: Kv,
}

impl Shell {
    async fn paste(&self, line: &str) -> Result<String, String> {
        let etcdctl = peers().map(|it| it.etcdctl);
        let programs = [Path::new(QUORATE)].into_iter().chain(etcdctl.as_deref());
        let mut shell = Command::new("/bin/sh");
        shell
            .env_clear()
            .current_dir(&self.staging.directory)
            .args(["-c", line]);
        shell.env(
            "PATH",
            std::env::join_paths(programs.filter_map(Path::parent)).expect("plain paths"),
        );
        shell
            .env("ETCDCTL_ENDPOINTS", &self.production.endpoint)
            .env("ETCDCTL_COMMAND_TIMEOUT", "30s");
        execute(shell).await
    }

    /// Runs a subcommand for staging, and then the suggestion that follows `before` in its output.
    async fn follow(&self, arguments: &str, before: &str) -> String {
        let line = format!("quorate {arguments} --endpoints {}", self.staging.endpoint);
        let (Ok(said) | Err(said)) = self.paste(&line).await;
        self.follow_in(&said, before).await
    }

    async fn follow_in(&self, said: &str, before: &str) -> String {
        let line = said
            .split_once(before)
            .expect(said)
            .1
            .split(['`', '\n'])
            .next()
            .expect("a line");
        self.paste(&line.replace("PREFIX", "app/").replace("SIZE", "1MB"))
            .await
            .expect(line)
    }
}

fn with_two_clusters(flags: &[&str], test: impl AsyncFn(&Shell, &Member)) {
    run(async |directory| {
        let flags = [FAST_ALONE, flags].concat();
        let staging = Cluster::start(&create(&directory, "staging"), 1, &flags).await;
        let production = Cluster::start(&create(&directory, "production"), 1, FAST_ALONE).await;
        let shell = Shell {
            staging: Kv::new(&staging.members[0], &directory),
            production: Kv::new(&production.members[0], &directory),
        };
        shell.production.ok("put app/precious 1").await;
        test(&shell, &staging.members[0]).await;
        assert_eq!(shell.production.json("ls").await["revision"], 2);
    });
}

#[test]
fn a_printed_undo_takes_back_its_own_keys_in_its_own_cluster() {
    with_two_clusters(&["--max-txn-ops=4"], async |shell, member| {
        let kv = &shell.staging;
        member.client().grant(7, 600).await.expect("a lease");
        let puts = [
            txn::put_with_lease("app/lock", "", 7),
            txn::put("app/a", "1"),
            txn::put("-it's `$x", "2"),
        ];
        member.client().txn([], puts).await.expect("written");
        kv.write("few.yaml", "a: 2\nb: 2");
        kv.write(
            "many.yaml",
            &String::from_iter((0..9).map(|it| format!("{it}: x\n"))),
        );
        for (line, before) in [
            ("import app/ few.yaml --prune --leased", "before: "),
            ("del app/", "before: "),
            ("del ap --prefix", "before: "),
            (r"del '\x2dit\x27s `$x'", "before: "),
            ("cp app/ copy/ --leased", "before: "),
            ("mv app/ moved/ --leased", "before: "),
            ("mv app/a b", "before: "),
            ("revert app/ --to 1", "before: "),
            ("import app/ many.yaml --max-txn-ops 4", "before: "),
            ("import app/ many.yaml --max-txn-ops 4", "interruption: "),
        ] {
            assert_has(
                &shell.follow(&format!("kv {line}"), before).await,
                &["Done at"],
            );
            kv.says("diff --since 2", &["No key changes."]).await;
        }

        let said = kv.ok("import  few.yaml").await;
        for line in ["put /registry/pod new", "put b fixed"] {
            kv.ok(line).await;
        }
        let undone = shell.follow_in(&said, "before: ").await;
        assert_has(
            &undone,
            &[
                "deleted  a\n",
                "1 key: 1 deleted",
                "1 key changed again later, beginning with b",
            ],
        );
    });
}

#[test]
fn the_other_suggestions_reach_the_same_cluster() {
    with_two_clusters(&[], async |shell, member| {
        let puts = Vec::from_iter((0..30).map(|it| txn::put(format!("app/{it}"), "")));
        member.client().txn([], puts).await.expect("written");
        shell.staging.write("none.json", "{}");
        for (line, before, result) in [
            ("kv log app/", "which `", "30 keys: 30 created"),
            ("kv get missing", "; `", "app/29"),
            ("quota list", "with: ", "It uses 3.9 KiB"),
            ("quota del other", "see `", "app/"),
            ("kv ls none/", "with: ", "Saved at revision 3"),
            (
                "kv import app/ none.json --prune",
                "use `",
                "30 keys: 30 deleted",
            ),
        ] {
            assert_has(&shell.follow(line, before).await, &[result]);
        }
    });
}

#[test]
fn a_revert_in_a_full_prefix_works_after_its_advice() {
    with_two_clusters(&[], async |shell, member| {
        set_quota(member, "app/ 50kB").await;
        shell.staging.ok("put app/a good").await;
        fill(member.client(), "app/a").await;
        shell
            .follow("kv revert app/ --to 2", "as root with `")
            .await;
        shell.staging.ok("revert app/ --to 2").await;
        assert_eq!(
            shell.staging.json("export app/").await,
            json!({"a": "good"})
        );
    });
}

#[test]
fn a_revert_in_a_full_store_advises_to_save_its_keys() {
    with_two_clusters(&["--quota-backend-bytes=200000"], async |shell, member| {
        shell.staging.ok("put app/a good").await;
        member
            .client()
            .put("app/a", vec![0; 190_000])
            .await
            .expect("it fits");
        fill(member.client(), "app/a").await;
        shell
            .follow("kv revert app/ --to 2", "save it with `")
            .await;
        shell
            .staging
            .says(
                "import app/ revision-2.json -n -w json --show-values",
                &[r#""value": "good""#],
            )
            .await;
        if peers().is_some() {
            assert_has(&shell.follow("doctor", "more room. `").await, &["NOSPACE"]);
        }
    });
}

#[test]
fn a_printed_time_selects_its_revision_or_names_those_that_share_it() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let (client, kv) = (
            cluster.members[0].client(),
            Kv::new(&cluster.members[0], &directory),
        );
        futures_util::future::try_join_all((0..16).map(|it| client.put("k", it.to_string())))
            .await
            .expect("written");
        let log = kv.ok("log").await;
        let headings: Vec<_> = log
            .lines()
            .filter_map(|it| it.strip_prefix("revision "))
            .collect();
        assert_eq!(headings.len(), 16);
        for heading in headings {
            let [revision, time, _] = heading.split("  ").collect::<Vec<_>>()[..] else {
                panic!("{heading}")
            };
            let mut revert = kv.command("revert k -n --to");
            revert.arg(time);
            let said = execute(revert).await.expect("a known time");
            let sharing = said
                .split_once("The revisions")
                .and_then(|it| it.1.split_once("share this time"));
            let is_named =
                sharing.is_some_and(|(all, _)| all.split(',').any(|it| it.trim() == revision));
            assert!(
                is_named || said.contains(&format!("give --to {revision}.")),
                "{heading}: {said}"
            );
        }
    });
}

#[test]
fn suggestions_have_the_user_and_take_the_password_from_its_variable() {
    with_two_clusters(&["--bcrypt-cost=4"], async |shell, member| {
        set_quota(member, "app/ 50kB").await;
        shell.staging.ok("put app/a good").await;
        fill(member.client(), "app/a").await;
        let setup = "user add al hunter2\nrole add al\nuser grant-role al al\nrole grant-permission al readwrite app/..app0";
        crate::grpc::send(member.client(), setup)
            .await
            .expect("a user");
        crate::tokens::enable(member.client()).await;
        for (password, before, result) in [
            (
                crate::tokens::PASSWORD,
                "as root with `",
                "app/ has a quota",
            ),
            ("hunter2", "before: ", "Done at"),
        ] {
            let (Ok(said) | Err(said)) = execute(
                shell
                    .staging
                    .command("revert app/ --to 2 --user al:hunter2"),
            )
            .await;
            assert!(
                !said.contains("hunter2") && !said.contains("PREFIX"),
                "{said}"
            );
            let said = said.replace(before, &format!("{before}ETCDCTL_PASSWORD='{password}' "));
            assert_has(&shell.follow_in(&said, before).await, &[result]);
        }
    });
}

#[test]
fn suggestions_name_the_cluster_but_no_other_variable() {
    with_two_clusters(&[], async |shell, _| {
        shell.staging.ok("put app/a 1").await;
        let said = shell.staging.ok("del app/a --dial-timeout=9s").await;
        assert_has(
            &said,
            &[
                &format!("--endpoints={}", shell.staging.endpoint),
                "--dial-timeout=9s",
            ],
        );
        assert!(!said.contains("--command-timeout"), "{said}");
    });
}

#[test]
fn a_preview_says_what_would_happen() {
    with_two_clusters(&[], async |shell, _| {
        let kv = &shell.staging;
        kv.ok("put app/a 1").await;
        let said = kv.ok("revert app/ --to 2020-01-01 --dry-run").await;
        assert_has(
            &said,
            &[
                "before the first write",
                "would delete  app/a",
                "1 key: would delete 1.",
            ],
        );
        assert!(!said.contains("deleted"), "{said}");
    });
}
