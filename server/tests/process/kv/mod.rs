//! `quorate kv`, and the times and authors of revisions.

mod advice;
mod changes;
mod files;
mod history;
mod saved;
mod terminal;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::Value;

use crate::{
    harness::{Cluster, FAST_ALONE, Member, QUORATE, execute, peers, run},
    snapshots::create,
};

/// Runs `quorate kv` in a directory.
#[derive(Clone)]
pub(crate) struct Kv {
    endpoint: String,
    directory: PathBuf,
    user: String,
}

impl Kv {
    pub(crate) fn new(member: &Member, directory: &Path) -> Self {
        Self {
            endpoint: member.client_url(),
            directory: directory.to_owned(),
            user: String::new(),
        }
    }

    pub(crate) fn as_user(&self, name: &str, password: &str) -> Self {
        let user = format!("{name}:{password}");
        Self {
            user,
            ..self.clone()
        }
    }

    /// `line` has the arguments, separated by spaces.
    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(QUORATE);
        command.env_clear().current_dir(&self.directory).envs([
            ("ETCDCTL_ENDPOINTS", self.endpoint.as_str()),
            ("ETCDCTL_USER", &self.user),
            ("ETCDCTL_COMMAND_TIMEOUT", "30s"),
            ("TZ", "UTC"),
        ]);
        command.env("TMPDIR", &self.directory);
        command.arg("kv").args(line.split(' '));
        command
    }

    pub(crate) async fn ok(&self, line: &str) -> String {
        let said = execute(self.command(line)).await;
        said.unwrap_or_else(|error| panic!("{line}: {error}"))
    }

    /// Checks that the command succeeds, and that its output has these parts.
    async fn says(&self, line: &str, parts: &[&str]) {
        assert_has(&self.ok(line).await, parts);
    }

    pub(crate) async fn refuses(&self, line: &str, reason: &str) {
        let said = execute(self.command(line)).await.expect_err(line);
        assert_has(&said, &[reason]);
    }

    pub(crate) async fn json(&self, line: &str) -> Value {
        let said = self.ok(&format!("{line} --output json")).await;
        let mut documents = serde_json::Deserializer::from_str(&said).into_iter();
        documents.next().and_then(Result::ok).expect(&said)
    }

    fn write(&self, name: &str, content: &str) {
        let path = self.directory.join(name);
        fs::create_dir_all(path.parent().expect("a directory")).expect("writable");
        fs::write(path, content).expect("writable");
    }
}

fn assert_has(said: &str, parts: &[&str]) {
    for part in parts {
        assert!(said.contains(part), "no {part:?} in:\n{said}");
    }
}

/// Runs a test with a member of Quorate, and with one of etcd.
fn with_both(test: impl AsyncFn(Kv, &Member)) {
    let etcd = peers().map(|it| it.etcd.clone());
    run(async |directory| {
        for (name, program) in [("quorate", Some(QUORATE.into())), ("etcd", etcd)] {
            let Some(program) = program else { continue };
            let place = create(&directory, name);
            let cluster = Cluster::start_program(&program, &place, 1, FAST_ALONE).await;
            test(Kv::new(&cluster.members[0], &place), &cluster.members[0]).await;
        }
    });
}

#[test]
fn a_frozen_first_endpoint_is_passed_over() {
    with_both(async |mut kv, _| {
        // This listener acts like a frozen member: connections succeed, but nobody reads them.
        let frozen = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        kv.endpoint = format!("{},{}", frozen.local_addr().unwrap(), kv.endpoint);
        kv.says(
            "put name Shop --command-timeout=9s --dial-timeout=30s",
            &["Saved at revision 2"],
        )
        .await;
    });
}

#[test]
fn keys_are_written_listed_and_found() {
    with_both(async |kv, _| {
        kv.says("put app/db/host db-1\nport=5432", &["Saved at revision 2"])
            .await;
        kv.ok("put app/name Shop").await;
        assert_eq!(kv.ok("get app/name").await, "Shop");
        assert_eq!(kv.json("get app/name").await["value"], "Shop");
        kv.says("ls app/", &["app/db/   1 key", "app/name"]).await;
        assert_eq!(kv.json("ls -r").await["entries"][0]["key"], "app/db/host");
        assert_eq!(kv.ok("find 5432").await, "app/db/host: port=5432\n");
        assert_eq!(kv.ok("find -i SHOP app/").await, "app/name: Shop\n");
        assert_eq!(kv.ok("find host").await, "app/db/host\n");
        kv.refuses("find --names 5432", "No key has this text")
            .await;
        kv.refuses("get app", "but a prefix app/").await;
        kv.refuses("del app", "but a prefix app/").await;
        kv.refuses("del ", "the key is empty").await;
        kv.refuses("revrt app", "'revert'").await;
        kv.says("del app/name", &["deleted  app/name"]).await;
        kv.refuses("get app/name", "there is no key").await;
        assert_eq!(kv.ok("get app/name --at 3").await, "Shop");
    });
}

#[test]
fn control_characters_stay_text_and_secrets_are_masked() {
    with_both(async |kv, _| {
        kv.ok("put a\\x1b[2J/k \x1b]0;title\x07\u{9b}").await;
        kv.ok(r#"put s {"kind":"Secret","data":"hunter2"}"#).await;
        for line in [
            "ls",
            "ls -r",
            "log -p",
            "diff --since 1",
            "find title",
            "find hunter",
            "del --prefix -n a",
        ] {
            for output in ["text", "json"] {
                let said = kv.ok(&format!("{line} -w {output}")).await;
                let is_control = |it: char| it.is_control() && it != '\n';
                assert!(
                    !said.contains(is_control) && !said.contains("hunter2"),
                    "{said}"
                );
            }
        }
        kv.says("diff --since 1 --show-secrets", &["hunter2", "a\\x1b[2J/k"])
            .await;
    });
}

#[test]
fn changes_show_values_only_on_a_terminal_or_on_request() {
    with_both(async |kv, _| {
        kv.ok("put a/k hunter1").await;
        kv.write("new.json", r#"{"k": "hunter2"}"#);
        kv.write("tree/k", "hunter3");
        kv.ok("put a/k hunter4").await;
        for line in [
            "import a/ new.json",
            "cp a/ b/",
            "mv a/ b/",
            "revert a/ --to 2",
            "del a/",
            "export a/ tree",
        ] {
            for flags in ["", " -w json"] {
                let said = kv.ok(&format!("{line} --dry-run{flags}")).await;
                assert!(
                    said.contains('k') && !said.contains("hunter"),
                    "{line}{flags}: {said}"
                );
                kv.says(
                    &format!("{line} --dry-run --show-values{flags}"),
                    &["hunter4"],
                )
                .await;
            }
            assert_has(
                &terminal::shown(kv.command(&format!("{line} --dry-run"))).await,
                &["hunter4"],
            );
        }
        for line in [
            "import a/ new.json",
            "diff --since 2 --brief -w json",
            "cp a/ b/ --brief --show-values -w json",
            "del a/",
        ] {
            let said = kv.ok(line).await;
            assert!(
                said.contains("/k") && !said.contains("hunter"),
                "{line}: {said}"
            );
        }
    });
}
