//! Restores with `--generation`, and the backups of several generations in one location.

use std::{
    ffi::OsStr,
    fs::{self, File},
    os::unix::{ffi::OsStrExt as _, fs::symlink},
    time::Duration,
};

use super::{
    doubts::{Backups, alone, assert_warns},
    text,
};
use crate::harness::{Cluster, FAST, Member, copy_directory, eventually, run};

const LIMIT: Duration = Duration::from_secs(60);

fn restart_as(member: &mut Member, generation: &str) {
    if member.is_running() {
        member.kill();
    }
    member.add_flags(&["--auto-join", &format!("--generation={generation}")]);
    member.start();
}

async fn count_keys(member: &Member) -> usize {
    member.serves().await;
    member.client().get("k0").await.expect("a read");
    member.client().local("k").await.expect("keys").len()
}

#[test]
fn the_commands_neither_miss_nor_guess_a_later_generation() {
    run(async |directory| {
        let first = Backups(directory.join("backups"));
        let second = Backups(first.0.join("generation-2"));
        let mut cluster = alone(&directory, "member");
        let member = &mut cluster.members[0];
        first.add_to(member);
        restart_as(member, "1");
        let old = first.write(member, 2).await;
        // Foreign files fail no listing.
        fs::create_dir(first.0.join(OsStr::from_bytes(b"1\xff\x01"))).expect("writable");
        fs::write(first.0.join("generation-3"), "").expect("writable");
        symlink("2-loop", first.0.join("2-loop")).expect("writable");
        restart_as(member, "2 backup");
        let new = second.write(member, 3).await;
        member.kill();

        first.assert_offers("generation 2 has backups", old).await;
        first.assert_offers("generation 2 has backups", new).await;
        second
            .restore(&[])
            .await
            .expect("the folder names its generation");
        first
            .restore(&[&format!("--revision={old}")])
            .await
            .expect("so does the revision");
        first.ask(&["verify"]).await.expect("all are intact");

        for series in fs::read_dir(&second.0)
            .expect("readable")
            .flatten()
            .filter(|it| it.file_name() != "restored")
        {
            let files = fs::read_dir(series.path()).expect("readable").flatten();
            files.for_each(|it| fs::write(it.path(), "").expect("writable"));
        }
        let said = first
            .ask(&["verify"])
            .await
            .expect_err("the current backups are destroyed");
        assert!(said.contains("of generation 2: FAILED"), "{said}");
        fs::remove_dir_all(&second.0)
            .and_then(|()| fs::create_dir(&second.0))
            .expect("writable");
        first.ask(&["verify"]).await.expect_err("they are deleted");
        first
            .assert_offers("generation 2 has no backups", old)
            .await;
    });
}

#[test]
fn a_drill_in_the_same_location_is_never_restored_in_silence() {
    run(async |directory| {
        let backups = Backups(directory.join("backups"));
        let (mut production, mut drill) =
            (alone(&directory, "production"), alone(&directory, "drill"));
        let (production, drill) = (&mut production.members[0], &mut drill.members[0]);
        backups.add_to(production);
        backups.add_to(drill);
        restart_as(production, "1");
        backups.write(production, 2).await;
        restart_as(drill, "2 backup");
        Backups(backups.0.join("generation-2"))
            .write(drill, 5)
            .await;
        drill.kill();
        // Production is quiet, so no later backup shows that it has outlived the drill.
        assert_warns(production, "as in a restore drill").await;

        production.kill();
        fs::remove_dir_all(production.data_dir()).expect("removed");
        production.start();
        production.wait_for_log("3 backup of=1 id=").await;
        restart_as(production, "3 backup");
        production.wait_for_log("cannot read the source").await;
        restart_as(production, "3 backup of=1");
        assert_eq!(count_keys(production).await, 2);
    });
}

#[test]
fn a_stale_survivor_needs_the_consent_of_the_operator() {
    run(async |directory| {
        let flags = [FAST, &["--auto-join", "--generation=1"]].concat();
        let mut cluster = Cluster::start(&directory, 3, &flags).await;
        let put = async |member: &Member, key: &str| {
            let put = async || member.client().put(key, "v").await;
            eventually("a put", LIMIT, put).await
        };
        put(&cluster.members[2], "k0").await;
        restart_as(&mut cluster.members[2], "2 survivor=m3");
        put(&cluster.members[0], "k1").await;
        let all_restart = |cluster: &mut Cluster, generation: &str| {
            cluster
                .members
                .iter_mut()
                .for_each(|it| restart_as(it, generation));
        };
        all_restart(&mut cluster, "2 survivor=m3");
        cluster.members[2]
            .wait_for_log("has a newer log than this member (revision 3 against 2)")
            .await;
        all_restart(&mut cluster, "2 survivor=m3 accept-loss");
        assert_eq!(count_keys(&cluster.members[0]).await, 1);

        // The restore has deleted nothing, and its undo is checked in the same way.
        all_restart(&mut cluster, "3 survivor=m3 of=1");
        cluster.members[2]
            .wait_for_log("set the generation to \\\"3 survivor=m")
            .await;
        let log = cluster.members[2].log();
        let advised = log
            .rsplit("set the generation to \\\"")
            .next()
            .and_then(|it| it.split('\\').next());
        all_restart(&mut cluster, advised.expect("a value"));
        assert_eq!(count_keys(&cluster.members[2]).await, 2);
    });
}

#[test]
fn a_lack_of_space_shows_while_the_earlier_generation_serves() {
    run(async |directory| {
        let flags = [FAST, &["--auto-join", "--generation=1"]].concat();
        let mut cluster = Cluster::start(&directory, 3, &flags).await;
        let (path, disk) = (
            directory.join("large.db"),
            rustix::fs::statvfs(&*directory).expect("a disk"),
        );
        // The file has no blocks. Its restore would not fit even on the empty disk.
        let sparse =
            File::create(&path).and_then(|it| it.set_len(disk.f_blocks * disk.f_frsize / 2));
        sparse.expect("a file system with holes");
        restart_as(
            &mut cluster.members[2],
            &format!("2 snapshot={}", text(&path)),
        );
        cluster.members[2]
            .wait_for_log("keep the other members running")
            .await;
        cluster.members[0].serves().await;
    });
}

#[test]
fn a_pod_in_another_namespace_waits() {
    run(async |directory| {
        let mut cluster = alone(&directory, "copy");
        let member = &mut cluster.members[0];
        member.add_flags(&[
            "--initial-cluster=m1=http://m1.store.production.svc.invalid:2380",
            "--initial-advertise-peer-urls=http://m1.store.drill.svc.invalid:2380",
        ]);
        restart_as(member, "1");
        member
            .wait_for_log("a copy of one in the namespace production")
            .await;
        assert!(!member.data_dir().exists());
        assert!(member.stop().await.success());
    });
}

#[test]
fn a_survivor_does_not_hide_a_newer_backup() {
    run(async |directory| {
        let backups = Backups(directory.join("backups"));
        let mut cluster = alone(&directory, "member");
        let (member, stale) = (&mut cluster.members[0], directory.join("stale"));
        backups.add_to(member);
        restart_as(member, "1");
        backups.write(member, 1).await;
        member.kill();
        copy_directory(&member.data_dir(), &stale);
        member.start();
        backups.write(member, 3).await;
        member.kill();
        fs::remove_dir_all(member.data_dir()).expect("removed");
        copy_directory(&stale, &member.data_dir());
        restart_as(member, "2 survivor=m1");
        member.wait_for_log("2 backup of=1 id=").await;
        restart_as(member, "2 survivor=m1 accept-loss");
        assert_eq!(count_keys(member).await, 1);
    });
}
