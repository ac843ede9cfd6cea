//! Members, and the TCP proxy, that find a cluster by DNS records. The name server of the test needs
//! port 53 on loopback, and its clients their own `/etc/resolv.conf`.

use std::{
    fs,
    net::{Ipv4Addr, SocketAddr},
    path::Path,
    process::{self, Command},
    time::Duration,
};

use hickory_proto::{
    op::Message,
    rr::{Name, RData, Record, rdata::SRV},
};
use quorate_net::ChannelOptions;
use tokio::net::UdpSocket;

use crate::harness::{Cluster, FAST, Member, Port, Process, QUORATE, run, skip};

/// Time limit for a request through the proxy.
const LIMIT: Duration = Duration::from_secs(20);

/// A name server with SRV records whose hosts are 127.0.0.1.
struct NameServer {
    socket: UdpSocket,
    addr: Ipv4Addr,
}

impl NameServer {
    /// Returns `None` if this user may not use port 53, or has no namespaces.
    async fn start() -> Option<Self> {
        let [.., high, low] = process::id().to_be_bytes();
        let addr = Ipv4Addr::new(127, 53, high, low);
        let socket = UdpSocket::bind((addr, 53)).await;
        let mut probe = Command::new("unshare");
        let probed = probe
            .args(["--user", "--map-root-user", "--mount", "true"])
            .status();
        if let (Ok(socket), Ok(true)) = (socket, probed.map(|status| status.success())) {
            return Some(Self { socket, addr });
        }
        skip("test with a name server", "not permitted");
        None
    }

    /// Answers queries with the ports of a service.
    async fn serve(&self, records: &[(&str, Vec<u16>)]) {
        let mut buffer = [0; 512];
        loop {
            let (size, client) = self.socket.recv_from(&mut buffer).await.expect("a query");
            let query = Message::from_vec(&buffer[..size]).expect("a valid query");
            let name = query.queries[0].name.clone();
            let service = name.to_ascii().trim_end_matches('.').to_owned();
            let mut answer = query.into_response();
            let ports = records.iter().find(|(known, _)| *known == service);
            for port in ports.iter().flat_map(|(_, ports)| ports) {
                let srv = SRV::new(0, 0, *port, Name::from_ascii("127.0.0.1").expect("a name"));
                let record = Record::from_rdata(name.clone(), 1, RData::SRV(srv));
                answer.answers.push(record);
            }
            let answer = answer.to_vec().expect("a valid answer");
            self.socket.send_to(&answer, client).await.expect("sent");
        }
    }

    /// Starts a process that asks this name server.
    fn spawn(&self, command: &Command, directory: &Path, name: &str) -> Process {
        let resolv_conf = directory.join("resolv.conf");
        fs::write(&resolv_conf, format!("nameserver {}\n", self.addr)).expect("writable");
        let script = r#"mount --bind "$0" /etc/resolv.conf && exec "$@""#;
        let mut inside = Command::new("unshare");
        inside.args(["--user", "--map-root-user", "--mount", "sh", "-c", script]);
        inside.arg(resolv_conf).arg(command.get_program());
        inside.args(command.get_args());
        Process::spawn(&mut inside, &directory.join(format!("{name}.log")))
    }
}

#[test]
fn members_find_each_other_by_dns_records() {
    run(async |directory| {
        let Some(server) = NameServer::start().await else {
            return;
        };
        let flags = [
            "--initial-cluster=",
            "--discovery-srv=a.test",
            "--discovery-srv-name=x",
        ];
        let cluster = Cluster::stopped(&directory, 3, &[FAST, &flags].concat());
        let members = cluster.members.iter();
        let (peers, clients) = members
            .map(|one| (one.peer_port(), one.client_port()))
            .unzip();
        let records = [
            ("_etcd-server-x._tcp.a.test", peers),
            ("_etcd-client._tcp.a.test", clients),
        ];
        let test = async {
            let start =
                |member: &Member| server.spawn(&member.command(), &directory, member.name());
            let _processes: Vec<_> = cluster.members.iter().map(start).collect();
            for member in &cluster.members {
                member.serves().await;
            }
            let known = cluster.members[0].client().member_list().await;
            assert_eq!(known.expect("the members").len(), 3);

            let proxy = Port::free();
            let mut command = Command::new(QUORATE);
            command.args([
                "gateway",
                "start",
                "--discovery-srv=a.test",
                "--insecure-discovery",
            ]);
            command.arg(format!("--listen-addr=127.0.0.1:{}", proxy.number()));
            let _proxy = server.spawn(&command, &directory, "gateway");
            let addr = SocketAddr::from((Ipv4Addr::LOCALHOST, proxy.number()));
            let options = quorate_client::CallOptions {
                timeout: LIMIT,
                ..Default::default()
            };
            let client =
                quorate_client::Client::new([addr], ChannelOptions::for_clients(), options);
            client
                .put("a", "b")
                .await
                .expect("a member answers through the proxy");
        };
        tokio::select! {
            biased;
            () = test => {}
            () = server.serve(&records) => {}
        }
    });
}
