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
    records::{self, Entry, NAME_SERVER, RecordSet},
    services::ServiceName,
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
    pub(crate) name_servers: &'a dyn Fn() -> Vec<IpAddr>,
    /// More records than this are not needed.
    pub(crate) limit: usize,
    pub(crate) random: &'a mut dyn Rng,
}

/// What an existing name stands for.
enum Node<'a> {
    /// There are none if the name exists only because of those below it.
    Entries(Vec<&'a Entry>),
    Addresses(Vec<IpAddr>),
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
            let Some(mut node) = self.find(zone, &name, kind) else {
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
        let zones = self.catalog.settings.all_zones();
        zones
            .filter(|zone| zone.0.zone_of(name))
            .max_by_key(|zone| zone.0.len())
    }

    fn authority(&self, zone: &Domain) -> Record {
        records::start_of_authority(zone, self.catalog.revision, self.catalog.settings.ttl_s)
    }

    fn find(&self, zone: &Domain, name: &Name, kind: RecordType) -> Option<Node<'a>> {
        let depth = name.iter().len() - zone.0.iter().len();
        let found = if *zone == self.catalog.settings.domain {
            let name = name.to_lowercase();
            self.find_service(&name.iter().take(depth).collect::<Vec<_>>())
        } else if depth == 0 {
            Some(Node::Entries(self.find_apex(zone, kind)))
        } else {
            existing(self.find_records(name))
        };
        found.or_else(|| self.find_implied(zone, name))
    }

    /// The names that exist without a key: that of the name server, and all above an existing one. Resolvers take
    /// NXDOMAIN to mean that there is nothing below a name either (RFC 8020).
    fn find_implied(&self, zone: &Domain, name: &Name) -> Option<Node<'a>> {
        let server = zone.below(&NAME_SERVER);
        if *name == server {
            return Some(Node::Addresses((self.name_servers)()));
        }
        let zones = self.catalog.settings.all_zones().map(|it| &it.0);
        let is_above = zones.chain([&server]).any(|other| name.zone_of(other));
        is_above.then_some(Node::Entries(Vec::new()))
    }

    fn find_service(&self, labels: &[&[u8]]) -> Option<Node<'a>> {
        let empty = Node::Entries(Vec::new());
        match ServiceName::parse(labels, &self.catalog.settings.datacenter)? {
            ServiceName::Folder => Some(empty),
            ServiceName::Address(ip) => Some(Node::Addresses(vec![ip])),
            ServiceName::Instances { service, tag } => {
                let mut found = self.readable(self.catalog.instances(service));
                if tag.is_empty() {
                    return existing(found);
                }
                let is_above_tag = found.iter().any(|it| it.has_tag_below(&tag));
                found.retain(|it| it.has_tag(&tag));
                existing(found).or(is_above_tag.then_some(empty))
            }
        }
    }

    /// The keys for a zone's own name decide its addresses. Other types may also come from the rest of the zone.
    fn find_apex(&self, zone: &Domain, kind: RecordType) -> Vec<&'a Entry> {
        let own = self.find_records(&zone.below(&APEX));
        let is_for_address = matches!(kind, RecordType::A | RecordType::AAAA | RecordType::ANY);
        let decides = |it: &&Entry| it.has(kind) || (is_for_address && it.server.is_some());
        match own.iter().any(decides) {
            true => own,
            false => self.find_records(&zone.0),
        }
    }

    /// As in CoreDNS, a name stands for all keys below it, or else for its own key. But if it was given an alias, the
    /// records of longer names do not count.
    fn find_records(&self, name: &Name) -> Vec<&'a Entry> {
        let mut below = self.readable(self.catalog.records_below(name));
        let own = || below.iter().filter(|it| it.is_written_for(name));
        if own().any(|it| it.alias().is_some()) && own().all(|it| it.ip().is_none()) {
            below.retain(|it| it.is_written_for(name));
        }
        if below.iter().any(|it| it.alias() != Some(name)) {
            return below;
        }
        let at = self.readable(self.catalog.records_at(name));
        if at.is_empty() { below } else { at }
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
        let (is_apex, ttl_s) = (*name == zone.0, self.catalog.settings.ttl_s);
        let set_of = |all: Vec<RData>| RecordSet::of(name, ttl_s, all);
        match (kind, node) {
            (RecordType::ANY, node) => {
                let mut sets = ANY
                    .into_iter()
                    .map(|kind| self.records(zone, name, kind, node));
                sets.find(|set| !set.records.is_empty()).unwrap_or_default()
            }
            (RecordType::SOA, _) if is_apex => set_of(vec![self.authority(zone).data]),
            (RecordType::NS, _) if is_apex => set_of(vec![RData::NS(NS(zone.below(&NAME_SERVER)))]),
            (_, Node::Addresses(all)) => {
                let all = all.iter().map(|ip| RData::from(*ip));
                set_of(all.filter(|it| it.record_type() == kind).collect())
            }
            // A name can have only one alias, and no address beside it.
            (RecordType::CNAME, Node::Entries(entries)) => {
                let has_address = entries.iter().any(|it| it.ip().is_some());
                if is_apex || has_address || !may_be_alias(name) {
                    return RecordSet::default();
                }
                let others = entries.iter().filter(|it| it.alias() != Some(name));
                let others = &mut others.copied().collect::<Vec<_>>();
                records::sample(name, kind, others, 1, self.random)
            }
            (_, Node::Entries(entries)) => {
                records::sample(name, kind, entries, self.limit, self.random)
            }
        }
    }
}

/// Names for SRV and PTR records have hosts, too. A resolver that has seen an alias would not ask for these records.
fn may_be_alias(name: &Name) -> bool {
    let is_for_service = name.iter().next().is_some_and(|it| it.starts_with(b"_"));
    let mut from_the_end = name.iter().rev();
    let mut is_next = |texts: &[&str]| {
        let label = from_the_end.next().unwrap_or_default();
        (texts.iter()).any(|it| label.eq_ignore_ascii_case(it.as_bytes()))
    };
    !(is_for_service || (is_next(&["arpa"]) && is_next(&["in-addr", "ip6"])))
}

fn existing(entries: Vec<&Entry>) -> Option<Node<'_>> {
    (!entries.is_empty()).then_some(Node::Entries(entries))
}
