//! A member that has committed writes which the others have lost stops, and keeps its files.

use std::{fs, path::Path, process::Command, time::Duration};

use crate::harness::{
    Cluster, FAST, Member, QUORATE, copy_directory, eventually, execute, run, until_purged,
};

const LIMIT: Duration = Duration::from_secs(60);

pub(crate) const DIVERGED: &str = "this member has diverged from its cluster";

async fn put(member: &Member, key: &str) {
    eventually("a put", LIMIT, async || member.client().put(key, "v").await).await;
}

async fn keys(member: &Member) -> Vec<Vec<u8>> {
    put(member, "barrier").await;
    let kvs = member.client().local("k/").await.expect("it answers");
    kvs.iter().map(|kv| kv.key.to_vec()).collect()
}

/// Rolls both followers back to the time before `lose`, which writes through the leader and ends it. They
/// then write `k/new`. Returns the numbers of the former leader and of the followers.
pub(crate) async fn roll_back_followers(
    cluster: &mut Cluster,
    directory: &Path,
    lose: impl AsyncFnOnce(&mut Member),
) -> [usize; 3] {
    let a = cluster.leader().await;
    let [b, c] = [1, 2].map(|next| (a + next) % 3);
    let copy = |member: usize| directory.join(format!("copy-{member}"));
    for member in [b, c] {
        assert!(cluster.members[member].stop().await.success());
        copy_directory(&cluster.members[member].data_dir(), &copy(member));
        cluster.members[member].start();
        cluster.wait_until_caught_up().await;
    }
    lose(&mut cluster.members[a]).await;
    let term = cluster.members[b].serves().await.raft_term;
    for member in [b, c] {
        cluster.members[member].kill();
    }
    for member in [b, c] {
        let data_dir = cluster.members[member].data_dir();
        fs::remove_dir_all(&data_dir).expect("replace the directory");
        fs::rename(copy(member), &data_dir).expect("replace the directory");
        cluster.members[member].start();
    }
    // In a term that the first member has seen, it would refuse the old copies instead.
    while cluster.members[b].serves().await.raft_term <= term + 1 {
        let leader = cluster.leader().await;
        cluster.members[leader].crash().await;
    }
    put(&cluster.members[b], "k/new").await;
    [a, b, c]
}

#[test]
fn no_snapshot_replaces_the_only_copy_of_writes_that_a_majority_has_lost() {
    run(async |directory| {
        let purges = ["--snapshot-count=50", "--snapshot-catchup-entries=1"];
        let mut cluster = Cluster::start(&directory, 3, &[FAST, &purges].concat()).await;
        let lose = async |member: &mut Member| {
            put(member, "k/lost").await;
            assert!(member.stop().await.success());
        };
        let [a, b, c] = roll_back_followers(&mut cluster, &directory, lose).await;
        for _ in 0..200 {
            put(&cluster.members[b], "filler").await;
        }
        for member in [b, c] {
            until_purged(&cluster.members[member], 50).await;
        }
        // Afterwards only their checkpoints show where the new term began.
        for member in [b, c] {
            cluster.members[member].crash().await;
        }
        put(&cluster.members[b], "filler").await;

        cluster.members[a].start();
        assert_eq!(cluster.members[a].ends(LIMIT).await.code(), Some(1));
        assert!(cluster.members[a].log().contains(DIVERGED));
        for member in [b, c] {
            cluster.members[member].kill();
        }
        cluster.members[a].add_flags(&["--force-new-cluster"]);
        cluster.members[a].start();
        assert_eq!(keys(&cluster.members[a]).await, [b"k/lost"]);
    });
}

#[test]
fn a_member_with_writes_that_a_majority_has_lost_stops_and_keeps_them() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        let lose = async |member: &mut Member| {
            put(member, "k/lost").await;
            assert!(member.stop().await.success());
        };
        let [a, b, c] = roll_back_followers(&mut cluster, &directory, lose).await;

        let member = &mut cluster.members[a];
        member.start();
        assert_eq!(member.ends(LIMIT).await.code(), Some(1));
        assert!(member.log().contains("have lost acknowledged writes"));
        let error = member.fails_to_start().await;
        assert!(error.contains(DIVERGED), "{error}");
        assert_eq!(keys(&cluster.members[b]).await, [b"k/new"]);
        crate::doctor::finds(&cluster.members[b], "failure diverged-member").await;

        // The remedy of the error works, and so does the force that the manual describes.
        let mut export = Command::new(QUORATE);
        export.args(["export", "--allow-minority", "--output"]);
        export.args([directory.join("saved.db"), cluster.members[a].data_dir()]);
        execute(export).await.expect("the directory can be read");
        cluster.members[a].add_flags(&["--force-new-cluster"]);
        let error = cluster.members[a].fails_to_start().await;
        assert!(
            error.contains("is running, or another server at its peer URL"),
            "{error}"
        );
        for member in [b, c] {
            cluster.members[member].kill();
        }
        let compare = |more: &[&str]| {
            let mut command = Command::new(QUORATE);
            command
                .args(["member", "compare"])
                .args(cluster.members.iter().map(Member::data_dir))
                .args(more);
            execute(command)
        };
        let said = compare(&[]).await.expect("it only informs");
        assert!(said.contains("choose yourself"), "{said}");
        compare(&["--strict"])
            .await
            .expect_err("no member has all the data");
        let said = compare(&["no-such-directory"])
            .await
            .expect_err("one is unreadable");
        assert!(
            said.contains("LOG INDEX")
                && said.contains("No member is recommended")
                && !said.contains("choose yourself"),
            "{said}"
        );
        let mut export = Command::new(QUORATE);
        export
            .args(["export", "--output"])
            .arg(directory.join("all.db"));
        export.args(cluster.members.iter().map(Member::data_dir));
        let error = execute(export).await.expect_err("the data differs");
        assert!(error.contains("export it by itself"), "{error}");
        cluster.members[a].start();
        assert_eq!(keys(&cluster.members[a]).await, [b"k/lost"]);
    });
}
