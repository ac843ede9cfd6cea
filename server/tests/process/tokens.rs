//! Tokens in a cluster of three members. They are valid on all members, become invalid after a
//! password change or a restart, and are never logged.

use std::time::Duration;

use tonic::{Code, Status};

use crate::{
    grpc::send,
    harness::{Client, Cluster, FAST, Observed as _, eventually, refusal, run},
};

fn flags() -> Vec<&'static str> {
    [FAST, &["--bcrypt-cost=4", "--log-level=debug"]].concat()
}

const LIMIT: Duration = Duration::from_secs(60);

pub(crate) const PASSWORD: &str = "correct-horse";
const OTHER_PASSWORD: &str = "battery-staple";
const WRONG_PASSWORD: &str = "guessed-at";

/// Adds the user `root` and enables authentication.
pub(crate) async fn enable(client: &Client) {
    let add = format!("user add root {PASSWORD}\n");
    let sent = send(client, &(add + "user grant-role root root\nauth enable")).await;
    sent.expect("authentication is still disabled");
}

async fn get(client: &Client, token: &str) -> Result<(), Status> {
    client.with_token(Some(token)).get("a").await.map(drop)
}

async fn put(client: &Client, token: &str) -> Result<(), Status> {
    client.with_token(Some(token)).put("a", "").await.map(drop)
}

async fn change_password(client: &Client, token: &str, password: &str) -> Result<(), Status> {
    let client = client.with_token(Some(token));
    send(&client, &format!("user passwd root {password}")).await
}

async fn add_role(client: &Client, token: &str, name: &str) -> Result<(), Status> {
    let client = client.with_token(Some(token));
    send(&client, &format!("role add {name}")).await
}

fn assert_invalid(answer: Result<(), Status>) {
    let status = answer.expect_err("the token is invalid");
    let text = "etcdserver: invalid auth token";
    assert_eq!(
        (status.code(), status.message()),
        (Code::Unauthenticated, text)
    );
}

fn assert_not_in_logs(cluster: &Cluster, secrets: &[&str]) {
    for member in &cluster.members {
        let log = member.log();
        assert!(!log.is_empty());
        for secret in secrets {
            assert!(!log.contains(secret), "{secret} is in a log");
        }
    }
}

#[test]
fn token_is_valid_on_all_members_until_the_password_changes() {
    run(|directory| async move {
        let mut cluster = Cluster::start(&directory, 3, &flags()).await;
        let [one, two, three] = cluster.clients().try_into().ok().expect("three members");
        enable(&one).await;
        let token = one.log_in("root", PASSWORD).await.expect("log in");
        for member in [&two, &three, &one] {
            put(member, &token).await.expect("the token is valid");
            get(member, &token).await.expect("the token is valid");
        }
        for password in [WRONG_PASSWORD, ""] {
            let refused = two
                .log_in("root", password)
                .await
                .expect_err("the password is wrong");
            let text = "etcdserver: authentication failed, invalid user ID or password";
            assert_eq!(refused.message(), text);
        }
        let changed = change_password(&two, &token, OTHER_PASSWORD).await;
        changed.expect("root has the permission");
        for member in [&three, &one, &two] {
            assert_invalid(get(member, &token).await);
        }
        let old = three.log_in("root", PASSWORD).await;
        old.expect_err("the old password is invalid");
        let token_2 = three.log_in("root", OTHER_PASSWORD).await.expect("log in");
        put(&one, &token_2).await.expect("the token is valid");

        // Tokens are only kept in memory, so the restarted member has lost it. The others still
        // accept it.
        cluster.members[0].stop().await;
        cluster.members[0].start();
        let log_in_again = async || one.log_in("root", OTHER_PASSWORD).await;
        eventually("the member answers again", LIMIT, log_in_again).await;
        assert_invalid(get(&one, &token_2).await);
        get(&two, &token_2).await.expect("the token is valid");
        let secrets = [PASSWORD, OTHER_PASSWORD, WRONG_PASSWORD, &token, &token_2];
        assert_not_in_logs(&cluster, &secrets);
        let letters = token.split('.').next().expect("the random part");
        assert_not_in_logs(&cluster, &[letters]);
        assert!(
            cluster.members[1]
                .log()
                .contains("invalid authentication was requested")
        );
    });
}

#[test]
fn json_web_token_is_valid_for_one_auth_revision() {
    run(|directory| async move {
        let keys = format!("{}/cluster/auth/src/test_keys", env!("CARGO_MANIFEST_DIR"));
        let kind = format!("--auth-token=jwt,sign-method=ES256,priv-key={keys}/es256.pem");
        let flags = [&flags()[..], &[kind.as_str()]].concat();
        let cluster = Cluster::start(&directory, 3, &flags).await;
        let [one, two, three] = cluster.clients().try_into().ok().expect("three members");
        enable(&one).await;
        let token = one.log_in("root", PASSWORD).await.expect("log in");
        for member in [&two, &three] {
            put(member, &token).await.expect("the token is valid");
        }
        let assert_old = |refused: Result<(), Status>| {
            let status = refused.expect_err("the auth revision has changed");
            let text = "etcdserver: revision of auth store is old";
            assert_eq!(
                (status.code(), status.message()),
                (Code::InvalidArgument, text)
            );
        };
        add_role(&one, &token, "r")
            .await
            .expect("root has the permission");
        assert_old(get(&three, &token).await);
        assert_old(put(&one, &token).await);
        // Requests that need the role root do not check the revision of the token (corner case
        // 136), unless the password has changed.
        let changed = change_password(&two, &token, OTHER_PASSWORD).await;
        changed.expect("root has the permission");
        assert_old(change_password(&three, &token, PASSWORD).await);
        assert_old(add_role(&one, &token, "s").await);
        let token_2 = two.log_in("root", OTHER_PASSWORD).await;
        let token_2 = token_2.expect("log in");
        get(&one, &token_2).await.expect("the token is valid");
        assert_not_in_logs(&cluster, &[PASSWORD, OTHER_PASSWORD, &token, &token_2]);
    });
}

/// The log of the member contains the entry that enabled authentication, but after the restart the
/// member does not yet know that the entry is committed.
#[test]
fn restarted_member_requires_authentication_for_local_reads() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, &flags()).await;
        cluster.leader().await;
        let client = cluster.members[0].client().clone();
        client.put("a", "secret").await.expect("written");
        enable(&client).await;
        let refused = client
            .local("a")
            .await
            .expect_err("authentication is enabled");
        assert_eq!(refused.message(), "etcdserver: user name is empty");
        for other in [1, 2] {
            cluster.members[other].kill();
        }
        // By now, everything that the member has applied is also on disk.
        let alone = eventually("no leader", LIMIT, async || {
            let (_, body) = client.http_get("/health").await;
            body.containing("RAFT NO LEADER")
        });
        alone.await;
        cluster.members[0].kill();
        cluster.members[0].start();
        eventually("the member is ready again", LIMIT, async || {
            let log = cluster.members[0].log();
            log.matches("ready to serve client requests")
                .count()
                .equal_to(2)
        })
        .await;
        let refused = client
            .local("a")
            .await
            .expect_err("reads need authentication");
        // The member may have stored that the entry is committed before it was killed.
        let knows = refused.message() == "etcdserver: user name is empty";
        assert!(
            knows || refused.message() == "etcdserver: request timed out",
            "{refused}"
        );
    });
}

#[test]
fn restart_invalidates_a_token_whose_login_is_the_last_entry() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 1, &flags()).await;
        let client = cluster.members[0].client().clone();
        enable(&client).await;
        let token = client.log_in("root", PASSWORD).await.expect("log in");
        get(&client, &token).await.expect("the token is valid");
        cluster.members[0].kill();
        cluster.members[0].start();
        let refused = eventually("an answer", LIMIT, async || {
            refusal(get(&client, &token).await)?
                .such_that(|refused| refused.code() != Code::Unavailable)
        });
        let refused = refused.await;
        assert_eq!(refused.message(), "etcdserver: invalid auth token");
    });
}
