//! The forms of names in the domain of the services. They are those of Consul.

use std::{net::IpAddr, str::FromStr};

use crate::{
    Label, Malformed,
    records::{self, ADDRESSES, NAME_SERVER},
};

const SERVICES: &str = "service";

/// The name of the data centre, which names of services may contain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Datacenter(String);

impl Datacenter {
    /// The name, in lower case.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Datacenter {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        let name = text.parse::<Label>()?.as_str().to_ascii_lowercase();
        match [SERVICES, ADDRESSES, NAME_SERVER[1]].contains(&&*name) {
            true => Err(Malformed(format!(
                "{text:?} has another meaning in DNS names; choose one such as dc1"
            ))),
            false => Ok(Self(name)),
        }
    }
}

pub(crate) enum ServiceName<'a> {
    /// A name that only has others below it.
    Folder,
    /// The target of SRV records.
    Address(IpAddr),
    /// The tag is empty for all instances.
    Instances { service: &'a [u8], tag: Vec<u8> },
}

impl<'a> ServiceName<'a> {
    /// `labels` are those before the domain, in lower case.
    pub(crate) fn parse(labels: &[&'a [u8]], datacenter: &Datacenter) -> Option<Self> {
        let labels = match labels {
            [before @ .., last] if *last == datacenter.0.as_bytes() => before,
            all => all,
        };
        let in_folder = |name: &str| labels.split_last().filter(|it| *it.0 == name.as_bytes());
        if let Some((_, labels)) = in_folder(ADDRESSES) {
            return match labels {
                [] => Some(Self::Folder),
                [label] => records::address_of(label).map(Self::Address),
                _ => None,
            };
        }
        let below_services = in_folder(SERVICES).map(|(_, labels)| labels);
        let (service, tag) = match *below_services.unwrap_or(labels) {
            [] | [[b'_', ..]] => return Some(Self::Folder),
            [[b'_', service @ ..], b"_tcp"] => (service, Vec::new()),
            [[b'_', service @ ..], [b'_', tag @ ..]] if !tag.is_empty() => (service, tag.to_vec()),
            [ref tag @ .., service] if below_services.is_some() => (service, tag.join(&b'.')),
            _ => return None,
        };
        Some(Self::Instances { service, tag })
    }
}
