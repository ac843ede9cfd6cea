//! Peer URLs that cannot be reached.

use quorate_proto::etcdserverpb::MemberUpdateRequest;
use tokio::{net::TcpListener, task::JoinSet};

use super::{
    Etcd, LIMIT, WAITING, advertise, assert_all_kept, assert_untouched, doctor::doctor, start_with,
    switch,
};
use crate::{
    harness::{
        Cluster, FAST, FAST_ALONE, Member, Observed as _, Port, QUORATE, Writers, eventually, run,
    },
    snapshots::{
        create,
        mistakes::{restore, snapshot},
    },
};

/// The URLs of all members, with one for the first at which nothing listens.
fn with_first_unreachable(cluster: &Cluster, closed: &Port) -> Vec<Vec<String>> {
    let mut urls: Vec<_> = cluster
        .members
        .iter()
        .map(|it| vec![it.peer_url()])
        .collect();
    urls[0] = vec![closed.url()];
    urls
}

/// Checks that a member names the command that helps, and runs that.
async fn follow_advice(cluster: &Cluster, closed: &Port) {
    let (member, client) = (&cluster.members[0], cluster.members[1].client());
    let listed = client.member_list().await.expect("listed");
    let id = listed
        .iter()
        .find(|it| it.peer_ur_ls == [closed.url()])
        .expect("a member")
        .id;
    let advice = format!("etcdctl member update {id:x}");
    member.wait_for_log(&advice).await;
    eventually("/readyz has the advice", LIMIT, async || {
        let (_, body) = member
            .client()
            .http_get("/readyz?exclude=linearizable_read")
            .await;
        body.containing(&advice)?.containing(&closed.url())
    })
    .await;
    let update = MemberUpdateRequest {
        id,
        peer_ur_ls: vec![member.peer_url()],
    };
    eventually("updated", LIMIT, async || client.call(update.clone()).await).await;
}

#[test]
fn members_are_reached_at_their_second_urls() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let mut cluster = etcd.stopped(&directory, 3);
        // The same port at an address that sorts first, and where nothing listens.
        let both = |it: &Member| {
            vec![
                it.peer_url().replace("127.0.0.1", "127.0.0.0"),
                it.peer_url(),
            ]
        };
        let urls: Vec<_> = cluster.members.iter().map(both).collect();
        start_with(&mut cluster, &urls).await;
        let writers = Writers::start(&cluster.clients(), 1, "w/");
        writers.write(20).await;
        cluster.members.iter_mut().for_each(switch);
        writers.write(20).await;
        assert_all_kept(&writers.stop().await, &cluster).await;
    });
}

#[test]
fn a_first_url_that_accepts_and_closes_is_passed_over() {
    run(async |directory| {
        let mut cluster = Cluster::stopped(&directory, 2, FAST);
        let (mut urls, mut closers) = (Vec::new(), JoinSet::new());
        for member in &cluster.members {
            let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
            let closer = format!("http://{}", listener.local_addr().expect("bound"));
            closers.spawn(async move { while listener.accept().await.is_ok() {} });
            // A name sorts after an address.
            urls.push(vec![
                closer,
                member.peer_url().replace("127.0.0.1", "localhost"),
            ]);
        }
        start_with(&mut cluster, &urls).await;
        cluster.members[0]
            .client()
            .put("a", "b")
            .await
            .expect("put");
    });
}

#[test]
fn an_empty_member_finds_etcd_over_tls() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let mut cluster = etcd.stopped(&directory, 2);
        let secure = |it: &Member| it.peer_url().replace("http:", "https:");
        for member in &mut cluster.members {
            member.add_flags(&[
                "--peer-auto-tls",
                &format!("--listen-peer-urls={}", secure(member)),
            ]);
        }
        let urls: Vec<_> = cluster.members.iter().map(|it| vec![secure(it)]).collect();
        start_with(&mut cluster, &urls).await;
        let member = &mut cluster.members[0];
        doctor(member, &["--strict"], &[])
            .await
            .expect("both answer");
        member.kill();
        member.set_program(QUORATE.as_ref());
        member.add_flags(&[&format!("--data-dir={}", directory.join("wrong").display())]);
        assert!(
            member
                .fails_to_start()
                .await
                .contains("has already been bootstrapped")
        );
    });
}

#[test]
fn an_unreachable_member_leaves_its_directory_to_etcd() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let (mut cluster, closed) = (etcd.stopped(&directory, 3), Port::free());
        let urls = with_first_unreachable(&cluster, &closed);
        start_with(&mut cluster, &urls).await;
        let writers = Writers::start(&cluster.clients()[1..], 1, "w/");
        writers.write(20).await;
        let said = doctor(&cluster.members[1], &["--strict"], &[])
            .await
            .expect_err("a warning");
        assert!(
            said.contains(&format!("does not answer at {}", closed.url())),
            "{said}"
        );

        let said = doctor(&cluster.members[0], &[], &[]).await;
        assert!(said.expect_err("it would wait").contains("1 failure"));

        cluster.members[..2].iter_mut().for_each(switch);
        cluster.members[0]
            .wait_for_log("has not reached this member")
            .await;
        cluster.members[..2].iter().for_each(assert_untouched);
        switch(&mut cluster.members[2]);
        writers.write(20).await;
        assert_untouched(&cluster.members[0]);
        follow_advice(&cluster, &closed).await;
        assert_all_kept(&writers.stop().await, &cluster).await;
    });
}

#[test]
fn no_member_is_forced_beside_one_that_calls_but_does_not_answer() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let (mut cluster, mistyped) = (etcd.start(&directory, 3, &[]).await, Port::free());
        cluster.members[0].kill();
        let writers = Writers::start(&cluster.clients()[1..], 1, "w/");
        writers.write(20).await;
        let acknowledged = writers.stop().await;
        cluster.members.truncate(2);
        let [older, newer] = &mut cluster.members[..] else {
            unreachable!("two are left");
        };
        newer.add_flags(&[&format!("--listen-peer-urls={}", mistyped.url())]);
        switch(newer);
        newer.wait_for_log(WAITING).await;

        older.set_program(QUORATE.as_ref());
        older.add_flags(&["--force-new-cluster"]);
        let said = older.fails_to_start().await;
        assert!(said.contains("calls this one, but does not"), "{said}");
        assert!(said.contains(&newer.peer_url()), "{said}");
        assert_untouched(older);

        newer.add_flags(&[&format!("--listen-peer-urls={}", newer.peer_url())]);
        switch(newer);
        older.add_flags(&["--force-new-cluster=false"]);
        older.start();
        assert_all_kept(&acknowledged, &cluster).await;
    });
}

#[test]
fn an_unreachable_founder_says_what_helps() {
    run(async |directory| {
        // Only a restored cluster starts without an answer from each member.
        let source = Cluster::start(&create(&directory, "old"), 1, FAST_ALONE).await;
        let file = snapshot(source.members[0].client(), &directory).await;
        let (mut cluster, closed) = (Cluster::stopped(&directory, 3, FAST), Port::free());
        let urls = with_first_unreachable(&cluster, &closed);
        advertise(&mut cluster, &urls);
        for member in &mut cluster.members {
            restore(member, &file, &[]).await;
        }
        cluster.members[1].serves().await;
        follow_advice(&cluster, &closed).await;
        eventually("it is ready", LIMIT, async || {
            let (status, _) = cluster.members[0].client().http_get("/readyz").await;
            status.containing("200")
        })
        .await;
    });
}
