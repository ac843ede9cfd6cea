//! Checks upgrades and rollbacks:
//!
//! * The cluster version rises only to one that every member has supported.
//! * No member works with a state of a version that it does not support.
//! * A member halts as too old only after a rollback.
//! * In the end, the cluster has the newest version that all members support.

use std::collections::BTreeMap;

use quorate_core::Version;

use super::Finding;
use crate::history::{History, Incident, ProcessEvent, Told, What, reason};

/// The releases of one member.
#[derive(Clone, Copy)]
struct Releases {
    now: Version,
    newest: Version,
}

#[derive(Default)]
struct Cluster {
    members: BTreeMap<u64, Releases>,
    /// The highest version that a member has adopted.
    version: Option<Version>,
}

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let mut cluster = Cluster::default();
    for (record, entry) in history.records().iter().enumerate() {
        let wrong = match &entry.what {
            What::Told { member, told } => cluster.note(*member, told),
            What::Fault(Incident::Process {
                member,
                event: ProcessEvent::Halts(why),
            }) if why.contains(reason::TOO_OLD) => cluster.needless_halt(*member),
            _ => None,
        };
        if let Some(text) = wrong {
            return Finding::err(text, [record]);
        }
    }
    let has_all = history.quiet().is_some() && history.core() == history.members();
    match cluster.members.values().map(|it| it.now).min() {
        Some(supported) if has_all && cluster.version < Some(supported) => {
            let text = format!("all members support {supported}, but the cluster never adopted it");
            Finding::err(text, [])
        }
        _ => Ok(()),
    }
}

impl Cluster {
    /// Returns what is wrong with a report.
    fn note(&mut self, member: u64, told: &Told) -> Option<String> {
        match *told {
            Told::Supports(now) => {
                let newest = self
                    .members
                    .get(&member)
                    .map_or(now, |it| it.newest.max(now));
                self.members.insert(member, Releases { now, newest });
                None
            }
            Told::Adopts(version) => {
                self.version = self.version.max(Some(version));
                if let Some((old, _)) = self.members.iter().find(|(_, it)| it.newest < version) {
                    return Some(format!(
                        "the cluster has {version}, which n{old} never supported"
                    ));
                }
                let own = self.members.get(&member)?.now;
                (own < version)
                    .then(|| format!("n{member} supports {own}, but works with {version}"))
            }
            _ => None,
        }
    }

    fn needless_halt(&self, member: u64) -> Option<String> {
        let Releases { now, newest } = self.members.get(&member)?;
        (now == newest).then(|| format!("n{member} is too old with {now}, but was not rolled back"))
    }
}
