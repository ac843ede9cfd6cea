//! Reads of keys, now and in the past.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_client::{Client, prefix_range};
use quorate_proto::{
    etcdserverpb::RangeRequest,
    insight::{KeyRange, LogRequest, RevisionAtRequest},
    mvccpb::KeyValue,
};
use tonic::{Code, Status};

use super::remark;
use crate::{Result, advice::quoted, moment::Moment};

/// Number of keys that one call reads.
const PAGE_KEYS: i64 = 500;

/// Number of revisions with the same time that are named.
const SHARING_MAX: u32 = 20;

/// The keys that a command is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Selection {
    Key(Bytes),
    Prefix(Bytes),
}

impl Selection {
    /// A name that ends with a slash is a prefix, and so is the empty one.
    pub(super) fn new(name: Bytes, is_prefix: bool) -> Self {
        match is_prefix || name.last().is_none_or(|it| *it == b'/') {
            true => Self::Prefix(name),
            false => Self::Key(name),
        }
    }

    /// Requires a final slash or `--prefix`, because `app` would also select `apple`.
    pub(super) fn prefix(name: Bytes, is_prefix: bool) -> Result<Self> {
        match Self::new(name, is_prefix) {
            Self::Key(name) => Err(format!(
                "{} does not end with /; add that, or --prefix",
                quoted(&name)
            )
            .into()),
            prefix => Ok(prefix),
        }
    }

    pub(super) fn name(&self) -> &Bytes {
        let (Self::Key(name) | Self::Prefix(name)) = self;
        name
    }

    pub(super) fn contains(&self, key: &Bytes) -> bool {
        match self {
            Self::Key(own) => own == key,
            Self::Prefix(prefix) => key.starts_with(prefix),
        }
    }

    pub(super) fn range(&self) -> KeyRange {
        let (key, range_end) = match self {
            Self::Key(key) => (key.clone(), Bytes::new()),
            Self::Prefix(prefix) => prefix_range(prefix),
        };
        KeyRange { key, range_end }
    }

    /// The arguments of a command that select these keys.
    pub(super) fn arguments(&self) -> String {
        match Self::new(self.name().clone(), false) == *self && !self.name().is_empty() {
            true => quoted(self.name()),
            false => format!("{} --prefix", quoted(self.name())),
        }
    }
}

/// Keys at one revision.
#[derive(Default)]
pub(super) struct State {
    pub(super) keys: BTreeMap<Bytes, KeyValue>,
    pub(super) revision: i64,
}

pub(super) struct Store {
    pub(super) client: Client,
    is_serializable: bool,
}

impl Store {
    pub(super) fn new(client: Client, is_serializable: bool) -> Self {
        Self {
            client,
            is_serializable,
        }
    }

    fn request(&self, selection: &Selection, revision: i64) -> RangeRequest {
        let KeyRange { key, range_end } = selection.range();
        RangeRequest {
            key,
            range_end,
            revision,
            serializable: self.is_serializable,
            ..RangeRequest::default()
        }
    }

    /// Reads keys at a revision; 0 means the current one.
    pub(super) async fn read(&self, selection: &Selection, revision: i64) -> Result<State, Status> {
        let mut request = RangeRequest {
            limit: PAGE_KEYS,
            ..self.request(selection, revision)
        };
        let mut keys = BTreeMap::new();
        loop {
            let page = self.client.call(request.clone()).await?;
            if request.revision == 0 {
                request.revision = page.header.unwrap_or_default().revision;
            }
            keys.extend(page.kvs.into_iter().map(|kv| (kv.key.clone(), kv)));
            match keys.last_key_value().filter(|_| page.more) {
                Some((last, _)) => request.key = [last, &b"\0"[..]].concat().into(),
                None => break,
            }
        }
        let revision = request.revision;
        Ok(State { keys, revision })
    }

    pub(super) async fn get(&self, key: &Bytes, revision: i64) -> Result<Option<KeyValue>, Status> {
        let request = self.request(&Selection::Key(key.clone()), revision);
        Ok(self.client.call(request).await?.kvs.pop())
    }

    /// Returns the current revision. The calls of the service Insight do not wait for the leader, so call this first.
    pub(super) async fn revision(&self, selection: &Selection) -> Result<i64, Status> {
        let request = RangeRequest {
            count_only: true,
            ..self.request(&Selection::Key(selection.range().key), 0)
        };
        let response = self.client.call(request).await?;
        Ok(response.header.unwrap_or_default().revision)
    }

    /// Selects the keys that begin with a name. For a user who may not read all of them, selects only that key.
    pub(super) async fn readable(&self, name: &Bytes) -> Result<Selection, Status> {
        let all = Selection::Prefix(name.clone());
        let narrow = Selection::new(name.clone(), false);
        if narrow == all {
            return Ok(all);
        }
        let request = RangeRequest {
            count_only: true,
            ..self.request(&all, 0)
        };
        match self.client.call(request).await {
            Err(status) if status.code() == Code::PermissionDenied => Ok(narrow),
            counted => counted.map(|_| all),
        }
    }

    /// Returns the revision that a user has named, or 0 for the present.
    pub(super) async fn resolve(&self, selection: &Selection, when: Option<&str>) -> Result<i64> {
        let time_ms = match when.map(Moment::parse).transpose()? {
            None => return Ok(0),
            Some(Moment::Revision(revision)) => return Ok(revision),
            Some(Moment::Time { time_ms }) => time_ms,
        };
        self.revision(selection).await?;
        let request = RevisionAtRequest {
            prefix: Bytes::new(),
            ranges: vec![selection.range()],
            time_ms,
        };
        match self.client.call(request).await {
            Err(status) if status.code() == Code::Unimplemented => Err(NO_TIMES.into()),
            answer => {
                let revision = answer?.revision;
                self.name_shared_time(selection, time_ms, revision).await?;
                Ok(revision)
            }
        }
    }

    /// A time selects the last of the revisions that have it, but the user may have meant an earlier one.
    async fn name_shared_time(&self, selection: &Selection, time_ms: u64, last: i64) -> Result {
        let request = LogRequest {
            ranges: vec![selection.range()],
            before: last + 1,
            limit: SHARING_MAX,
            changes_limit: 1,
            ..LogRequest::default()
        };
        let revisions = self.client.call(request).await?.revisions.into_iter().rev();
        let sharing =
            revisions.filter(|it| it.stamp.as_ref().is_some_and(|it| it.time_ms >= time_ms));
        let sharing: Vec<String> = sharing.map(|it| it.revision.to_string()).collect();
        if sharing.len() > 1 {
            let all = sharing.join(", ");
            remark(format!(
                "The revisions {all} share this time, which selects {last}. For another one, give its number."
            ));
        }
        Ok(())
    }

    /// Returns the error for a selection without keys. It may be a prefix that lacks its slash.
    pub(super) async fn missing(&self, selection: &Selection) -> String {
        let name = quoted(selection.name());
        let Selection::Key(key) = selection else {
            return format!("no key begins with {name}; `quorate kv ls PREFIX` lists the keys");
        };
        let folder = Selection::Prefix([key, &b"/"[..]].concat().into());
        let request = RangeRequest {
            count_only: true,
            ..self.request(&folder, 0)
        };
        match self.client.call(request).await.is_ok_and(|it| it.count > 0) {
            true => format!(
                "there is no key {name}, but a prefix {}",
                folder.arguments()
            ),
            false => format!("there is no key {name}; `quorate kv ls PREFIX` lists the keys"),
        }
    }
}

pub(super) const NO_TIMES: &str =
    "etcd keeps no times and authors; give a revision of `quorate kv log`";
