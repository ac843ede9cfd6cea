//! A copy of the files of a running member, as rsync or a cron job makes it.

use std::{fs, process::Command};

use crate::harness::{Cluster, FAST_ALONE, QUORATE, copy_directory, creating, execute, run};

#[test]
fn the_refusal_of_a_copy_names_the_cause_and_a_command_that_recovers_the_data() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let (member, copy) = (&mut cluster.members[0], directory.join("copy"));
        member.client().put("copied", "x").await.expect("put");
        copy_directory(&member.data_dir(), &copy);
        // The copying program reaches this file after the log, which has grown meanwhile.
        member.client().put("later", "x").await.expect("put");
        member.stop().await;
        fs::copy(member.files().join("synced"), copy.join("member/synced")).expect("copied");
        fs::remove_dir_all(member.data_dir()).expect("removed");
        fs::rename(copy, member.data_dir()).expect("moved");

        let line: serde_json::Value =
            serde_json::from_str(&member.fails_to_start().await).expect("JSON");
        let said = line["msg"].as_str().expect("a message");
        assert!(
            said.contains("copied while its member was running"),
            "{said}"
        );
        let advised = said.split('`').rfind(|it| it.starts_with("quorate export"));
        let script = advised
            .expect("a command")
            .replacen("quorate", r#""$0""#, 1);
        let mut salvage = Command::new("sh");
        salvage
            .args(["-c", &script, QUORATE])
            .current_dir(&directory);
        let (Ok(said) | Err(said)) = execute(salvage).await;
        assert!(said.contains("salvaged revision"), "{said}");

        fs::remove_dir_all(member.data_dir()).expect("removed");
        let mut restore = creating(&[QUORATE, "restore", "salvaged.db"], member);
        restore.current_dir(&directory);
        execute(restore).await.expect("restored");
        member.start();
        member.serves().await;
        assert!(member.client().get("copied").await.expect("read").is_some());
    });
}
