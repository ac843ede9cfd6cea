//! A member whose log or only checkpoint is damaged gets the data from the others.

use std::{fs, path::Path, time::Duration};

use crate::{
    divergence::DIVERGED,
    harness::{
        Acknowledged, Cluster, FAST, Member, Observed as _, Seen, Writers, assert_kept,
        copy_directory, eventually, run,
    },
    storage_faults::{FIRST_SEGMENT, HEADER_BYTES, files, flip, flip_in_last},
};

const LIMIT: Duration = Duration::from_secs(60);

const REPAIRED: &str = "the data is repaired";

/// Starts three members, and writes until each has stored what it needs for a repair.
async fn start(directory: &Path) -> (Cluster, Acknowledged) {
    let cluster = Cluster::start(directory, 3, FAST).await;
    for member in &cluster.members {
        eventually("the identity has the peers", LIMIT, async || {
            let identity = fs::read_to_string(member.files().join("identity"))?;
            identity.matches("\npeer ").count().equal_to(2)
        })
        .await;
    }
    let writers = Writers::start(&cluster.clients(), 2, "w/");
    writers.write(200).await;
    let acknowledged = writers.stop().await;
    cluster.wait_until_caught_up().await;
    (cluster, acknowledged)
}

fn damage_first_batch(member: &Member) {
    flip(&member.files().join(FIRST_SEGMENT), HEADER_BYTES + 30);
}

/// Puts a new value, and returns it when the first segment of this member has it.
async fn put_in_log(member: &Member, word: &str) -> String {
    let value = format!("{word} value of {}", member.name());
    let put = async || member.client().put("a", value.clone()).await;
    eventually("a put", LIMIT, put).await;
    eventually("the log has the put", LIMIT, async || {
        let log = fs::read(member.files().join(FIRST_SEGMENT))?;
        let found = log
            .windows(value.len())
            .position(|it| it == value.as_bytes());
        found.ok_or(Seen::from("a log without the value"))
    })
    .await;
    value
}

async fn assert_repairs(member: &mut Member, acknowledged: &Acknowledged) {
    let repairs = member.log().matches(REPAIRED).count();
    member.start();
    member.serves().await;
    assert_eq!(member.log().matches(REPAIRED).count(), repairs + 1);
    assert_kept(acknowledged, member).await;
}

#[test]
fn the_repair_of_a_running_copy_does_not_change_the_members() {
    run(async |directory| {
        let (mut cluster, _) = start(&directory).await;
        let drill = directory.join("drill");
        fs::create_dir(&drill).expect("created");
        let mut copies = Cluster::stopped(&drill, 3, FAST);
        let (original, copy) = (&mut cluster.members[0], &mut copies.members[0]);
        original.kill();
        copy_directory(&original.data_dir(), &copy.data_dir());
        original.start();
        original.serves().await;
        damage_first_batch(copy);
        copy.start();
        copy.wait_for_log("this member may be a copy").await;
        assert!(copy.log().contains(REPAIRED));
        assert!(!copy.log().contains("member update"), "{}", copy.log());
        let members = original.client().member_list().await.expect("a list");
        let own = members.iter().find(|it| it.name == original.name());
        assert_eq!(own.expect("listed").client_ur_ls, [original.client_url()]);
    });
}

#[test]
fn all_members_repair_their_logs_one_after_the_other() {
    run(async |directory| {
        let (mut cluster, acknowledged) = start(&directory).await;
        for member in &mut cluster.members {
            // Each repair lets the others write checkpoints, which make earlier damage harmless.
            let recent = put_in_log(member, "recent").await;
            put_in_log(member, "last").await;
            member.kill();
            flip_in_last(&member.files().join(FIRST_SEGMENT), recent.as_bytes());
            let damaged = fs::read(member.files().join(FIRST_SEGMENT)).expect("readable");
            assert_repairs(member, &acknowledged).await;
            let aside = fs::read(member.files().join(format!("damaged-{FIRST_SEGMENT}")));
            assert!(aside.expect("it was set aside") == damaged);
        }
        // Now the first member has one checkpoint, and no entries before it.
        let member = &mut cluster.members[0];
        member.kill();
        for checkpoint in files(&member.files(), "checkpoint-") {
            flip(&checkpoint, 300);
        }
        assert_repairs(member, &acknowledged).await;
    });
}

#[test]
fn an_acknowledged_last_batch_is_repaired_as_soon_as_there_is_a_majority() {
    run(async |directory| {
        let (mut cluster, acknowledged) = start(&directory).await;
        let leader = cluster.leader().await;
        let (follower, other) = ((leader + 1) % 3, (leader + 2) % 3);
        // The leader needs the acknowledgement of the follower for this put.
        cluster.members[other].kill();
        let put = cluster.members[leader].client().put("last", "batch").await;
        put.expect("two members are a majority");
        cluster.members[follower].kill();
        let segment = cluster.members[follower].files().join(FIRST_SEGMENT);
        flip_in_last(&segment, b"batch");
        let error = cluster.members[follower].fails_to_start().await;
        assert!(error.contains("needs a majority"), "{error}");
        cluster.members[other].start();
        assert_repairs(&mut cluster.members[follower], &acknowledged).await;
        let kvs = cluster.members[follower].client().local("last").await;
        assert_eq!(kvs.expect("it answers").len(), 1);
    });
}

#[test]
fn a_damaged_last_batch_is_not_cut_while_its_leader_is_down() {
    run(async |directory| {
        let (mut cluster, acknowledged) = start(&directory).await;
        let a = cluster.leader().await;
        let [b, c] = [1, 2].map(|next| (a + next) % 3);
        cluster.members[c].kill();
        let put = cluster.members[a].client().put("last", "batch").await;
        put.expect("two members are a majority");
        cluster.members[b].kill();
        flip_in_last(&cluster.members[b].files().join(FIRST_SEGMENT), b"batch");
        assert!(cluster.members[a].stop().await.success());

        // These two would be a majority without the put.
        cluster.members[c].start();
        let error = cluster.members[b].fails_to_start().await;
        assert!(error.contains("needs a majority"), "{error}");
        cluster.members[a].start();
        assert_repairs(&mut cluster.members[b], &acknowledged).await;
        let kvs = cluster.members[b].client().local("last").await;
        assert_eq!(kvs.expect("it answers").len(), 1);
    });
}

/// Rolls the leader and a follower back, and lets them make `puts` other puts. The third member has a damaged log.
async fn assert_keeps_lost_writes(directory: &Path, puts: usize) {
    let (mut cluster, _) = start(directory).await;
    let copy = |member: &Member| member.data_dir().with_extension("copy");
    for member in &mut cluster.members {
        member.kill();
        copy_directory(&member.data_dir(), &copy(member));
    }
    cluster.members.iter_mut().for_each(Member::start);
    let third = (cluster.leader().await + 1) % 3;
    let damaged = put_in_log(&cluster.members[third], "damaged").await;
    for number in 0..20 {
        put_in_log(&cluster.members[third], &format!("lost {number}")).await;
    }
    let term = cluster.members[third].serves().await.raft_term;
    cluster.members.iter_mut().for_each(Member::kill);
    let segment = cluster.members[third].files().join(FIRST_SEGMENT);
    flip_in_last(&segment, damaged.as_bytes());
    let before = fs::read(&segment).expect("readable");

    let others = [1, 2].map(|next| (third + next) % 3);
    for other in others {
        let member = &mut cluster.members[other];
        fs::remove_dir_all(member.data_dir()).expect("replace the directory");
        fs::rename(copy(member), member.data_dir()).expect("replace the directory");
        member.start();
    }
    // In an earlier term, the third member would refuse the old copies. Usually both histories have the same term.
    while cluster.members[others[0]].serves().await.raft_term < term {
        let leader = cluster.leader().await;
        cluster.members[leader].crash().await;
    }
    for number in 0..puts {
        put_in_log(&cluster.members[others[0]], &format!("other {number}")).await;
    }

    let error = cluster.members[third].fails_to_start().await;
    assert!(error.contains(DIVERGED), "{error}");
    assert!(fs::read(&segment).is_ok_and(|it| it == before));
    assert!(files(&cluster.members[third].files(), "checkpoint-").is_empty());
}

#[test]
fn a_repair_takes_no_checkpoint_from_a_rolled_back_majority_with_fewer_entries() {
    run(async |directory| assert_keeps_lost_writes(&directory, 0).await);
}

#[test]
fn a_repair_takes_no_checkpoint_from_a_rolled_back_majority_with_more_entries() {
    run(async |directory| assert_keeps_lost_writes(&directory, 40).await);
}

#[test]
fn a_log_that_is_older_than_the_copy_of_its_vote_is_repaired() {
    run(async |directory| {
        let (mut cluster, acknowledged) = start(&directory).await;
        let leader = cluster.leader().await;
        let follower = (leader + 1) % 3;
        let segment = cluster.members[follower].files().join(FIRST_SEGMENT);
        let before = fs::read(&segment).expect("readable");
        cluster.members[leader].kill();
        let put = cluster.members[follower].client().put("a", "b").await;
        put.expect("there is a new leader");
        cluster.members[leader].start();
        cluster.members[follower].kill();
        fs::write(&segment, before).expect("writable");
        assert_repairs(&mut cluster.members[follower], &acknowledged).await;
    });
}

#[test]
fn without_the_vote_or_a_majority_the_files_stay_as_they_are() {
    run(async |directory| {
        let (mut cluster, acknowledged) = start(&directory).await;
        let [damaged, other, _] = &mut cluster.members[..] else {
            unreachable!("there are three members");
        };
        damaged.kill();
        damage_first_batch(damaged);
        let (vote, cause) = (damaged.files().join("vote"), "corrupt at offset 512");
        flip(&vote, 20);
        let error = damaged.fails_to_start().await;
        assert!(
            error.contains(cause) && !error.contains("needs a majority"),
            "{error}"
        );
        flip(&vote, 20);

        other.kill();
        let error = damaged.fails_to_start().await;
        assert!(
            error.contains(cause) && error.contains("needs a majority"),
            "{error}"
        );
        assert!(files(&damaged.files(), "damaged-").is_empty());

        other.start();
        assert_repairs(damaged, &acknowledged).await;
    });
}
