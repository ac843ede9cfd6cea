//! `quorate doctor` after a majority was bootstrapped again while one member kept its old directory.

use std::{fs, time::Duration};

use crate::{
    doctor::{doctor, finds, has_only, loses},
    harness::{Cluster, FAST, Member, Port, eventually, run},
};

const LIMIT: Duration = Duration::from_secs(60);

#[test]
fn a_majority_that_was_bootstrapped_again_is_a_separate_cluster() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        let survivor = cluster.members[0].client().clone();
        survivor.put("old", "1").await.expect("a leader");
        cluster.wait_until_caught_up().await;
        cluster.members.iter_mut().for_each(Member::kill);
        let empty = |member: &Member| fs::remove_dir_all(member.data_dir()).unwrap();
        let (first, kept) = (cluster.members[0].data_dir(), directory.join("kept"));
        fs::rename(&first, &kept).expect("moved");
        cluster.members[1..].iter().for_each(empty);
        cluster.members.iter_mut().for_each(Member::start);
        cluster.wait_until_caught_up().await;
        cluster.members[0].kill();
        empty(&cluster.members[0]);
        fs::rename(&kept, &first).expect("moved");
        let new = cluster.members[1].client();
        eventually("a write", LIMIT, async || new.put("new", "1").await).await;
        cluster.members[0].start();
        let expected = "failure separate-clusters";
        finds(&cluster.members[1], expected).await;
        has_only(
            || doctor(&cluster.members[0].client_url(), &[]),
            &[expected],
        )
        .await;

        cluster.members[0].kill();
        cluster.members[0].add_flags(&["--force-new-cluster"]);
        let refused = cluster.members[0].fails_to_start().await;
        assert!(refused.contains("is running"), "{refused}");
        cluster.members[1..].iter_mut().for_each(Member::kill);
        cluster.members[0].start();
        cluster.members[0].serves().await;
        empty(&cluster.members[1]);
        let peer_url = cluster.members[0].peer_url();
        cluster.members[1].join(&peer_url).await;
        loses(&cluster.members[1], "separate-clusters").await;
        let kept = cluster.members[1].client().get("old").await;
        assert!(kept.expect("a leader").is_some());
    });
}

#[test]
fn no_member_is_forced_while_another_one_answers_at_the_address_of_a_third() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        cluster.wait_until_caught_up().await;
        cluster.members.iter_mut().for_each(Member::kill);
        let listens = |member: &Member| format!("--listen-peer-urls={}", member.peer_url());
        let [first, second] = [0, 1].map(|at| listens(&cluster.members[at]));
        cluster.members[2].add_flags(&[&second]);
        cluster.members[2].start();
        let address = ("127.0.0.1", cluster.members[1].peer_port());
        let connects = async || std::net::TcpStream::connect(address);
        eventually("the third member listens", LIMIT, connects).await;

        // The forced member listens elsewhere, because a call of the third member would also prevent its start.
        let unknown_port = Port::free();
        let elsewhere = format!("--listen-peer-urls={}", unknown_port.url());
        cluster.members[0].add_flags(&["--force-new-cluster", &elsewhere]);
        let refused = cluster.members[0].fails_to_start().await;
        assert!(refused.contains("is running"), "{refused}");

        // Its own answer at the address of another member does not count.
        cluster.members[2].kill();
        let both = format!("{first},{}", cluster.members[1].peer_url());
        cluster.members[0].add_flags(&[&both]);
        cluster.members[0].start();
        cluster.members[0].serves().await;
    });
}
