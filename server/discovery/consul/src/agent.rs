//! What a member tells about itself and its cluster.

use quorate_dns::Datacenter;
use serde_json::json;

use crate::{indent, to_json};

/// The version of Consul with whose answers ours are compared.
const CONSUL_VERSION: &str = "1.7.3";

/// A call that needs neither keys nor a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AgentCall {
    /// `agent/self`
    Own,
    /// `status/leader`
    Leader,
    /// `status/peers`
    Peers,
    /// `catalog/datacenters`
    Datacenters,
}

/// A member in the role of Consul's agent.
#[derive(Debug)]
pub struct Agent<'a> {
    /// The name of the member.
    pub name: &'a str,
    /// The only data centre.
    pub datacenter: &'a Datacenter,
    /// `HOST:PORT` of the leader's peer port.
    pub leader: Option<String>,
    /// The same for all members.
    pub peers: Vec<String>,
}

impl Agent<'_> {
    /// Returns the JSON.
    pub fn answer(&self, call: AgentCall, is_pretty: bool) -> Vec<u8> {
        let datacenter = self.datacenter.as_str();
        let body = to_json(&match call {
            AgentCall::Own => json!({
                "Config": {
                    "Datacenter": datacenter,
                    "NodeName": self.name,
                    "Revision": concat!("quorate ", env!("CARGO_PKG_VERSION")),
                    "Server": true,
                    "Version": CONSUL_VERSION,
                },
                "Member": { "Name": self.name, "Tags": { "dc": datacenter } },
                "Meta": {},
            }),
            AgentCall::Leader => json!(self.leader.as_deref().unwrap_or_default()),
            AgentCall::Peers => json!(self.peers),
            AgentCall::Datacenters => json!([datacenter]),
        });
        if is_pretty { indent(&body) } else { body }
    }
}
