//! Finds the records that answer a question.

use std::net::IpAddr;

use hickory_proto::{
    op::Message,
    rr::{Name, RData, Record, RecordType, rdata::NS},
};
use rand::Rng;

use crate::{
    Catalog, Code, Domain,
    catalog::Entries,
    records::{self, ADDRESSES, Entry, NAME_SERVER, RecordSet},
};

/// Maximum number of aliases that are followed.
const ALIASES_MAX: usize = 8;

/// The labels under which SkyDNS keeps the records of a zone's own name.
const APEX: [&str; 2] = ["apex", "dns"];

/// A question for all types gets the first of these that has records (RFC 8482).
const ANY: [RecordType; 5] = {
    use RecordType::{A, AAAA, SOA, SRV, TXT};
    [SOA, A, AAAA, SRV, TXT]
};

pub(crate) struct Lookup<'a> {
    pub(crate) catalog: &'a Catalog,
    pub(crate) may_read: &'a dyn Fn(&[u8]) -> bool,
    /// More records than this are not needed.
    pub(crate) limit: usize,
    pub(crate) random: &'a mut dyn Rng,
}

/// What an existing name stands for.
enum Node<'a> {
    /// There are none if the name exists only because of those below it.
    Entries(Vec<&'a Entry>),
    Address(IpAddr),
}

impl<'a> Lookup<'a> {
    /// Adds the records to `response`.
    pub(crate) fn answer(&mut self, name: &Name, kind: RecordType, response: &mut Message) -> Code {
        let mut name = name.clone();
        for aliases in 0..=ALIASES_MAX {
            let Some(zone) = self.zone_of(&name) else {
                // The client's resolver follows an alias to another server.
                return if aliases == 0 {
                    Code::Refused
                } else {
                    Code::NoError
                };
            };
            let Some(mut node) = self.find(zone, &name) else {
                response.add_authority(self.authority(zone));
                return Code::NoSuchName;
            };
            let mut set = self.records(zone, &name, kind, &mut node);
            if set.records.is_empty() {
                set = self.records(zone, &name, RecordType::CNAME, &mut node);
            }
            let alias = match set.records.first().map(|it| &it.data) {
                Some(RData::CNAME(alias)) if kind != RecordType::CNAME => Some(alias.0.clone()),
                Some(_) => None,
                None => {
                    response.add_authority(self.authority(zone));
                    None
                }
            };
            response.answers.extend(set.records);
            response.additionals = set.addresses;
            match alias {
                Some(alias) => name = alias,
                None => return Code::NoError,
            }
        }
        response.answers.clear();
        Code::ServerFailure
    }

    /// Returns the innermost zone that contains a name.
    fn zone_of(&self, name: &Name) -> Option<&'a Domain> {
        let settings = &self.catalog.settings;
        let zones = settings.zones.iter().chain([&settings.domain]);
        zones
            .filter(|zone| zone.0.zone_of(name))
            .max_by_key(|zone| zone.0.len())
    }

    fn authority(&self, zone: &Domain) -> Record {
        records::start_of_authority(zone, self.catalog.revision, self.catalog.settings.ttl_s)
    }

    fn find(&self, zone: &Domain, name: &Name) -> Option<Node<'a>> {
        let depth = name.iter().len() - zone.0.iter().len();
        if *zone == self.catalog.settings.domain {
            let name = name.to_lowercase();
            return self.find_service(&name.iter().take(depth).collect::<Vec<_>>());
        }
        if depth > 0 {
            return existing(self.find_records(name));
        }
        let own = existing(self.find_records(&zone.below(&APEX)));
        own.or_else(|| Some(Node::Entries(self.find_records(name))))
    }

    fn find_service(&self, labels: &[&[u8]]) -> Option<Node<'a>> {
        let instances = |service| self.readable(self.catalog.instances(service));
        let tagged = |service, tag: &[u8]| {
            let mut found = instances(service);
            found.retain(|it| {
                it.tags
                    .iter()
                    .any(|it| tag.eq_ignore_ascii_case(it.as_bytes()))
            });
            existing(found)
        };
        let empty = Some(Node::Entries(Vec::new()));
        match *labels {
            [] | [b"service"] | [[b'_', ..], b"service"] => empty,
            [service, b"service"] | [[b'_', service @ ..], b"_tcp", b"service"] => {
                existing(instances(service))
            }
            [[b'_', service @ ..], [b'_', tag @ ..], b"service"] | [tag, service, b"service"] => {
                tagged(service, tag)
            }
            [folder] if folder == ADDRESSES.as_bytes() => empty,
            [label, folder] if folder == ADDRESSES.as_bytes() => {
                records::address_of(label).map(Node::Address)
            }
            _ => None,
        }
    }

    /// As in CoreDNS, a name stands for all keys below it, or else for its own key.
    fn find_records(&self, name: &Name) -> Vec<&'a Entry> {
        let below = self.readable(self.catalog.records_below(name));
        match below.is_empty() {
            true => self.readable(self.catalog.records_at(name)),
            false => below,
        }
    }

    fn readable(&self, names: impl IntoIterator<Item = &'a Entries>) -> Vec<&'a Entry> {
        let all = names.into_iter().flatten();
        all.filter(|(key, _)| (self.may_read)(key))
            .map(|(_, entry)| &**entry)
            .collect()
    }

    fn records(
        &mut self,
        zone: &Domain,
        name: &Name,
        kind: RecordType,
        node: &mut Node<'_>,
    ) -> RecordSet {
        use RecordType::{A, AAAA, CNAME};
        let (is_apex, ttl_s) = (*name == zone.0, self.catalog.settings.ttl_s);
        let only = |data| RecordSet {
            records: vec![Record::from_rdata(name.clone(), ttl_s, data)],
            addresses: Vec::new(),
        };
        match (kind, node) {
            (RecordType::ANY, node) => {
                let mut sets = ANY
                    .into_iter()
                    .map(|kind| self.records(zone, name, kind, node));
                sets.find(|set| !set.records.is_empty()).unwrap_or_default()
            }
            (RecordType::SOA, _) if is_apex => only(self.authority(zone).data),
            (RecordType::NS, _) if is_apex => only(RData::NS(NS(zone.below(&NAME_SERVER)))),
            (A, Node::Address(ip @ IpAddr::V4(_))) | (AAAA, Node::Address(ip @ IpAddr::V6(_))) => {
                only((*ip).into())
            }
            // A name can have only one alias, and no address beside it.
            (CNAME, Node::Entries(entries))
                if !is_apex && entries.iter().all(|it| it.ip().is_none()) =>
            {
                records::sample(name, CNAME, entries, 1, self.random)
            }
            (CNAME, _) | (_, Node::Address(_)) => RecordSet::default(),
            (_, Node::Entries(entries)) => {
                records::sample(name, kind, entries, self.limit, self.random)
            }
        }
    }
}

fn existing(entries: Vec<&Entry>) -> Option<Node<'_>> {
    (!entries.is_empty()).then_some(Node::Entries(entries))
}
