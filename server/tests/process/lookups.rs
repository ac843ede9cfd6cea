//! Members and the TCP proxy with names in DNS, which may appear late, or take long to look up.

use std::{net::Ipv4Addr, process::Command, time::Duration};

use crate::{
    harness::{
        Client, Cluster, FAST, Member, NameServer, Port, Process, QUORATE, eventually,
        is_in_namespace, run,
    },
    snapshots::mistakes::two_of_three,
};

const LIMIT: Duration = Duration::from_secs(120);
const HERE: Ipv4Addr = Ipv4Addr::LOCALHOST;

/// The resolver's time limit where it must not matter, in seconds. The C library allows no more.
const PATIENT_S: u32 = 30;

/// The peer URL of a member with a name in place of its address.
fn named_url(member: &Member) -> String {
    format!("http://{}.test:{}", member.name(), member.peer_port())
}

fn list(members: &[Member], url: impl Fn(&Member) -> String) -> String {
    let entries = members
        .iter()
        .map(|it| format!("{}={}", it.name(), url(it)));
    format!("--initial-cluster={}", Vec::from_iter(entries).join(","))
}

/// Lets all members advertise names, and adds these to DNS.
fn use_names(cluster: &mut Cluster, server: &NameServer) {
    let all = list(&cluster.members, named_url);
    for member in &mut cluster.members {
        server.add_address(&format!("{}.test", member.name()), HERE);
        let own = format!("--initial-advertise-peer-urls={}", named_url(member));
        member.add_flags(&[&all, &own]);
    }
}

#[test]
fn a_member_waits_until_its_name_in_the_initial_cluster_resolves() {
    if !is_in_namespace() {
        return;
    }
    run(async |directory| {
        let server = NameServer::start(&directory, PATIENT_S).await;
        let mut cluster = Cluster::stopped(&directory, 1, FAST);
        let flag = list(&cluster.members, named_url);
        let member = &mut cluster.members[0];
        member.add_flags(&[&flag]);
        member.start();
        let reason = format!("cannot look up the host of {}", named_url(member));
        member.wait_for_log(&reason).await;
        assert!(member.stop().await.success(), "a signal ends the wait");

        member.start();
        tokio::time::sleep(Duration::from_secs(6)).await;
        server.add_address("m1.test", HERE);
        member.serves().await;
    });
}

#[test]
fn an_added_member_waits_until_the_name_of_another_one_resolves() {
    if !is_in_namespace() {
        return;
    }
    run(async |directory| {
        let server = NameServer::start(&directory, PATIENT_S).await;
        let mut cluster = two_of_three(&directory).await;
        let flag = list(&cluster.members, |it| match it.name() {
            "m1" => named_url(it),
            _ => it.peer_url(),
        });
        let member = &mut cluster.members[2];
        member.add_flags(&[&flag, "--initial-cluster-state=existing"]);
        member.start();
        member.wait_for_log("as `etcdctl member list` shows").await;
        server.add_address("m1.test", HERE);
        member.serves().await;
    });
}

#[test]
fn a_slow_name_server_neither_fails_a_join_nor_hides_a_running_member() {
    if !is_in_namespace() {
        return;
    }
    run(async |directory| {
        let server = NameServer::start(&directory, PATIENT_S).await;
        let mut cluster = Cluster::stopped(&directory, 2, FAST);
        use_names(&mut cluster, &server);
        let (alone, url) = (
            list(&cluster.members[..1], named_url),
            named_url(&cluster.members[0]),
        );
        cluster.members[0].add_flags(&[&alone]);
        cluster.members[0].start();
        cluster.members[0].serves().await;

        // A resolver reaches its third name server after 10 s.
        server.set_delay(Duration::from_secs(12));
        let member = &mut cluster.members[1];
        member.add_flags(&["--initial-cluster=", &format!("--join={url}")]);
        member.start();
        member.wait_for_log("ready to serve client requests").await;

        member.kill();
        member.add_flags(&["--force-new-cluster"]);
        let said = member.fails_to_start().await;
        assert!(said.contains("is running"), "{said}");
    });
}

#[test]
fn a_member_that_cannot_look_up_the_others_is_not_forced_while_they_call_it() {
    if !is_in_namespace() {
        return;
    }
    run(async |directory| {
        let server = NameServer::start(&directory, 1).await;
        let mut cluster = Cluster::stopped(&directory, 3, FAST);
        let all = list(&cluster.members, |it| match it.name() {
            "m3" => it.peer_url(),
            _ => named_url(it),
        });
        use_names(&mut cluster, &server);
        let own = format!(
            "--initial-advertise-peer-urls={}",
            cluster.members[2].peer_url()
        );
        cluster.members[2].add_flags(&[&own]);
        for member in &mut cluster.members {
            member.add_flags(&[&all]);
            member.start();
        }
        cluster.wait_until_caught_up().await;

        server.set_delay(LIMIT);
        let member = &mut cluster.members[2];
        member.kill();
        member.add_flags(&["--force-new-cluster"]);
        let said = member.fails_to_start().await;
        assert!(said.contains("is running"), "{said}");
    });
}

#[test]
fn members_with_a_generation_bootstrap_with_a_slow_name_server() {
    if !is_in_namespace() {
        return;
    }
    run(async |directory| {
        let server = NameServer::start(&directory, PATIENT_S).await;
        let flags = [FAST, &["--auto-join", "--generation=1"]].concat();
        let mut cluster = Cluster::stopped(&directory, 2, &flags);
        use_names(&mut cluster, &server);
        server.set_delay(Duration::from_secs(3));
        cluster.members.iter_mut().for_each(Member::start);
        cluster.leader().await;
    });
}

#[test]
fn members_wait_for_srv_records_and_their_hosts_and_then_find_each_other() {
    if !is_in_namespace() {
        return;
    }
    run(async |directory| {
        let server = NameServer::start(&directory, 1).await;
        let flags = [
            "--initial-cluster=",
            "--discovery-srv=a.test",
            "--discovery-srv-name=x",
        ];
        let mut cluster = Cluster::stopped(&directory, 3, &[FAST, &flags].concat());
        for member in &cluster.members {
            server.add_service(
                "_etcd-server-x._tcp.a.test",
                "host.test",
                member.peer_port(),
            );
        }
        server.set_delay(Duration::from_secs(2));
        cluster.members.iter_mut().for_each(Member::start);
        cluster.members[0].wait_for_log("i/o timeout").await;
        server.set_delay(Duration::ZERO);
        cluster.members[0].wait_for_log("has no address").await;
        server.add_address("host.test", HERE);
        for member in &cluster.members {
            member.serves().await;
        }
        let known = cluster.members[0].client().member_list().await;
        assert_eq!(known.expect("the members").len(), 3);
    });
}

#[test]
fn the_tcp_proxy_finds_members_with_a_slow_name_server() {
    if !is_in_namespace() {
        return;
    }
    run(async |directory| {
        let server = NameServer::start(&directory, PATIENT_S).await;
        let (cluster, proxy) = (Cluster::start(&directory, 1, FAST).await, Port::free());
        let port = cluster.members[0].client_port();
        server.add_service("_etcd-client._tcp.a.test", "host.test", port);
        server.add_address("host.test", HERE);
        let mut command = Command::new(QUORATE);
        command.args(["gateway", "start", "--discovery-srv=a.test"]);
        command.args([
            "--insecure-discovery",
            &format!("--listen-addr={}", proxy.addr()),
        ]);
        let log = directory.join("gateway.log");
        let _proxy = Process::spawn(&mut command, &log);
        let client = Client::new(proxy.number());
        eventually("it forwards", LIMIT, async || client.put("a", "b").await).await;

        server.set_delay(Duration::from_secs(6));
        let (status, _) = client.http_get("/livez").await;
        assert_eq!(status, "HTTP/1.1 200 OK");
    });
}
