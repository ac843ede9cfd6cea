//! The parsed registrations and records, by name.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
};

use hickory_proto::rr::Name;

use crate::{Datacenter, Domain, Instance, Malformed, Prefix, records::Entry, skydns};

/// Which keys are served under which names.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The zone of the services.
    pub domain: Domain,
    /// The label that their names may have before the domain.
    pub datacenter: Datacenter,
    /// The prefix of their registrations.
    pub services: Prefix,
    /// The zones with records of SkyDNS.
    pub zones: Vec<Domain>,
    /// The prefix of these records.
    pub skydns: Prefix,
    /// Time to live of negative answers, and of records that have none of their own.
    pub ttl_s: u32,
}

impl Settings {
    /// The prefixes of the keys that a catalog needs.
    pub fn prefixes(&self) -> impl Iterator<Item = &Prefix> {
        let skydns = (!self.zones.is_empty()).then_some(&self.skydns);
        [&self.services].into_iter().chain(skydns)
    }

    pub(crate) fn all_zones(&self) -> impl Iterator<Item = &Domain> {
        self.zones.iter().chain([&self.domain])
    }
}

/// The entries of one name, by key. They are boxed, because even a map with one entry has room for eleven.
pub(crate) type Entries = BTreeMap<Box<[u8]>, Box<Entry>>;

/// Entries by name, in lower case. No name is without entries.
type Index = BTreeMap<Vec<u8>, Entries>;

/// All that is needed to answer queries.
#[derive(Debug)]
pub struct Catalog {
    pub(crate) settings: Settings,
    /// The serial number of all zones.
    pub(crate) revision: i64,
    services: Index,
    /// By the [`path`] of the name.
    records: Index,
    entries: usize,
    malformed: BTreeSet<Box<[u8]>>,
}

/// What a key is for.
enum Owner {
    Service(Vec<u8>),
    Record(Name),
}

impl Catalog {
    /// Creates a catalog without keys.
    pub fn new(settings: Settings) -> Self {
        Self {
            settings,
            revision: 0,
            services: Index::new(),
            records: Index::new(),
            entries: 0,
            malformed: BTreeSet::new(),
        }
    }

    /// Notes that the catalog contains the changes of this revision.
    pub fn advance(&mut self, revision: i64) {
        self.revision = self.revision.max(revision);
    }

    /// Adds or replaces a key. `value` is an error if the caller could not provide it.
    ///
    /// # Errors
    /// The key is malformed. It is counted, and its previous value is not served any more.
    pub fn put(&mut self, key: &[u8], value: Result<&[u8], Malformed>) -> Result<(), Malformed> {
        self.delete(key);
        self.insert(key, value).inspect_err(|_| {
            self.malformed.insert(key.into());
        })
    }

    fn insert(&mut self, key: &[u8], value: Result<&[u8], Malformed>) -> Result<(), Malformed> {
        let Some(owner) = self.owner(key)? else {
            return Ok(());
        };
        let Settings { domain, ttl_s, .. } = &self.settings;
        let entry = match &owner {
            Owner::Service(_) => {
                let (instance, health) = Instance::decode(value?, false)?;
                Entry::of(instance, &health, domain, *ttl_s)
            }
            Owner::Record(name) => skydns::entry(name, value?, *ttl_s)?,
        };
        let (index, name) = self.index(owner);
        index
            .entry(name)
            .or_default()
            .insert(key.into(), Box::new(entry));
        self.entries += 1;
        Ok(())
    }

    /// Removes a key.
    pub fn delete(&mut self, key: &[u8]) {
        self.malformed.remove(key);
        let Ok(Some(owner)) = self.owner(key) else {
            return;
        };
        let (index, name) = self.index(owner);
        if let Some(entries) = index.get_mut(&name)
            && entries.remove(key).is_some()
        {
            if entries.is_empty() {
                index.remove(&name);
            }
            self.entries -= 1;
        }
    }

    /// Number of passing instances and of records.
    pub fn valid_keys(&self) -> usize {
        self.entries
    }

    /// Number of keys that are skipped because they are malformed.
    pub fn malformed_keys(&self) -> usize {
        self.malformed.len()
    }

    /// Returns `None` for a key that is not meant to be served.
    fn owner(&self, key: &[u8]) -> Result<Option<Owner>, Malformed> {
        let Settings {
            services,
            skydns,
            zones,
            ..
        } = &self.settings;
        if services.strip(key).is_some() {
            let parts = services.split(key)?;
            let name = parts.service.as_str().to_ascii_lowercase();
            return Ok((!parts.is_failing).then(|| Owner::Service(name.into())));
        }
        let name = skydns.strip(key).map(skydns::name).transpose()?;
        let is_served = |name: &Name| zones.iter().any(|zone| zone.0.zone_of(name));
        Ok(name.filter(is_served).map(Owner::Record))
    }

    fn index(&mut self, owner: Owner) -> (&mut Index, Vec<u8>) {
        match owner {
            Owner::Service(name) => (&mut self.services, name),
            Owner::Record(name) => (&mut self.records, path(&name)),
        }
    }

    pub(crate) fn instances(&self, service: &[u8]) -> Option<&Entries> {
        self.services.get(service)
    }

    pub(crate) fn records_at(&self, name: &Name) -> Option<&Entries> {
        self.records.get(&path(name))
    }

    pub(crate) fn records_below(&self, name: &Name) -> impl Iterator<Item = &Entries> + use<'_> {
        let path = path(name);
        let later = self
            .records
            .range((Bound::Excluded(path.clone()), Bound::Unbounded));
        later.map_while(move |(other, entries)| other.starts_with(&path).then_some(entries))
    }
}

/// Returns bytes with which those of all names below this one begin, and no others.
fn path(name: &Name) -> Vec<u8> {
    let mut path = Vec::with_capacity(name.len());
    for label in name.iter().rev() {
        path.push(label.len() as u8);
        path.extend(label.iter().map(u8::to_ascii_lowercase));
    }
    path
}
