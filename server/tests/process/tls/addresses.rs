//! A host with several addresses. Each test runs again in a network namespace of its own.

use std::{path::Path, process::Command, time::Duration};

use super::certs::Certs;
use crate::harness::{
    Client, Cluster, FAST, Port, Process, eventually, is_in_namespace, programs, run, skip,
};

const LIMIT: Duration = Duration::from_secs(30);

#[test]
fn a_member_that_listens_everywhere_announces_the_default_route() {
    if !is_in_namespace() {
        return;
    }
    run(async |directory| {
        let (client_port, peer_port) = (Port::free(), Port::free());
        let mut ids = Vec::new();
        for (name, program) in programs() {
            let mut command = Command::new(program);
            command
                .arg("--data-dir")
                .arg(directory.join(name))
                .args(FAST)
                .args([
                    // With the default name, etcd keeps `localhost` in its list of members, and fails.
                    "--name=a".to_owned(),
                    format!("--listen-peer-urls=http://0.0.0.0:{}", peer_port.number()),
                    format!("--listen-client-urls={}", client_port.url()),
                    format!("--advertise-client-urls={}", client_port.url()),
                ]);
            let process = Process::spawn(&mut command, &directory.join(format!("{name}.log")));
            let client = Client::new(client_port.number());
            let listed = eventually("it serves", LIMIT, async || client.member_list().await).await;
            let expected = format!("http://10.9.0.1:{}", peer_port.number());
            assert_eq!(listed[0].peer_ur_ls, [expected], "{name}");
            ids.push(listed[0].id);
            process.kill();
        }
        assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");
    });
}

/// The reference release of etcd does not have this feature gate.
#[test]
fn members_call_from_the_address_in_their_certificate() {
    if !is_in_namespace() {
        return;
    }
    run(async |directory| {
        let (certs, mut cluster) = (
            Certs::new(&directory),
            Cluster::stopped(&directory, 2, FAST),
        );
        let mut entries = Vec::new();
        for (member, host) in cluster.members.iter_mut().zip(["10.9.0.2", "10.9.0.3"]) {
            certs.issue_for_peer(host);
            let url = format!("https://{host}:{}", member.peer_port());
            entries.push(format!("{}={url}", member.name()));
            member.run_in(&directory);
            member.add_flags(&[
                &format!("--listen-peer-urls={url}"),
                &format!("--initial-advertise-peer-urls={url}"),
                &format!("--peer-cert-file={host}.pem"),
                &format!("--peer-key-file={host}.key"),
                "--peer-trusted-ca-file=ca.pem",
                "--peer-client-cert-auth",
            ]);
        }
        for member in &mut cluster.members {
            member.add_flags(&[&format!("--initial-cluster={}", entries.join(","))]);
            member.start();
        }
        cluster.members[0].wait_for_log("rejected connection").await;
        for member in &mut cluster.members {
            member.kill();
            member.add_flags(&["--feature-gates=SetMemberLocalAddr=true"]);
            member.start();
        }
        cluster.leader().await;
    });
}

#[test]
fn of_overlapping_listeners_the_more_specific_one_answers() {
    if !is_in_namespace() {
        return;
    }
    run(async |directory| {
        let port = Port::free();
        let flags = [
            format!("--listen-client-http-urls=http://0.0.0.0:{}", port.number()),
            format!("--listen-metrics-urls={}", port.url()),
        ];
        let flags = [FAST, &[&flags[0], &flags[1]]].concat();
        let mut cluster = Cluster::stopped(&directory, 1, &flags);
        let member = &mut cluster.members[0];
        assert!(member.fails_to_start().await.contains("in use"));
        member.add_flags(&["--socket-reuse-port"]);
        member.start();
        member.serves().await;
        let (status, _) = Client::new(port.number()).http_get("/version").await;
        assert_eq!(status, "HTTP/1.1 404 Not Found");
    });
}

#[test]
fn members_reach_each_other_at_an_address_with_a_zone() {
    if !Path::new("/proc/net/if_inet6").exists() {
        return skip("test of an IPv6 zone", "this machine has no IPv6");
    }
    if !is_in_namespace() {
        return;
    }
    let add = "address add fe80::1/64 dev lo nodad".split(' ');
    assert!(
        Command::new("ip")
            .args(add)
            .status()
            .expect("started")
            .success()
    );
    run(async |directory| {
        let mut cluster = Cluster::stopped(&directory, 2, FAST);
        let url = |port: u16| format!("http://[fe80::1%25lo]:{port}");
        let entries = cluster
            .members
            .iter()
            .map(|it| format!("{}={}", it.name(), url(it.peer_port())));
        let entries = entries.collect::<Vec<_>>().join(",");
        for member in &mut cluster.members {
            member.add_flags(&[
                &format!("--listen-peer-urls=http://[::]:{}", member.peer_port()),
                &format!("--initial-advertise-peer-urls={}", url(member.peer_port())),
                &format!("--initial-cluster={entries}"),
            ]);
            member.start();
        }
        cluster.leader().await;
    });
}
