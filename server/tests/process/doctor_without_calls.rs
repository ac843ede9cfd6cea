//! The doctor when logins fail, endpoints are dead, or TLS is wrong: its verdict, and one finding for each cause.

use std::{process::Command, time::Duration};

use crate::{
    doctor::{doctor, finds_with},
    harness::{
        Cluster, FAST, FAST_ALONE, Member, Observed as _, Port, QUORATE, eventually, execute, run,
    },
    tokens,
};

const LIMIT: Duration = Duration::from_secs(60);

/// Waits until the first line begins with the verdict, and returns the whole output.
pub(crate) async fn concludes(endpoints: &str, flags: &[&str], verdict: &str) -> String {
    eventually(verdict, LIMIT, async || {
        let (Ok(said) | Err(said)) = execute(doctor(endpoints, flags)).await;
        said.such_that(|said| said.starts_with(verdict))
    })
    .await
}

pub(crate) fn all_endpoints(cluster: &Cluster) -> String {
    Vec::from_iter(cluster.members.iter().map(Member::client_url)).join(",")
}

#[test]
fn a_lost_quorum_is_one_finding_with_and_without_a_password() {
    run(async |directory| {
        let mut cluster =
            Cluster::start(&directory, 3, &[FAST, &["--bcrypt-cost=4"]].concat()).await;
        let (endpoints, first) = (all_endpoints(&cluster), cluster.members[0].client_url());
        concludes(&first, &[], "The cluster works, with ").await;
        cluster.members[1..].iter_mut().for_each(Member::kill);
        let said = concludes(&first, &[], "Quorum is lost: 1 of 3 members is running.\n").await;
        assert_eq!(said.matches("FAILURE").count(), 1, "{said}");
        assert_eq!(
            said.matches("does not answer [unreachable-member]").count(),
            2,
            "{said}"
        );

        cluster.members[1..].iter_mut().for_each(Member::start);
        cluster.wait_until_caught_up().await;
        tokens::enable(cluster.members[0].client()).await;
        let root = format!("--user=root:{}", tokens::PASSWORD);
        let flags = [&root, "--command-timeout=2s"];
        cluster.members[1..].iter_mut().for_each(Member::kill);
        let said = concludes(
            &endpoints,
            &flags,
            "Quorum is lost: 1 of 3 given members is running.\n",
        )
        .await;
        assert!(
            said.contains("[no-leader]") && said.contains("1 failure") && !said.contains("curl"),
            "{said}"
        );
        cluster.members[0].kill();
        concludes(
            &endpoints,
            &flags,
            "No given member is running: all connections are refused.",
        )
        .await;
    });
}

#[test]
fn a_member_that_waits_says_for_what() {
    run(async |directory| {
        let mut cluster = Cluster::stopped(&directory, 3, &[FAST, &["--auto-join"]].concat());
        cluster.members[0].start();
        let flags = ["--user=root:secret", "--command-timeout=1s"];
        let said = concludes(
            &cluster.members[0].client_url(),
            &flags,
            "A member runs, but waits",
        )
        .await;
        assert!(
            said.contains("[waiting-member]") && said.contains("a cluster is bootstrapped when"),
            "{said}"
        );
    });
}

#[test]
fn wrong_tls_is_named() {
    run(async |directory| {
        for line in ["init", "member m=127.0.0.1", "init --dir other"] {
            let mut command = Command::new(QUORATE);
            command
                .arg("cert")
                .args(line.split(' '))
                .current_dir(&directory);
            execute(command).await.expect(line);
        }
        let file = |flag: &str, name: &str| format!("--{flag}={}", directory.join(name).display());
        let mut cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let member = &mut cluster.members[0];
        let (plain, secure) = (
            member.client_url(),
            member.client_url().replace("http", "https"),
        );
        let verdict = "The members cannot be examined, because TLS fails.";
        concludes(&secure, &[], verdict).await;

        member.stop().await;
        member.add_flags(&[
            &file("cert-file", "certs/member-m.crt"),
            &file("key-file", "certs/member-m.key"),
            &file("trusted-ca-file", "certs/ca.crt"),
            "--client-cert-auth",
            &format!("--listen-client-urls={secure}"),
        ]);
        member.start();
        concludes(&plain, &[], verdict).await;
        let said = concludes(&secure, &[&file("cacert", "other/ca.crt")], verdict).await;
        assert!(said.contains("unknown authority"), "{said}");
        concludes(&secure, &[&file("cacert", "certs/ca.crt")], verdict).await;
    });
}

#[test]
fn a_dead_extra_endpoint_is_a_warning() {
    run(async |directory| {
        let (cluster, dead) = (
            Cluster::start(&directory, 1, FAST_ALONE).await,
            Port::free(),
        );
        let endpoints = format!("{},{}", cluster.members[0].client_url(), dead.url());
        finds_with(|| doctor(&endpoints, &[]), "warning unreachable-endpoint").await;
    });
}
