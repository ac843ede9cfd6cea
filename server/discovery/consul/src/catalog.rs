//! The results of queries about instances, and the revisions of their last changes.

use std::{collections::BTreeMap, iter};

use crate::{
    MayRead, Registry, digest,
    registry::{Selection, Version},
    shapes::{self, Shapes},
    to_json,
};

/// A query about instances.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatalogQuery {
    pub(crate) shape: Shape,
    pub(crate) selection: Selection,
}

impl CatalogQuery {
    /// `agent/self` names a member as the node of the reader, so that name must be found. `find` returns the
    /// name and the host of the member that has a given name in any letter case.
    pub fn resolve_member(&mut self, find: impl FnOnce(&str) -> Option<(String, String)>) {
        if let Some((name, host)) = self.selection.node.as_deref().and_then(find) {
            (self.selection.node, self.selection.member_host) = (Some(name), Some(host));
        }
    }
}

/// What a result says about the selected instances.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    /// Their hosts.
    Nodes,
    /// The names of their services, with all tags.
    Services,
    /// Their common host, with each of them.
    Node,
    /// Each of them.
    Instances,
    /// Each of them, with its host and its check.
    Health,
    /// Their checks.
    Checks,
    /// Each of them, for Prometheus.
    Targets,
}

/// The result of a query about instances.
#[derive(Debug, PartialEq, Eq)]
pub struct Answer {
    /// The revision of its last change, or a later one if that is forgotten. It never falls.
    pub index: i64,
    /// The JSON.
    pub body: Vec<u8>,
    /// The [`digest`] of what else the index depends on.
    pub hidden: u64,
}

impl Registry {
    /// Answers a query.
    pub fn answer(&self, query: &CatalogQuery, may_read: MayRead<'_>) -> Answer {
        let (versions, horizon) = self.versions(&query.selection, may_read);
        let shapes = Shapes(self.datacenter.as_str());
        let mut hidden = 0;
        let (body, changed) = match query.shape {
            Shape::Nodes => {
                let (hosts, changed) = union(&versions, |it| iter::once(it.node.as_str()));
                let nodes: Vec<_> = hosts.into_iter().map(|it| shapes.node(it)).collect();
                (to_json(&nodes), changed)
            }
            Shape::Services => {
                // Spring Cloud takes this index as the sign that an instance has come or gone.
                let (instances, moved) = union(&versions, |it| iter::once(it.identity));
                hidden = digest(&instances);
                let (body, changed) = services(&versions);
                (body, changed.max(moved))
            }
            Shape::Node => {
                let (current, changed) = current(versions);
                (
                    to_json(&shapes.node_with_services(&query.selection, &current)),
                    changed,
                )
            }
            Shape::Instances => list(versions, |it| shapes.instance(it)),
            Shape::Health => list(versions, |it| shapes.health(it)),
            Shape::Checks => list(versions, shapes::check),
            Shape::Targets => list(versions, |it| shapes.target(it)),
        };
        let index = horizon.max(changed);
        Answer {
            index,
            body,
            hidden,
        }
    }
}

/// Returns the versions that have not ended, in Consul's order, and the last revision at which one began or ended.
fn current(mut versions: Vec<&Version>) -> (Vec<&Version>, i64) {
    let changes = versions.iter().map(|it| it.ended.unwrap_or(it.began));
    let changed = changes.max().unwrap_or(0);
    versions.retain(|it| it.ended.is_none());
    versions.sort_by_key(|it| (&it.node, &it.id));
    (versions, changed)
}

fn list<'a, T: serde::Serialize>(
    versions: Vec<&'a Version>,
    shape: impl Fn(&'a Version) -> T,
) -> (Vec<u8>, i64) {
    let (current, changed) = current(versions);
    let shaped: Vec<T> = current.into_iter().map(shape).collect();
    (to_json(&shaped), changed)
}

fn services(versions: &[&Version]) -> (Vec<u8>, i64) {
    let (pairs, changed) = union(versions, |it| {
        let tags = it.instance.tags.iter().map(|tag| Some(tag.as_str()));
        tags.chain([None]).map(|tag| (it.service.as_str(), tag))
    });
    let mut services: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (service, tag) in pairs {
        services.entry(service).or_default().extend(tag);
    }
    (to_json(&services), changed)
}

/// Returns the elements that a current version has, in order, and the last revision at which one appeared or
/// disappeared. That is not so if one version only joins or replaces another that has the element.
fn union<'a, E: Ord + Copy, I: Iterator<Item = E>>(
    versions: &[&'a Version],
    elements: impl Fn(&'a Version) -> I,
) -> (Vec<E>, i64) {
    const NEVER: i64 = i64::MAX;
    let spans = versions.iter().flat_map(|version| {
        elements(version).map(|it| (it, version.began, version.ended.unwrap_or(NEVER)))
    });
    let mut spans: Vec<_> = spans.collect();
    spans.sort_unstable();
    let (mut present, mut changed) = (Vec::new(), 0);
    for spans in spans.chunk_by(|one, next| one.0 == next.0) {
        let (mut appeared, mut disappeared) = (0, 0);
        for (_, began, ended) in spans {
            if *began > disappeared {
                appeared = *began;
            }
            disappeared = disappeared.max(*ended);
        }
        if disappeared == NEVER {
            present.push(spans[0].0);
            changed = changed.max(appeared);
        } else {
            changed = changed.max(disappeared);
        }
    }
    (present, changed)
}
