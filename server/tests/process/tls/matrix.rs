//! Connects many kinds of clients to TLS ports with different flags. Quorate and etcd must accept
//! the same ones.

use std::{fmt::Write as _, path::Path};

use futures_util::future::join_all;

use super::{
    certs::Certs,
    single_member,
    visitor::Visitor::{self, Plain, Tls11, Tls12, Tls13},
};
use crate::harness::{Member, QUORATE, peers, run};

const VISITORS: [Visitor; 14] = [
    Tls13(None),
    Tls12(None),
    Tls11,
    Plain,
    Tls13(Some("good")),
    Tls12(Some("good")),
    Tls13(Some("named")),
    Tls13(Some("host")),
    Tls13(Some("elsewhere")),
    Tls13(Some("stranger")),
    Tls13(Some("expired")),
    Tls13(Some("early")),
    Tls13(Some("only-server")),
    Tls13(Some("revoked")),
];

/// Flags of the client port, in addition to the certificate.
const CLIENT_PORTS: [&str; 7] = [
    "",
    "--trusted-ca-file=ca.pem",
    "--client-cert-auth",
    "--client-cert-auth --trusted-ca-file=ca.pem --client-crl-file=crl.der",
    "--trusted-ca-file=ca.pem --client-cert-allowed-hostname=node.invalid",
    "--trusted-ca-file=ca.pem --tls-min-version=TLS1.3",
    "--trusted-ca-file=ca.pem --tls-max-version=TLS1.2",
];

/// The same for the peer port.
const PEER_PORTS: [&str; 7] = [
    "",
    "--peer-trusted-ca-file=ca.pem",
    "--peer-client-cert-auth",
    "--peer-client-cert-auth --peer-trusted-ca-file=ca.pem --peer-crl-file=crl.der",
    "--peer-trusted-ca-file=ca.pem --peer-cert-allowed-cn=al",
    "--peer-trusted-ca-file=ca.pem --peer-cert-allowed-hostname=node.invalid \
     --experimental-peer-skip-client-san-verification",
    "--peer-trusted-ca-file=ca.pem --experimental-peer-skip-client-san-verification",
];

/// A member whose ports both use TLS.
fn member(program: &Path, directory: &Path, number: usize) -> Member {
    let own = "--listen-client-urls=https://CLIENT --listen-peer-urls=https://PEER \
               --cert-file=server.pem --key-file=server.key --peer-cert-file=server.pem \
               --peer-key-file=server.key";
    let flags = [own, CLIENT_PORTS[number], PEER_PORTS[number]].join(" ");
    single_member(program, directory, &format!("m{number}"), &flags)
}

/// Connects each client to a port of each member. The table has a line per client and a column per
/// member.
async fn table(members: &[Member], certs: &Path, port: impl Fn(&Member) -> u16) -> String {
    let mut table = String::new();
    for visitor in VISITORS {
        let visits = members
            .iter()
            .map(|member| visitor.visit(certs, port(member)));
        let received = join_all(visits).await;
        let name = match visitor {
            Tls13(cert) => cert.unwrap_or("none").to_owned(),
            Tls12(cert) => format!("{}/1.2", cert.unwrap_or("none")),
            Tls11 => "none/1.1".to_owned(),
            Plain => "plain".to_owned(),
        };
        let _ = write!(table, "{name:12}");
        for received in received {
            let _ = write!(table, "{received:>10}");
        }
        table.push('\n');
    }
    table
}

/// Results on the client port of etcd. Numbers are TLS alerts (RFC 8446, section 6).
const CLIENTS_OF_ETCD: &str = "
none            served alert 116 alert 116 alert 116 alert 116 alert 116  alert 70
none/1.2        served  alert 40  alert 40  alert 40  alert 40  alert 70  alert 40
none/1.1      alert 70  alert 70  alert 70  alert 70  alert 70  alert 70  alert 70
plain           closed    closed    closed    closed    closed    closed    closed
good            served    served  alert 48    served  alert 42    served  alert 70
good/1.2        served    served  alert 48    served  alert 42  alert 70    served
named           served    served  alert 48    served  alert 42    served  alert 70
host            served    served  alert 48    served    served    served  alert 70
elsewhere       served    served  alert 48    served  alert 42    served  alert 70
stranger        served  alert 48  alert 48  alert 48  alert 48  alert 48  alert 70
expired         served  alert 45  alert 45  alert 45  alert 45  alert 45  alert 70
early           served  alert 45  alert 45  alert 45  alert 45  alert 45  alert 70
only-server     served  alert 42  alert 48  alert 42  alert 42  alert 42  alert 70
revoked         served    served  alert 48    closed  alert 42    served  alert 70
";

/// Results on the peer port of etcd.
const PEERS_OF_ETCD: &str = "
none            served alert 116 alert 116 alert 116 alert 116 alert 116  alert 70
none/1.2        served  alert 40  alert 40  alert 40  alert 40  alert 70  alert 40
none/1.1      alert 70  alert 70  alert 70  alert 70  alert 70  alert 70  alert 70
plain           closed    closed    closed    closed    closed    closed    closed
good            served    served  alert 48    served  alert 42  alert 42  alert 70
good/1.2        served    served  alert 48    served  alert 42  alert 70    served
named           served    served  alert 48    served    served  alert 42  alert 70
host            served    closed  alert 48    closed  alert 42    served  alert 70
elsewhere       served    closed  alert 48    closed  alert 42  alert 42  alert 70
stranger        served  alert 48  alert 48  alert 48  alert 48  alert 48  alert 70
expired         served  alert 45  alert 45  alert 45  alert 45  alert 45  alert 70
early           served  alert 45  alert 45  alert 45  alert 45  alert 45  alert 70
only-server     served  alert 42  alert 48  alert 42  alert 42  alert 42  alert 70
revoked         served    served  alert 48    closed    served  alert 42  alert 70
";

/// Quorate refuses the same clients, but sends other alerts to some: `certificate_required` also
/// with TLS 1.2, and `certificate_revoked` instead of closing the connection.
const OTHER_REASONS: [(&str, &str, &str); 2] = [
    ("none/1.2 ", " alert 40", "alert 116"),
    ("revoked ", "  closed", "alert 44"),
];

/// Replaces the alerts in a table of etcd by those of Quorate.
fn of_quorate(table: &str) -> String {
    let line = |line: &str| {
        let mut line = line.to_owned();
        for (visitor, of_etcd, of_quorate) in OTHER_REASONS {
            if line.starts_with(visitor) {
                line = line.replace(of_etcd, of_quorate);
            }
        }
        line + "\n"
    };
    table.lines().map(line).collect()
}

/// Starts a member for each set of flags, and compares the results of all clients on both ports.
async fn check(program: &Path, directory: &Path, of_clients: &str, of_peers: &str) {
    std::fs::create_dir(directory).expect("writable");
    let certs = Certs::new(directory);
    certs.create_all_kinds();
    let mut members: Vec<Member> = (0..CLIENT_PORTS.len())
        .map(|number| member(program, directory, number))
        .collect();
    members.iter_mut().for_each(Member::start);
    for member in &members {
        member.wait_for_log("ready to serve client requests").await;
    }
    let received = table(&members, directory, Member::client_port).await;
    assert_equal(&received, of_clients, program);
    let received = table(&members, directory, Member::peer_port).await;
    assert_equal(&received, of_peers, program);
}

#[track_caller]
fn assert_equal(received: &str, expected: &str, program: &Path) {
    let (received, expected) = (received.trim(), expected.trim());
    let name = program.display();
    assert!(
        received == expected,
        "--- {name}\n{received}\n--- expected\n{expected}"
    );
}

#[test]
fn certificates_are_accepted_as_in_etcd() {
    run(async |directory| {
        if let Some(peers) = peers() {
            let directory = directory.join("etcd");
            check(&peers.etcd, &directory, CLIENTS_OF_ETCD, PEERS_OF_ETCD).await;
        }
        let expected = [CLIENTS_OF_ETCD, PEERS_OF_ETCD].map(of_quorate);
        let directory = directory.join("quorate");
        check(Path::new(QUORATE), &directory, &expected[0], &expected[1]).await;
    });
}
