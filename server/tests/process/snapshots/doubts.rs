//! A command that succeeds has used the backup that the operator meant. If that is in doubt, it lists the candidates.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use super::{create, text};
use crate::{
    doctor::{finds, loses},
    harness::{
        Cluster, FAST, FAST_ALONE, Member, Observed as _, PATIENT, QUORATE, copy_directory,
        eventually, execute, run,
    },
};

const LIMIT: Duration = Duration::from_secs(60);

/// A directory with backups.
pub(crate) struct Backups(pub(crate) PathBuf);

impl Backups {
    pub(crate) fn add_to(&self, member: &mut Member) {
        member.add_flags(&[
            &format!("--backup-to={}", text(&self.0)),
            "--backup-interval=100ms",
        ]);
    }

    pub(crate) async fn ask(&self, words: &[&str]) -> Result<String, String> {
        let mut command = Command::new(QUORATE);
        command.arg("backup").args(words).arg(&self.0);
        execute(command).await
    }

    /// Puts keys, and waits until a backup has them. Returns their revision.
    pub(crate) async fn write(&self, member: &Member, count: usize) -> i64 {
        let mut revision = 0;
        for number in 0..count {
            let put = async || member.client().put(&format!("k{number}"), "v").await;
            revision = eventually("a put", LIMIT, put).await;
        }
        let listed = async || {
            self.ask(&["list", "--all"])
                .await?
                .containing(&format!(" {revision}  "))
        };
        eventually("the revision is in a backup", LIMIT, listed).await;
        revision
    }

    /// Restores to a new directory beside the backups.
    pub(crate) async fn restore(&self, flags: &[&str]) -> Result<String, String> {
        let target = self.0.with_file_name("restored");
        let _ = fs::remove_dir_all(&target);
        self.ask(&[&["restore", "--data-dir", text(&target)], flags].concat())
            .await
    }

    /// Expects a refusal for this reason, and runs the command that it offers for this revision.
    pub(crate) async fn assert_offers(&self, reason: &str, revision: i64) {
        let said = self.restore(&[]).await.expect_err("it is in doubt");
        assert!(said.contains(reason), "{said}");
        let mut lines = said
            .lines()
            .skip_while(|it| !it.contains(&format!("# revision {revision} ")));
        let offered = lines
            .nth(1)
            .unwrap_or_else(|| panic!("no revision {revision} in {said}"));
        let mut command = Command::new("sh");
        command.args(["-c", &offered.replacen("quorate", QUORATE, 1)]);
        let said = execute(command).await.expect("the command works");
        assert!(
            said.contains(&format!("restored revision {revision} ")),
            "{said}"
        );
    }

    pub(crate) async fn assert_restores(&self, revision: i64) {
        let said = self.restore(&[]).await.expect("no doubt");
        assert!(
            said.contains(&format!("restored revision {revision} ")),
            "{said}"
        );
    }
}

/// Waits until the member names a doubt in its log, its metrics, and the doctor.
pub(crate) async fn assert_warns(member: &Member, reason: &str) {
    member.wait_for_log(reason).await;
    finds(member, "warning backups-in-doubt").await;
    assert!(member.client().metric("quorate_backup_doubts").await > 0.0);
}

pub(crate) fn alone(directory: &Path, name: &str) -> Cluster {
    Cluster::stopped(&create(directory, name), 1, FAST_ALONE)
}

#[test]
fn a_running_copy_does_not_take_the_backups_over() {
    run(async |directory| {
        let backups = Backups(directory.join("backups"));
        let (mut original, mut copy) = (alone(&directory, "original"), alone(&directory, "copy"));
        let (original, copy) = (&mut original.members[0], &mut copy.members[0]);
        backups.add_to(original);
        original.start();
        backups.write(original, 2).await;
        original.stop().await;
        copy_directory(&original.data_dir(), &copy.data_dir());
        // The copy gets ahead before it writes backups, so that no revision has a backup of both clusters.
        copy.start();
        for _ in 0..20 {
            eventually("a put", LIMIT, async || copy.client().put("k", "v").await).await;
        }
        copy.stop().await;
        // Each start begins a term, and both clusters are to have the same one.
        original.start();
        original.serves().await;
        original.crash().await;
        backups.write(original, 1).await;
        backups.add_to(copy);
        copy.start();
        let of_copy = backups.write(copy, 1).await;
        assert_warns(original, "different histories").await;
        copy.kill();

        let revision = backups.write(original, 1).await;
        backups.assert_offers("different histories", revision).await;
        backups.assert_offers("different histories", of_copy).await;

        // Both clusters have begun a series in the same term, so only the revisions tell them apart.
        for series in fs::read_dir(&backups.0).expect("readable").flatten() {
            let mut files = fs::read_dir(series.path()).expect("readable").flatten();
            if !files.any(|it| {
                it.file_name()
                    .to_string_lossy()
                    .contains(&format!("Z_{revision}."))
            }) {
                fs::remove_dir_all(series.path()).expect("removed");
            }
        }
        loses(original, "backups-in-doubt").await;
        backups.assert_restores(revision).await;
    });
}

#[test]
fn members_notice_that_each_has_its_own_directory() {
    run(async |directory| {
        let mut cluster = Cluster::stopped(&directory, 3, FAST);
        let all = [0, 1, 2].map(|it| Backups(directory.join(format!("backups-{it}"))));
        for (member, backups) in cluster.members.iter_mut().zip(&all) {
            backups.add_to(member);
            member.start();
        }
        let mut revisions = Vec::new();
        for (member, backups) in cluster.members.iter().zip(&all) {
            let leads = async || {
                let id = member.id().await;
                for other in &cluster.members {
                    let _ = other.client().move_leader(id).await;
                }
                member.serves().await.leader.equal_to(id)
            };
            member.serves().await;
            eventually("the member leads", LIMIT, leads).await;
            revisions.push(backups.write(member, 2).await);
        }
        for (position, member) in cluster.members.iter().enumerate() {
            assert_warns(member, "do not share this location").await;
            if position < 2 {
                let fails = async || {
                    all[position]
                        .ask(&["verify"])
                        .await
                        .err()
                        .such_that(Option::is_some)
                };
                eventually("the outdated directory fails", LIMIT, fails).await;
                all[position]
                    .assert_offers("on the other machines", revisions[position])
                    .await;
            }
        }
    });
}

#[test]
fn a_forced_cluster_is_the_default_only_if_it_had_the_last_backed_up_revision() {
    run(async |directory| {
        let backups = Backups(directory.join("backups"));
        let (mut current, mut stale) = (alone(&directory, "current"), alone(&directory, "stale"));
        let (current, stale) = (&mut current.members[0], &mut stale.members[0]);
        backups.add_to(current);
        current.start();
        backups.write(current, 1).await;
        current.stop().await;
        copy_directory(&current.data_dir(), &stale.data_dir());
        current.start();
        let newest = backups.write(current, 3).await;
        current.stop().await;

        // Each member overtakes the backups before it writes any, and restarts in between.
        let force = async |member: &mut Member, name: &str| {
            let own = Backups(directory.join(name));
            copy_directory(&backups.0, &own.0);
            member.add_flags(&["--force-new-cluster", "--backup-to="]);
            member.start();
            member.serves().await;
            for _ in 0..5 {
                member.client().put("later", "v").await.expect("put");
            }
            member.kill();
            member.add_flags(&["--force-new-cluster=false"]);
            own.add_to(member);
            member.start();
            let revision = own.write(member, 1).await;
            (own, revision)
        };
        let (own, revision) = force(current, "of-current").await;
        own.assert_restores(revision).await;
        let (own, _) = force(stale, "of-stale").await;
        assert_warns(stale, "several origins").await;
        own.assert_offers("several origins", newest).await;
    });
}

#[test]
fn a_cluster_that_is_set_up_again_writes_backups_at_once() {
    run(async |directory| {
        let backups = Backups(directory.join("backups"));
        let mut cluster = alone(&directory, "cluster");
        let member = &mut cluster.members[0];
        backups.add_to(member);
        member.start();
        let of_trial = backups.write(member, 20).await;
        member.kill();
        fs::remove_dir_all(member.data_dir()).expect("removed");
        member.start();
        assert_warns(member, "several origins").await;
        for _ in 0..30 {
            member.client().put("k", "v").await.expect("put");
        }
        let real = backups.write(member, 1).await;
        backups.assert_offers("several origins", real).await;
        backups.assert_offers("several origins", of_trial).await;
    });
}

#[test]
fn the_own_directory_of_a_leader_that_has_died_is_in_doubt() {
    run(async |directory| {
        let mut cluster = Cluster::stopped(&directory, 3, PATIENT);
        let all = [0, 1, 2].map(|it| Backups(directory.join(format!("backups-{it}"))));
        for (member, backups) in cluster.members.iter_mut().zip(&all) {
            backups.add_to(member);
            member.start();
        }
        let leader = cluster.leader().await;
        let (member, own) = (&mut cluster.members[leader], &all[leader]);
        let revision = own.write(member, 2).await;
        let is_marked = async || own.ask(&["verify"]).await.err().such_that(Option::is_some);
        eventually("the leader marks its directory", LIMIT, is_marked).await;
        member.kill();
        own.assert_offers("on the other machines", revision).await;
    });
}
