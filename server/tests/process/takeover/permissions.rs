//! Requests at the end of etcd's log for which it has other rules of permission.

use quorate_proto::{
    authpb::{Permission, permission},
    etcdserverpb::{
        AuthEnableRequest, AuthRoleAddRequest, AuthRoleGrantPermissionRequest, AuthUserAddRequest,
        AuthUserGrantRoleRequest, Compare, RequestOp, TxnRequest, request_op,
    },
};

use super::{Etcd, LIMIT};
use crate::harness::{Client, QUORATE, eventually, put, run};

/// Turns authentication on. The user `u` may read and write from `b` to `d`.
async fn restrict(client: &Client) {
    for name in ["root", "u"] {
        let (user, role) = (name.to_owned(), name.to_owned());
        let add = AuthUserAddRequest {
            name: user.clone(),
            password: "p".into(),
            ..Default::default()
        };
        client.call(add).await.expect("added");
        client
            .call(AuthRoleAddRequest { name: role.clone() })
            .await
            .expect("added");
        client
            .call(AuthUserGrantRoleRequest { user, role })
            .await
            .expect("granted");
    }
    grant(client, permission::Type::Readwrite).await;
    client.call(AuthEnableRequest {}).await.expect("enabled");
}

async fn grant(client: &Client, kind: permission::Type) {
    let perm = Some(Permission {
        perm_type: kind.into(),
        key: "b".into(),
        range_end: "d".into(),
    });
    client
        .call(AuthRoleGrantPermissionRequest {
            name: "u".into(),
            perm,
        })
        .await
        .expect("granted");
}

async fn log_in(client: &Client, user: &str) -> Client {
    let token = eventually("a login", LIMIT, async || client.log_in(user, "p").await);
    client.with_token(Some(&token.await))
}

/// `write` tries to put the key `b`, and returns whether etcd has allowed that. The takeover must be refused,
/// and keep that result after its advice was followed.
fn assert_etcd_judges(write: impl AsyncFn(&Client) -> bool) {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let flags = ["--backend-batch-interval=1h", "--bcrypt-cost=4"];
        let mut cluster = etcd.start(&directory, 1, &flags).await;
        let member = &mut cluster.members[0];
        restrict(member.client()).await;
        let is_allowed = write(member.client()).await;

        member.kill();
        member.set_program(QUORATE.as_ref());
        let said = member.fails_to_start().await;
        assert!(
            said.contains("start etcd and stop it with SIGTERM"),
            "{said}"
        );
        for program in [etcd.server.as_path(), QUORATE.as_ref()] {
            member.set_program(program);
            member.start();
            let found = log_in(member.client(), "root").await.get("b").await;
            assert_eq!(found.expect("read").is_some(), is_allowed);
            member.stop().await;
        }
    });
}

#[test]
fn etcd_judges_a_reversed_range() {
    assert_etcd_judges(async |client| {
        let reversed = Compare {
            key: "c".into(),
            range_end: "a".into(),
            ..Default::default()
        };
        let request = Some(request_op::Request::RequestPut(put("b", "x")));
        let ops = vec![RequestOp { request }];
        let txn = TxnRequest {
            compare: vec![reversed],
            success: ops.clone(),
            failure: ops,
        };
        // The answer depends on the shape of its tree of permissions.
        log_in(client, "u").await.call(txn).await.is_ok()
    });
}

#[test]
fn a_put_that_etcd_has_denied_after_a_repeated_grant_stays_denied() {
    assert_etcd_judges(async |client| {
        grant(&log_in(client, "root").await, permission::Type::Read).await;
        let denied = log_in(client, "u").await.call(put("b", "x")).await;
        assert_eq!(
            denied.expect_err("denied").message(),
            "etcdserver: permission denied"
        );
        false
    });
}
