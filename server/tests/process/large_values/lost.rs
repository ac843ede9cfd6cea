//! Values that no member has: they are named, and can be given up or left out of a salvage.

use std::{path::Path, process::Command};

use quorate_proto::etcdserverpb::{PutRequest, SnapshotRequest};
use tonic::Code;

use super::*;
use crate::{
    divergence::{DIVERGED, roll_back_followers},
    harness::{QUORATE, execute, put, save},
    snapshots::text,
    storage_faults::{FIRST_SEGMENT, flip_in_last},
};

const LAST_KEY: &str = "k/0099";

/// Flips a bit in the first value of this key.
fn damage_key(member: &Member, key: usize) {
    let value = value(key, 0);
    let has_value = |path: &PathBuf| {
        let content = fs::read(path).expect("readable");
        content.windows(16).any(|it| it == &value.as_bytes()[..16])
    };
    let path = value_files(member).into_iter().find(has_value);
    flip_in_last(&path.expect("a file"), &value.as_bytes()[..16]);
}

/// The log can then be applied only to a checkpoint.
fn damage_first_entry(member: &Member) {
    flip_in_last(&member.files().join(FIRST_SEGMENT), b"k/0000");
}

/// Returns the exit code and the output.
async fn export(members: &[Member], output: &Path, flags: &[&str]) -> (i32, String) {
    let mut command = Command::new(QUORATE);
    command.args(["export", "--output", text(output)]);
    command
        .args(flags)
        .args(members.iter().map(Member::data_dir));
    let output = quorate_runtime::task::run_blocking(move || command.output()).await;
    let output = output.expect("it starts");
    let said = [output.stdout, output.stderr].concat();
    let code = output.status.code().expect("no signal");
    (code, String::from_utf8_lossy(&said).into_owned())
}

pub(super) async fn inspect(path: &Path, arguments: &[&str]) -> Result<String, String> {
    let mut command = Command::new(QUORATE);
    command.args(["inspect", text(path)]).args(arguments);
    execute(command).await
}

/// Puts the last key with `ignore_value`, which reads its stored value. Then overwrites that value.
async fn keep_and_overwrite(client: &Client) {
    let keep = PutRequest {
        ignore_value: true,
        ..put(LAST_KEY, "")
    };
    client.call(keep).await.expect("the value is intact");
    client.put(LAST_KEY, "new").await.expect("a leader");
}

#[test]
fn a_lost_value_is_named_and_can_be_given_up() {
    run(async |directory| {
        let backups = directory.join("backups");
        let mut cluster = filled(&directory, 1).await;
        let member = &mut cluster.members[0];
        assert!(member.stop().await.success());
        damage(member);
        member.add_flags(&["--backup-to", text(&backups), "--backup-interval=100ms"]);
        member.start();
        member.serves().await;
        let client = member.client();
        for refused in [
            client.get(LAST_KEY).await.err(),
            client.local("k/").await.err(),
        ] {
            let refused = refused.expect("not served");
            assert_eq!(refused.code(), Code::Unavailable, "{refused}");
            assert!(refused.message().contains(LAST_KEY), "{refused}");
        }
        member.wait_for_log("no member has sent these").await;
        member.wait_for_log("backup failed").await;
        let is_empty = async || fs::read_dir(&backups)?.next().such_that(Option::is_none);
        eventually("no directory of a failed backup", LIMIT, is_empty).await;
        let mut blobs = client.call(SnapshotRequest {}).await.expect("it begins");
        let end = loop {
            if let Err(end) = blobs.message().await.map(|it| it.expect("no clean end")) {
                break end;
            }
        };
        assert_eq!(end.code(), Code::DataLoss, "{end}");
        let mut doctor = Command::new(QUORATE);
        doctor.args(["doctor", "--endpoints", &member.client_url()]);
        let findings = execute(doctor).await.expect_err("a failure");
        assert!(findings.contains(LAST_KEY), "{findings}");

        let mut watch = client.watch_with("k/", 0, true).await.expect("a watcher");
        let put = client.put(LAST_KEY, value(KEYS - 1, 0)).await;
        let revision = put.expect("a put needs no old value");
        let cancelled = watch.response().await.expect("the stream goes on");
        assert!(cancelled.canceled && cancelled.cancel_reason.contains(LAST_KEY));
        drop(watch);
        let physical = true;
        let compacted = client.call(CompactionRequest { revision, physical });
        compacted.await.expect("compacted");

        assert_has_all(member, 0).await;
        save(client, &directory.join("snapshot")).await;
        member.wait_for_log("full backup written").await;
        metric_becomes(member, "quorate_values_damaged", 0).await;
    });
}

#[test]
fn an_export_takes_each_value_from_any_directory() {
    run(async |directory| {
        let mut cluster = filled(&directory, 3).await;
        for member in &mut cluster.members {
            member.kill();
        }
        for (key, member) in cluster.members.iter().enumerate() {
            damage_key(member, 50 + key);
        }
        let members = &cluster.members;
        let (code, said) = export(members, &directory.join("plain"), &[]).await;
        assert_eq!(code, 0, "{said}");
        let (code, said) = export(members, &directory.join("whole"), &["--salvage"]).await;
        assert!(code == 0 && said.contains("nothing is missing"), "{said}");

        members.iter().for_each(|member| damage_key(member, 57));
        let (code, said) = export(members, &directory.join("logged"), &["--salvage"]).await;
        assert_eq!(code, 0, "the logs have the value: {said}");
        members.iter().for_each(damage_first_entry);
        let output = directory.join("salvaged");
        let (code, said) = export(members, &output, &[]).await;
        assert!(code == 1 && said.contains("--salvage"), "{said}");
        let (code, said) = export(members, &output, &["--salvage"]).await;
        assert!(
            code == 3 && said.contains("MISSING: the key k/0057"),
            "{said}"
        );
        let keys = inspect(&output, &["keys"]).await.expect("a snapshot");
        assert!(
            keys.contains("k/0050") && !keys.contains("k/0057"),
            "{keys}"
        );
    });
}

#[test]
fn a_value_that_an_entry_has_read_is_not_needed_after_a_clean_stop() {
    run(async |directory| {
        let mut cluster = filled(&directory, 1).await;
        let member = &mut cluster.members[0];
        let files = value_files(member);
        keep_and_overwrite(member.client()).await;
        assert!(member.stop().await.success());
        fs::remove_file(files.last().expect("a file")).expect("removed");
        member.start();
        member.serves().await;
        member.client().get(LAST_KEY).await.expect("it serves");
    });
}

#[test]
fn after_a_kill_such_an_entry_stops_the_start_and_ends_the_salvage() {
    run(async |directory| {
        let mut cluster = filled(&directory, 1).await;
        let member = &mut cluster.members[0];
        keep_and_overwrite(member.client()).await;
        member.kill();
        damage(member);
        let error = member.fails_to_start().await;
        assert!(
            error.contains(LAST_KEY) && error.contains("--salvage"),
            "{error}"
        );
        let (code, said) = export(&cluster.members, &directory.join("all"), &["--salvage"]).await;
        assert_eq!(code, 0, "the log has the value: {said}");
        damage_first_entry(&cluster.members[0]);
        let output = directory.join("salvaged");
        let (code, said) = export(&cluster.members, &output, &["--salvage"]).await;
        let missing = "the writes after revision 101";
        assert!(code == 3 && said.contains(missing), "{said}");
        let verdict = inspect(&output, &["verify"]).await.expect("a snapshot");
        assert!(verdict.contains("revision 101, 99 keys"), "{verdict}");
    });
}

#[test]
fn a_member_that_lacks_a_value_takes_no_checkpoint_from_a_rolled_back_majority() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, &[SMALL_MEMORY]).await;
        let lose = async |member: &mut Member| {
            put_all(member.client(), 0).await;
            store_values(member).await;
            keep_and_overwrite(member.client()).await;
            member.kill();
            damage(member);
        };
        let [a, b, c] = roll_back_followers(&mut cluster, &directory, lose).await;
        for round in 1..=2 {
            put_all(cluster.members[b].client(), round).await;
        }
        for member in [b, c] {
            store_values(&cluster.members[member]).await;
        }

        let member = &mut cluster.members[a];
        member.start();
        assert_eq!(member.ends(LIMIT).await.code(), Some(1));
        let error = member.fails_to_start().await;
        assert!(error.contains(DIVERGED), "{error}");

        let (own, output) = (&cluster.members[a..=a], directory.join("saved"));
        let (code, said) = export(own, &output, &["--allow-minority"]).await;
        assert!(code == 1 && said.contains("--salvage"), "{said}");
        let (code, said) = export(own, &output, &["--allow-minority", "--salvage"]).await;
        assert!(
            code == 3 && said.contains("too few of the voters"),
            "{said}"
        );
        let verdict = inspect(&output, &["verify"]).await.expect("a snapshot");
        assert!(verdict.contains("revision 103, 100 keys"), "{verdict}");
    });
}
