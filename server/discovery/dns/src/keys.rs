//! The keys of registrations.

use std::{fmt, str::FromStr};

use crate::{Label, Malformed};

/// The folder of failing instances. No service can have this name, so no resolver watches it.
const FAILING: &str = ".failing/";

/// The common beginning of keys. It ends with `/`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prefix(String);

/// The parts of the key of a registration.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct InstanceKey<'a> {
    /// The name of the service.
    pub service: Label,
    /// Distinguishes the instances of a service.
    pub id: &'a [u8],
    /// Whether a check of the instance fails.
    pub is_failing: bool,
}

impl Prefix {
    /// The text, with its last `/`.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The prefixes of the passing and of the failing instances of a service.
    pub fn folders(&self, service: &Label) -> [String; 2] {
        ["", FAILING].map(|folder| format!("{self}{folder}{service}/"))
    }

    /// Splits the key of a registration.
    ///
    /// # Errors
    /// The key has another form.
    pub fn split<'a>(&self, key: &'a [u8]) -> Result<InstanceKey<'a>, Malformed> {
        let other_form = || Malformed(format!("the key is not {self}NAME/INSTANCE"));
        let rest = self.strip(key).ok_or_else(other_form)?;
        let failing = rest.strip_prefix(FAILING.as_bytes());
        let mut parts = failing.unwrap_or(rest).splitn(2, |it| *it == b'/');
        let (service, id) = parts.next().zip(parts.next()).ok_or_else(other_form)?;
        Ok(InstanceKey {
            service: String::from_utf8_lossy(service).parse()?,
            id,
            is_failing: failing.is_some(),
        })
    }

    pub(crate) fn strip<'a>(&self, key: &'a [u8]) -> Option<&'a [u8]> {
        key.strip_prefix(self.0.as_bytes())
    }
}

impl FromStr for Prefix {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        match text {
            "" => Err(Malformed::new(
                "the prefix is empty; give one such as /services/",
            )),
            _ => Ok(Self(format!("{}/", text.strip_suffix('/').unwrap_or(text)))),
        }
    }
}

impl fmt::Display for Prefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
