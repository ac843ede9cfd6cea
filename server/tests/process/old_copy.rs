//! A member whose data directory was replaced by an older copy. Votes and acknowledged entries are
//! missing in the copy, so the member must not take part in the cluster, and a salvage must not mix
//! what it has written since with what was lost.

use std::{fs, process::Command, time::Duration};

use crate::{
    harness::{
        Cluster, FAST, Member, Observed as _, QUORATE, Writers, assert_kept, copy_directory,
        eventually, execute, run,
    },
    snapshots::text,
};

const LIMIT: Duration = Duration::from_secs(30);

#[test]
fn a_member_with_an_older_copy_of_its_directory_is_refused() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        let leader = cluster.leader().await;
        let (old, behind) = ((leader + 1) % 3, (leader + 2) % 3);
        assert!(cluster.members[old].stop().await.success());
        let data_dir = cluster.members[old].data_dir();
        let (copy, newest) = (directory.join("copy"), directory.join("newest"));
        copy_directory(&data_dir, &copy);
        cluster.members[old].start();
        cluster.wait_until_caught_up().await;

        // Only the leader and the member with the copy acknowledge these writes.
        cluster.members[behind].kill();
        let writers = Writers::start(&cluster.clients()[leader..=leader], 2, "w/");
        writers.write(100).await;
        let acknowledged = writers.stop().await;
        cluster.members[old].kill();
        fs::rename(&data_dir, &newest).expect("replace the directory");
        fs::rename(&copy, &data_dir).expect("replace the directory");

        let reason = "is outdated or incomplete";
        let line = cluster.members[old].fails_to_start().await;
        assert!(line.contains(reason), "{line}");
        assert!(line.contains("`quorate member replace "), "{line}");
        // Together with the member that was down, it would be a majority without these writes.
        cluster.members[leader].kill();
        cluster.members[behind].start();
        let line = cluster.members[old].fails_to_start().await;
        assert!(line.contains("refused at an earlier start"), "{line}");
        assert!(line.contains(reason), "{line}");

        fs::remove_dir_all(&data_dir).expect("replace the directory");
        fs::rename(&newest, &data_dir).expect("replace the directory");
        cluster.members[old].start();
        cluster.leader().await;
        for member in [old, behind] {
            eventually("the member has all writes", LIMIT, async || {
                let kvs = cluster.members[member].client().local("w/").await?;
                kvs.len().such_that(|it| *it >= acknowledged.len())
            })
            .await;
            assert_kept(&acknowledged, &cluster.members[member]).await;
        }
    });
}

/// No member can notice this while the third is down. Both histories usually go on in the same term.
#[test]
fn no_tool_combines_the_histories_before_and_after_a_majority_was_rolled_back() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        write_and_roll_back(&mut cluster).await;
        write_and_stop(&mut cluster, 2, "second/", 50).await;
        let with_all = async |arguments: &[&str]| {
            let mut command = Command::new(QUORATE);
            command.args(arguments);
            command.args(cluster.members.iter().map(Member::data_dir));
            execute(command).await
        };
        let said = with_all(&["member", "compare"]).await.expect("a table");
        assert!(
            said.contains("entries that contradict") && !said.contains("--force"),
            "{said}"
        );
        let output = directory.join("plain");
        let refusal = with_all(&["export", "--output", text(&output)]).await;
        let refusal = refusal.expect_err("no file");
        assert!(
            refusal.contains("entries that contradict") && !output.exists(),
            "{refusal}"
        );

        let salvage = async |name: &str, members: &[Member]| {
            let output = directory.join(name);
            let mut export = Command::new(QUORATE);
            export.args(["export", "--salvage", "--output", text(&output)]);
            export.args(members.iter().map(Member::data_dir));
            let said = execute(export).await.unwrap_or_else(|said| said);
            let mut inspect = Command::new(QUORATE);
            inspect.args(["inspect", text(&output), "keys"]);
            execute(inspect).await.map_err(|_| said)
        };
        let refusal = salvage("all", &cluster.members).await.expect_err("no file");
        assert!(refusal.contains("entries that contradict"), "{refusal}");
        let (majority, third) = cluster.members.split_at(2);
        let keys = salvage("third", third).await.expect("a snapshot");
        assert!(
            keys.contains("first/") && !keys.contains("second/"),
            "{keys}"
        );
        let keys = salvage("majority", majority).await.expect("a snapshot");
        assert!(
            keys.contains("second/") && !keys.contains("first/"),
            "{keys}"
        );
    });
}

#[test]
fn a_salvage_says_so_if_it_cannot_show_that_one_log_continues_the_other() {
    run(async |directory| {
        let flags = [
            FAST,
            &["--snapshot-count=10", "--snapshot-catchup-entries=1"],
        ]
        .concat();
        let mut cluster = Cluster::start(&directory, 3, &flags).await;
        let term = write_and_roll_back(&mut cluster).await;
        // In an earlier term, the later entries of the majority would contradict the third member.
        reach_term(&cluster, term).await;
        write_and_stop(&mut cluster, 2, "second/", 50).await;
        // The majority fills further segments, and removes those that mention the first entries.
        cluster.members[..2].iter_mut().for_each(Member::start);
        let value = "x".repeat(1 << 20);
        eventually("the logs are purged", 3 * LIMIT, async || {
            let _ = cluster.members[0].client().put("large", &value).await;
            let early =
                |it: &Member| [1, 2].map(|number| it.files().join(format!("log-{number:016}")));
            let left = cluster.members[..2]
                .iter()
                .flat_map(early)
                .find(|it| it.exists());
            left.equal_to(None)
        })
        .await;
        cluster.members[..2].iter_mut().for_each(Member::kill);
        let mut export = Command::new(QUORATE);
        export.args([
            "export",
            "--salvage",
            "--output",
            text(&directory.join("all")),
        ]);
        let output = export
            .args(cluster.members.iter().map(Member::data_dir))
            .output()
            .expect("it runs");
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(said.contains("m3 has: its log does not overlap"), "{said}");
        assert_eq!(output.status.code(), Some(3));

        let mut compare = Command::new(QUORATE);
        compare.args(["member", "compare"]);
        let output = compare
            .args(cluster.members.iter().map(Member::data_dir))
            .output()
            .expect("it runs");
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(said.contains("m3 may have the only copy"), "{said}");
    });
}

/// Writes keys that only the third member keeps, and starts the others without them. Returns the third one's term.
async fn write_and_roll_back(cluster: &mut Cluster) -> u64 {
    for member in &mut cluster.members {
        member.kill();
        copy_directory(
            &member.data_dir(),
            &member.data_dir().with_extension("copy"),
        );
    }
    cluster.members.iter_mut().for_each(Member::start);
    let term = write_and_stop(cluster, 3, "first/", 10).await;
    for member in &cluster.members[..2] {
        let data_dir = member.data_dir();
        fs::remove_dir_all(&data_dir).expect("replace the directory");
        fs::rename(data_dir.with_extension("copy"), data_dir).expect("replace the directory");
    }
    cluster.members[..2].iter_mut().for_each(Member::start);
    term
}

/// Transfers the leadership between the first two members until the leader has this term.
async fn reach_term(cluster: &Cluster, term: u64) {
    eventually("the term is reached", LIMIT, async || {
        let leader = cluster.leader().await;
        let reached = cluster.members[leader].serves().await.raft_term;
        if reached >= term {
            return Ok(());
        }
        let next = cluster.members[usize::from(leader == 0)].id().await;
        let _ = cluster.members[leader].client().move_leader(next).await;
        Err(format!("term {reached}"))
    })
    .await;
}

/// Makes `keys` puts, and stops the first `members` members. Returns the last term of the last one.
async fn write_and_stop(cluster: &mut Cluster, members: usize, prefix: &str, keys: usize) -> u64 {
    cluster.leader().await;
    let client = cluster.members[0].client();
    for number in 0..keys {
        let key = format!("{prefix}{number}");
        eventually("a put", LIMIT, async || client.put(&key, "").await).await;
    }
    for member in &cluster.members[..members] {
        eventually("the member has all writes", LIMIT, async || {
            let kvs = member.client().local(prefix).await?;
            kvs.len().equal_to(keys)
        })
        .await;
    }
    let mut term = 0;
    for member in &mut cluster.members[..members] {
        // A leader that stops hands over, which begins another term.
        let status = eventually("its status", LIMIT, async || member.status().await);
        term = status.await.raft_term;
        assert!(member.stop().await.success());
    }
    term
}

#[test]
fn an_older_copy_that_has_started_alone_stops_when_a_peer_returns() {
    run(async |directory| {
        // Two of four elect no leader, which would complete the copy.
        let mut cluster = Cluster::start(&directory, 4, &[]).await;
        let leader = cluster.leader().await;
        let old = (leader + 1) % 4;
        assert!(cluster.members[old].stop().await.success());
        let (data_dir, copy) = (cluster.members[old].data_dir(), directory.join("copy"));
        copy_directory(&data_dir, &copy);
        cluster.members[old].start();
        let writers = Writers::start(&cluster.clients(), 2, "w/");
        cluster.members[old].serves().await;
        writers.write(20).await;
        writers.stop().await;
        cluster.wait_until_caught_up().await;
        for member in &mut cluster.members {
            assert!(member.stop().await.success());
        }
        fs::remove_dir_all(&data_dir).expect("replace the directory");
        fs::rename(&copy, &data_dir).expect("replace the directory");

        cluster.members[old].start();
        let client = cluster.members[old].client();
        eventually("it runs", LIMIT, async || client.local("w/").await).await;
        cluster.members[leader].start();
        let member = &mut cluster.members[old];
        assert_eq!(member.ends(LIMIT).await.code(), Some(1));
        member.wait_for_log("is outdated or incomplete").await;
    });
}
