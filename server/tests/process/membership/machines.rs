//! Machines that fail, are replaced, or are removed.

use std::{fs, sync::Arc, time::Duration};

use quorate_founding::OriginState;
use quorate_proto::etcdserverpb::{
    MemberAddRequest, MemberListRequest, MemberRemoveRequest, MemberUpdateRequest,
};
use quorate_runtime::{clock, disk::RealDisk};
use quorate_storage::Directory;

use crate::{
    harness::{
        Client, Cluster, FAST, Member, Observed as _, Port, QUORATE, Seen, eventually, put, run,
    },
    snapshots::mistakes::two_of_three,
};

/// Time limit for a member to notice that it was removed.
const LIMIT: Duration = Duration::from_secs(20);

/// Connections have to be stable for 5 s before members can be changed.
const STABLE_LIMIT: Duration = Duration::from_secs(30);

/// Creates a cluster of `count` running members, and one more member that has not started.
pub(crate) async fn with_spare(directory: &std::path::Path, count: usize) -> Cluster {
    let ports = Port::pairs(count + 1);
    let mut cluster = Cluster::new(QUORATE.as_ref(), directory, ports, FAST);
    let founders = &cluster.members[..count];
    let founders = founders
        .iter()
        .map(|member| format!("{}={}", member.name(), member.peer_url()));
    let initial = format!(
        "--initial-cluster={}",
        founders.collect::<Vec<_>>().join(",")
    );
    for member in &mut cluster.members[..count] {
        member.add_flags(&[&initial]);
        member.start();
    }
    for member in &cluster.members[..count] {
        member.serves().await;
    }
    cluster
}

/// The names of all members that have started, in alphabetical order.
async fn names(member: &Member) -> Result<Vec<String>, Seen> {
    let list = member.client().member_list().await?;
    let mut names: Vec<_> = list.into_iter().map(|member| member.name).collect();
    names.sort();
    Ok(names)
}

#[test]
fn a_failed_member_is_replaced_in_one_step() {
    run(async |directory| {
        let mut cluster = with_spare(&directory, 3).await;
        let join = format!("--join={}", cluster.members[0].peer_url());
        cluster.members[3].add_flags(&["--initial-cluster=", &join, "--replace=m3"]);
        let refused = cluster.members[3].fails_to_start().await;
        assert!(
            refused.contains("member \\\"m3\\\" is running"),
            "{refused}"
        );
        cluster.members[2].kill();
        // It is refused until the connections are stable.
        let deadline = clock::now() + STABLE_LIMIT;
        while !cluster.members[3].starts_serving(LIMIT).await {
            assert!(clock::now() < deadline, "{}", cluster.members[3].log());
        }
        eventually("m4 is listed", LIMIT, async || {
            let names = names(&cluster.members[0]).await?;
            names.equal_to(["m1", "m2", "m4"])
        })
        .await;
        let ended = {
            cluster.members[2].start();
            cluster.members[2].ends(LIMIT).await
        };
        assert_eq!(ended.code(), Some(0), "{}", cluster.members[2].log());
        let log = cluster.members[2].log();
        assert!(
            log.contains("permanently removed from the cluster"),
            "{log}"
        );
    });
}

#[test]
fn a_removed_leader_stops_and_does_not_start_again() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        let leader = cluster.leader().await;
        let id = cluster.members[leader].id().await;
        let client = cluster.members[leader].client().clone();
        eventually("the leader is removed", STABLE_LIMIT, async || {
            client.call(MemberRemoveRequest { id }).await
        })
        .await;
        let member = &mut cluster.members[leader];
        assert_eq!(member.ends(LIMIT).await.code(), Some(0), "{}", member.log());
        member.start();
        assert_eq!(member.ends(LIMIT).await.code(), Some(0), "{}", member.log());
        assert!(member.log().contains("move the data directory away before"));
    });
}

#[test]
fn a_founder_that_was_removed_before_its_first_start_stops() {
    run(async |directory| {
        let mut cluster = two_of_three(&directory).await;
        let client = cluster.members[cluster.leader().await].client().clone();
        let late = &mut cluster.members[2];
        let listed = client.call(MemberListRequest::default()).await;
        let mut members = listed.expect("members").members.into_iter();
        let found = members.find(|it| it.peer_ur_ls == [late.peer_url()]);
        let id = found.expect("it is listed").id;
        let remove = async || client.call(MemberRemoveRequest { id }).await;
        eventually("it is removed", STABLE_LIMIT, remove).await;

        late.start();
        late.ends(LIMIT).await;
        assert!(late.log().contains("permanently removed"), "{}", late.log());
    });
}

async fn value(client: &Client) -> String {
    let kvs = client.local("a").await.expect("the member answers");
    String::from_utf8_lossy(&kvs[0].value).into_owned()
}

#[test]
fn one_member_continues_after_the_majority_is_lost() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        let client = cluster.members[0].client().clone();
        client.call(put("a", "1")).await.expect("written");
        cluster.wait_until_caught_up().await;
        cluster.members.iter_mut().for_each(Member::kill);
        fs::remove_dir_all(cluster.members[1].data_dir()).expect("removed");
        let id_before = {
            cluster.members[0].add_flags(&["--force-new-cluster"]);
            cluster.members[0].start();
            cluster.members[0].id().await
        };
        assert_eq!(value(&client).await, "1");
        client
            .call(put("a", "2"))
            .await
            .expect("one voter is enough");
        let list = client.member_list().await.expect("one voter");
        assert!(list.len() == 1 && list[0].id == id_before, "{list:?}");
        cluster.members[2].start();
        let ended = cluster.members[2].ends(LIMIT).await;
        assert_eq!(ended.code(), Some(3), "{}", cluster.members[2].log());
        // The flag has no effect on members that are added later.
        let join = format!("--join={}", cluster.members[0].peer_url());
        cluster.members[1].add_flags(&["--initial-cluster=", &join]);
        cluster.members[1].start();
        cluster.members[1].serves().await;
        cluster.members[0].crash().await;
        assert_eq!(value(&client).await, "2");
        assert_eq!(client.member_list().await.expect("a majority").len(), 2);
    });
}

#[test]
fn an_interrupted_forced_start_must_be_finished() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        cluster.wait_until_caught_up().await;
        cluster.members.iter_mut().for_each(Member::kill);
        let member = &mut cluster.members[0];
        let disk = Arc::new(RealDisk::open(&member.files()).expect("not in use"));
        let opened = Directory::open_joined(disk).await.expect("readable");
        let mut data = opened.expect("a member");
        let OriginState::Known(previous) = data.identity().origin_state() else {
            panic!("no origin");
        };
        let origin = format!("forced:{:x}/1", previous.nonce).parse();
        let begun = data.begin_forcing(origin.expect("an origin")).await;
        begun.expect("written");
        drop(data);

        let refused = member.fails_to_start().await;
        assert!(refused.contains("was interrupted"), "{refused}");
        member.add_flags(&["--force-new-cluster"]);
        member.start();
        member.serves().await;
        member.client().put("a", "1").await.expect("written");
        let removed = &mut cluster.members[1];
        removed.start();
        assert_eq!(removed.ends(LIMIT).await.code(), Some(3));
    });
}

#[test]
fn a_majority_is_not_removed_by_force() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        cluster.members[0].kill();
        cluster.members[0].add_flags(&["--force-new-cluster"]);
        let refused = cluster.members[0].fails_to_start().await;
        assert!(refused.contains("is running"), "{refused}");
        let list = cluster.members[1].client().member_list().await;
        assert_eq!(list.expect("a majority").len(), 3);
    });
}

#[test]
fn a_member_that_is_starting_is_not_removed_by_force() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        let [forced, starting, frozen] = &mut cluster.members[..] else {
            unreachable!("there are three");
        };
        frozen.freeze().await;
        forced.kill();
        starting.kill();
        // At its start, the member waits half an election timeout for the frozen one to answer.
        starting.add_flags(&["--election-timeout=50000"]);
        let earlier = starting.log().len();
        starting.start();
        let asks = async || {
            starting
                .log()
                .split_off(earlier)
                .containing("cannot-connect")
        };
        eventually("it asks the others", LIMIT, asks).await;
        forced.add_flags(&["--force-new-cluster"]);
        let refused = forced.fails_to_start().await;
        assert!(refused.contains("is running"), "{refused}");
    });
}

/// Adds the second member to the first one with this URL. Returns its ID.
pub(crate) async fn add_second(cluster: &mut Cluster, url: String, is_learner: bool) -> u64 {
    let client = cluster.members[0].client().clone();
    let add = MemberAddRequest {
        peer_ur_ls: vec![url.clone()],
        is_learner,
    };
    let added = client.call(add).await.expect("added");
    let (first, second) = (&cluster.members[0], &cluster.members[1]);
    let (first_url, names) = (first.peer_url(), [first.name(), second.name()]);
    let initial = format!(
        "--initial-cluster={}={first_url},{}={url}",
        names[0], names[1]
    );
    cluster.members[1].add_flags(&[&initial, "--initial-cluster-state=existing"]);
    added.member.expect("the new member").id
}

#[test]
fn a_removed_learner_stops() {
    run(async |directory| {
        let mut cluster = with_spare(&directory, 1).await;
        let url = cluster.members[1].peer_url();
        let id = add_second(&mut cluster, url, true).await;
        let learner = &mut cluster.members[1];
        learner.start();
        learner.serves().await;
        let client = cluster.members[0].client();
        let removed = client.call(MemberRemoveRequest { id }).await;
        removed.expect("removed");
        let learner = &mut cluster.members[1];
        let ended = learner.ends(LIMIT).await;
        assert_eq!(ended.code(), Some(0), "{}", learner.log());
    });
}

#[test]
fn a_member_that_was_not_reached_yet_does_not_form_a_cluster() {
    run(async |directory| {
        let mut cluster = with_spare(&directory, 1).await;
        let unreachable = "http://127.0.0.1:1".to_owned();
        let id = add_second(&mut cluster, unreachable.clone(), false).await;
        let member = &mut cluster.members[1];
        member.add_flags(&[&format!("--initial-advertise-peer-urls={unreachable}")]);
        member.start();
        let identity = member.files().join("identity");
        eventually("the member has joined", LIMIT, async || {
            let identity = fs::read_to_string(&identity)?;
            identity.containing("standing member")
        })
        .await;
        member.kill();
        member.add_flags(&["--initial-cluster-state=new"]);
        member.start();
        let peer_ur_ls = vec![member.peer_url()];
        let update = MemberUpdateRequest { id, peer_ur_ls };
        let updated = cluster.members[0].client().call(update).await;
        updated.expect("updated");
        cluster.members[1].serves().await;
        assert_eq!(cluster.members[1].id().await, id);
        let ids = async |index: usize| {
            let list = cluster.members[index].client().member_list().await;
            let list = list.expect("both vote");
            list.iter().map(|member| member.id).collect::<Vec<_>>()
        };
        assert_eq!(ids(0).await, ids(1).await);
    });
}
