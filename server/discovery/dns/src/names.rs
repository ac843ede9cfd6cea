//! Names that DNS can carry.

use std::{fmt, net::IpAddr, str::FromStr};

use hickory_proto::rr::Name;

use crate::Malformed;

/// One less than DNS allows, because SRV queries put `_` before the name of a service.
const LABEL_BYTES_MAX: usize = 62;

/// Leaves room for the names that are generated below a domain.
const DOMAIN_BYTES_MAX: usize = 200;

/// The name of a service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Label(String);

impl Label {
    /// The text, in its original letter case.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Label {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        match is_word(text) && text.len() <= LABEL_BYTES_MAX && !text.starts_with(['_', '-']) {
            true => Ok(Self(text.to_owned())),
            false => Err(Malformed(format!(
                "{text:?} cannot be part of a DNS name; use 1 to {LABEL_BYTES_MAX} letters, digits, - \
                 and _, and begin with a letter or a digit"
            ))),
        }
    }
}

impl fmt::Display for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The name of a zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Domain(pub(crate) Name);

impl Domain {
    /// Returns a name below this one. `labels` have at most 50 bytes together.
    pub(crate) fn below(&self, labels: &[&str]) -> Name {
        let labels = labels.iter().map(|it| it.as_bytes()).chain(self.0.iter());
        Name::from_labels(labels).expect("domains leave room for short labels")
    }
}

impl FromStr for Domain {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        if text.len() > DOMAIN_BYTES_MAX {
            return Err(Malformed(format!(
                "a domain has at most {DOMAIN_BYTES_MAX} characters"
            )));
        }
        name(text).map(Self)
    }
}

impl fmt::Display for Domain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.to_ascii().trim_end_matches('.').fmt(f)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Host {
    Ip(IpAddr),
    Name(Name),
}

impl FromStr for Host {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        match text.parse::<IpAddr>() {
            Ok(ip) => Ok(Self::Ip(ip.to_canonical())),
            Err(_) if text.bytes().all(|it| it.is_ascii_digit() || it == b'.') => {
                Err(Malformed(format!("{text:?} is no IP address")))
            }
            Err(_) => name(text).map(Self::Name),
        }
    }
}

fn name(text: &str) -> Result<Name, Malformed> {
    let labels = text.strip_suffix('.').unwrap_or(text).split('.');
    let name = Name::from_labels(labels.clone().map(str::as_bytes)).ok();
    name.filter(|_| labels.clone().all(is_word))
        .ok_or_else(|| Malformed(format!("{text:?} is no DNS name such as example.com")))
}

pub(crate) fn is_word(text: &str) -> bool {
    let is_allowed = |it: u8| it.is_ascii_alphanumeric() || matches!(it, b'-' | b'_');
    !text.is_empty() && text.bytes().all(is_allowed)
}
