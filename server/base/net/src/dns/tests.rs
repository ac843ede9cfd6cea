use hickory_proto::{
    op::{Message, ResponseCode},
    rr::rdata::{PTR, SRV},
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, UdpSocket},
};

use super::*;

const SERVICE: &str = "_etcd-server._tcp.example.com";

/// A name server on loopback.
struct NameServer {
    addr: SocketAddr,
    udp: UdpSocket,
    tcp: TcpListener,
}

impl NameServer {
    async fn start() -> Self {
        loop {
            let udp = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await;
            let udp = udp.expect("a free port");
            let addr = udp.local_addr().expect("it is bound");
            if let Ok(tcp) = TcpListener::bind(addr).await {
                return Self { addr, udp, tcp };
            }
        }
    }

    /// Answers the next query with `answer`, over UDP. Returns the name in the query.
    async fn answer(&self, answer: impl FnOnce(&mut Message)) -> String {
        let mut query = [0; 512];
        let (size, client) = self.udp.recv_from(&mut query).await.expect("a query");
        let (name, answer) = answer_to(&query[..size], answer);
        let sent = self.udp.send_to(&answer, client).await;
        sent.expect("the answer is sent");
        name
    }

    async fn answer_by_tcp(&self, answer: impl FnOnce(&mut Message)) {
        let (mut stream, _) = self.tcp.accept().await.expect("a connection");
        let size = stream.read_u16().await.expect("a size");
        let mut query = vec![0; size.into()];
        stream.read_exact(&mut query).await.expect("a query");
        let (_, answer) = answer_to(&query, answer);
        let size = u16::try_from(answer.len()).expect("a short answer");
        let sized = [&size.to_be_bytes(), &answer[..]].concat();
        stream.write_all(&sized).await.expect("sent");
    }
}

fn answer_to(query: &[u8], answer: impl FnOnce(&mut Message)) -> (String, Vec<u8>) {
    let query = Message::from_vec(query).expect("a valid query");
    let name = query.queries[0]
        .name
        .to_ascii()
        .trim_end_matches('.')
        .to_owned();
    let mut packet = query.into_response();
    answer(&mut packet);
    (name, packet.to_vec().expect("a valid answer"))
}

fn add(packet: &mut Message, priority: u16, host: &'static str) {
    let labels = host.split_terminator('.').map(str::as_bytes);
    let srv = SRV::new(
        priority,
        0,
        2380,
        Name::from_labels(labels).expect("a name"),
    );
    let record = Record::from_rdata(packet.queries[0].name.clone(), 1, RData::SRV(srv));
    packet.answers.push(record);
}

fn resolver(servers: &[&NameServer]) -> Resolver {
    Resolver {
        servers: servers.iter().map(|server| server.addr).collect(),
        search: Vec::new(),
        dots_min: 1,
        timeout: Duration::from_secs(10),
        attempts: 1,
    }
}

fn hosts(records: Result<Vec<SrvRecord>, LookupError>) -> Vec<String> {
    let records = records.expect("there are records");
    records.into_iter().map(|record| record.host).collect()
}

#[tokio::test]
async fn records_are_sorted_and_have_valid_hosts() {
    let server = NameServer::start().await;
    let resolver = resolver(&[&server]);
    let answer = server.answer(|packet| {
        for (priority, host) in [(2, "a"), (1, "b.example.com"), (0, "c=d"), (0, "")] {
            add(packet, priority, host);
        }
    });
    let (found, name) = tokio::join!(resolver.srv(SERVICE), answer);
    assert_eq!(name, SERVICE);
    assert_eq!(hosts(found), ["b.example.com", "a"]);
}

#[tokio::test]
async fn long_answers_are_received_over_tcp() {
    let server = NameServer::start().await;
    let resolver = resolver(&[&server]);
    let answers = async {
        let truncate = |packet: &mut Message| packet.metadata.truncation = true;
        server.answer(truncate).await;
        server.answer_by_tcp(|packet| add(packet, 0, "a")).await;
    };
    let (found, ()) = tokio::join!(resolver.srv(SERVICE), answers);
    assert_eq!(hosts(found), ["a"]);
}

#[tokio::test]
async fn next_server_is_asked_after_a_failure() {
    let (first, second) = (NameServer::start().await, NameServer::start().await);
    let resolver = resolver(&[&first, &second]);
    let answers = async {
        let fail = |packet: &mut Message| packet.metadata.response_code = ResponseCode::ServFail;
        first.answer(fail).await;
        second.answer(|packet| add(packet, 0, "a")).await;
    };
    let (found, _) = tokio::join!(resolver.srv(SERVICE), answers);
    assert_eq!(hosts(found), ["a"]);
}

#[tokio::test]
async fn suffixes_are_tried_for_names_that_do_not_exist() {
    let server = NameServer::start().await;
    let mut resolver = resolver(&[&server]);
    resolver.search = vec!["cluster.local".to_owned()];
    let answers = async {
        let missing = |packet: &mut Message| packet.metadata.response_code = ResponseCode::NXDomain;
        [server.answer(missing).await, server.answer(|_| {}).await]
    };
    let (found, names) = tokio::join!(resolver.srv(SERVICE), answers);
    assert_eq!(names, [SERVICE, &format!("{SERVICE}.cluster.local")]);
    let expected = format!("lookup {SERVICE} on {}: no such host", server.addr);
    assert_eq!(found.expect_err("no records").to_string(), expected);

    resolver.dots_min = 5;
    assert_eq!(resolver.candidates("a.b"), ["a.b.cluster.local", "a.b"]);
    assert_eq!(resolver.candidates("a.b."), ["a.b"]);
}

#[tokio::test]
async fn silent_server_is_an_error() {
    let server = NameServer::start().await;
    let mut resolver = resolver(&[&server]);
    resolver.timeout = Duration::from_millis(1);
    let error = resolver.srv(SERVICE).await.expect_err("no answer");
    assert!(error.to_string().ends_with("i/o timeout"), "{error}");
    assert!(error.is_timeout());
}

#[tokio::test]
async fn all_ptr_records_of_a_loopback_address_are_returned() {
    let server = NameServer::start().await;
    let resolver = resolver(&[&server]);
    let answer = server.answer(|packet| {
        for host in ["a.", "a.peers.test."] {
            let host = RData::PTR(PTR(Name::from_ascii(host).expect("a name")));
            let record = Record::from_rdata(packet.queries[0].name.clone(), 1, host);
            packet.answers.push(record);
        }
    });
    let (found, name) = tokio::join!(resolver.names([127, 9, 8, 7].into()), answer);
    assert_eq!(name, "7.8.9.127.in-addr.arpa");
    assert_eq!(found.expect("there are records"), ["a", "a.peers.test"]);
}
