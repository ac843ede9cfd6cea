//! Directories of etcd that are not taken over. etcd can still start with them.

use std::{fs, os::unix::fs::FileExt as _};

use quorate_proto::etcdserverpb::{AlarmRequest, AlarmType, alarm_request::AlarmAction};

use super::{Etcd, LIMIT, doctor::doctor, export, switch};
use crate::{
    full_disk::Mounted,
    harness::{Cluster, Member, Observed as _, QUORATE, creating, eventually, execute, run},
    snapshots::{create, text},
};

/// Checks the error of Quorate, and that etcd starts afterwards.
async fn assert_refused(etcd: &Etcd, member: &mut Member, flags: &[&str], expected: &str) {
    member.kill();
    member.set_program(QUORATE.as_ref());
    let mut command = member.command();
    command.args(flags);
    let said = execute(command).await.expect_err("refused");
    assert!(said.contains(expected), "{said}");
    member.set_program(&etcd.server);
    member.start();
    member.serves().await;
}

#[test]
fn unsafe_takeovers_are_refused() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let wal_dir = format!("--wal-dir={}", directory.join("wal").display());
        let mut cluster = etcd.start(&directory, 1, &[&wal_dir]).await;
        let member = &mut cluster.members[0];
        member.client().put("a", "b").await.expect("put");

        let mut beside = Cluster::stopped(&create(&directory, "beside"), 1, &[&wal_dir]);
        let beside = &mut beside.members[0];
        beside.add_flags(&[&format!("--data-dir={}", member.data_dir().display())]);
        assert!(beside.fails_to_start().await.contains("in use by etcd"));

        let off = "--take-over-etcd=false";
        assert_refused(&etcd, member, &[off], "--take-over-etcd is false").await;
        assert_refused(&etcd, member, &["--wal-dir="], "no log files").await;
        let link = create(&create(&directory, "etcd"), "data").join("new.etcd");
        std::os::unix::fs::symlink(member.data_dir(), &link).expect("a link");
        assert_refused(
            &etcd,
            member,
            &[&format!("--data-dir={}", link.display())],
            "Gardener",
        )
        .await;
        let stale = create(&member.files(), "wal").join("0000000000000000-0000000000000000.wal");
        fs::write(&stale, "").expect("writable");
        assert_refused(&etcd, member, &[], "have different logs of etcd").await;
        fs::remove_file(stale).expect("removed");

        let fence = AlarmRequest {
            action: AlarmAction::Activate.into(),
            member_id: member.id().await,
            alarm: AlarmType::Corrupt.into(),
        };
        member.client().call(fence).await.expect("raised");
        assert_refused(&etcd, member, &[], "it has the alarm CORRUPT").await;
    });
}

#[test]
fn the_advice_for_a_damaged_log_of_etcd_saves_its_database() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let mut cluster = etcd.start(&directory, 1, &[]).await;
        let member = &mut cluster.members[0];
        member.client().put("a", "b").await.expect("put");
        member.stop().await;
        let log = member
            .files()
            .join("wal/0000000000000000-0000000000000000.wal");
        let log = fs::File::options().write(true).open(log).expect("writable");
        log.write_all_at(b"xxx", 40).expect("writable");

        member.set_program(QUORATE.as_ref());
        let said = member.fails_to_start().await;
        assert!(said.contains("quorate restore --skip-hash-check"), "{said}");
        let damaged = directory.join("damaged");
        fs::rename(member.data_dir(), &damaged).expect("moved");
        let database = damaged.join("member/snap/db");
        let restore = [QUORATE, "restore", "--skip-hash-check", text(&database)];
        execute(creating(&restore, member)).await.expect("restored");
        member.start();
        member.serves().await;
        assert!(member.client().get("a").await.expect("read").is_some());
    });
}

#[test]
fn a_takeover_needs_space_beside_the_files_of_etcd() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let place = directory.join("m1");
        // The log of etcd takes 128 MB, and that of Quorate 67 MB.
        let Some(mounted) = Mounted::new(&place, 160) else {
            return;
        };
        let mut cluster = etcd.start(&directory, 1, &[]).await;
        let member = &mut cluster.members[0];
        // etcd creates its spare log segment (64 MB) in the background. Without it, the takeover
        // would have enough space.
        let spare = member.files().join("wal/0.tmp");
        eventually("etcd has its spare segment", LIMIT, async || {
            fs::metadata(&spare)?.len().such_that(|it| *it > 0)
        })
        .await;
        let said = doctor(member, &[], &[]).await.expect_err("a failure");
        assert!(said.contains("[free-space]"), "{said}");
        assert_refused(&etcd, member, &[], "MB beside its files, but only").await;
        mounted.resize(240);
        switch(member);
        member.serves().await;
    });
}

#[test]
fn a_failed_first_start_of_etcd_counts_as_no_data() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let member = &mut etcd.stopped(&directory, 1).members[0];
        member.add_flags(&["--initial-cluster-state=existing"]);
        member.fails_to_start().await;
        assert!(member.files().join("snap/db").exists());
        member.add_flags(&["--initial-cluster-state=new"]);
        member.set_program(QUORATE.as_ref());
        member.start();
        member.serves().await;
    });
}

#[test]
fn writes_to_etcd_after_an_import_in_place_are_not_dropped() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let mut cluster = etcd.start(&directory, 1, &[]).await;
        let member = &mut cluster.members[0];
        member.client().put("a", "imported").await.expect("put");
        member.kill();
        let data_dir = member.data_dir();
        let import = [QUORATE, "restore", text(&data_dir), "--bump-revision=0"];
        execute(creating(&import, member)).await.expect("imported");
        member.start();
        member.serves().await;
        member.client().put("b", "later").await.expect("put");
        let both = format!(
            "{}/member has the files of Quorate, and also",
            data_dir.display()
        );
        assert_refused(&etcd, member, &[], &both).await;
        member.kill();
        let exported = export(&cluster.members, &directory.join("db"), &[]).await;
        assert!(
            exported
                .expect_err("either may be newer")
                .contains("move the outdated ones away")
        );
        // The error's advice for keeping the data of etcd.
        let unwanted = create(&directory, "unwanted");
        for file in fs::read_dir(data_dir.join("member"))
            .expect("readable")
            .flatten()
        {
            if file.path().is_file() {
                fs::rename(file.path(), unwanted.join(file.file_name())).expect("moved");
            }
        }
        let member = &mut cluster.members[0];
        member.set_program(QUORATE.as_ref());
        member.start();
        member.serves().await;
        assert!(member.client().get("b").await.expect("read").is_some());
    });
}

#[test]
fn a_restored_member_starts_after_the_files_of_etcd_were_moved_away() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let member = &mut etcd.start(&directory, 1, &[]).await.members[0];
        member.client().put("a", "imported").await.expect("put");
        member.kill();
        let import = creating(&[QUORATE, "restore", text(&member.data_dir())], member);
        execute(import).await.expect("imported");
        for name in ["snap", "wal"] {
            fs::rename(member.files().join(name), directory.join(name)).expect("moved");
        }
        member.set_program(QUORATE.as_ref());
        member.start();
        member.serves().await;
        assert!(member.client().get("a").await.expect("read").is_some());
    });
}

#[test]
fn the_imported_files_of_etcd_are_set_aside() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        for is_recorded in [true, false] {
            let mut cluster = etcd
                .start(&create(&directory, &is_recorded.to_string()), 1, &[])
                .await;
            let member = &mut cluster.members[0];
            member.client().put("a", "imported").await.expect("put");
            member.kill();
            let data_dir = member.data_dir();
            let import = creating(&[QUORATE, "restore", text(&data_dir)], member);
            execute(import).await.expect("imported");
            if !is_recorded {
                // As an early build has left the directory.
                fs::remove_file(data_dir.join("replaces")).expect("removed");
            }
            member.set_program(QUORATE.as_ref());
            member.start();
            member.serves().await;
            member.crash().await;
            assert!(member.client().get("a").await.expect("read").is_some());
            assert!(member.files().join("etcd/snap/db").exists());
            assert_eq!(fs::read_dir(&data_dir).expect("readable").count(), 1);
        }
    });
}

#[test]
fn the_directory_of_a_launcher_is_refused_unless_it_has_the_data_of_quorate() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 1, &[]).await;
        let member = &mut cluster.members[0];
        member.kill();
        let mut own = member.data_dir();
        for (end, launcher) in [
            ("etcd/data/new.etcd", "Gardener"),
            ("k0s/etcd", "k0s"),
            ("rke2/server/db/etcd", "RKE2 or k3s"),
        ] {
            let path = directory.join(end);
            fs::create_dir_all(&path).expect("writable");
            member.add_flags(&[&format!("--data-dir={}", path.display())]);
            let said = member.fails_to_start().await;
            assert!(said.contains(&format!("directory of {launcher}")), "{said}");
            fs::remove_dir(&path).expect("it is still empty");
            fs::rename(own, &path).expect("moved");
            member.start();
            member.serves().await;
            member.kill();
            own = path;
        }
    });
}
