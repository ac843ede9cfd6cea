//! Sends DNS queries over UDP.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr, UdpSocket},
    thread,
    time::{Duration, Instant},
};

use hickory_proto::{
    op::{Edns, Header, Message, Query},
    rr::{Name, RecordType},
    serialize::binary::BinDecodable as _,
};

use super::{INSTANCES_EACH, SERVICES};
use crate::{LoadError, poll::poll};

/// Maximum number of queries without an answer.
const WINDOW: usize = 32;

/// Large enough for all records of each server.
const RESPONSE_BYTES_MAX: u16 = 4096;

const TIMEOUT: Duration = Duration::from_secs(2);
const WAIT_LIMIT: Duration = Duration::from_secs(60);

pub(super) struct Resolver(UdpSocket);

impl Resolver {
    pub(super) fn new(server: SocketAddr) -> Result<Self, LoadError> {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|socket| {
            socket.set_read_timeout(Some(TIMEOUT))?;
            socket.connect(server).map(|()| socket)
        });
        socket
            .map(Self)
            .map_err(LoadError::system("open a UDP socket"))
    }

    /// Waits until a service has this many addresses.
    pub(super) fn wait_for(&self, service: &str, addresses: usize) -> Result<(), LoadError> {
        let query = query(service, RecordType::A);
        poll(
            &format!("the change of {service} in DNS"),
            WAIT_LIMIT,
            || {
                let found = self.0.send(&query).and_then(|_| self.receive());
                Ok(found.is_ok_and(|it| it == addresses).then_some(()))
            },
        )
    }

    /// Asks for all services in turn, at most `rate` times per second. Returns the number of answers, each of
    /// which must have all instances.
    pub(super) fn flood(
        &self,
        kind: RecordType,
        rate: f64,
        is_over: impl Fn() -> bool,
    ) -> Result<f64, LoadError> {
        let queries: Vec<_> = (0..SERVICES)
            .map(|it| query(&format!("s{it}"), kind))
            .collect();
        let (began, mut sent, mut answered) = (Instant::now(), 0, 0);
        while !is_over() {
            let early = Duration::from_secs_f64(sent as f64 / rate).saturating_sub(began.elapsed());
            if early.is_zero() && sent - answered < WINDOW {
                self.0
                    .send(&queries[sent % SERVICES])
                    .map_err(LoadError::system("send a query"))?;
                sent += 1;
            } else if answered == sent {
                thread::sleep(early);
            } else {
                match self
                    .receive()
                    .map_err(LoadError::system("receive an answer"))?
                {
                    INSTANCES_EACH => answered += 1,
                    other => return Err(LoadError(format!("an answer has {other} records"))),
                }
            }
        }
        Ok(answered as f64)
    }

    /// Returns the number of records in the next answer.
    fn receive(&self) -> io::Result<usize> {
        let mut response = [0; RESPONSE_BYTES_MAX as usize];
        let size = self.0.recv(&mut response)?;
        Ok(Header::from_bytes(&response[..size])
            .map_err(io::Error::other)?
            .counts
            .answers
            .into())
    }
}

fn query(service: &str, kind: RecordType) -> Vec<u8> {
    let name = Name::from_ascii(format!("{service}.service.quorate.")).expect("a valid name");
    let mut query = Message::query();
    query.add_query(Query::query(name, kind));
    query.set_edns(Edns::new().set_max_payload(RESPONSE_BYTES_MAX).clone());
    query.to_vec().expect("a valid query")
}
