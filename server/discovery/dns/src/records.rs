//! The records of keys.

use std::{collections::HashSet, net::IpAddr};

use hickory_proto::rr::{
    Name, RData, Record, RecordType,
    rdata::{CNAME, MX, PTR, SOA, SRV, TXT},
};
use rand::{Rng, RngExt as _};

use crate::{
    Domain, Health, Instance,
    names::{Host, is_word},
};

/// The label below which each IP address has a name, because the target of an SRV record must be one.
pub(crate) const ADDRESSES: &str = "addr";

/// The labels of a zone's name server, as in CoreDNS.
pub(crate) const NAME_SERVER: [&str; 2] = ["ns", "dns"];

/// The priority of all instances of a service.
const PRIORITY: u16 = 1;

/// Maximum length of one string of a TXT record.
const STRING_BYTES_MAX: usize = 255;

/// Refresh, retry and expiry times of a SOA record. Only secondary servers would use them.
const TRANSFER_TIMES_S: [i32; 3] = [3600, 600, 86_400];

/// What one key contributes to answers.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) server: Option<Server>,
    pub(crate) text: Vec<u8>,
    /// Only those that can be part of a name, in lower case.
    pub(crate) tags: Vec<String>,
    /// If the key has further labels, as those of external-dns have: the number of labels of the name that is meant.
    pub(crate) name_labels: Option<u8>,
    pub(crate) ttl_s: u32,
}

#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) host: Host,
    /// Its name in SRV and MX records.
    pub(crate) target: Name,
    pub(crate) port: u16,
    pub(crate) priority: u16,
    pub(crate) weight: u16,
    pub(crate) takes_mail: bool,
}

impl Entry {
    pub(crate) fn of(instance: Instance, health: &Health, domain: &Domain, ttl_s: u32) -> Self {
        let target = match &instance.address.host {
            Host::Ip(ip) => domain.below(&[&label_of(*ip), ADDRESSES]),
            Host::Name(name) => name.clone(),
        };
        let server = Server {
            host: instance.address.host,
            target,
            port: instance.address.port,
            priority: PRIORITY,
            weight: match health {
                Health::Warning(_) => instance.warning_weight,
                _ => instance.weight,
            },
            takes_mail: false,
        };
        let mut tags = instance.tags;
        tags.retain(|tag| tag.split('.').all(is_word));
        tags.iter_mut().for_each(|tag| tag.make_ascii_lowercase());
        Self {
            server: Some(server),
            text: Vec::new(),
            tags,
            name_labels: None,
            ttl_s,
        }
    }

    pub(crate) fn has_tag(&self, tag: &[u8]) -> bool {
        self.tags.iter().any(|it| it.as_bytes() == tag)
    }

    /// Whether a tag has further labels before these.
    pub(crate) fn has_tag_below(&self, labels: &[u8]) -> bool {
        let mut rests = (self.tags.iter()).filter_map(|it| it.as_bytes().strip_suffix(labels));
        rests.any(|it| it.ends_with(b"."))
    }

    /// `name` is above the key.
    pub(crate) fn is_written_for(&self, name: &Name) -> bool {
        self.name_labels.map(usize::from) == Some(name.iter().len())
    }

    pub(crate) fn alias(&self) -> Option<&Name> {
        let server = self.server.as_ref().filter(|it| !it.takes_mail)?;
        match &server.host {
            Host::Ip(_) => None,
            Host::Name(name) => Some(name),
        }
    }

    pub(crate) fn has(&self, kind: RecordType) -> bool {
        self.data(kind).is_some()
    }

    pub(crate) fn ip(&self) -> Option<IpAddr> {
        match self.server.as_ref()?.host {
            Host::Ip(ip) => Some(ip),
            Host::Name(_) => None,
        }
    }

    fn data(&self, kind: RecordType) -> Option<RData> {
        if kind == RecordType::TXT && !self.text.is_empty() {
            let strings = self.text.chunks(STRING_BYTES_MAX);
            return TXT::try_new(strings).ok().map(RData::TXT);
        }
        let it = self.server.as_ref()?;
        Some(match (kind, &it.host) {
            (RecordType::A, Host::Ip(ip @ IpAddr::V4(_)))
            | (RecordType::AAAA, Host::Ip(ip @ IpAddr::V6(_))) => (*ip).into(),
            (RecordType::CNAME, _) => RData::CNAME(CNAME(self.alias()?.clone())),
            (RecordType::PTR, Host::Name(name)) => RData::PTR(PTR(name.clone())),
            (RecordType::SRV, _) => {
                RData::SRV(SRV::new(it.priority, it.weight, it.port, it.target.clone()))
            }
            (RecordType::MX, _) if it.takes_mail => {
                RData::MX(MX::new(it.priority, it.target.clone()))
            }
            _ => return None,
        })
    }
}

/// Records of one name and type, and the addresses of their targets.
#[derive(Default)]
pub(crate) struct RecordSet {
    pub(crate) records: Vec<Record>,
    pub(crate) addresses: Vec<Record>,
}

impl RecordSet {
    pub(crate) fn of(name: &Name, ttl_s: u32, all: Vec<RData>) -> Self {
        let record = |data| Record::from_rdata(name.clone(), ttl_s, data);
        Self {
            records: all.into_iter().map(record).collect(),
            addresses: Vec::new(),
        }
    }
}

/// Returns up to `limit` different records of the entries, chosen and ordered at random.
pub(crate) fn sample(
    name: &Name,
    kind: RecordType,
    entries: &mut [&Entry],
    limit: usize,
    random: &mut dyn Rng,
) -> RecordSet {
    let (mut set, mut ttl_s) = (RecordSet::default(), u32::MAX);
    let mut seen = HashSet::with_capacity(limit.min(entries.len()));
    let mut seen_targets = HashSet::new();
    for at in 0..entries.len() {
        if set.records.len() == limit {
            break;
        }
        entries.swap(at, random.random_range(at..entries.len()));
        let entry = entries[at];
        let Some(data) = entry.data(kind) else {
            continue;
        };
        ttl_s = ttl_s.min(entry.ttl_s);
        if seen.insert(data.clone()) {
            set.records.push(Record::from_rdata(name.clone(), 0, data));
        }
        if matches!(kind, RecordType::SRV | RecordType::MX)
            && let Some(Server {
                host: Host::Ip(ip),
                target,
                ..
            }) = &entry.server
            && seen_targets.insert((target, ip))
        {
            set.addresses
                .push(Record::from_rdata(target.clone(), 0, (*ip).into()));
        }
    }
    // The records of a set must have the same time to live (RFC 2181, section 5.2).
    for record in set.records.iter_mut().chain(&mut set.addresses) {
        record.ttl = ttl_s;
    }
    set
}

/// Returns the SOA record of a zone. Resolvers cache negative answers for `ttl_s`.
pub(crate) fn start_of_authority(zone: &Domain, revision: i64, ttl_s: u32) -> Record {
    let (server, mailbox) = (zone.below(&NAME_SERVER), zone.below(&["hostmaster"]));
    let [refresh, retry, expire] = TRANSFER_TIMES_S;
    // Serial numbers wrap around.
    let data = SOA::new(
        server,
        mailbox,
        revision as u32,
        refresh,
        retry,
        expire,
        ttl_s,
    );
    Record::from_rdata(zone.0.clone(), ttl_s, RData::SOA(data))
}

fn label_of(ip: IpAddr) -> String {
    match ip {
        IpAddr::V4(ip) => format!("{:08x}", ip.to_bits()),
        IpAddr::V6(ip) => format!("{:032x}", ip.to_bits()),
    }
}

/// Returns the address for which a lower-case label below [`ADDRESSES`] stands.
pub(crate) fn address_of(label: &[u8]) -> Option<IpAddr> {
    let bits = u128::from_str_radix(str::from_utf8(label).ok()?, 16).ok()?;
    let both = [IpAddr::V4((bits as u32).into()), IpAddr::V6(bits.into())];
    both.into_iter()
        .find(|ip| label_of(*ip).as_bytes() == label)
}
