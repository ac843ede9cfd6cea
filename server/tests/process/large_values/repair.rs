//! What clients see while values are repaired, and what a restart needs.

use quorate_proto::etcdserverpb::PutRequest;
use tonic::Code;

use super::{lost::inspect, pinned::Pinned, *};
use crate::{
    full_disk::images::mounted,
    harness::{Seen, put, until_purged},
    membership::machines::with_spare,
};

#[test]
fn a_member_that_lacks_its_values_is_not_ready() {
    run(async |directory| {
        let mut cluster = filled(&directory, 1).await;
        let member = &mut cluster.members[0];
        member.kill();
        let moved: Vec<_> = (value_files(member).into_iter())
            .map(|path| (directory.join(path.file_name().expect("a name")), path))
            .collect();
        for (aside, path) in &moved {
            fs::rename(path, aside).expect("moved");
        }
        member.start();
        member.serves().await;
        let (status, page) = member.client().http_get("/readyz").await;
        assert!(
            status.contains("503") && page.contains("[-]values"),
            "{page}"
        );
        let refused = member.client().local("k/").await.expect_err("no values");
        assert_eq!(refused.code(), Code::Unavailable, "{refused}");

        // The advice of the log overwrites no new file.
        let put = member.client().put("new", value(0, 1)).await;
        put.expect("a leader");
        let stored = member.client().call(DefragmentRequest {}).await;
        stored.expect("a checkpoint");
        assert!(member.stop().await.success());
        for (aside, path) in &moved {
            fs::rename(aside, path).expect("moved");
        }
        member.start();
        assert_has_all(member, 0).await;
        member.client().get("new").await.expect("it is intact");
    });
}

#[test]
fn damage_in_the_middle_of_a_response_lets_the_client_try_again() {
    run(async |directory| {
        let cluster = filled(&directory, 1).await;
        damage(&cluster.members[0]);
        let refused = cluster.members[0].client().local("k/").await;
        let refused = refused.expect_err("not served");
        assert_eq!(refused.code(), Code::Unavailable, "{refused}");
    });
}

#[test]
fn files_that_are_removed_under_a_running_member_come_back() {
    run(async |directory| {
        let mut cluster = filled(&directory, 1).await;
        let member = &mut cluster.members[0];
        for file in value_files(member) {
            fs::remove_file(file).expect("removed");
        }
        member.client().put("a", "b").await.expect("a leader");
        let stored = member.client().call(DefragmentRequest {}).await;
        stored.expect("a checkpoint");
        member.kill_and_start_at_once();
        assert_has_all(member, 0).await;
    });
}

#[test]
fn damage_below_the_page_cache_is_found_and_repaired_from_there() {
    run(async |directory| {
        let data_dir = directory.join("m1");
        let Some(_mounted) = mounted(&directory, &data_dir, "ext4") else {
            return;
        };
        let mut cluster = filled(&directory, 1).await;
        let member = &mut cluster.members[0];
        assert!(member.stop().await.success());
        let _pinned: Vec<_> = value_files(member)
            .iter()
            .map(|it| Pinned::new(it))
            .collect();
        // This changes the copy in the log, too, which the checkpoint has made unnecessary.
        let image = directory.join("image");
        let (content, value) = (fs::read(&image).expect("readable"), value(57, 0));
        let file = fs::File::options().write(true).open(image);
        let (file, values) = (file.expect("writable"), value.as_bytes());
        let is_inside = |block: &[u8]| (0..8).any(|shift| block[..64] == values[shift..][..64]);
        for (number, _) in (0..).zip(content.chunks(4096)).filter(|it| is_inside(it.1)) {
            file.write_all_at(b"x", number * 4096).expect("writable");
        }

        let found = inspect(&data_dir, &["verify"]).await.expect_err("damage");
        assert!(found.contains("k/0057"), "{found}");
        member.start();
        member.serves().await;
        member.wait_for_log("a value file is damaged").await;
        assert_has_all(member, 0).await;
        drop(cluster);
    });
}

#[test]
fn values_that_short_entries_copy_count_as_growth_of_the_log() {
    run(async |directory| {
        let cluster = filled(&directory, 1).await;
        let member = &cluster.members[0];
        let checkpoints = || member.log().matches("checkpoint written").count();
        let (before, client) = (checkpoints(), member.client());
        client.put("a", vec![0; 1 << 20]).await.expect("a leader");
        for _ in 0..64 {
            let keep = PutRequest {
                ignore_value: true,
                ..put("a", "")
            };
            client.call(keep).await.expect("a leader");
        }
        // Reading values also causes a checkpoint, but only after a minute. So this one is for the size.
        let is_written = async || checkpoints().such_that(|it| *it > before);
        eventually("a checkpoint", LIMIT / 3, is_written).await;
    });
}

#[test]
fn a_leader_that_has_lost_a_value_still_sends_its_snapshot() {
    run(async |directory| {
        let mut cluster = with_spare(&directory, 1).await;
        let leader = &mut cluster.members[0];
        leader.add_flags(&["--snapshot-catchup-entries=1"]);
        leader.kill_and_start_at_once();
        leader.serves().await;
        put_all(leader.client(), 0).await;
        store_values(leader).await;
        // The log is purged up to the older of two checkpoints.
        leader.client().put("a", "b").await.expect("a leader");
        store_values(leader).await;
        until_purged(leader, 1).await;
        damage(leader);

        let (url, new) = (leader.peer_url(), &mut cluster.members[1]);
        new.join(&url).await;
        metric_becomes(new, "quorate_values_damaged", 1).await;
        let read = async || {
            new.client()
                .local("k/0007")
                .await?
                .pop()
                .ok_or(Seen::from("no such key"))
        };
        assert!(eventually("another value", LIMIT, read).await.value == value(7, 0));
    });
}
