//! The value of a registration, in the format of etcd's Go package `naming/endpoints`.

use std::{
    collections::BTreeMap,
    fmt,
    net::{IpAddr, SocketAddr},
    str::FromStr,
};

use serde::{Deserialize, Serialize};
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
    /// Its weight while a check warns.
    pub warning_weight: u16,
    /// Its ID, if that is not the last part of its key.
    pub id: Option<String>,
    /// The host that runs it, if that is not the one in its address.
    pub node: Option<String>,
}

/// The result of the checks of an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Health {
    /// Clients may use it.
    Passing,
    /// A check warns with this output. The instance stays in DNS.
    Warning(String),
    /// A check has failed with this output.
    Failing(String),
}

impl Health {
    /// Whether clients must not use the instance.
    pub fn is_failing(&self) -> bool {
        matches!(self, Self::Failing(_))
    }

    /// The output of the check; empty if all pass.
    pub fn output(&self) -> &str {
        match self {
            Self::Passing => "",
            Self::Warning(output) | Self::Failing(output) => output,
        }
    }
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
    #[serde(default)]
    quorate: Value,
}

/// The fields that only Quorate reads. They are no metadata, because gRPC reconnects when that changes.
#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Extension {
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    warning_weight: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<String>,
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
    /// An instance without tags and metadata.
    pub fn at(address: Address) -> Self {
        Self {
            address,
            tags: Vec::new(),
            meta: BTreeMap::new(),
            weight: DEFAULT_WEIGHT,
            warning_weight: DEFAULT_WEIGHT,
            id: None,
            node: None,
        }
    }

    /// The host that runs it.
    pub fn node(&self) -> String {
        self.node.clone().unwrap_or_else(|| self.address.host())
    }

    /// Returns the instance in a value, and its health. Its key says whether it `is_failing`.
    ///
    /// # Errors
    /// The value has another format.
    pub fn decode(value: &[u8], is_failing: bool) -> Result<(Self, Health), Malformed> {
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
        let extension = Extension::deserialize(stored.quorate).unwrap_or_default();
        let instance = Self {
            address: stored.addr.parse()?,
            tags: metadata.tags(),
            meta: metadata.meta(),
            weight: metadata.weight().unwrap_or(DEFAULT_WEIGHT),
            warning_weight: extension.warning_weight.unwrap_or(DEFAULT_WEIGHT),
            id: extension.id,
            node: extension.node,
        };
        let health = match is_failing {
            true => Health::Failing(stored.output),
            false => extension.warning.map_or(Health::Passing, Health::Warning),
        };
        Ok((instance, health))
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
        let extension = Extension {
            id: self.id.clone(),
            node: self.node.clone(),
            warning_weight: Some(self.warning_weight).filter(|it| *it != DEFAULT_WEIGHT),
            warning: matches!(health, Health::Warning(_)).then(|| health.output().to_owned()),
        };
        if extension != Extension::default() {
            value["Quorate"] = json!(extension);
        }
        value.to_string()
    }
}

impl Address {
    /// Combines an IP address without brackets, or a host name, with a port.
    ///
    /// # Errors
    /// Clients could not connect to it.
    pub fn new(host: &str, port: u16) -> Result<Self, Malformed> {
        match host.parse::<IpAddr>() {
            Ok(ip) => SocketAddr::new(ip, port).to_string().parse(),
            Err(_) => format!("{host}:{port}").parse(),
        }
    }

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
