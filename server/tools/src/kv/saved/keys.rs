//! The keys of a backup or a snapshot.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_api::browse::{self, Scope};
use quorate_core::{
    kv::{KeyRange, LeaseId},
    stamp::RevisionAt,
};
use quorate_proto::{
    insight::{Entry, ListRequest, Stamp},
    mvccpb::KeyValue,
};

use crate::{
    Result,
    advice::quoted,
    inspect::source::Content,
    kv::{
        show,
        store::{Selection, State},
    },
    moment::Moment,
};

/// The keys of a backup or a snapshot at one revision.
pub(super) struct Saved {
    content: Content,
    pub(super) revision: i64,
}

impl Saved {
    pub(super) fn at(content: Content, moment: Option<Moment>) -> Result<Self> {
        let (first, last) = (
            content.state.compact_revision().max(1),
            content.state.revision(),
        );
        let revision = match moment {
            None => Some(last),
            Some(Moment::Revision(revision)) => Some(revision),
            Some(Moment::Time { time_ms }) => match content.state.revision_at(time_ms) {
                RevisionAt::Known(revision) => Some(revision),
                _ => None,
            },
        };
        let revision = revision.filter(|it| (first..=last).contains(it)).ok_or(format!(
            "this data does not show the keys at that point; it has the revisions from {first} to {last}, so give --at with one of these"
        ))?;
        Ok(Self { content, revision })
    }

    pub(super) fn stamp(&self, revision: i64) -> Option<Stamp> {
        browse::stamp(&self.content.state, revision)
    }

    /// Whether the data also has later revisions than the one that is read.
    pub(super) fn has_later_revisions(&self) -> bool {
        self.revision < self.content.state.revision()
    }

    pub(super) fn description(&self) -> String {
        let fact = |name| {
            self.content
                .facts
                .iter()
                .find(|it| it.0 == name)
                .map(|it| &it.1)
        };
        let source = fact("source").map_or("data", String::as_str);
        let cluster = fact("cluster")
            .map_or("which does not record its cluster".to_owned(), |it| {
                format!("from cluster {it}")
            });
        let written = match self.stamp(self.revision) {
            Some(stamp) => format!("which was written at {}", show::time(Some(&stamp))),
            None => "whose time is not known".to_owned(),
        };
        format!(
            "Reading the {source}, {cluster}, at revision {}, {written}.",
            self.revision
        )
    }

    /// Fails if there is no such key.
    pub(super) fn read(&self, selection: &Selection) -> Result<State> {
        let (mut keys, revision) = (BTreeMap::new(), self.revision);
        for found in self.content.outlines(&range(selection), revision)? {
            let kv = KeyValue {
                key: Bytes::copy_from_slice(found.key),
                value: self.content.value(found.key, revision)?.unwrap_or_default(),
                create_revision: found.create_revision,
                mod_revision: found.revision,
                version: found.version,
                lease: found.lease.map_or(0, LeaseId::get),
            };
            keys.insert(kv.key.clone(), kv);
        }
        match keys.is_empty() {
            true => Err(self.missing(selection).into()),
            false => Ok(State { keys, revision }),
        }
    }

    /// All keys with a prefix.
    pub(super) fn keys(&self, prefix: &Bytes) -> Result<Vec<Entry>> {
        let found = self
            .content
            .outlines(&KeyRange::with_prefix(prefix), self.revision)?;
        let entries = found.map(|it| Entry {
            key: Some(browse::version(&self.content.state, it)),
            ..Entry::default()
        });
        Ok(entries.collect())
    }

    /// The keys and folders directly below a prefix.
    pub(super) fn entries(&self, prefix: &Bytes) -> Result<Vec<Entry>> {
        let (scope, mut entries) = (Scope::new(prefix, &[])?, Vec::new());
        let mut request = ListRequest {
            prefix: prefix.clone(),
            revision: self.revision,
            ..ListRequest::default()
        };
        loop {
            let page = browse::list_view(&self.content.state, &scope, &request)?;
            entries.extend(page.entries);
            if page.next.is_empty() {
                return Ok(entries);
            }
            request.from = page.next;
        }
    }

    /// Says that there are no such keys. The newest backup usually has their deletion already.
    pub(super) fn missing(&self, selection: &Selection) -> String {
        let name = quoted(selection.name());
        let fact = match selection {
            Selection::Key(_) => format!("there is no key {name}"),
            Selection::Prefix(_) => format!("no key begins with {name}"),
        };
        let advice = "give --at with a time or a revision at which the keys existed; `quorate backup list` shows what is kept";
        let advice = self.deletions(selection).unwrap_or(advice.to_owned());
        format!("{fact} at revision {}; {advice}", self.revision)
    }

    /// Names the revision before the deletions that followed the last put. A script may have deleted one key after the other.
    pub(super) fn deletions(&self, selection: &Selection) -> Option<String> {
        let versions = || {
            let all = self.content.state.histories(&range(selection)).flatten();
            all.filter(|it| it.revision <= self.revision)
        };
        let last_put = versions()
            .filter(|it| !it.is_deletion())
            .map(|it| it.revision)
            .max()?;
        let deletions = || {
            versions()
                .filter(|it| it.is_deletion())
                .map(|it| it.revision)
        };
        let first = deletions()
            .filter(|it| *it > last_put)
            .min()
            .or_else(|| deletions().max())?;
        Some(format!(
            "keys were deleted at revision {first}, so try --at {}",
            first - 1
        ))
    }
}

fn range(selection: &Selection) -> KeyRange {
    match selection {
        Selection::Key(key) => KeyRange::Key(key.clone()),
        Selection::Prefix(prefix) => KeyRange::with_prefix(prefix),
    }
}
