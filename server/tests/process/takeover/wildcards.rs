//! Peer certificates for `*.peers.test`, where only the second name of each address matches.

use std::{net::Ipv4Addr, path::Path, time::Duration};

use super::{Etcd, assert_all_kept, doctor::doctor, start_with, switch};
use crate::{
    harness::{Cluster, NameServer, Writers, is_in_namespace, replace_system_file, run},
    tls::certs::Certs,
};

/// The addresses of the namespace, each with its short name.
fn hosts() -> impl Iterator<Item = (Ipv4Addr, String)> {
    (1..=3).map(|number| (Ipv4Addr::new(10, 9, 0, number), format!("m{number}")))
}

async fn start_etcd(etcd: &Etcd, directory: &Path) -> Cluster {
    Certs::new(directory).issue_for_peer("*.peers.test");
    let (mut cluster, mut urls) = (etcd.stopped(directory, 3), Vec::new());
    let file = |name: &str| directory.join(name).display().to_string();
    for (member, (address, host)) in cluster.members.iter_mut().zip(hosts()) {
        let port = member.peer_port();
        urls.push(vec![format!("https://{host}.peers.test:{port}")]);
        member.add_flags(&[
            &format!("--listen-peer-urls=https://{address}:{port}"),
            &format!("--peer-cert-file={}", file("*.peers.test.pem")),
            &format!("--peer-key-file={}", file("*.peers.test.key")),
            &format!("--peer-trusted-ca-file={}", file("ca.pem")),
            "--peer-client-cert-auth",
        ]);
    }
    start_with(&mut cluster, &urls).await;
    cluster
}

async fn take_over(etcd: &Etcd, directory: &Path) {
    let mut cluster = start_etcd(etcd, directory).await;
    let writers = Writers::start(&cluster.clients(), 1, "w/");
    writers.write(20).await;
    for member in &cluster.members {
        doctor(member, &["--strict"], &[])
            .await
            .expect("no warning");
    }
    cluster.members.iter_mut().for_each(switch);
    writers.write(20).await;
    assert_all_kept(&writers.stop().await, &cluster).await;
}

#[test]
fn all_names_in_the_hosts_file_count() {
    let Some(etcd) = Etcd::find().filter(|_| is_in_namespace()) else {
        return;
    };
    run(async |directory| {
        NameServer::start(&directory, 30).await;
        let lines = hosts().map(|(address, host)| format!("{address} {host} {host}.peers.test\n"));
        let all: Vec<String> = lines.collect();
        replace_system_file(&directory, "hosts", &all.concat());
        take_over(&etcd, &directory).await;
    });
}

#[test]
fn all_ptr_records_count() {
    let Some(etcd) = Etcd::find().filter(|_| is_in_namespace()) else {
        return;
    };
    run(async |directory| {
        let server = NameServer::start(&directory, 30).await;
        for (address, host) in hosts() {
            server.add_address(&format!("{host}.peers.test"), address);
            server.add_pointer(address, &format!("{host}.machines.test"));
            server.add_pointer(address, &format!("{host}.peers.test"));
        }
        take_over(&etcd, &directory).await;
    });
}

#[test]
fn a_member_that_waits_for_a_name_server_prevents_a_forced_start() {
    let Some(etcd) = Etcd::find().filter(|_| is_in_namespace()) else {
        return;
    };
    run(async |directory| {
        let server = NameServer::start(&directory, 30).await;
        for (address, host) in hosts() {
            server.add_address(&format!("{host}.peers.test"), address);
            server.add_pointer(address, &format!("{host}.peers.test"));
        }
        let mut cluster = start_etcd(&etcd, &directory).await;
        server.set_delay(Duration::from_secs(7));
        let member = &mut cluster.members[0];
        member.add_flags(&["--force-new-cluster"]);
        switch(member);
        member
            .wait_for_log("may be waiting for a name server")
            .await;
    });
}
