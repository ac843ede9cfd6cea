//! Which changes concern a waiting query. The others cannot change its result.

use std::{collections::BTreeSet, ops::Bound};

use bytes::Bytes;

use crate::{Query, Registry};

/// What the result of a query follows from.
#[derive(Debug)]
pub enum Subject {
    /// The instances of all services.
    Services,
    /// Those of one service, in lower case.
    Service(String),
    /// Those on a node with one of these names, in lower case.
    Node(Vec<String>),
    /// The keys that begin with this.
    Keys(Bytes),
}

/// What some events have changed.
#[derive(Debug, Default)]
pub struct Changed {
    /// In lower case.
    pub services: BTreeSet<String>,
    /// The nodes that instances have joined or left, or on which they have changed, in lower case.
    nodes: BTreeSet<String>,
    /// As they are called at `/v1/kv/`.
    pub keys: BTreeSet<Bytes>,
}

impl Query {
    /// What its result follows from.
    pub fn subject(&self) -> Subject {
        match self {
            Self::Catalog(query) => {
                let selection = &query.selection;
                let names = selection.node.iter().chain(&selection.member_host);
                match (&selection.service, &selection.node) {
                    (Some(service), _) => Subject::Service(service.clone()),
                    (None, Some(_)) => {
                        Subject::Node(names.map(|it| it.to_ascii_lowercase()).collect())
                    }
                    (None, None) => Subject::Services,
                }
            }
            Self::Keys(query) => Subject::Keys(query.key.clone()),
        }
    }
}

impl Changed {
    /// Notes a change of the registration at `key`. `change` makes it, and returns its service.
    pub fn note(
        &mut self,
        registry: &mut Registry,
        key: &[u8],
        change: impl FnOnce(&mut Registry) -> Option<String>,
    ) {
        self.nodes.extend(registry.node_of(key));
        self.services.extend(change(registry));
        self.nodes.extend(registry.node_of(key));
    }

    /// Whether a result about this subject may have changed.
    pub fn concerns(&self, subject: &Subject) -> bool {
        match subject {
            Subject::Services => !self.services.is_empty(),
            Subject::Service(name) => self.services.contains(name),
            Subject::Node(names) => names.iter().any(|name| self.nodes.contains(name)),
            Subject::Keys(prefix) => {
                let from = (Bound::Included(prefix), Bound::Unbounded);
                let next = self.keys.range::<Bytes, _>(from).next();
                next.is_some_and(|key| key.starts_with(prefix))
            }
        }
    }
}
