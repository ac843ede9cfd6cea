//! The services in the files of Consul's agent.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    time::Duration,
};

use quorate_config::default_address;
use quorate_dns::{Address, DEFAULT_WEIGHT, Instance};
use quorate_registration::IdScope;
use serde_json::Value;

use super::{consul_checks, consul_fields::Fields, definition::Definition};
use crate::{Result, at};

/// The files have no time to live. This is the default of `--ttl`.
const TTL: Duration = Duration::from_secs(10);

/// Without these, clients still reach the same instances.
const HARMLESS: [&str; 4] = [
    "enable_tag_override",
    "locality",
    "tagged_addresses",
    "token",
];

/// With these, Consul's agent chooses the address of services that have none.
const ADDRESS_KEYS: [&str; 2] = ["advertise_addr", "bind_addr"];

/// What the files of one host define.
#[derive(Default)]
pub(super) struct Agent {
    node_address: Option<String>,
    services: Vec<Definition>,
    /// The checks outside of a service, with their files.
    checks: Vec<(PathBuf, Fields)>,
    /// The keys of each file that have no effect.
    ignored: BTreeMap<PathBuf, BTreeSet<String>>,
}

impl Agent {
    pub(super) fn new(node_address: Option<&str>) -> Self {
        Self {
            node_address: node_address.map(Into::into),
            ..Self::default()
        }
    }

    pub(super) fn add_file(&mut self, path: &Path, document: Value) -> Result {
        let (mut fields, ignored) = (
            Fields::of(document)?,
            self.ignored.entry(path.into()).or_default(),
        );
        // The body of `/v1/agent/service/register` is a service by itself.
        let services = if fields.has("name") || fields.has("port") {
            vec![fields]
        } else {
            let services = fields.take_objects("service")?;
            self.checks.extend(
                fields
                    .take_objects("check")?
                    .into_iter()
                    .map(|it| (path.into(), it)),
            );
            check_settings(&fields, self.node_address.is_some())?;
            ignored.extend(fields.rest());
            services
        };
        for (number, fields) in (1..).zip(services) {
            let service = service(fields, self.node_address.as_deref(), ignored)
                .map_err(|it| format!("service {number}: {it}"))?;
            if self.services.iter().any(|it| it.id == service.id) {
                return Err(format!(
                    "the ID {:?} occurs twice; give each service of a host its own",
                    service.id
                )
                .into());
            }
            self.services.push(service);
        }
        Ok(())
    }

    /// Returns the services, and a note for each file with keys that have no effect.
    pub(super) fn finish(mut self) -> Result<(Vec<Definition>, Vec<String>)> {
        for (path, mut check) in self.checks {
            let id: Option<String> = check.take("service_id").map_err(at(&path))?;
            // A check of the node counts for all its services.
            let is_meant = |it: &Definition| id.as_ref().is_none_or(|id| *id == it.id);
            if let Some(id) = id.as_ref().filter(|_| !self.services.iter().any(is_meant)) {
                return Err(at(&path)(format!(
                    "check: no service has the ID {id:?}; give the whole directory"
                ))
                .into());
            }
            let ignored = self.ignored.entry(path.clone()).or_default();
            for service in self.services.iter_mut().filter(|it| is_meant(it)) {
                service
                    .monitors
                    .push(consul_checks::monitor(check.clone(), ignored).map_err(at(&path))?);
            }
        }
        let ignored = self.ignored.into_iter().filter(|it| !it.1.is_empty());
        let notes = ignored.map(|(path, keys)| {
            at(&path)(format!(
                "these keys have no effect: {}",
                Vec::from_iter(keys).join(", ")
            ))
        });
        Ok((self.services, notes.collect()))
    }
}

/// Refuses the settings of the agent without which clients would reach other instances.
fn check_settings(fields: &Fields, has_node_address: bool) -> Result {
    let reason = if let Some(key) = fields.key_with("interval").or(fields.key_with("port")) {
        format!("{key:?} is not known; use service, services, check or checks")
    } else if fields.key_with("only_passing").is_some() {
        "\"only_passing\" is not supported; remove it, and let checks fail with exit code 2"
            .to_owned()
    } else if !has_node_address && let Some(key) = ADDRESS_KEYS.iter().find(|it| fields.has(it)) {
        format!("{key:?} is not read; give the address of this host with --node-address")
    } else {
        return Ok(());
    };
    Err(reason.into())
}

fn service(
    mut fields: Fields,
    node: Option<&str>,
    ignored: &mut BTreeSet<String>,
) -> Result<Definition> {
    let name: String = fields.take("name")?.ok_or("\"name\" is missing")?;
    let port = fields.take("port")?.filter(|it| *it != 0);
    let port = port.ok_or("\"port\" is missing; each instance needs one")?;
    let host = fields.take("address")?.or(node.map(str::to_owned));
    let host = host.or_else(|| Some(default_address()?.to_string()));
    let address = Address::new(
        &host.ok_or("there is no default route; give \"address\", or --node-address")?,
        port,
    )?;
    let mut instance = Instance {
        node: node.filter(|it| *it != address.host()).map(Into::into),
        tags: fields.take_or_default("tags")?,
        meta: fields.take_map("meta")?.unwrap_or_default(),
        ..Instance::at(address)
    };
    if let Some(mut weights) = fields.take_map("weights")?.map(Fields::of).transpose()? {
        instance.weight = weights.take("passing")?.unwrap_or(DEFAULT_WEIGHT);
        instance.warning_weight = weights.take("warning")?.unwrap_or(DEFAULT_WEIGHT);
        weights.finish(&[], "the weights are passing and warning")?;
    }
    let checks = fields.take_objects("check")?.into_iter();
    let definition = Definition {
        name: name.parse()?,
        id: fields.take("id")?.unwrap_or(name),
        scope: IdScope::Host,
        instance,
        ttl: TTL,
        monitors: checks
            .map(|it| consul_checks::monitor(it, ignored))
            .collect::<Result<_>>()?,
    };
    ignored.extend(fields.finish(
        &HARMLESS,
        "a service has name, id, address, port, tags, meta, weights and checks",
    )?);
    Ok(definition)
}
