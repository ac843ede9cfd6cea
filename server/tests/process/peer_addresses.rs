//! Members that move to other addresses, while their peer URLs still lead to the old ones.

use std::time::Duration;

use crate::harness::{Cluster, FAST, Member, copy_directory, eventually, run};

const LIMIT: Duration = Duration::from_secs(30);

/// Restarts a member on another address of the loopback interface, with the same port.
fn move_to(member: &mut Member, ip: &str) {
    member.kill();
    let listen = format!("--listen-peer-urls=http://{ip}:{}", member.peer_port());
    member.add_flags(&[&listen, &format!("--advertise-peer-address={ip}")]);
    member.start();
}

async fn writes(member: &Member) {
    let client = member.client().with_timeout(Duration::from_secs(1));
    eventually("a put", LIMIT, async || client.put("a", "1").await).await;
}

#[test]
fn members_find_each_other_at_their_announced_addresses() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        // The last one can reach the others only at the addresses that it has stored.
        for (member, ip) in cluster
            .members
            .iter_mut()
            .zip(["127.0.0.2", "127.0.0.3", "127.0.0.4"])
        {
            move_to(member, ip);
            writes(member).await;
        }
        cluster.members.iter_mut().for_each(Member::kill);
        cluster.members.iter_mut().for_each(Member::start);
        for member in &cluster.members {
            writes(member).await;
        }
    });
}

#[test]
fn a_member_does_not_answer_in_place_of_others() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        // After an early kill, it would not know that it has data, and serve no client without a leader.
        writes(&cluster.members[0]).await;
        cluster.members[0].stop().await;
        cluster.members[1..].iter_mut().for_each(Member::kill);
        let urls: Vec<_> = cluster.members.iter().map(Member::peer_url).collect();
        let member = &mut cluster.members[0];
        member.add_flags(&[&format!("--listen-peer-urls={}", urls.join(","))]);
        member.start();
        member
            .wait_for_log("a call for another member has arrived here")
            .await;
        // Without a leader, it serves clients after some seconds.
        let status = eventually("a status", LIMIT, async || member.status().await).await;
        assert_eq!(status.leader, 0);
        let client = member.client().with_timeout(Duration::from_secs(1));
        client
            .put("a", "1")
            .await
            .expect_err("one member is no majority");
    });
}

#[test]
fn a_copy_waits_but_a_member_with_stale_flags_starts() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        let drill = directory.join("drill");
        std::fs::create_dir(&drill).expect("created");
        let mut copies = Cluster::stopped(&drill, 3, &["--advertise-peer-address=127.0.0.9"]);
        for (member, copy) in cluster.members.iter_mut().zip(&copies.members) {
            member.kill();
            copy_directory(&member.data_dir(), &copy.data_dir());
            member.add_flags(&["--initial-advertise-peer-urls=http://127.0.0.1:1"]);
        }
        copies
            .members
            .iter_mut()
            .chain(&mut cluster.members)
            .for_each(Member::start);
        for (member, copy) in cluster.members.iter().zip(&copies.members) {
            copy.wait_for_log("this member may be a copy").await;
            writes(member).await;
            let (status, page) = copy.client().http_get("/readyz").await;
            assert!(
                status.contains("503") && page.contains("member update"),
                "{page}"
            );
        }
    });
}

#[test]
fn a_member_that_has_moved_starts_although_the_majority_needs_it() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 2, FAST).await;
        let member = &mut cluster.members[0];
        writes(member).await;
        member.kill();
        let url = format!("http://127.0.0.2:{}", member.peer_port());
        member.add_flags(&[
            &format!("--listen-peer-urls={url}"),
            &format!("--initial-advertise-peer-urls={url}"),
        ]);
        member.start();
        eventually("a status", LIMIT, async || member.status().await).await;
    });
}
