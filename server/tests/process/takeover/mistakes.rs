//! Members are switched with wrong or older directories, in a second attempt, or while one fails.

use std::{fs, process::Command};

use quorate_proto::etcdserverpb::DeleteRangeRequest;

use super::{Etcd, LIMIT, WAITING, assert_all_kept, assert_untouched, export, switch};
use crate::harness::{
    Acknowledged, Client, Member, PATIENT, QUORATE, Writers, assert_kept, copy_directory,
    eventually, execute, run,
};

async fn write(members: &[Member], prefix: &str) -> Acknowledged {
    let clients: Vec<Client> = members.iter().map(|it| it.client().clone()).collect();
    let writers = Writers::start(&clients, 1, prefix);
    writers.write(20).await;
    writers.stop().await
}

async fn compare(members: &[Member]) -> String {
    let mut command = Command::new(QUORATE);
    command
        .args(["member", "compare"])
        .args(members.iter().map(Member::data_dir));
    execute(command).await.expect("compared")
}

#[test]
fn members_with_wrong_directories_found_no_empty_cluster() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let mut cluster = etcd.start(&directory, 3, &[]).await;
        let acknowledged = write(&cluster.members, "w/").await;
        let third = cluster.members[2].peer_url();
        cluster.members[..2].iter_mut().for_each(Member::kill);
        // The first one finds etcd, and the second one a member that waits for the takeover.
        for index in 0..2 {
            let member = &mut cluster.members[index];
            member.set_program(QUORATE.as_ref());
            member.add_flags(&[&format!(
                "--data-dir={}",
                directory.join(format!("wrong{index}")).display()
            )]);
            let said = member.fails_to_start().await;
            assert!(
                said.contains("has already been bootstrapped") && said.contains(&third),
                "{said}"
            );
            switch(&mut cluster.members[2]);
            cluster.members[2].wait_for_log(WAITING).await;
        }
        cluster.members[2].kill();
        for member in &mut cluster.members[..2] {
            assert!(
                member
                    .fails_to_start()
                    .await
                    .contains("has already been bootstrapped")
            );
            member.add_flags(&[&format!("--data-dir={}", member.data_dir().display())]);
        }
        cluster.members.iter_mut().for_each(Member::start);
        assert_all_kept(&acknowledged, &cluster).await;
    });
}

#[test]
fn no_cluster_is_founded_above_the_data_of_a_member() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let mut cluster = etcd.start(&directory, 1, &[]).await;
        let member = &mut cluster.members[0];
        member.kill();
        member.set_program(QUORATE.as_ref());
        let meant = member.data_dir();
        for wrong in [member.files(), directory.clone()] {
            member.add_flags(&[&format!("--data-dir={}", wrong.display())]);
            let said = member.fails_to_start().await;
            assert!(
                said.contains(&format!(
                    "{} has no data, but {} has",
                    wrong.display(),
                    meant.display()
                )),
                "{said}"
            );
            assert!(!wrong.join("member").exists());
        }
        member.add_flags(&["--allow-nested-data"]);
        member.start();
        member.serves().await;
    });
}

#[test]
fn the_way_back_does_not_replay_the_log_in_wal_dir() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let wal_dir = format!("--wal-dir={}", directory.join("wal").display());
        let mut cluster = etcd.start(&directory, 1, &[&wal_dir]).await;
        let member = &mut cluster.members[0];
        for _ in 0..10 {
            member.client().put("deleted", "x").await.expect("put");
        }
        switch(member);
        member
            .wait_for_log("the files of etcd are no longer used")
            .await;
        member.serves().await;
        let key = "deleted".into();
        let delete = DeleteRangeRequest {
            key,
            ..Default::default()
        };
        member.client().call(delete).await.expect("deleted");
        member.client().put("kept", "x").await.expect("put");
        member.stop().await;
        assert!(member.files().join("wal").is_dir(), "launchers look for it");

        let file = directory.join("back.db");
        export(&cluster.members, &file, &[])
            .await
            .expect("exported");
        let member = &mut cluster.members[0];
        fs::remove_dir_all(member.data_dir()).expect("removed");
        execute(etcd.restore(&file, member))
            .await
            .expect("restored");
        member.set_program(&etcd.server);
        member.start();
        member.serves().await;
        assert!(
            member
                .client()
                .get("deleted")
                .await
                .expect("read")
                .is_none()
        );
        assert!(member.client().get("kept").await.expect("read").is_some());
    });
}

#[test]
fn a_late_member_keeps_the_writes_that_older_copies_lack() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let mut cluster = etcd.start(&directory, 3, &[]).await;
        let copy = |member: &Member| directory.join(format!("{}.copy", member.name()));
        for member in &mut cluster.members[..2] {
            member.kill();
            copy_directory(&member.data_dir(), &copy(member));
            member.start();
            member.serves().await;
        }
        let acknowledged = write(&cluster.members[2..], "w/").await;
        cluster.members[2].stop().await;
        cluster.members[..2].iter_mut().for_each(Member::kill);
        for member in &mut cluster.members[..2] {
            fs::remove_dir_all(member.data_dir()).expect("removed");
            fs::rename(copy(member), member.data_dir()).expect("moved");
            member.set_program(QUORATE.as_ref());
            member.start();
        }
        write(&cluster.members[..2], "later/").await;
        // They must not know the end of the chosen log only from memory.
        for member in &mut cluster.members[..2] {
            member.crash().await;
        }
        let late = &mut cluster.members[2];
        late.set_program(QUORATE.as_ref());
        let said = late.fails_to_start().await;
        assert!(said.contains("were started on older copies"), "{said}");
        assert_untouched(late);

        let file = directory.join("newer.db");
        let exported = export(&cluster.members[2..], &file, &["--allow-minority"]).await;
        exported.expect("exported");

        cluster.members[..2].iter_mut().for_each(Member::kill);
        let all = export(&cluster.members, &directory.join("all.db"), &[]).await;
        assert!(all.expect_err("no log has all").contains("an older log"));
        let compared = compare(&cluster.members).await;
        assert!(compared.contains("m3 has more of etcd's log"), "{compared}");
        cluster.members[2].add_flags(&["--force-new-cluster"]);
        cluster.members[2].start();
        cluster.members[2].serves().await;
        assert_kept(&acknowledged, &cluster.members[2]).await;
    });
}

#[test]
fn a_member_that_is_left_from_an_earlier_takeover_is_named() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let (mut cluster, file) = (
            etcd.start(&directory, 3, &[]).await,
            directory.join("back.db"),
        );
        let left_id = cluster.members[2].id().await;
        for index in [0, 2] {
            switch(&mut cluster.members[index]);
        }
        let mut acknowledged = write(&cluster.members[..1], "w/first/").await;
        cluster.members.iter_mut().for_each(Member::kill);
        export(&cluster.members[..2], &file, &[])
            .await
            .expect("exported");
        for member in &mut cluster.members[..2] {
            fs::remove_dir_all(member.data_dir()).expect("removed");
            execute(etcd.restore(&file, member))
                .await
                .expect("restored");
            member.set_program(&etcd.server);
            member.start();
        }
        acknowledged.extend(write(&cluster.members[..2], "w/second/").await);

        cluster.members[2].start();
        eventually("it answers", LIMIT, async || {
            cluster.members[2].status().await
        })
        .await;
        for (index, objection) in [
            (1, "lacks them"),
            (0, "knows this member with another data directory"),
        ] {
            switch(&mut cluster.members[index]);
            cluster.members[index]
                .wait_for_log(&format!("member {left_id:x} {objection}"))
                .await;
        }
        cluster.members[..2].iter().for_each(assert_untouched);
        cluster.members.pop();
        assert_all_kept(&acknowledged, &cluster).await;
    });
}

#[test]
fn four_of_five_serve_although_one_of_the_first_three_has_failed() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        // Three of five members have no one to spare, so none of them may miss an election timeout.
        let mut cluster = etcd.start(&directory, 5, PATIENT).await;
        cluster.members[..3].iter_mut().for_each(switch);
        let acknowledged = write(&cluster.members[..3], "w/").await;
        let mut failed = cluster.members.remove(0);
        failed.kill();
        for member in &cluster.members[..2] {
            member.loses_its_leader().await;
        }
        switch(&mut cluster.members[2]);
        cluster.members[2]
            .wait_for_log("has taken over etcd, but has no leader")
            .await;
        assert_untouched(&cluster.members[2]);
        switch(&mut cluster.members[3]);
        assert_all_kept(&acknowledged, &cluster).await;
    });
}

#[test]
fn no_member_is_forced_beside_etcd_or_a_later_log() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let mut cluster = etcd.start(&directory, 5, &[]).await;
        cluster.members[0].kill();
        let acknowledged = write(&cluster.members[1..2], "w/").await;
        let older = &mut cluster.members[0];
        older.set_program(QUORATE.as_ref());
        older.add_flags(&["--force-new-cluster"]);
        let said = older.fails_to_start().await;
        assert!(said.contains("is running"), "{said}");

        cluster.members.truncate(2);
        switch(&mut cluster.members[1]);
        cluster.members[1].wait_for_log(WAITING).await;
        let said = cluster.members[0].fails_to_start().await;
        assert!(said.contains("has a later log of etcd"), "{said}");
        cluster.members.iter().for_each(assert_untouched);

        cluster.members[1].kill();
        let compared = compare(&cluster.members).await;
        assert!(compared.contains("m2 has the newest data"), "{compared}");
        assert!(compared.contains("no majority of the voters"), "{compared}");
        let newer = &mut cluster.members[1];
        newer.add_flags(&["--force-new-cluster"]);
        newer.start();
        newer.serves().await;
        assert_kept(&acknowledged, newer).await;
    });
}
