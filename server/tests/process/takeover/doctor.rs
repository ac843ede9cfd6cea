//! The doctor before and during a takeover.

use std::{path::Path, process::Command};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use super::{Etcd, assert_untouched, switch};
use crate::{
    doctor_without_calls::{all_endpoints, concludes},
    harness::{Member, QUORATE, execute, run},
    tokens,
};

/// Runs `quorate doctor --before-takeover` with the flags of a member, and some more.
pub(super) async fn doctor(
    member: &Member,
    own_flags: &[&str],
    more: &[&str],
) -> Result<String, String> {
    let mut command = Command::new(QUORATE);
    command
        .env_clear()
        .arg("doctor")
        .args(own_flags)
        .arg("--before-takeover");
    command.args(member.command().get_args()).args(more);
    execute(command).await
}

#[test]
fn the_doctor_says_whether_a_takeover_would_work() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let mut cluster = etcd.start(&directory, 3, &[]).await;
        let member = &cluster.members[0];
        member.client().put("a", "b").await.expect("put");
        let said = doctor(member, &["--strict"], &[])
            .await
            .expect("no warning");
        assert!(
            said.contains("can be taken over") && said.contains("3 members"),
            "{said}"
        );
        let data_dir = |path: &Path| format!("--data-dir={}", path.display());
        for (flag, expected) in [
            ("--no-such-flag".to_owned(), "[flags]"),
            (data_dir(&directory.join("k0s/etcd")), "[launcher]"),
            (data_dir(&directory), "Give --data-dir \""),
            (
                data_dir(&directory.join("missing")),
                "Give the --data-dir of etcd",
            ),
            (
                "--auth-token=jwt,sign-method=RS256,priv-key=/missing".to_owned(),
                "[certificates]",
            ),
            ("--take-over-etcd=false".to_owned(), "[data]"),
        ] {
            let said = doctor(member, &[], &[&flag]).await.expect_err(expected);
            assert!(said.contains(expected), "{said}");
        }
        assert!(!directory.join("missing").exists());
        assert_untouched(member);
        cluster.members[1..].iter_mut().for_each(Member::kill);
        let said = doctor(&cluster.members[0], &[], &[])
            .await
            .expect_err("no majority");
        assert!(
            said.contains("2 failures") && !said.contains("can be taken over"),
            "{said}"
        );
    });
}

#[test]
fn the_doctor_finds_keys_that_do_not_fit_in_the_memory() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let cluster = etcd.start(&directory, 1, &[]).await;
        let member = &cluster.members[0];
        // The state may always use 64 MiB.
        for number in 0..65 {
            let key = format!("{number}{}", "k".repeat(1 << 20));
            member.client().put(key, "").await.expect("put");
        }
        let said = doctor(member, &[], &["--memory-limit=80000000"]).await;
        let said = said.expect_err("a failure");
        assert!(said.contains("[memory]"), "{said}");
    });
}

#[test]
fn keys_of_the_v2_api_are_dropped_only_on_request() {
    let Some(etcd) = Etcd::find() else { return };
    let help = Command::new(&etcd.server)
        .arg("--help")
        .output()
        .expect("etcd runs");
    if !String::from_utf8_lossy(&[help.stdout, help.stderr].concat()).contains("--enable-v2 ") {
        return;
    }
    run(async |directory| {
        let mut cluster = etcd.start(&directory, 1, &["--enable-v2"]).await;
        let member = &mut cluster.members[0];
        let stream = TcpStream::connect(("127.0.0.1", member.client_port())).await;
        let (mut stream, mut answer) = (stream.expect("connected"), String::new());
        let request = b"PUT /v2/keys/a?value=b HTTP/1.0\r\n\r\n";
        stream.write_all(request).await.expect("sent");
        stream.read_to_string(&mut answer).await.expect("answered");
        assert!(answer.contains("201 Created"), "{answer}");

        let said = doctor(member, &[], &["--enable-v2=false"]).await;
        let said = said.expect_err("a failure");
        assert!(said.contains("[v2-keys]"), "{said}");
        member.kill();
        member.set_program(QUORATE.as_ref());
        member.add_flags(&["--v2-deprecation=write-only"]);
        let said = member.fails_to_start().await;
        let advised = "--v2-deprecation=write-only-drop-data";
        assert!(said.contains(advised), "{said}");
        assert_untouched(member);
        member.add_flags(&[advised]);
        member.start();
        member.serves().await;
    });
}

#[test]
fn the_doctor_leads_through_each_stage() {
    let Some(etcd) = Etcd::find() else { return };
    for has_password in [false, true] {
        run(async |directory| {
            let mut cluster = etcd.start(&directory, 3, &["--bcrypt-cost=4"]).await;
            let root = format!("--user=root:{}", tokens::PASSWORD);
            let mut flags = vec!["--command-timeout=2s"];
            if has_password {
                tokens::enable(cluster.members[0].client()).await;
                flags.push(&root);
            }
            let endpoints = all_endpoints(&cluster);
            switch(&mut cluster.members[0]);
            let alone = "A takeover is in progress, and no given endpoint serves clients.";
            concludes(&cluster.members[0].client_url(), &flags, alone).await;
            for stage in [
                "1 of 3 members is switched, and etcd still serves",
                "2 of 3 members are switched, and Quorate serves",
            ] {
                let said = concludes(
                    &endpoints,
                    &flags,
                    &format!("A takeover is in progress: {stage}"),
                )
                .await;
                assert!(
                    !["member remove", "snapshot", "lagging", "unreachable"]
                        .iter()
                        .any(|it| said.contains(it)),
                    "{said}"
                );
                let is_next = |it: &&mut Member| {
                    said.contains(&format!("Switch {} next: stop etcd", it.name()))
                };
                switch(cluster.members.iter_mut().find(is_next).expect(&said));
            }
            let said = concludes(&endpoints, &flags, "The cluster works").await;
            assert!(said.contains("3 of 3 members are running"), "{said}");
        });
    }
}
