//! The JSON of Consul. Each host is a node, and each instance has one check.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Value, json};

use crate::registry::{Selection, Status, Version};

/// Nodes have no key, so nothing changes them.
const NODE_INDEXES: Indexes = Indexes {
    create_index: 1,
    modify_index: 1,
};

/// Creates the shapes for the data centre of this name.
pub(crate) struct Shapes<'a>(pub(crate) &'a str);

#[derive(Serialize)]
struct Empty {}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Indexes {
    create_index: i64,
    modify_index: i64,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Weights {
    passing: u16,
    warning: u16,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Host<'a> {
    #[serde(rename = "ID")]
    id: &'a str,
    node: &'a str,
    address: &'a str,
    datacenter: &'a str,
    tagged_addresses: Empty,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Node<'a> {
    #[serde(flatten)]
    host: Host<'a>,
    meta: Empty,
    #[serde(flatten)]
    indexes: Indexes,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Service<'a> {
    #[serde(rename = "ID")]
    id: &'a str,
    service: &'a str,
    tags: &'a [String],
    address: &'a str,
    meta: &'a BTreeMap<String, String>,
    port: u16,
    weights: Weights,
    enable_tag_override: bool,
    #[serde(flatten)]
    indexes: Indexes,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Check<'a> {
    node: &'a str,
    #[serde(rename = "CheckID")]
    check_id: String,
    name: String,
    status: Status,
    notes: &'a str,
    output: &'a str,
    #[serde(rename = "ServiceID")]
    service_id: &'a str,
    service_name: &'a str,
    service_tags: &'a [String],
    r#type: &'a str,
    definition: Empty,
    #[serde(flatten)]
    indexes: Indexes,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Health<'a> {
    node: Node<'a>,
    service: Service<'a>,
    checks: [Check<'a>; 1],
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Instance<'a> {
    #[serde(flatten)]
    host: Host<'a>,
    node_meta: Empty,
    service_kind: &'a str,
    #[serde(rename = "ServiceID")]
    service_id: &'a str,
    service_name: &'a str,
    service_tags: &'a [String],
    service_address: &'a str,
    service_weights: Weights,
    service_meta: &'a BTreeMap<String, String>,
    service_port: u16,
    service_enable_tag_override: bool,
    #[serde(flatten)]
    indexes: Indexes,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct NodeWithServices<'a> {
    node: Node<'a>,
    services: BTreeMap<String, Service<'a>>,
}

#[derive(Serialize)]
pub(crate) struct Target {
    targets: [String; 1],
    labels: BTreeMap<String, Value>,
}

impl<'a> Shapes<'a> {
    fn host(&self, host: &'a str) -> Host<'a> {
        Host {
            id: "",
            node: host,
            address: host,
            datacenter: self.0,
            tagged_addresses: Empty {},
        }
    }

    pub(crate) fn node(&self, host: &'a str) -> Node<'a> {
        Node {
            host: self.host(host),
            meta: Empty {},
            indexes: NODE_INDEXES,
        }
    }

    /// `all` are the instances of the selected node. A member is a node even without any.
    pub(crate) fn node_with_services(
        &self,
        selection: &'a Selection,
        all: &[&'a Version],
    ) -> Option<NodeWithServices<'a>> {
        let mut services = BTreeMap::new();
        for it in all {
            // Our IDs differ only within a service.
            let mut key = it.id.clone();
            while services.contains_key(&key) {
                key = format!("{}/{key}", it.service);
            }
            services.insert(key, service(it));
        }
        let node = match (&selection.node, &selection.member_host) {
            (Some(name), Some(host)) => Node {
                host: Host {
                    node: name,
                    ..self.host(host)
                },
                ..self.node(host)
            },
            _ => self.node(&all.first()?.node),
        };
        Some(NodeWithServices { node, services })
    }

    pub(crate) fn health(&self, it: &'a Version) -> Health<'a> {
        Health {
            node: self.node(&it.node),
            service: service(it),
            checks: [check(it)],
        }
    }

    pub(crate) fn instance(&self, it: &'a Version) -> Instance<'a> {
        let service = service(it);
        Instance {
            host: self.host(&it.node),
            node_meta: Empty {},
            service_kind: "",
            service_id: service.id,
            service_name: service.service,
            service_tags: service.tags,
            service_address: service.address,
            service_weights: service.weights,
            service_meta: service.meta,
            service_port: service.port,
            service_enable_tag_override: service.enable_tag_override,
            indexes: service.indexes,
        }
    }

    /// The labels are those of Prometheus' own discovery for Consul, so that the same rules work with both.
    pub(crate) fn target(&self, it: &Version) -> Target {
        let address = &it.instance.address;
        let labels = [
            ("address", json!(it.node)),
            ("dc", json!(self.0)),
            ("health", json!(it.status)),
            ("node", json!(it.node)),
            ("service", json!(it.service)),
            ("service_address", json!(it.host)),
            ("service_id", json!(it.id)),
            ("service_port", json!(address.port().to_string())),
            ("tags", json!(format!(",{},", it.instance.tags.join(",")))),
        ];
        let labels = labels.map(|(name, value)| (format!("__meta_consul_{name}"), value));
        let meta = it.instance.meta.iter().map(|(name, value)| {
            let name = name.replace(|it: char| !it.is_ascii_alphanumeric(), "_");
            let name = format!("__meta_consul_service_metadata_{name}");
            (name, json!(value))
        });
        Target {
            targets: [address.to_string()],
            labels: labels.into_iter().chain(meta).collect(),
        }
    }
}

fn indexes(it: &Version) -> Indexes {
    Indexes {
        create_index: it.created,
        modify_index: it.began,
    }
}

fn service(it: &Version) -> Service<'_> {
    Service {
        id: &it.id,
        service: &it.service,
        tags: &it.instance.tags,
        address: &it.host,
        meta: &it.instance.meta,
        port: it.instance.address.port(),
        weights: Weights {
            passing: it.instance.weight,
            warning: it.instance.warning_weight,
        },
        enable_tag_override: false,
        indexes: indexes(it),
    }
}

pub(crate) fn check(it: &Version) -> Check<'_> {
    Check {
        node: &it.node,
        check_id: format!("service:{}:{}", it.service, it.id),
        name: format!("Service '{}' check", it.service),
        status: it.status,
        notes: "",
        output: &it.output,
        service_id: &it.id,
        service_name: &it.service,
        service_tags: &it.instance.tags,
        r#type: "",
        definition: Empty {},
        indexes: indexes(it),
    }
}
