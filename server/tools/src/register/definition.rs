//! An instance and its checks, whether flags or a file describe it.

use std::{collections::BTreeMap, time::Duration};

use quorate_dns::{Instance, Label};
use quorate_registration::IdScope;

use super::health::Monitor;
use crate::{Result, cli::ServiceFlags, text::escape};

pub(super) struct Definition {
    pub(super) name: Label,
    pub(super) id: String,
    pub(super) scope: IdScope,
    pub(super) instance: Instance,
    pub(super) ttl: Duration,
    pub(super) monitors: Vec<Monitor>,
}

fn title(name: &Label, id: &str) -> String {
    format!("{name}/{}", escape(id.as_bytes()))
}

impl Definition {
    pub(super) fn of_flags(flags: &ServiceFlags) -> Result<Self> {
        let id = flags
            .id
            .clone()
            .unwrap_or_else(|| flags.address.to_string());
        let (title, mut meta) = (title(&flags.name, &id), BTreeMap::new());
        for (name, value) in &flags.meta {
            if meta.insert(name.clone(), value.clone()).is_some() {
                return Err(
                    format!("{title}: the metadata {name:?} is given twice; remove one").into(),
                );
            }
        }
        Ok(Self {
            name: flags.name.clone(),
            id,
            scope: IdScope::Service,
            instance: Instance {
                tags: flags.all_tags(),
                meta,
                weight: flags.weight,
                ..Instance::at(flags.address.clone())
            },
            ttl: flags.ttl,
            monitors: vec![Monitor::new(flags).map_err(|error| format!("{title}: {error}"))?],
        })
    }

    /// `NAME/ID`, for messages.
    pub(super) fn title(&self) -> String {
        title(&self.name, &self.id)
    }
}
