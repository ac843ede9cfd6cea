//! Restores in which the operator forgets a member, or leaves the old cluster running; and tokens from
//! before a restore.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use quorate_proto::etcdserverpb::MemberRemoveRequest;

use super::{create, text};
use crate::{
    grpc::send,
    harness::{
        Client, Cluster, FAST, FAST_ALONE, Member, Observed as _, QUORATE, creating, eventually,
        execute, run, save,
    },
    tokens::{PASSWORD, enable},
};

const LIMIT: Duration = Duration::from_secs(30);

const KEYS: usize = 20;

/// Writes some keys, and saves a snapshot in this directory.
pub(crate) async fn snapshot(client: &Client, directory: &Path) -> PathBuf {
    for number in 0..KEYS {
        client.put(&format!("k{number}"), "v").await.expect("put");
    }
    let file = directory.join("snapshot.db");
    save(client, &file).await;
    file
}

/// Replaces the data directory of a stopped member, and starts it.
pub(crate) async fn restore(member: &mut Member, file: &Path, flags: &[&str]) {
    let _ = fs::remove_dir_all(member.data_dir());
    let command = [&[QUORATE, "restore", text(file)], flags].concat();
    execute(creating(&command, member)).await.expect("restored");
    member.start();
}

/// Returns a cluster of three members, of which two are restored and run.
pub(crate) async fn two_of_three(directory: &Path) -> Cluster {
    let source = Cluster::start(&create(directory, "old"), 1, FAST_ALONE).await;
    let file = snapshot(source.members[0].client(), directory).await;
    let mut cluster = Cluster::stopped(&create(directory, "new"), 3, FAST);
    for member in &mut cluster.members[..2] {
        restore(member, &file, &["--bump-revision=0"]).await;
    }
    cluster.leader().await;
    cluster
}

#[test]
fn a_member_that_was_not_restored_gets_the_data() {
    run(async |directory| {
        let mut cluster = two_of_three(&directory).await;
        let forgotten = &mut cluster.members[2];
        forgotten.start();
        forgotten.serves().await;
        assert_eq!(
            forgotten.client().local("k").await.expect("keys").len(),
            KEYS
        );
    });
}

#[test]
fn a_member_that_never_starts_can_be_removed() {
    run(async |directory| {
        let cluster = two_of_three(&directory).await;
        let client = cluster.members[0].client();
        let listed = async || client.member_list().await;
        let list = eventually("the members are listed", LIMIT, listed).await;
        let absent = list.iter().find(|member| member.name == "m3");
        let id = absent.expect("a founder").id;
        eventually("the member is removed", LIMIT, async || {
            let removed = client.call(MemberRemoveRequest { id }).await;
            let is_unhealthy = |error: &tonic::Status| error.message().contains("unhealthy");
            let removed = removed.such_that(|it| !it.as_ref().is_err_and(is_unhealthy));
            removed.map(|it| it.expect("supported"))
        })
        .await;
    });
}

/// Checks that a write to each cluster is not in the other one, after both have met.
async fn assert_apart(restored: &Member, old: &Member) {
    restored.wait_for_log("request origin mismatch").await;
    for (member, key) in [(restored, "new"), (old, "old")] {
        let written = async || member.client().put(key, "1").await;
        eventually("a write", LIMIT, written).await;
    }
    for (member, key) in [(restored, "old"), (old, "new")] {
        assert_eq!(member.client().local(key).await.expect("keys"), []);
    }
}

#[test]
fn a_member_that_began_alone_keeps_serving_beside_the_old_ones() {
    run(async |directory| {
        let mut cluster = Cluster::grow(QUORATE.as_ref(), &directory, 3, FAST).await;
        let file = snapshot(cluster.members[0].client(), &directory).await;
        let id = cluster.members[2].id().await;
        let client = cluster.members[0].client().clone();
        eventually("m3 votes", LIMIT, async || client.move_leader(id).await).await;
        cluster.members.iter_mut().for_each(Member::kill);
        restore(&mut cluster.members[0], &file, &[]).await;
        cluster.members[0].serves().await;
        cluster.members[1..].iter_mut().for_each(Member::start);
        assert_apart(&cluster.members[0], &cluster.members[1]).await;
        assert_eq!(client.member_list().await.expect("it serves").len(), 1);
    });
}

#[test]
fn a_second_restore_of_the_same_file_is_another_lineage() {
    run(async |directory| {
        let mut cluster = two_of_three(&directory).await;
        let (file, flags) = (directory.join("snapshot.db"), ["--bump-revision=0"]);
        restore(&mut cluster.members[2], &file, &flags).await;
        cluster.members[2].serves().await;
        let left = cluster.members[2].client().clone();
        left.put("old", "1").await.expect("written");
        cluster.members[..2].iter_mut().for_each(Member::kill);
        for member in &mut cluster.members[..2] {
            restore(member, &file, &flags).await;
        }
        let client = cluster.members[0].client();
        eventually("a write", LIMIT, async || client.put("new", "1").await).await;
        cluster.members[2]
            .wait_for_log("request origin mismatch")
            .await;
        assert_eq!(client.local("old").await.expect("keys"), []);
        assert_eq!(left.local("new").await.expect("keys"), []);
    });
}

/// Saves a snapshot with a token of `root`, and restores the only member from it.
async fn restore_with_users(member: &mut Member, directory: &Path, password: &str) {
    let client = member.client().clone();
    let token = client.log_in("root", password).await.expect("log in");
    let file = snapshot(&client.with_token(Some(&token)), directory).await;
    member.kill();
    restore(member, &file, &[]).await;
    let log_in = async || client.log_in("root", password).await;
    let token = eventually("the password is restored", LIMIT, log_in).await;
    let written = client.with_token(Some(&token)).put("a", "1").await;
    written.expect("a new token is valid");
}

#[test]
fn a_restore_does_not_revive_a_signed_token() {
    run(async |directory| {
        let keys = format!("{}/cluster/auth/src/test_keys", env!("CARGO_MANIFEST_DIR"));
        let kind = format!("--auth-token=jwt,sign-method=ES256,priv-key={keys}/es256.pem");
        let flags = [FAST_ALONE, &["--bcrypt-cost=4", &kind]].concat();
        let mut cluster = Cluster::start(&directory, 1, &flags).await;
        let client = cluster.members[0].client().clone();
        enable(&client).await;
        let token = client.log_in("root", PASSWORD).await.expect("log in");
        let thief = client.with_token(Some(&token));
        send(&thief, "user passwd root other")
            .await
            .expect("root may");
        restore_with_users(&mut cluster.members[0], &directory, "other").await;
        let refused = send(&thief, "user add mallory secret").await;
        let refused = refused.expect_err("the token is older than the password");
        assert_eq!(
            refused.message(),
            "etcdserver: revision of auth store is old"
        );
    });
}

#[test]
fn a_simple_token_from_before_a_restore_is_refused_within_the_deadline() {
    run(async |directory| {
        let flags = [FAST_ALONE, &["--bcrypt-cost=4"]].concat();
        let mut cluster = Cluster::start(&directory, 1, &flags).await;
        let client = cluster.members[0].client().clone();
        // The log index in the token is higher than any that the new cluster reaches.
        snapshot(&client, &directory).await;
        enable(&client).await;
        let token = client.log_in("root", PASSWORD).await.expect("log in");
        restore_with_users(&mut cluster.members[0], &directory, PASSWORD).await;
        let refused = client.with_token(Some(&token)).get("a").await;
        let refused = refused.expect_err("simple tokens are not in a snapshot");
        assert_eq!(refused.message(), "etcdserver: invalid auth token");
    });
}

#[test]
fn a_file_of_the_wrong_kind_is_named() {
    run(async |directory| {
        let file = directory.join("file");
        let snapshot = [&[0; 16][..], b"\xed\xda\x0c\xed"].concat();
        for (content, command, kind) in [
            (&b"\x1f\x8b\x08\0"[..], "restore", "must be unpacked first"),
            (b"{\"a\": \"1\"}", "restore", "`quorate kv import` reads"),
            (b"", "inspect", "this file is empty"),
            (b"QUORALOG\0", "inspect", "one file of a data directory"),
            (&snapshot, "inspect", "incomplete, so copy it again"),
            (&snapshot, "backup list", "but this is a file"),
            (
                &snapshot,
                "config check --config-file",
                "a snapshot or a full backup",
            ),
        ] {
            fs::write(&file, content).expect("writable");
            let mut quorate = std::process::Command::new(QUORATE);
            quorate
                .current_dir(&directory)
                .args(command.split(' '))
                .arg(&file);
            let said = execute(quorate).await.expect_err(command);
            assert!(
                said.contains(kind) && !said.contains("restore --skip-hash-check"),
                "{command}: {said}"
            );
        }
    });
}
