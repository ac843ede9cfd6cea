//! The members of a cluster are switched one after the other.

use std::{
    collections::BTreeMap,
    fs,
    io::{self, Write as _},
    net::TcpStream,
    path::PathBuf,
};

use quorate_proto::etcdserverpb::{MemberAddRequest, MemberRemoveRequest, ResponseHeader};

use super::{Etcd, LIMIT, WAITING, assert_all_kept, export, switch};
use crate::{
    harness::{Cluster, Member, QUORATE, Writers, assert_kept, eventually, execute, run},
    snapshots::{Contents, fill},
};

/// All files below a directory with their lengths.
fn listing(directory: PathBuf) -> BTreeMap<PathBuf, u64> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).expect("readable").flatten() {
        match entry.metadata().expect("readable") {
            it if it.is_dir() => found.extend(listing(entry.path())),
            it => drop(found.insert(entry.path(), it.len())),
        }
    }
    found
}

async fn assert_waits_for(member: &Member, absent: &Member) {
    member.wait_for_log(WAITING).await;
    let (status, body) = member.client().http_get("/readyz").await;
    assert!(status.contains("503"), "{status}");
    assert!(
        body.contains(WAITING) && body.contains(&absent.peer_url()),
        "{body}"
    );
    let mut connection = TcpStream::connect(("127.0.0.1", member.client_port())).expect("open");
    write!(connection, "GET /version HTTP/1.1\r\nHost: a\r\n\r\n").expect("sent");
    assert_eq!(io::read_to_string(connection).unwrap_or_default(), "");
    for live in ["/livez", "/health?exclude=NOSPACE&serializable=true"] {
        let (status, _) = member.client().http_get(live).await;
        assert!(status.contains("200"), "{live}: {status}");
    }
}

/// Adds the member with this index to a cluster of etcd that has those before it, and starts it.
async fn add(cluster: &mut Cluster, index: usize, is_learner: bool) {
    let request = MemberAddRequest {
        peer_ur_ls: vec![cluster.members[index].peer_url()],
        is_learner,
    };
    let first = cluster.members[0].client();
    eventually("etcd adds a member", LIMIT, async || {
        first.call(request.clone()).await
    })
    .await;
    start_listing_those_before(cluster, index, "existing").await;
}

async fn start_listing_those_before(cluster: &mut Cluster, index: usize, state: &str) {
    let listed = cluster.members[..=index].iter();
    let listed: Vec<_> = listed
        .map(|it| format!("{}={}", it.name(), it.peer_url()))
        .collect();
    let member = &mut cluster.members[index];
    member.add_flags(&[
        &format!("--initial-cluster={}", listed.join(",")),
        &format!("--initial-cluster-state={state}"),
    ]);
    member.start();
    member.serves().await;
}

#[test]
fn a_single_member_is_taken_over_at_once_with_everything() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let wal_dir = format!("--wal-dir={}", directory.join("wal").display());
        let mut cluster = etcd
            .start(&directory, 1, &[&wal_dir, "--snapshot-count=70"])
            .await;
        let member = &mut cluster.members[0];
        for _ in 0..3 {
            member.crash().await;
        }
        fill(member.client()).await;
        let writers = Writers::start(&[member.client().clone()], 2, "w/");
        writers.write(50).await;
        writers.stop().await;
        let (expected, before) = (Contents::of(member.client()).await, member.serves().await);
        switch(member);
        let after = member.serves().await;
        Contents::of(member.client())
            .await
            .assert_same(&expected, "taken over");
        let ids =
            |header: Option<_>| header.map(|it: ResponseHeader| (it.cluster_id, it.member_id));
        assert_eq!(ids(after.header), ids(before.header));
        assert!(after.raft_term > before.raft_term, "{after:?}");
        member
            .wait_for_log("the files of etcd are no longer used")
            .await;
        member.stop().await;
        assert!(member.files().join("etcd/snap/db").exists());
        etcd.assert_refuses(member).await;
        member.start();
        member.serves().await;
        Contents::of(member.client())
            .await
            .assert_same(&expected, "restarted");
    });
}

/// As with kubeadm, the flags of each member list only those before it.
#[test]
fn a_member_waits_for_a_majority_of_voters_and_can_go_back() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let mut cluster = etcd.stopped(&directory, 4);
        start_listing_those_before(&mut cluster, 0, "new").await;
        for index in 1..4 {
            add(&mut cluster, index, index == 3).await;
        }
        let listed = cluster.members[0]
            .client()
            .member_list()
            .await
            .expect("listed");
        let writers = Writers::start(&cluster.clients()[..3], 2, "w/");
        writers.write(100).await;

        switch(&mut cluster.members[3]);
        cluster.members[0].kill();
        let before = listing(cluster.members[0].data_dir());
        cluster.members[0].set_program(QUORATE.as_ref());
        cluster.members[0].start();
        assert_waits_for(&cluster.members[0], &cluster.members[1]).await;
        writers.write(100).await;
        assert!(cluster.members[0].stop().await.success());
        assert_eq!(listing(cluster.members[0].data_dir()), before);
        cluster.members[0].set_program(&etcd.server);
        cluster.members[0].start();
        cluster.members[0].serves().await;

        switch(&mut cluster.members[0]);
        writers.write(100).await;
        switch(&mut cluster.members[1]);
        cluster.members[1].serves().await;
        writers.write(100).await;
        switch(&mut cluster.members[2]);
        let acknowledged = writers.stop().await;
        assert_all_kept(&acknowledged, &cluster).await;
        let client = cluster.members[0].client();
        assert_eq!(client.member_list().await.expect("listed"), listed);
        let first = *acknowledged.values().min().expect("writes");
        let mut watch = client.watch("w/", first).await.expect("a watch");
        watch.events(acknowledged.len()).await.expect("all events");
    });
}

#[test]
fn the_leader_sends_only_the_values_that_a_member_lacks() {
    const VALUE_BYTES: usize = 100_000;
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let mut cluster = etcd.start(&directory, 3, &[]).await;
        let keys = ["a", "b", "c", "d"];
        let put = async |member: &Member, key: &str| {
            let value = key.repeat(VALUE_BYTES);
            eventually("a put", LIMIT, async || {
                member.client().put(key, &value).await
            })
            .await
        };
        let mut shared = 0;
        for key in &keys[..3] {
            shared = put(&cluster.members[0], key).await;
        }
        cluster.members[0].stop().await;
        let lacking = (put(&cluster.members[1], keys[3]).await - shared) as usize;
        cluster.members[1].kill();
        for member in &mut cluster.members[..2] {
            member.set_program(QUORATE.as_ref());
            member.start();
        }
        cluster.members[1]
            .wait_for_log("sent database snapshot")
            .await;
        let log = cluster.members[1].log();
        let line = log
            .lines()
            .find(|it| it.contains("sent_bytes"))
            .expect("logged");
        let line: serde_json::Value = serde_json::from_str(line).expect("JSON");
        let sent_values = line["sent_bytes"].as_u64().expect("a number") as usize / VALUE_BYTES;
        assert!(sent_values <= lacking, "{line}");
        cluster.members[0].serves().await;
        for key in keys {
            let read = cluster.members[0].client().get(key).await.expect("read");
            assert!(read.expect("kept").value == key.repeat(VALUE_BYTES));
        }
    });
}

#[test]
fn a_member_that_was_removed_meanwhile_changes_nothing() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let mut cluster = etcd.start(&directory, 3, &[]).await;
        let request = MemberRemoveRequest {
            id: cluster.members[2].id().await,
        };
        cluster.members[2].kill();
        cluster.members[..2].iter_mut().for_each(switch);
        let client = cluster.members[0].client();
        eventually("removed", LIMIT, async || client.call(request).await).await;
        cluster.members[1]
            .client()
            .member_list()
            .await
            .expect("applied");
        let late = &mut cluster.members[2];
        late.set_program(QUORATE.as_ref());
        late.start();
        assert!(late.ends(LIMIT).await.success());
        assert!(
            late.log().contains("has been permanently removed"),
            "{}",
            late.log()
        );
        assert!(late.files().join("snap/db").exists());
    });
}

#[test]
fn the_last_member_goes_on_alone_if_it_is_forced() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let mut cluster = etcd.start(&directory, 3, &[]).await;
        let writers = Writers::start(&cluster.clients()[..1], 2, "w/");
        writers.write(50).await;
        let acknowledged = writers.stop().await;
        cluster.members[1..].iter_mut().for_each(Member::kill);
        let member = &mut cluster.members[0];
        member.add_flags(&["--force-new-cluster"]);
        switch(member);
        member.serves().await;
        assert_kept(&acknowledged, member).await;
        member.client().put("a", "b").await.expect("writable");
        // The others may have handed out later revisions than this member knows.
        assert!(member.log().contains("revision raised"), "{}", member.log());
        assert_eq!(
            member.client().member_list().await.expect("listed").len(),
            1
        );
        // Together, they would be a second cluster.
        for other in &mut cluster.members[1..] {
            other.set_program(QUORATE.as_ref());
            other.start();
            assert_eq!(other.ends(LIMIT).await.code(), Some(3));
            assert!(other.log().contains("has been permanently removed"));
            assert!(other.log().contains("the files of etcd are kept"));
        }
    });
}

#[test]
fn a_majority_is_exported_for_the_way_back() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let (mut cluster, file) = (
            etcd.start(&directory, 3, &[]).await,
            directory.join("back.db"),
        );
        cluster.members[..2].iter_mut().for_each(switch);
        cluster.members[1].serves().await;
        let writers = Writers::start(&cluster.clients()[..2], 4, "w/");
        writers.write(200).await;
        let running = export(&cluster.members, &file, &[])
            .await
            .expect_err("they run");
        assert!(
            running.contains("in use by another process; stop the member"),
            "{running}"
        );
        cluster.members.iter_mut().for_each(Member::kill);
        let acknowledged = writers.stop().await;

        let alone = export(&cluster.members[..1], &file, &[])
            .await
            .expect_err("a minority");
        assert!(
            alone.contains("only in those of \"m") && !file.exists(),
            "{alone}"
        );
        let allowed = export(&cluster.members[..1], &file, &["--allow-minority"]).await;
        assert!(allowed.expect("exported").starts_with("warning: "));
        for (output, problem) in [
            (file.clone(), "exists"),
            (
                cluster.members[1].files().join("db"),
                "is in a data directory",
            ),
            (directory.join("missing/db"), "its directory does not exist"),
        ] {
            let refused = export(&cluster.members, &output, &[]).await;
            assert!(refused.expect_err(problem).contains(problem));
        }
        fs::remove_file(&file).expect("removed");
        // The third member still has the files of etcd.
        export(&cluster.members[1..], &file, &[])
            .await
            .expect("exported");
        for member in &mut cluster.members {
            fs::remove_dir_all(member.data_dir()).expect("removed");
            execute(etcd.restore(&file, member))
                .await
                .expect("restored");
            member.set_program(&etcd.server);
            member.start();
        }
        assert_all_kept(&acknowledged, &cluster).await;
    });
}
