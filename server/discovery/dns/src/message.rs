//! Turns the bytes of a query into those of its response.

use std::net::IpAddr;

use hickory_proto::{
    op::{Edns, Header, Message, MessageType, Metadata, OpCode, ResponseCode},
    rr::{DNSClass, RecordType},
    serialize::binary::{BinDecodable as _, BinEncodable as _, BinEncoder},
};
use rand::Rng;

use crate::{Catalog, lookup::Lookup};

/// Maximum size of a response over UDP. It fits into a packet on any IPv6 network.
const UDP_BYTES_MAX: u16 = 1232;

/// No record is smaller than this.
const RECORD_BYTES_MIN: usize = 14;

/// Maximum number of records of one type in a response. Since 9.18.28, BIND fails the whole query if there are more.
const RECORDS_MAX: usize = 100;

/// How a query has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// In a datagram.
    Udp,
    /// On a connection.
    Tcp,
}

/// What a response may reveal.
#[derive(Clone, Copy)]
pub enum Access<'a> {
    /// The keys for which the function returns true. Others seem not to exist.
    Keys(&'a dyn Fn(&[u8]) -> bool),
    /// Nothing, because there is no permission.
    Denied,
    /// Nothing, because the catalog is not complete, or too old.
    NotReady,
}

/// What a response depends on, besides the query and the catalog.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// How the query has arrived.
    pub transport: Transport,
    /// What the response may reveal.
    pub access: Access<'a>,
    /// Whether the catalog may lack names that other servers have. Then it denies none.
    pub may_be_behind: bool,
    /// Returns the addresses of the host in NS records.
    pub name_servers: &'a dyn Fn() -> Vec<IpAddr>,
}

/// The result of a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    /// The name exists. It may have no records of the requested type.
    NoError,
    /// The query does not have exactly one question.
    FormatError,
    /// The catalog is not complete or too old, or aliases form a loop.
    ServerFailure,
    /// The name does not exist.
    NoSuchName,
    /// The message is not a plain query.
    NotImplemented,
    /// The name is in none of the zones, or there is no permission.
    Refused,
    /// The version of EDNS is unknown.
    BadVersion,
}

impl Code {
    /// The usual names, in the order of the variants.
    pub const NAMES: [&str; 7] = [
        "NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED", "BADVERS",
    ];

    fn to_wire(self) -> ResponseCode {
        match self {
            Self::NoError => ResponseCode::NoError,
            Self::FormatError => ResponseCode::FormErr,
            Self::ServerFailure => ResponseCode::ServFail,
            Self::NoSuchName => ResponseCode::NXDomain,
            Self::NotImplemented => ResponseCode::NotImp,
            Self::Refused => ResponseCode::Refused,
            Self::BadVersion => ResponseCode::BADVERS,
        }
    }
}

/// The response to a query.
#[derive(Debug)]
pub struct Response {
    /// The message.
    pub bytes: Vec<u8>,
    /// Its result.
    pub code: Code,
    /// Whether some records did not fit.
    pub is_truncated: bool,
}

impl Catalog {
    /// Answers a query. Returns `None` if the bytes are not a query.
    pub fn respond(
        &self,
        query: &[u8],
        context: Context<'_>,
        random: &mut dyn Rng,
    ) -> Option<Response> {
        let query = Message::from_vec(query)
            .ok()
            .filter(|it| it.message_type == MessageType::Query)?;
        let bytes_max = match context.transport {
            Transport::Udp => query.max_payload().min(UDP_BYTES_MAX),
            Transport::Tcp => u16::MAX,
        };
        let mut response = empty_response(&query);
        let code = match (&query.queries[..], context.access) {
            _ if query.version() > 0 => Code::BadVersion,
            _ if query.op_code != OpCode::Query => Code::NotImplemented,
            ([] | [_, _, ..], _) => Code::FormatError,
            ([it], _) if !matches!(it.query_class, DNSClass::IN | DNSClass::ANY) => Code::Refused,
            ([it], _) if matches!(it.query_type, RecordType::AXFR | RecordType::IXFR) => {
                Code::Refused
            }
            (_, Access::Denied) => Code::Refused,
            (_, Access::NotReady) => Code::ServerFailure,
            ([question], Access::Keys(may_read)) => {
                // One more than fit in a datagram, so that the response is marked as truncated if TCP would give more.
                let limit = (usize::from(bytes_max) / RECORD_BYTES_MIN + 1).min(RECORDS_MAX);
                let mut lookup = Lookup {
                    catalog: self,
                    may_read,
                    name_servers: context.name_servers,
                    limit,
                    random,
                };
                match lookup.answer(&question.name, question.query_type, &mut response) {
                    // A resolver believes NXDOMAIN, but asks another server after a failure.
                    Code::NoSuchName if context.may_be_behind => {
                        response = empty_response(&query);
                        Code::ServerFailure
                    }
                    code => code,
                }
            }
        };
        response.metadata.response_code = code.to_wire();
        response.metadata.authoritative = matches!(code, Code::NoError | Code::NoSuchName);
        let (bytes, is_truncated) = encode(response, bytes_max)?;
        Some(Response {
            bytes,
            code,
            is_truncated,
        })
    }
}

fn empty_response(query: &Message) -> Message {
    let mut response = Message::response(query.id, query.op_code);
    response.metadata = Metadata::response_from_request(&query.metadata);
    response.add_queries(query.queries.first().cloned());
    response.edns = query.edns.as_ref().map(|theirs| {
        let mut ours = Edns::new();
        ours.set_max_payload(UDP_BYTES_MAX)
            .set_dnssec_ok(theirs.flags().dnssec_ok);
        ours
    });
    response
}

/// Returns as much of a message as fits, and whether it is truncated.
fn encode(mut message: Message, bytes_max: u16) -> Option<(Vec<u8>, bool)> {
    let mut bytes = Vec::new();
    let mut encoder = BinEncoder::new(&mut bytes);
    encoder.set_max_size(bytes_max);
    message.emit(&mut encoder).ok()?;
    let is_truncated = Header::from_bytes(&bytes).ok()?.metadata.truncation;
    // A response without its additional records is still complete (RFC 2181, section 9).
    if is_truncated && !message.additionals.is_empty() {
        message.additionals.clear();
        return encode(message, bytes_max);
    }
    Some((bytes, is_truncated))
}
