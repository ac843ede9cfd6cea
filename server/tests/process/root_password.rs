//! `--root-password-file`.

use std::{fs, time::Duration};

use quorate_proto::{
    authpb::UserAddOptions,
    etcdserverpb::{AuthStatusRequest, AuthUserAddRequest, MemberAddRequest},
};

use crate::{
    grpc::send,
    harness::{Cluster, FAST, FAST_ALONE, Member, Observed as _, eventually, run},
    membership::machines::with_spare,
    tokens::{PASSWORD, enable},
};

const LIMIT: Duration = Duration::from_secs(30);

async fn logs_in(member: &Member, password: &str) -> String {
    let token = async || member.client().log_in("root", password).await;
    eventually("root logs in", LIMIT, token).await
}

#[test]
fn no_client_is_served_without_authentication_and_a_restart_sets_a_new_password() {
    run(async |directory| {
        let file = directory.join("password");
        fs::write(&file, "first\n").expect("written");
        let flag = format!("--root-password-file={}", file.display());
        let flags = [FAST, &["--bcrypt-cost=4", &flag]].concat();
        let mut cluster = Cluster::stopped(&directory, 3, &flags);
        cluster.members.iter_mut().for_each(Member::start);
        for member in &cluster.members {
            let is_refused = async || {
                let refused = member.client().put("a", "1").await.expect_err("no user");
                refused.such_that(|it| it.message().contains("user name is empty"))
            };
            eventually("the member asks for a user", LIMIT, is_refused).await;
        }
        let client = cluster.members[0].client().clone();
        let token = logs_in(&cluster.members[0], "first").await;
        let revision = async || {
            client
                .call(AuthStatusRequest {})
                .await
                .expect("known")
                .auth_revision
        };
        client
            .with_token(Some(&token))
            .put("a", "1")
            .await
            .expect("root may");

        // With the same password, a start changes nothing, so tokens stay valid.
        let before = revision().await;
        let member = &mut cluster.members[1];
        member.kill();
        member.start();
        logs_in(member, "first").await;
        assert_eq!(revision().await, before);

        fs::write(&file, "\u{feff}second\r\n").expect("written");
        member.kill();
        member.start();
        logs_in(member, "second").await;
        let refused = member
            .client()
            .log_in("root", "first")
            .await
            .expect_err("it was changed");
        assert!(
            refused.message().contains("authentication failed"),
            "{refused}"
        );
    });
}

#[test]
fn blank_lines_are_no_part_of_the_password_but_spaces_are_and_get_a_warning() {
    run(async |directory| {
        let file = directory.join("password");
        let flag = format!("--root-password-file={}", file.display());
        let flags = [FAST_ALONE, &["--bcrypt-cost=4", &flag]].concat();
        let mut cluster = Cluster::stopped(&directory, 1, &flags);
        let member = &mut cluster.members[0];
        for (content, password) in [("a\r", "a"), ("b\n\n \n", "b"), ("c \n", "c ")] {
            fs::write(&file, content).expect("written");
            member.start();
            logs_in(member, password).await;
            let has_warned = member.log().contains("root-password-spaces");
            assert_eq!(has_warned, password == "c ");
            member.kill();
        }
    });
}

#[test]
fn a_password_that_cannot_be_set_stops_the_member() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let member = &mut cluster.members[0];
        let root = AuthUserAddRequest {
            name: "root".into(),
            options: Some(UserAddOptions { no_password: true }),
            ..AuthUserAddRequest::default()
        };
        member.client().call(root).await.expect("added");
        member.kill();
        let file = directory.join("password");
        member.add_flags(&[&format!("--root-password-file={}", file.display())]);
        let refused = member.fails_to_start().await;
        assert!(refused.contains("cannot read"), "{refused}");
        let mut check = std::process::Command::new(crate::harness::QUORATE);
        check
            .args(["config", "check", "--root-password-file"])
            .arg(&file);
        assert!(
            crate::harness::execute(check)
                .await
                .unwrap_err()
                .contains("cannot read")
        );
        for (content, reason) in [
            ("\n", "no valid password"),
            ("two\nlines", "no valid password"),
            (&"x".repeat(73), "no valid password"),
            (&format!("a{}b", "\n".repeat(300)), "no valid password"),
            ("secret", "--no-password"),
        ] {
            fs::write(&file, content).expect("written");
            member.fails_to_start().await;
            let log = member.log();
            let last_start = log.rsplit("\"starting\"").next().unwrap_or_default();
            assert!(last_start.contains(reason), "{log}");
        }
    });
}

#[test]
fn no_member_changes_a_password_that_a_restart_would_bring_back() {
    run(async |directory| {
        let file = directory.join("password");
        fs::write(&file, "first").expect("written");
        let mut cluster = Cluster::stopped(&directory, 2, &[FAST, &["--bcrypt-cost=4"]].concat());
        cluster.members[0].add_flags(&[&format!("--root-password-file={}", file.display())]);
        cluster.members.iter_mut().for_each(Member::start);
        for member in &cluster.members {
            let root = member
                .client()
                .with_token(Some(&logs_in(member, "first").await));
            let refused = send(&root, "user passwd root second")
                .await
                .expect_err("refused")
                .to_string();
            assert!(
                refused.contains("--root-password-file of the member") && refused.contains("m1"),
                "{refused}"
            );
            let others = format!("user add {0} a\nuser passwd {0} b", member.name());
            send(&root, &others)
                .await
                .expect("other passwords can be changed");
        }
    });
}

#[test]
fn a_new_member_needs_the_password_of_root_or_must_have_been_added() {
    for is_added in [false, true] {
        run(async |directory| {
            let mut cluster = with_spare(&directory, 1).await;
            let [founder, new] = &mut cluster.members[..] else {
                unreachable!("there are two members");
            };
            enable(founder.client()).await;
            let root = founder
                .client()
                .with_token(Some(&logs_in(founder, PASSWORD).await));
            new.add_flags(&[
                "--initial-cluster=",
                &format!("--join={}", founder.peer_url()),
            ]);
            let refused = new.fails_to_start().await;
            let command = format!("`etcdctl member add new --peer-urls={}`", new.peer_url());
            assert!(refused.contains(&command), "{refused}");
            if is_added {
                let add = MemberAddRequest {
                    peer_ur_ls: vec![new.peer_url()],
                    is_learner: false,
                };
                root.call(add).await.expect("added");
            } else {
                let file = directory.join("password");
                fs::write(&file, "guessed").expect("written");
                new.add_flags(&[&format!("--root-password-file={}", file.display())]);
                let refused = new.fails_to_start().await;
                assert!(
                    refused.contains("--root-password-file is wrong")
                        && !refused.contains("member add"),
                    "{refused}"
                );
                assert_eq!(root.member_list().await.expect("listed").len(), 1);
                fs::write(&file, PASSWORD).expect("written");
            }
            new.start();
            logs_in(new, PASSWORD).await;
        });
    }
}

#[test]
fn a_member_with_a_lost_directory_waits_until_root_has_replaced_it() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, &[FAST, &["--auto-join"]].concat()).await;
        let (id, founder) = (
            cluster.members[2].id().await,
            cluster.members[0].client().clone(),
        );
        enable(&founder).await;
        let root = founder.with_token(Some(&logs_in(&cluster.members[0], PASSWORD).await));
        let lost = &mut cluster.members[2];
        lost.kill();
        fs::remove_dir_all(lost.data_dir()).expect("removed");
        lost.start();
        lost.wait_for_log(&format!(
            "`etcdctl member remove {id:x}` and `etcdctl member add"
        ))
        .await;
        let remove = quorate_proto::etcdserverpb::MemberRemoveRequest { id };
        eventually("the member is removed", LIMIT, async || {
            root.call(remove).await
        })
        .await;
        let add = MemberAddRequest {
            peer_ur_ls: vec![lost.peer_url()],
            is_learner: false,
        };
        eventually("the member is added", LIMIT, async || {
            root.call(add.clone()).await
        })
        .await;
        logs_in(lost, PASSWORD).await;
    });
}
