//! Service discovery. `ci/discovery` adds tests with the programs of others.

mod consul;
mod meanings;
mod names;
mod register;

use std::{
    net::{Ipv4Addr, SocketAddr},
    path::Path,
    process::Command,
    time::Duration,
};

use hickory_proto::{
    op::{Message, Query},
    rr::{Name, RecordType},
};
use tokio::{net::UdpSocket, time::timeout};

use crate::harness::{Cluster, Member, Observed, Process, QUORATE, eventually};

const LIMIT: Duration = Duration::from_secs(60);
const LISTEN: &str = "--listen-dns=127.0.0.1:0";

fn dns_addr(member: &Member) -> SocketAddr {
    logged_addr(member, "serving DNS")
}

/// The address that a member logged with this message at its latest start.
fn logged_addr(member: &Member, message: &str) -> SocketAddr {
    let log = member.log();
    let line = log
        .lines()
        .rfind(|line| line.contains(message))
        .expect("it is logged");
    let line: serde_json::Value = serde_json::from_str(line).expect("JSON");
    line["addr"]
        .as_str()
        .and_then(|it| it.parse().ok())
        .expect("an address")
}

fn query(name: &str) -> Vec<u8> {
    let question = Query::query(Name::from_ascii(name).expect("a name"), RecordType::A);
    Message::query()
        .add_query(question)
        .to_vec()
        .expect("a query")
}

/// Returns the sorted addresses, or the code if there are none.
fn summary(response: &[u8]) -> String {
    let response = Message::from_vec(response).expect("a response");
    let mut all: Vec<_> = response
        .answers
        .iter()
        .map(|it| it.data.to_string())
        .collect();
    all.sort();
    match all.is_empty() {
        true => format!("{:?}", response.response_code),
        false => all.join(" "),
    }
}

async fn send(member: &Member, message: &[u8]) -> UdpSocket {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))
        .await
        .expect("a port");
    socket.connect(dns_addr(member)).await.expect("connected");
    socket.send(message).await.expect("sent");
    socket
}

/// Returns `None` if the member does not answer.
async fn resolve(member: &Member, name: &str) -> Option<String> {
    let query = query(name);
    let (socket, mut response) = (send(member, &query).await, [0; 512]);
    let size = timeout(Duration::from_millis(500), socket.recv(&mut response))
        .await
        .ok()?
        .ok()?;
    // The socket may have got the port of a killed member.
    (response[..size] != query).then(|| summary(&response[..size]))
}

async fn resolves(member: &Member, name: &str, expected: &str) {
    let is_expected = async || {
        resolve(member, name)
            .await
            .ok_or("no answer")?
            .equal_to(expected)
    };
    eventually(&format!("{name} is {expected}"), LIMIT, is_expected).await;
}

fn tool(cluster: &Cluster, name: &str) -> Command {
    let urls: Vec<_> = cluster.members.iter().map(Member::client_url).collect();
    let mut command = Command::new(QUORATE);
    command
        .env("ETCDCTL_ENDPOINTS", urls.join(","))
        .env("ETCDCTL_COMMAND_TIMEOUT", "30s")
        .arg(name);
    command
}

/// Starts `quorate register` in a directory, with its output in `register.log`.
fn register(cluster: &Cluster, directory: &Path, arguments: &[&str]) -> Process {
    let mut command = tool(cluster, "register");
    Process::spawn(
        command.current_dir(directory).args(arguments),
        &directory.join("register.log"),
    )
}
