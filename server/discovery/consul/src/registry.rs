//! The instances, and their recent versions, from which the index of any selection follows.

use std::collections::{BTreeMap, VecDeque};

use quorate_core::kv::KeyValue;
use quorate_dns::{Datacenter, Health, Instance, Prefix};
use serde::Serialize;

use crate::{MayRead, digest};

/// Maximum number of versions that are kept after they were replaced or deleted.
pub(crate) const ENDED_MAX: usize = 1024;

/// The registrations.
#[derive(Debug)]
pub struct Registry {
    prefix: Prefix,
    pub(crate) datacenter: Datacenter,
    /// By name, in lower case. Each has at least one version.
    services: BTreeMap<String, Service>,
    /// The service of each ended version, oldest first.
    ended: VecDeque<String>,
    /// As [`Service::horizon`], for all other services.
    horizon: i64,
}

#[derive(Debug)]
struct Service {
    /// By key. They are boxed, because even a map with one entry has room for eleven.
    current: BTreeMap<Box<[u8]>, Box<Version>>,
    /// Oldest first.
    ended: VecDeque<(Box<[u8]>, Box<Version>)>,
    /// Changes up to this revision may be forgotten.
    horizon: i64,
}

/// An instance between two changes of its key.
#[derive(Debug)]
pub(crate) struct Version {
    /// Equal for the versions of one instance at one address.
    pub(crate) identity: u64,
    pub(crate) service: String,
    pub(crate) id: String,
    /// The name and the address of its node.
    pub(crate) node: String,
    /// The host in its own address.
    pub(crate) host: String,
    pub(crate) instance: Instance,
    pub(crate) status: Status,
    pub(crate) output: String,
    pub(crate) created: i64,
    pub(crate) began: i64,
    pub(crate) ended: Option<i64>,
}

/// The state of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Status {
    Passing,
    Warning,
    Critical,
    /// Any other word that a reader asks for. No instance has it.
    Other,
}

/// The instances that fulfil all given conditions. Letter case does not matter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Selection {
    /// In lower case.
    pub(crate) service: Option<String>,
    pub(crate) node: Option<String>,
    /// If that node is a member, its host, whose instances count as its own.
    pub(crate) member_host: Option<String>,
    pub(crate) tags: Vec<String>,
    pub(crate) status: Option<Status>,
}

impl Selection {
    fn contains(&self, it: &Version) -> bool {
        let has = |tag: &String| (it.instance.tags.iter()).any(|it| it.eq_ignore_ascii_case(tag));
        let mut nodes = self.node.iter().chain(&self.member_host);
        (self.node.is_none() || nodes.any(|node| node.eq_ignore_ascii_case(&it.node)))
            && self.status.is_none_or(|status| status == it.status)
            && self.tags.iter().all(has)
    }
}

impl Registry {
    /// Creates a registry for the keys at `revision`, and for their later changes.
    pub fn new(prefix: Prefix, datacenter: Datacenter, revision: i64) -> Self {
        Self {
            prefix,
            datacenter,
            services: BTreeMap::new(),
            ended: VecDeque::new(),
            horizon: revision.max(1),
        }
    }

    /// Adds or replaces a key. Without a valid value, it counts as deleted. Returns its service, in lower case.
    pub fn put(&mut self, kv: &KeyValue, value: Option<&[u8]>) -> Option<String> {
        let name = self.delete(&kv.key, kv.mod_revision)?;
        if let Some(version) = value.and_then(|value| self.decode(kv, value)) {
            let service = self.services.entry(name.clone()).or_insert(Service {
                current: BTreeMap::new(),
                ended: VecDeque::new(),
                horizon: self.horizon,
            });
            service.current.insert(kv.key[..].into(), Box::new(version));
        }
        Some(name)
    }

    /// Removes a key. Returns its service, in lower case.
    pub fn delete(&mut self, key: &[u8], revision: i64) -> Option<String> {
        let name = self.prefix.split(key).ok()?.service;
        let name = name.as_str().to_ascii_lowercase();
        if let Some(service) = self.services.get_mut(&name)
            && let Some((key, mut version)) = service.current.remove_entry(key)
        {
            version.ended = Some(revision);
            service.ended.push_back((key, version));
            self.ended.push_back(name.clone());
            if self.ended.len() > ENDED_MAX {
                self.forget_oldest();
            }
        }
        Some(name)
    }

    /// Returns the node of the instance that a key has now, in lower case.
    pub(crate) fn node_of(&self, key: &[u8]) -> Option<String> {
        let name = self.prefix.split(key).ok()?.service;
        let service = self.services.get(&name.as_str().to_ascii_lowercase())?;
        Some(service.current.get(key)?.node.to_ascii_lowercase())
    }

    fn forget_oldest(&mut self) -> Option<()> {
        let name = self.ended.pop_front()?;
        let service = self.services.get_mut(&name)?;
        service.horizon = service.horizon.max(service.ended.pop_front()?.1.ended?);
        if service.current.is_empty() && service.ended.is_empty() {
            self.horizon = self.horizon.max(self.services.remove(&name)?.horizon);
        }
        Some(())
    }

    fn decode(&self, kv: &KeyValue, value: &[u8]) -> Option<Version> {
        let key = self.prefix.split(&kv.key).ok()?;
        let (mut instance, health) = Instance::decode(value, key.is_failing).ok()?;
        let id = instance
            .id
            .take()
            .unwrap_or_else(|| String::from_utf8_lossy(key.id).into());
        let (service, node, host) = (
            key.service.to_string(),
            instance.node(),
            instance.address.host(),
        );
        Some(Version {
            identity: digest(&(&service, &id, &node, &host, instance.address.port())),
            service,
            id,
            node,
            host,
            instance,
            status: match health {
                Health::Passing => Status::Passing,
                Health::Warning(_) => Status::Warning,
                Health::Failing(_) => Status::Critical,
            },
            output: health.output().to_owned(),
            created: kv.create_revision,
            began: kv.mod_revision,
            ended: None,
        })
    }

    /// Returns the current and the ended versions, and the revision up to which others may be forgotten.
    pub(crate) fn versions(
        &self,
        selection: &Selection,
        may_read: MayRead<'_>,
    ) -> (Vec<&Version>, i64) {
        let (services, horizon): (Vec<_>, _) = match &selection.service {
            Some(name) => match self.services.get(name) {
                Some(service) => (vec![service], service.horizon),
                None => (Vec::new(), self.horizon),
            },
            None => {
                let horizons = self.services.values().map(|it| it.horizon);
                let horizon = horizons.fold(self.horizon, i64::max);
                (self.services.values().collect(), horizon)
            }
        };
        let all = services.into_iter().flat_map(|service| {
            let ended = service.ended.iter().map(|(key, version)| (key, version));
            service.current.iter().chain(ended)
        });
        let selected = all.filter(|(key, version)| selection.contains(version) && may_read(key));
        (selected.map(|(_, version)| &**version).collect(), horizon)
    }
}
