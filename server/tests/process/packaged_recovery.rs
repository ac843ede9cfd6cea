//! Restores and replacements with the member's configuration file, as for a service that a manager starts.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use crate::{
    harness::{Cluster, FAST, FAST_ALONE, Member, QUORATE, eventually, execute, run, save},
    snapshots::text,
};

const LIMIT: Duration = Duration::from_secs(60);

/// Writes the flags of a member to a file, with some more lines.
fn config_file(member: &Member, directory: &Path, more: &str) -> PathBuf {
    let (command, path) = (member.command(), directory.join("member.yml"));
    let flags = command
        .get_args()
        .map(|it| it.to_string_lossy().replacen("--", "", 1));
    let line = |flag: String| {
        flag.split_once('=')
            .map(|(name, value)| format!("{name}: '{value}'\n"))
    };
    fs::write(&path, flags.filter_map(line).collect::<String>() + more).expect("writable");
    path
}

async fn quorate(arguments: &[&str], file: &Path) -> Result<String, String> {
    let mut command = Command::new(QUORATE);
    command
        .env_clear()
        .args(arguments)
        .args(["--config-file", text(file)]);
    execute(command).await
}

fn assert_names_the_owner(said: &str, member: &Member) {
    let chown = said
        .lines()
        .any(|it| it.contains("chown -R ") && it.ends_with(text(&member.data_dir())));
    assert_eq!(chown, rustix::process::geteuid().is_root(), "{said}");
}

#[test]
fn a_member_is_replaced_with_its_file_and_then_starts_as_usual() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        let file = config_file(&cluster.members[2], &directory, "");
        let mut check = Command::new(QUORATE);
        check.args([
            "config",
            "check",
            "--config-file",
            text(&file),
            "--join=http://127.0.0.1:1",
        ]);
        execute(check)
            .await
            .expect("--join replaces the members in the file");
        cluster.members[0]
            .client()
            .put("a", "1")
            .await
            .expect("put");
        let member = &mut cluster.members[2];
        let old_id = member.id().await;
        member.kill();
        fs::remove_dir_all(member.data_dir()).expect("removed");
        let backups = directory.join("backups");
        let file = config_file(
            member,
            &directory,
            &format!("backup-to: {}", text(&backups)),
        );
        // The other members must have been connected for five seconds.
        let replace = ["member", "replace", member.name(), "--exit-when-joined"];
        let said = eventually("a replacement", LIMIT, async || {
            quorate(&replace, &file).await
        })
        .await;
        assert!(said.contains("systemctl start quorate"), "{said}");
        assert_names_the_owner(&said, member);
        assert!(!backups.exists());
        let again = quorate(&["member", "replace", "typo", "--exit-when-joined"], &file).await;
        assert!(
            again
                .expect_err("it has data")
                .contains("nothing was replaced")
        );

        member.start();
        assert_ne!(member.id().await, old_id);
        cluster.wait_until_caught_up().await;
        assert_eq!(
            cluster.members[2]
                .client()
                .local("a")
                .await
                .expect("read")
                .len(),
            1
        );
    });
}

#[test]
fn restores_take_the_file_and_flags_win() {
    run(async |directory| {
        let (backups, snapshot) = (directory.join("backups"), directory.join("saved.db"));
        let flags = [
            &format!("--backup-to={}", text(&backups)),
            "--memory-limit=2GiB",
            "--backup-retention=7d",
        ];
        let mut cluster = Cluster::start(&directory, 1, &[FAST_ALONE, &flags].concat()).await;
        let member = &mut cluster.members[0];
        member.wait_for_log("full backup written").await;
        member.client().put("a", "1").await.expect("put");
        save(member.client(), &snapshot).await;
        member.stop().await;
        let file = config_file(member, &directory, "");

        let elsewhere = directory.join("elsewhere");
        let restore = [
            "backup",
            "restore",
            text(&backups),
            "--time",
            "0s",
            "--data-dir",
            text(&elsewhere),
        ];
        // The time of a backup is rounded up to a second.
        let said = eventually("a restore", LIMIT, async || quorate(&restore, &file).await).await;
        assert!(said.contains(&format!("data-dir: {elsewhere:?}")), "{said}");

        let restore = ["restore", text(&snapshot)];
        let said = quorate(&restore, &file)
            .await
            .expect_err("the directory has data");
        assert!(said.contains("not empty"), "{said}");
        fs::remove_dir_all(member.data_dir()).expect("removed");
        let said = quorate(&restore, &file).await.expect("restored");
        assert_names_the_owner(&said, member);
        member.start();
        member.serves().await;
        assert!(member.client().get("a").await.expect("read").is_some());

        fs::write(
            &file,
            format!(
                "join: http://127.0.0.1:1\ndata-dir: {}",
                text(&directory.join("new"))
            ),
        )
        .expect("writable");
        let said = quorate(&restore, &file)
            .await
            .expect_err("it would be a cluster of its own");
        assert!(said.contains("add --initial-cluster"), "{said}");
    });
}

#[test]
fn the_check_of_a_file_refuses_a_log_that_the_start_would_refuse() {
    run(async |directory| {
        let file = directory.join("member.yml");
        for key in ["log-outputs", "audit-log"] {
            // A file cannot be a directory, even for root.
            fs::write(&file, format!("{key}: {}/log", text(&file))).expect("writable");
            let said = quorate(&["config", "check"], &file).await.expect_err(key);
            assert!(said.contains("member.yml/log"), "{said}");
        }
    });
}
