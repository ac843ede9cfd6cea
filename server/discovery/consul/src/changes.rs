//! Which changes concern a waiting query. The others cannot change its result.

use std::{collections::BTreeSet, ops::Bound};

use bytes::Bytes;

use crate::Query;

/// What the result of a query follows from.
#[derive(Debug)]
pub enum Subject {
    /// The instances of all services.
    Services,
    /// Those of one service, in lower case.
    Service(String),
    /// The keys that begin with this.
    Keys(Bytes),
}

/// What some events have changed.
#[derive(Debug, Default)]
pub struct Changed {
    /// In lower case.
    pub services: BTreeSet<String>,
    /// As they are called at `/v1/kv/`.
    pub keys: BTreeSet<Bytes>,
}

impl Query {
    /// What its result follows from.
    pub fn subject(&self) -> Subject {
        match self {
            Self::Catalog(query) => {
                let service = query.selection.service.clone();
                service.map_or(Subject::Services, Subject::Service)
            }
            Self::Keys(query) => Subject::Keys(query.key.clone()),
        }
    }
}

impl Changed {
    /// Whether a result about this subject may have changed.
    pub fn concerns(&self, subject: &Subject) -> bool {
        match subject {
            Subject::Services => !self.services.is_empty(),
            Subject::Service(name) => self.services.contains(name),
            Subject::Keys(prefix) => {
                let from = (Bound::Included(prefix), Bound::Unbounded);
                let next = self.keys.range::<Bytes, _>(from).next();
                next.is_some_and(|key| key.starts_with(prefix))
            }
        }
    }
}
