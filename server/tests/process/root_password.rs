//! `--root-password-file`.

use std::{fs, time::Duration};

use quorate_proto::{
    authpb::UserAddOptions,
    etcdserverpb::{AuthStatusRequest, AuthUserAddRequest},
};

use crate::harness::{Cluster, FAST, FAST_ALONE, Member, Observed as _, eventually, run};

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

        fs::write(&file, "second").expect("written");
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
