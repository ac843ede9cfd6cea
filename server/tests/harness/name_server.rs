//! The name server of all processes in a test's [namespace](super::is_in_namespace).

use std::{
    net::Ipv4Addr,
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use hickory_proto::{
    op::{Message, ResponseCode},
    rr::{
        Name, RData, Record,
        rdata::{PTR, SRV},
    },
};
use tokio::net::UdpSocket;

use super::replace_system_file;

/// Answers until the runtime of the test ends.
#[derive(Clone, Default)]
pub(crate) struct NameServer(Arc<Mutex<Zone>>);

#[derive(Default)]
struct Zone {
    records: Vec<Record>,
    delay: Duration,
}

impl NameServer {
    /// Starts a server without records. A resolver waits `timeout_s` for its answer, and does not ask again.
    pub(crate) async fn start(directory: &Path, timeout_s: u32) -> Self {
        let settings = format!("nameserver 127.0.0.53\noptions timeout:{timeout_s} attempts:1\n");
        replace_system_file(directory, "resolv.conf", &settings);
        replace_system_file(directory, "nsswitch.conf", "hosts: files dns\n");
        let socket = UdpSocket::bind("127.0.0.53:53").await.expect("a free port");
        let server = Self::default();
        tokio::spawn(server.clone().serve(Arc::new(socket)));
        server
    }

    /// Delays the answers to all further queries.
    pub(crate) fn set_delay(&self, delay: Duration) {
        self.0.lock().expect("no panic").delay = delay;
    }

    pub(crate) fn add_address(&self, host: &str, address: Ipv4Addr) {
        self.add(absolute(host), RData::A(address.into()));
    }

    pub(crate) fn add_pointer(&self, address: Ipv4Addr, host: &str) {
        self.add(address.into(), RData::PTR(PTR(absolute(host))));
    }

    pub(crate) fn add_service(&self, service: &str, host: &str, port: u16) {
        let target = SRV::new(0, 0, port, absolute(host));
        self.add(absolute(service), RData::SRV(target));
    }

    fn add(&self, name: Name, data: RData) {
        let mut zone = self.0.lock().expect("no panic");
        zone.records.push(Record::from_rdata(name, 1, data));
    }

    async fn serve(self, socket: Arc<UdpSocket>) {
        let mut buffer = [0; 512];
        while let Ok((size, client)) = socket.recv_from(&mut buffer).await {
            let query = Message::from_vec(&buffer[..size]).expect("a valid query");
            let (answer, delay) = self.answer(query);
            let socket = socket.clone();
            tokio::spawn(async move {
                tokio::time::sleep(delay).await;
                // The client may have given up.
                let _ = socket.send_to(&answer, client).await;
            });
        }
    }

    fn answer(&self, query: Message) -> (Vec<u8>, Duration) {
        let (zone, question) = (self.0.lock().expect("no panic"), query.queries[0].clone());
        let mut answer = query.into_response();
        answer.metadata.recursion_available = true;
        let named = zone.records.iter().filter(|it| it.name == question.name);
        if named.clone().count() == 0 {
            answer.metadata.response_code = ResponseCode::NXDomain;
        }
        let wanted = named.filter(|it| it.record_type() == question.query_type);
        answer.answers.extend(wanted.cloned());
        (answer.to_vec().expect("a valid answer"), zone.delay)
    }
}

fn absolute(name: &str) -> Name {
    Name::from_ascii(format!("{name}.")).expect("a name")
}
