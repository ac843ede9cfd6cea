//! Procedures for etcd that treat `member/` as the data, and scripts that read its log.

use std::fs;

use quorate_proto::etcdserverpb::{MemberAddRequest, MemberRemoveRequest};

use super::{Etcd, LIMIT};
use crate::{
    harness::{Cluster, FAST, Member, eventually, execute, programs, run, save},
    snapshots::{Contents, create, fill},
};

const ESTABLISHED: &str = "established TCP streaming connection with remote peer";

#[test]
fn directories_that_etcdutl_has_restored_are_served() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let (mut cluster, file) = (
            Cluster::start(&directory, 3, FAST).await,
            directory.join("db"),
        );
        let client = cluster.members[0].client().clone();
        fill(&client).await;
        let (expected, before) = (Contents::of(&client).await, cluster.members[0].id().await);
        save(&client, &file).await;
        client.put("later", "").await.expect("put");
        cluster.members.iter_mut().for_each(Member::kill);
        for (index, member) in cluster.members.iter_mut().enumerate() {
            fs::remove_dir_all(member.files()).expect("removed");
            let (mut restore, elsewhere) =
                (etcd.restore(&file, member), directory.join("restored"));
            // The first one is restored in place, the others are moved there.
            if index > 0 {
                restore.arg("--data-dir").arg(&elsewhere);
            } else {
                fs::remove_dir(member.data_dir()).expect("nothing is left beside member/");
            }
            execute(restore).await.expect("restored");
            if index > 0 {
                fs::rename(elsewhere.join("member"), member.files()).expect("moved");
                fs::remove_dir(elsewhere).expect("empty");
            }
            member.start();
        }
        for member in &cluster.members {
            member.serves().await;
            Contents::of(member.client())
                .await
                .assert_same(&expected, member.name());
        }
        assert_eq!(cluster.members[0].id().await, before);
    });
}

#[test]
fn a_member_is_added_again_after_its_member_directory_was_removed() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        let (client, member) = (cluster.members[0].client().clone(), &mut cluster.members[2]);
        let remove = MemberRemoveRequest {
            id: member.id().await,
        };
        eventually("removed", LIMIT, async || client.call(remove).await).await;
        member.ends(LIMIT).await;
        let logged = member.log().len();
        member.start();
        member.ends(LIMIT).await;
        let log = member.log().split_off(logged);
        assert!(
            log.contains("the member has been permanently removed from the cluster"),
            "{log}"
        );
        assert!(!log.contains(ESTABLISHED), "{log}");

        fs::remove_dir_all(member.files()).expect("removed");
        member.add_flags(&["--initial-cluster-state=existing"]);
        member.fails_to_start().await;
        assert!(!member.files().exists(), "there is no data yet");
        let add = MemberAddRequest {
            peer_ur_ls: vec![member.peer_url()],
            is_learner: false,
        };
        eventually("added", LIMIT, async || client.call(add.clone()).await).await;
        member.start();
        member.serves().await;
        assert!(member.files().is_dir());
    });
}

#[test]
fn etcd_refuses_the_directory_of_quorate() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 1, FAST).await;
        let member = &mut cluster.members[0];
        member.client().put("a", "b").await.expect("put");
        member.kill();
        etcd.assert_refuses(member).await;
        member.add_flags(&[&format!("--wal-dir={}", directory.join("wal").display())]);
        etcd.assert_refuses(member).await;
        member.start();
        member.serves().await;
        assert!(member.client().get("a").await.expect("read").is_some());
    });
}

#[test]
fn a_restarted_member_logs_whether_it_still_belongs_to_the_cluster() {
    for (name, program) in programs() {
        run(async |directory| {
            let mut cluster = Cluster::start_program(&program, &directory, 2, FAST).await;
            let member = &mut cluster.members[0];
            member.kill();
            fs::remove_file(directory.join("m1.log")).expect("removed");
            member.start();
            member.wait_for_log(ESTABLISHED).await;

            member.kill();
            let (other, empty) = (&mut cluster.members[1], create(&directory, name));
            other.kill();
            other.add_flags(&[
                &format!("--data-dir={}", empty.display()),
                &format!("--initial-cluster=m2={}", other.peer_url()),
            ]);
            other.start();
            other.serves().await;
            let member = &mut cluster.members[0];
            fs::remove_file(directory.join("m1.log")).expect("removed");
            member.start();
            member
                .wait_for_log(r#""error":"cluster ID mismatch""#)
                .await;
            assert!(!member.log().contains(ESTABLISHED), "{name}");
        });
    }
}
