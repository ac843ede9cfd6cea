//! `quorate migrate`, from Quorate and, if it is available, from etcd.

use std::{fs, path::Path, process::Command};

use quorate_proto::etcdserverpb::{
    AuthRoleAddRequest, AuthRoleListRequest, LeaseRevokeRequest, PutRequest,
};

use super::{contents::Contents, create, fill, text};
use crate::harness::{
    Client, Cluster, FAST, Member, QUORATE, Writers, assert_kept, creating, execute, programs, put,
    run,
};

fn migrate(from: &Member, to: &Member, snapshot: &Path) -> Command {
    creating(
        &[
            QUORATE,
            "migrate",
            "--from",
            &from.client_url(),
            "--snapshot",
            text(snapshot),
        ],
        to,
    )
}

/// Grants, uses and revokes leases until writes are refused.
async fn use_leases(client: &Client) -> Option<()> {
    for id in 100..100_000 {
        client.grant(id, 600 + id).await.ok()?;
        for key in [format!("a/{id}"), format!("b/{id}")] {
            client
                .call(PutRequest {
                    lease: id,
                    ..put(&key, "")
                })
                .await
                .ok()?;
        }
        if id % 2 == 0 {
            client.call(LeaseRevokeRequest { id }).await.ok()?;
        }
    }
    None
}

#[test]
fn a_migration_under_load_loses_nothing() {
    for (_, program) in programs() {
        run(async |directory| {
            let source = Cluster::start_program(&program, &directory, 1, FAST).await;
            let client = source.members[0].client();
            fill(client).await;
            let writers = Writers::start(&source.clients(), 4, "w/");
            writers.write(200).await;
            let mut cluster = Cluster::stopped(&create(&directory, "new"), 3, FAST);
            let snapshot = directory.join("migration.db");
            let migration = execute(migrate(&source.members[0], &cluster.members[0], &snapshot));
            let (said, _) = tokio::join!(migration, use_leases(client));
            let said = said.expect("migrated");
            println!("{said}");
            assert!(!said.contains("copying again"));
            let refused = client.put("k", "").await.expect_err("writes are stopped");
            assert_eq!(refused.message(), "etcdserver: corrupt cluster");
            let acknowledged = writers.stop().await;

            for member in &cluster.members[1..] {
                let restore = [QUORATE, "restore", text(&snapshot), "--bump-revision=0"];
                execute(creating(&restore, member)).await.expect("restored");
            }
            cluster.members.iter_mut().for_each(Member::start);
            cluster.leader().await;
            let expected = Contents::of(client).await;
            for member in &cluster.members[..2] {
                Contents::of(member.client())
                    .await
                    .assert_same(&expected, member.name());
                assert_kept(&acknowledged, member).await;
            }
            cluster.client(0).put("k", "").await.expect("writable");
        });
    }
}

#[test]
fn roles_that_are_added_meanwhile_are_copied() {
    run(async |directory| {
        let source = Cluster::start(&directory, 1, FAST).await;
        let client = source.members[0].client();
        fill(client).await;
        let add_roles = async {
            let mut added = Vec::new();
            for name in (0..100_000).map(|number| format!("r{number}")) {
                client
                    .call(AuthRoleAddRequest { name: name.clone() })
                    .await
                    .expect("added");
                // The alarm does not stop changes of roles.
                if client.put("k", "").await.is_err() {
                    break;
                }
                added.push(name);
            }
            added
        };
        let mut cluster = Cluster::stopped(&create(&directory, "new"), 1, FAST);
        let member = &mut cluster.members[0];
        let migration = execute(migrate(
            &source.members[0],
            member,
            &directory.join("unused.db"),
        ));
        let (said, added) = tokio::join!(migration, add_roles);
        println!("{}", said.expect("migrated"));
        member.start();
        member.serves().await;
        let roles = member
            .client()
            .call(AuthRoleListRequest {})
            .await
            .expect("listed")
            .roles;
        assert!(
            added.iter().all(|name| roles.contains(name)),
            "{added:?}, {roles:?}"
        );
    });
}

#[test]
fn a_failed_migration_allows_writes_again() {
    for (_, program) in programs() {
        run(async |directory| {
            let source = Cluster::start_program(&program, &directory, 1, FAST).await;
            let cluster = Cluster::stopped(&create(&directory, "new"), 3, FAST);
            let not_a_file = create(&directory, "migration.db");
            let said = execute(migrate(
                &source.members[0],
                &cluster.members[0],
                &not_a_file,
            ))
            .await;
            let said = said.expect_err("the snapshot cannot be written");
            assert!(
                said.contains("stopped all writes") && said.contains("accepts writes again"),
                "{said}"
            );
            source.members[0]
                .client()
                .put("k", "")
                .await
                .expect("writable");
            fs::remove_dir(&not_a_file).expect("writable");
            let again = execute(migrate(
                &source.members[0],
                &cluster.members[0],
                &not_a_file,
            ));
            again
                .await
                .expect("nothing of the first attempt is in the way");
        });
    }
}
