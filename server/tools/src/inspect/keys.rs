//! `quorate inspect PATH sizes`, `keys`, `key` and `diff`.

use std::{
    cmp::Ordering,
    io::{self, Write as _},
};

use bytes::Bytes;
use quorate_api::browse;
use quorate_core::{Error, kv::KeyRange, outline::Outline, request::PageRequest};
use quorate_doctor::units::bytes;
use quorate_proto::insight::Size;

use super::source::Content;
use crate::{
    Result, say,
    text::{escape, table},
};

impl Content {
    pub(crate) fn outlines(
        &self,
        range: &KeyRange,
        revision: i64,
    ) -> Result<impl Iterator<Item = Outline<'_>> + use<'_>> {
        self.state
            .outlines(range, revision)
            .map_err(|error| self.unreadable(revision, &error))
    }

    fn unreadable(&self, revision: i64, error: &Error) -> Box<dyn std::error::Error + Send + Sync> {
        let (first, last) = (self.state.compact_revision().max(1), self.state.revision());
        format!("revision {revision}: {error}; choose one from {first} to {last}").into()
    }

    /// Returns the value of a key at a revision, if the key exists there.
    pub(crate) fn value(&self, key: &[u8], revision: i64) -> Result<Option<Bytes>> {
        let range = KeyRange::Key(Bytes::copy_from_slice(key));
        let request = PageRequest {
            range,
            revision,
            keys_only: false,
            keys_max: 1,
            bytes_max: 1,
        };
        let page = self
            .state
            .page(&request)
            .map_err(|error| self.unreadable(revision, &error))?;
        let Some(kv) = page.kvs.into_iter().next() else {
            return Ok(None);
        };
        let stored = kv
            .reference()
            .map(|reference| (self.values)(reference))
            .transpose();
        let stored = stored.map_err(|_| {
            format!(
                "the value of {} is damaged or missing; use another member",
                escape(key)
            )
        })?;
        Ok(Some(stored.unwrap_or(kv.value)))
    }
}

pub(super) fn sizes(prefix: &[u8], limit: usize, content: &Content) {
    let found = browse::sizes(&content.state, prefix, limit);
    let row = |size: &Size, name: String| {
        [
            size.keys.to_string(),
            bytes(size.bytes),
            bytes(size.history_bytes),
            name,
        ]
    };
    let folders = found
        .folders
        .iter()
        .map(|size| match size.prefix.is_empty() {
            true => row(size, "(in no folder)".to_owned()),
            false => row(size, escape(&size.prefix)),
        });
    let mut total = found.total.clone().unwrap_or_default();
    let sum = |part: fn(&Size) -> u64| found.folders.iter().map(part).sum::<u64>();
    let smaller = Size {
        keys: total.keys - sum(|it| it.keys),
        bytes: total.bytes - sum(|it| it.bytes),
        history_bytes: total.history_bytes - sum(|it| it.history_bytes),
        ..Size::default()
    };
    let other = Size {
        bytes: found.other_bytes,
        ..Size::default()
    };
    total.bytes += other.bytes;
    let rest = [
        (&smaller, "(smaller folders)"),
        (&other, "(leases and compacted versions)"),
    ];
    let rest = rest.into_iter().filter(|it| *it.0 != Size::default());
    let rest = rest
        .chain([(&total, "(all)")])
        .map(|(size, name)| row(size, name.to_owned()));
    table(["KEYS", "SIZE", "HISTORY", "PREFIX"], folders.chain(rest));
}

pub(super) fn list(prefix: &[u8], revision: i64, content: &Content) -> Result {
    content
        .outlines(&KeyRange::with_prefix(prefix), revision)?
        .for_each(|it| say(escape(it.key)));
    Ok(())
}

pub(super) fn write_value(key: &Bytes, revision: i64, content: &Content) -> Result {
    let value = content.value(key, revision)?.ok_or_else(|| missing(key))?;
    let mut output = io::stdout().lock();
    Ok(output.write_all(&value).and_then(|()| output.flush())?)
}

fn missing(key: &[u8]) -> String {
    format!(
        "{}: no such key at this revision; `keys` lists those that exist",
        escape(key)
    )
}

pub(super) fn history(key: &Bytes, revision: i64, content: &Content) -> Result {
    let versions = content
        .state
        .histories(&KeyRange::Key(key.clone()))
        .flatten();
    let rows: Vec<[String; 4]> = versions.map(row).collect();
    if rows.is_empty() {
        return Err(missing(key).into());
    }
    let value = content.value(key, revision);
    table(["REVISION", "VERSION", "SIZE", "LEASE"], rows);
    let revision = if revision > 0 {
        revision
    } else {
        content.state.revision()
    };
    match value? {
        Some(value) => {
            say(format!("\nThe value at revision {revision}:"));
            print_value("", &value);
        }
        None => say(format!(
            "\nThe key does not exist at revision {revision}. For an earlier value, give --revision."
        )),
    }
    Ok(())
}

fn row(version: Outline<'_>) -> [String; 4] {
    let (revision, none) = (version.revision.to_string(), || "-".to_owned());
    if version.is_deletion() {
        return [revision, "deleted".to_owned(), none(), none()];
    }
    let lease = version
        .lease
        .map_or_else(none, |id| format!("{:x}", id.get()));
    [
        revision,
        version.version.to_string(),
        bytes(version.value_bytes as u64),
        lease,
    ]
}

fn print_value(indent: &str, value: &[u8]) {
    let value = value.strip_suffix(b"\n").unwrap_or(value);
    for line in value.split(|byte| *byte == b'\n') {
        say(format!("{indent}{}", escape(line)));
    }
}

/// A key that was written again with the same value and lease does not differ.
pub(super) fn diff(
    prefix: &[u8],
    revisions: [i64; 2],
    shows_values: bool,
    content: &Content,
) -> Result {
    let range = KeyRange::with_prefix(prefix);
    let mut old = content.outlines(&range, revisions[0])?.peekable();
    let mut new = content.outlines(&range, revisions[1])?.peekable();
    let mut counts = [("added", 0_u64), ("changed", 0), ("deleted", 0)];
    loop {
        let order = match (old.peek(), new.peek()) {
            (None, None) => break,
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (Some(one), Some(other)) => one.key.cmp(other.key),
        };
        let (key, kind) = match (
            old.next_if(|_| order.is_le()),
            new.next_if(|_| order.is_ge()),
        ) {
            (None, Some(added)) => (added.key, 0),
            (Some(one), Some(other)) if differ(one, other, revisions, content)? => (one.key, 1),
            (Some(deleted), None) => (deleted.key, 2),
            _ => continue,
        };
        counts[kind].1 += 1;
        say(format!("{:8} {}", counts[kind].0, escape(key)));
        for (sign, revision) in ["  - ", "  + "]
            .into_iter()
            .zip(revisions)
            .filter(|_| shows_values)
        {
            content
                .value(key, revision)?
                .inspect(|value| print_value(sign, value));
        }
    }
    say(counts
        .map(|(kind, count)| format!("{count} {kind}"))
        .join(", "));
    Ok(())
}

fn differ(
    one: Outline<'_>,
    other: Outline<'_>,
    revisions: [i64; 2],
    content: &Content,
) -> Result<bool> {
    if one.revision == other.revision {
        return Ok(false);
    }
    let [old, new] = revisions.map(|revision| move || content.value(one.key, revision));
    Ok((one.value_bytes, one.lease) != (other.value_bytes, other.lease) || old()? != new()?)
}
