//! No revision is used twice after `--force-new-cluster` or a restore, and the members that a forced one has left keep
//! their writes.

use std::{process::Command, time::Duration};

use crate::{
    harness::{
        Cluster, FAST, FAST_ALONE, Member, QUORATE, creating, eventually, execute, run, save,
    },
    snapshots::{create, doubts::Backups, text},
};

const LIMIT: Duration = Duration::from_secs(60);

/// Revisions with more digits would not survive as numbers of Lua.
const REVISION_LIMIT: i64 = 100_000_000_000_000;

async fn put(member: &Member, key: &str) -> i64 {
    eventually("a put", LIMIT, async || member.client().put(key, "v").await).await
}

async fn revision(member: &Member) -> i64 {
    member.serves().await.header.expect("a header").revision
}

/// Kills the first member, lets the others write the key `lost`, and kills them, too. Returns the revision of that key.
async fn leave_first_behind(cluster: &mut Cluster) -> i64 {
    put(&cluster.members[0], "kept").await;
    cluster.members[0].kill();
    let lost = put(&cluster.members[1], "lost").await;
    cluster.members[1..].iter_mut().for_each(Member::kill);
    lost
}

fn force(member: &mut Member) {
    member.add_flags(&["--force-new-cluster"]);
    member.start();
}

#[test]
fn a_forced_member_continues_beyond_the_writes_that_it_lacks() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        let lost = leave_first_behind(&mut cluster).await;
        let forced = &mut cluster.members[0];
        force(forced);
        let raised = revision(forced).await;
        assert!((lost + 1_000_000..REVISION_LIMIT).contains(&raised));
        assert_eq!(put(forced, "new").await, raised + 1);
        assert!(forced.client().get("kept").await.expect("read").is_some());
        let resumed = forced.client().watch("", lost + 1).await;
        let resumed = { resumed.expect("a stream") }.response().await;
        assert_eq!(resumed.expect("a response").compact_revision, raised);

        forced.crash().await;
        assert_eq!(revision(forced).await, raised + 1, "it is raised once");
    });
}

#[test]
fn forcing_the_only_voter_keeps_the_revision_and_the_history() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let member = &mut cluster.members[0];
        let first = put(member, "k").await;
        let last = put(member, "k").await;
        member.kill();
        force(member);
        assert_eq!(revision(member).await, last);
        let mut watch = member.client().watch("k", first).await.expect("a stream");
        assert_eq!(watch.events(2).await.expect("the history").len(), 2);
    });
}

#[test]
fn a_second_restore_of_one_snapshot_continues_beyond_the_first() {
    run(async |directory| {
        let source = Cluster::start(&create(&directory, "old"), 1, FAST_ALONE).await;
        let mut seen = put(&source.members[0], "k").await;
        let file = directory.join("snapshot.db");
        save(source.members[0].client(), &file).await;
        for name in ["first", "second"] {
            let mut cluster = Cluster::stopped(&create(&directory, name), 3, FAST);
            for member in &mut cluster.members[..2] {
                let restore = creating(&[QUORATE, "restore", text(&file)], member);
                execute(restore).await.expect("restored");
                member.start();
            }
            for member in cluster.running() {
                let raised = revision(member).await;
                assert!((seen + 1..REVISION_LIMIT).contains(&raised), "{name}");
            }
            seen = put(&cluster.members[0], "k").await;
        }
    });
}

#[test]
fn a_restore_asks_if_the_forced_member_was_behind_the_backups() {
    for is_behind in [false, true] {
        run(async |directory| {
            let backups = Backups(directory.join("backups"));
            let mut cluster = Cluster::stopped(&directory, 3, FAST);
            for member in &mut cluster.members {
                backups.add_to(member);
                member.start();
            }
            for member in &cluster.members {
                member.serves().await;
            }
            let mut old = backups.write(&cluster.members[0], 1).await;
            if is_behind {
                cluster.members[0].kill();
                old = backups.write(&cluster.members[1], 1).await;
            }
            let running = &mut cluster.members[usize::from(is_behind)..];
            running.iter_mut().for_each(Member::kill);
            force(&mut cluster.members[0]);
            cluster.members[0].serves().await;
            let new = backups.write(&cluster.members[0], 1).await;
            match is_behind {
                true => backups.assert_offers("several origins", old).await,
                false => backups.assert_restores(new).await,
            }
        });
    }
}

#[test]
fn members_that_a_forced_one_has_left_exit_with_3_and_keep_their_writes() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        leave_first_behind(&mut cluster).await;
        force(&mut cluster.members[0]);
        cluster.members[0].serves().await;
        for (start, member) in [(1, 1), (1, 2), (2, 2)] {
            // At its second start, the member needs no answer of the forced one.
            if start == 2 {
                cluster.members[0].kill();
            }
            let member = &mut cluster.members[member];
            member.start();
            assert_eq!(member.ends(LIMIT).await.code(), Some(3), "{}", member.log());
            let log = member.log();
            let said = log.lines().last().unwrap_or_default();
            assert!(said.contains("the forced cluster lacks"), "{log}");
            assert!(said.contains("--allow-minority --output saved.db"), "{log}");
        }

        let saved = directory.join("saved.db");
        let mut export = Command::new(QUORATE);
        export.args(["export", "--allow-minority", "--output", text(&saved)]);
        export.args(cluster.members[1..].iter().map(Member::data_dir));
        execute(export).await.expect("the advice works");
        let mut get = Command::new(QUORATE);
        get.args(["kv", "get", "lost", "--from", text(&saved)]);
        execute(get).await.expect("the write is there");
    });
}
