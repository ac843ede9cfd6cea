//! Handshakes in which rustls and AWS-LC differ from Go's library.

use std::{fs, path::Path, process::Command, sync::Arc, time::Duration};

use quorate_tls::{Tls, TlsOptions};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use super::{certs::Certs, single_member};
use crate::harness::{
    Client, Cluster, Member, Observed as _, Port, Process, Proxy, QUORATE, debian_program,
    eventually, run,
};

const LIMIT: Duration = Duration::from_secs(60);

const FLAGS: &str = "--listen-client-urls=https://CLIENT --advertise-client-urls=https://CLIENT \
                     --cert-file=server.pem --key-file=server.key";

/// Starts a member with TLS for clients, without connecting to it.
async fn start(directory: &Path, name: &str) -> Member {
    let mut member = single_member(QUORATE.as_ref(), directory, name, FLAGS);
    member.start();
    member.wait_for_log("ready to serve client requests").await;
    member
}

#[test]
fn the_log_has_the_remedy_for_a_server_name_with_a_port() {
    let Some(haproxy) = debian_program("haproxy") else {
        return;
    };
    run(async |directory| {
        Certs::new(&directory);
        let member = start(&directory, "m").await;
        let answers = async |sni: &str, status: &str| {
            let (port, file) = (Port::free(), directory.join("haproxy.cfg"));
            let settings = format!(
                "listen db\n mode http\n timeout connect 30s\n timeout client 30s\n timeout server 30s\n bind {}\n \
                 server m 127.0.0.1:{} ssl verify none {sni}\n",
                port.addr(),
                member.client_port()
            );
            fs::write(&file, settings).expect("writable");
            let mut command = Command::new(&haproxy);
            command.args(["-db", "-f"]).arg(file);
            let _proxy = Process::spawn(&mut command, &directory.join("haproxy.log"));
            eventually("HAProxy answers", LIMIT, async || {
                let (mut stream, mut page) =
                    (TcpStream::connect(port.addr()).await?, String::new());
                let request =
                    "GET /livez HTTP/1.1\r\nHost: db.test:2379\r\nConnection: close\r\n\r\n";
                stream.write_all(request.as_bytes()).await?;
                stream.read_to_string(&mut page).await?;
                page.containing(status)
            })
            .await;
        };
        answers("sni req.hdr(host)", "HTTP/1.1 503").await;
        member.wait_for_log("server name (SNI)").await;
        let log = member.log();
        let advised = log.split('`').rfind(|it| it.starts_with("sni "));
        answers(advised.expect("a setting"), "HTTP/1.1 200").await;
    });
}

#[test]
fn the_first_handshake_does_not_seed_the_random_numbers() {
    /// Seeding takes 50 ms of CPU time, and a handshake about 2 ms.
    const CPU_TIME_MAX: Duration = Duration::from_millis(20);
    /// Other work of the member may fall into a measurement.
    const STARTS_MAX: usize = 10;
    run(async |directory| {
        let options = TlsOptions {
            trusted_ca_file: Some(Certs::new(&directory).path("ca.pem")),
            ..TlsOptions::default()
        };
        let (tls, mut seen) = (Arc::new(Tls::load(options).expect("valid")), Vec::new());
        tls.prepare_handshakes();
        while seen.len() < STARTS_MAX && seen.last().is_none_or(|it| *it > CPU_TIME_MAX) {
            let member = start(&directory, &format!("m{}", seen.len())).await;
            let (client, before) = (
                Client::secure(member.client_port(), &tls),
                member.cpu_time(),
            );
            client.status().await.expect("answered");
            seen.push(member.cpu_time() - before);
        }
        assert!(seen.iter().any(|it| *it <= CPU_TIME_MAX), "{seen:?}");
    });
}

#[test]
fn members_connect_although_their_handshakes_are_slow() {
    /// A handshake takes this long behind a TCP proxy, with round trips of 750 ms.
    const HANDSHAKE_TIME: Duration = Duration::from_millis(1500);
    run(async |directory| {
        let flags = "--peer-auto-tls --listen-peer-urls=https://PEER";
        let mut members: Vec<Member> = Vec::new();
        let (mut proxies, mut listed) = (Vec::new(), Vec::new());
        for name in ["a", "b"] {
            let mut member = single_member(QUORATE.as_ref(), &directory, name, flags);
            let proxy = Proxy::start(member.peer_port(), HANDSHAKE_TIME).await;
            let url = proxy.url().replace("http://", "https://");
            member.add_flags(&[&format!("--initial-advertise-peer-urls={url}")]);
            listed.push(format!("{name}={url}"));
            members.push(member);
            proxies.push(proxy);
        }
        for member in &mut members {
            member.add_flags(&[&format!("--initial-cluster={}", listed.join(","))]);
            member.start();
        }
        Cluster { members }.wait_until_caught_up().await;
    });
}
