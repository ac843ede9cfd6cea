//! The calls at `/v1/kv/`. Their keys lack the configured prefix.

use std::collections::VecDeque;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use quorate_core::{
    View,
    kv::{KeyRange, KeyValue},
    request::PageRequest,
};
use quorate_dns::Prefix;
use serde::Serialize;

use crate::{MayRead, Refusal, digest, parameters::Parameters, to_json};

/// Limits of one result: the keys that are examined, and the size of those that are returned, with their values.
const KEYS_MAX: usize = 100_000;
const BYTES_MAX: usize = 64 << 20;

/// What an entry needs in memory and in JSON, beside its key and value.
const ENTRY_BYTES: usize = 256;

/// Maximum size of the deleted keys that are remembered, with [`ENTRY_BYTES`] for each.
pub(crate) const DELETED_BYTES_MAX: usize = 1 << 20;

/// A query about keys.
#[derive(Debug, PartialEq, Eq)]
pub struct KeyQuery {
    /// The key, or the beginning of several.
    pub(crate) key: Bytes,
    form: Form,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Form {
    Entry,
    /// Only the value.
    Raw,
    Entries,
    /// Only the keys, each up to the first separator after the beginning.
    Names(Option<String>),
}

/// The recent deletions. The other changes have left their revision in their key.
#[derive(Debug)]
pub struct Deletions {
    /// Keys and revisions, oldest first.
    recent: VecDeque<(Box<[u8]>, i64)>,
    bytes: usize,
    /// Deletions up to this revision may be forgotten.
    horizon: i64,
    /// The revision at which the list begins. Before it, a restore may have brought an older version of a key back.
    first: i64,
}

/// The result of a query about keys, before its values are read.
#[derive(Debug)]
pub struct Listing {
    /// The revision of its last change, or a later one.
    pub index: i64,
    kvs: Vec<KeyValue>,
    form: Form,
    /// Whether the query was for all keys.
    is_root: bool,
}

/// The body of a response.
#[derive(Debug, PartialEq, Eq)]
pub enum Page {
    /// JSON.
    Json(Vec<u8>),
    /// A value.
    Raw(Vec<u8>),
    /// There is no such key.
    NotFound,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Entry {
    lock_index: u8,
    key: String,
    flags: u8,
    value: Option<String>,
    create_index: i64,
    modify_index: i64,
}

impl Deletions {
    /// Creates a list for the deletions after `revision`.
    pub fn new(revision: i64) -> Self {
        Self {
            recent: VecDeque::new(),
            bytes: 0,
            horizon: revision.max(1),
            first: revision,
        }
    }

    /// Adds the newest deletion.
    pub fn add(&mut self, key: &[u8], revision: i64) {
        self.recent.push_back((key.into(), revision));
        self.bytes += key.len() + ENTRY_BYTES;
        while self.bytes > DELETED_BYTES_MAX
            && let Some((key, revision)) = self.recent.pop_front()
        {
            self.bytes -= key.len() + ENTRY_BYTES;
            self.horizon = revision;
        }
    }

    fn last(&self, is_wanted: impl Fn(&[u8]) -> bool) -> i64 {
        let found = self.recent.iter().rfind(|(key, _)| is_wanted(key));
        found.map_or(self.horizon, |(_, revision)| *revision)
    }
}

impl KeyQuery {
    pub(crate) fn new(key: Bytes, parameters: &mut Parameters) -> Result<Self, Refusal> {
        let [keys, recurse, raw] = ["keys", "recurse", "raw"].map(|it| parameters.take_flag(it));
        let form = match (keys, recurse, raw) {
            (true, ..) => {
                // Consul accepts both spellings.
                Form::Names(
                    parameters
                        .take("separator")
                        .or(parameters.take("seperator")),
                )
            }
            (_, true, _) => Form::Entries,
            _ if key.is_empty() => return Err(Refusal::Invalid("Missing key name".into())),
            (.., true) => Form::Raw,
            _ => Form::Entry,
        };
        Ok(Self { key, form })
    }

    /// Finds the keys. `deletions` must have those up to the revision of the view.
    ///
    /// # Errors
    /// The result is too large.
    pub fn list(
        &self,
        view: &View,
        prefix: &Prefix,
        deletions: &Deletions,
        may_read: MayRead<'_>,
    ) -> Result<Listing, Refusal> {
        let prefix = prefix.as_str().as_bytes();
        let is_single = matches!(self.form, Form::Entry | Form::Raw);
        let has_values = !matches!(self.form, Form::Names(_));
        let start = [prefix, &self.key].concat();
        let request = PageRequest {
            range: match is_single {
                true => KeyRange::Key(start.into()),
                false => KeyRange::with_prefix(&start),
            },
            revision: 0,
            keys_only: !has_values,
            keys_max: KEYS_MAX,
            bytes_max: usize::MAX,
        };
        let page = view.page(&request).expect("a view has its revision");
        let mut kvs = page.kvs;
        kvs.retain(|kv| may_read(&kv.key));
        kvs.iter_mut()
            .for_each(|kv| kv.key = kv.key.slice(prefix.len()..));
        if page.more || size(&kvs) > BYTES_MAX {
            return Err(Refusal::Invalid(format!(
                "the result has more than {KEYS_MAX} keys or {} MiB; ask for a longer prefix",
                BYTES_MAX >> 20
            )));
        }
        let written = kvs.iter().map(|kv| match has_values {
            true => kv.mod_revision,
            false => kv.create_revision,
        });
        let is_wanted = |key: &[u8]| match is_single {
            true => key == self.key,
            false => key.starts_with(&self.key),
        };
        let deleted = || deletions.last(|key| is_wanted(key) && may_read(&[prefix, key].concat()));
        let index = match written.max() {
            Some(written) if is_single => written.max(deletions.first),
            // The view does not show later deletions.
            written => written.unwrap_or(0).max(deleted().min(view.revision())),
        };
        if let Form::Names(Some(separator)) = &self.form {
            kvs.iter_mut()
                .for_each(|kv| self.cut(&mut kv.key, separator.as_bytes()));
            kvs.dedup_by(|next, one| next.key == one.key);
        }
        Ok(Listing {
            index,
            kvs,
            form: self.form.clone(),
            is_root: self.key.is_empty(),
        })
    }

    fn cut(&self, key: &mut Bytes, separator: &[u8]) {
        let mut windows = key[self.key.len()..].windows(separator.len());
        if let Some(at) = windows.position(|it| it == separator) {
            key.truncate(self.key.len() + at + separator.len());
        }
    }
}

impl Listing {
    /// Whether no key was found.
    pub fn is_empty(&self) -> bool {
        self.kvs.is_empty()
    }

    /// See [`digest`].
    pub fn digest(&self) -> u64 {
        let has_values = !matches!(self.form, Form::Names(_));
        let versions = (self.kvs.iter()).map(|kv| (&kv.key, has_values.then_some(kv.mod_revision)));
        digest(&versions.collect::<Vec<_>>())
    }

    /// How much memory it takes to read the values and to encode them.
    pub fn memory_bytes(&self) -> usize {
        3 * size(&self.kvs) + self.kvs.len() * ENTRY_BYTES
    }

    /// The keys. The caller must read the values that are in files.
    pub fn values(&mut self) -> &mut [KeyValue] {
        &mut self.kvs
    }

    /// Encodes the result.
    pub fn into_page(self) -> Page {
        let name = |kv: &KeyValue| String::from_utf8_lossy(&kv.key).into_owned();
        let entry = |kv: &KeyValue| Entry {
            lock_index: 0,
            key: name(kv),
            flags: 0,
            value: (!kv.value.is_empty()).then(|| STANDARD.encode(&kv.value)),
            create_index: kv.create_revision,
            modify_index: kv.mod_revision,
        };
        match (self.form, &self.kvs[..]) {
            (Form::Names(_), kvs) if self.is_root || !kvs.is_empty() => {
                Page::Json(to_json(&kvs.iter().map(name).collect::<Vec<_>>()))
            }
            (_, []) => Page::NotFound,
            (Form::Raw, [kv]) => Page::Raw(kv.value.to_vec()),
            (_, kvs) => Page::Json(to_json(&kvs.iter().map(entry).collect::<Vec<_>>())),
        }
    }
}

fn size(kvs: &[KeyValue]) -> usize {
    kvs.iter().map(|kv| kv.key.len() + kv.value_bytes()).sum()
}
