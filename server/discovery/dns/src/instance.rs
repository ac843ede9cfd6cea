//! The value of a registration, in the format of etcd's Go package `naming/endpoints`.

use std::{collections::BTreeMap, fmt, net::IpAddr, str::FromStr};

use serde::Deserialize;
use serde_json::{Value, json};

use crate::{Malformed, json, names::Host};

/// The weight of an instance that has none.
pub const DEFAULT_WEIGHT: u16 = 1;

/// A host and a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    pub(crate) host: Host,
    pub(crate) port: u16,
}

/// One of the servers of a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    /// Where clients reach it.
    pub address: Address,
    /// Each tag selects a subset of the instances.
    pub tags: Vec<String>,
    /// Further facts for clients, by name.
    pub meta: BTreeMap<String, String>,
    /// Its share of the requests, relative to the other instances.
    pub weight: u16,
}

/// The result of the checks of an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Health {
    /// Clients may use it.
    Passing,
    /// A check has failed with this output.
    Failing(String),
}

#[derive(Deserialize)]
struct Stored {
    #[serde(default)]
    op: u8,
    addr: String,
    #[serde(default)]
    metadata: Value,
    #[serde(default)]
    output: String,
}

/// Other programs may use these fields in their own way, which must not take an instance out of DNS.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Metadata {
    tags: Value,
    meta: Value,
    weight: Value,
}

impl Metadata {
    fn tags(&self) -> Vec<String> {
        match &self.tags {
            Value::Array(tags) => tags
                .iter()
                .filter_map(Value::as_str)
                .map(Into::into)
                .collect(),
            Value::String(tags) => tags
                .split_terminator(',')
                .map(|it| it.trim().into())
                .collect(),
            _ => Vec::new(),
        }
    }

    fn meta(&self) -> BTreeMap<String, String> {
        let fields = self.meta.as_object().into_iter().flatten();
        let texts = fields.filter_map(|(name, value)| Some((name.clone(), value.as_str()?.into())));
        texts.collect()
    }

    fn weight(&self) -> Option<u16> {
        match &self.weight {
            Value::String(text) => text.parse().ok(),
            other => other.as_u64()?.try_into().ok(),
        }
    }
}

impl Instance {
    /// Returns the instance in a value, and the output of its check, which is empty if it passes.
    ///
    /// # Errors
    /// The value has another format.
    pub fn decode(value: &[u8]) -> Result<(Self, String), Malformed> {
        let stored: Stored = json::parse(value)?;
        if stored.op != 0 {
            return Err(Malformed::new("Op is not 0"));
        }
        let metadata = match stored.metadata {
            Value::Object(fields) => json::convert(fields)?,
            Value::String(text) if let Ok(fields) = serde_json::from_str(&text) => {
                json::convert(fields)?
            }
            // etcd allows any type.
            _ => Metadata::default(),
        };
        let instance = Self {
            address: stored.addr.parse()?,
            tags: metadata.tags(),
            meta: metadata.meta(),
            weight: metadata.weight().unwrap_or(DEFAULT_WEIGHT),
        };
        Ok((instance, stored.output))
    }

    /// Returns the value for the key of this instance.
    pub fn encode(&self, health: &Health) -> String {
        let mut value = json!({ "Op": 0, "Addr": self.address.to_string() });
        let mut metadata = Value::Null;
        if !self.tags.is_empty() {
            metadata["tags"] = json!(self.tags);
        }
        if !self.meta.is_empty() {
            metadata["meta"] = json!(self.meta);
        }
        if self.weight != DEFAULT_WEIGHT {
            metadata["weight"] = json!(self.weight);
        }
        if !metadata.is_null() {
            // gRPC for Go compares metadata with `==`, which panics for an object.
            value["Metadata"] = metadata.to_string().into();
        }
        if let Health::Failing(output) = health {
            value["Output"] = json!(output);
        }
        value.to_string()
    }
}

impl Address {
    /// The IP address, without brackets, or the host name.
    pub fn host(&self) -> String {
        match &self.host {
            Host::Ip(ip) => ip.to_string(),
            Host::Name(name) => name.to_ascii().trim_end_matches('.').to_owned(),
        }
    }

    /// The port.
    pub fn port(&self) -> u16 {
        self.port
    }
}

impl FromStr for Address {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        let wrong = || {
            Malformed(format!(
                "{text:?} is not HOST:PORT, such as 10.0.0.7:80 or [fd00::7]:80"
            ))
        };
        let (host, port) = text.rsplit_once(':').ok_or_else(wrong)?;
        let port = port.parse().ok().filter(|it| *it != 0).ok_or_else(wrong)?;
        let host = match host.strip_prefix('[').and_then(|it| it.strip_suffix(']')) {
            Some(inside) => inside,
            None if host.is_empty() || host.contains(':') => return Err(wrong()),
            None => host,
        };
        match host.parse()? {
            Host::Ip(ip) if ip.is_unspecified() => Err(Malformed(format!(
                "clients cannot connect to {ip}; give an address of the host"
            ))),
            host => Ok(Self { host, port }),
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host {
            Host::Ip(IpAddr::V6(ip)) => write!(f, "[{ip}]:{}", self.port),
            _ => write!(f, "{}:{}", self.host(), self.port),
        }
    }
}
