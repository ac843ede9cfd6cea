//! What the audit log says.

use std::{
    borrow::Cow,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use quorate_core::{
    Applied, Command, Entry,
    kv::{Event as KeyEvent, KeyRange},
    request::{Op, TxnRequest},
    stamp::Actor,
};
use serde::Serialize;

/// A line names no more deleted keys than this, and no further ones when they are this long together. Other keys are
/// part of the request, whose size is limited.
const DELETED_KEYS_MAX: usize = 1000;
const DELETED_BYTES_MAX: usize = 64 << 10;

/// Keys and names are cut after this many bytes.
const TEXT_BYTES_MAX: usize = 4096;

/// The keys or URLs of a list are cut to this total length, but none below the minimum.
const LIST_BYTES: usize = 64 << 10;
const SHARE_BYTES_MIN: usize = 64;

/// The end of the year 9999, after which times have no text.
const TIME_MAX_MS: u64 = 253_402_300_799_999;

/// The kind of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Event {
    /// Keys have changed.
    Change,
    /// An administrative call.
    Admin,
    /// A user has got a token.
    Login,
    /// A call was refused.
    Refusal,
    /// Lines were lost.
    Dropped,
}

/// A line of the audit log. It has no place for values and passwords.
#[derive(Debug, Serialize)]
pub struct Line<'a> {
    time: String,
    event: Event,
    #[serde(skip_serializing_if = "str::is_empty")]
    call: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    certificate: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    address: Option<SocketAddr>,
    #[serde(skip_serializing_if = "Option::is_none")]
    revision: Option<i64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    keys: Vec<Cow<'a, str>>,
    /// Number of all changed keys, or of the lost lines.
    #[serde(skip_serializing_if = "Option::is_none")]
    count: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    deleted: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<Cow<'a, str>>,
}

/// Where a call comes from.
#[derive(Clone, Debug, Default)]
pub struct Client {
    /// `None` for a Unix socket.
    pub address: Option<SocketAddr>,
    /// The common name in its certificate.
    pub certificate: Option<Arc<str>>,
}

/// A call that has ended.
#[derive(Clone, Debug, Default)]
pub struct Call<'a> {
    /// `Service/Method`.
    pub method: &'a str,
    /// The user who has made it, or has tried to log in.
    pub user: Option<&'a str>,
    /// `None` if the member has acted by itself.
    pub client: Option<&'a Client>,
    /// The keys that it names.
    pub keys: Vec<&'a [u8]>,
    /// What else it is about, such as a role or a member. Each name in it must have passed [`text`].
    pub subject: Option<&'a str>,
    /// Why it has failed.
    pub error: Option<&'a str>,
}

impl<'a> Line<'a> {
    fn new(wall_ms: u64, event: Event, client: Option<&'a Client>) -> Self {
        let time = UNIX_EPOCH + Duration::from_millis(wall_ms.min(TIME_MAX_MS));
        Self {
            time: humantime::format_rfc3339_millis(time).to_string(),
            event,
            call: "",
            user: None,
            certificate: client.and_then(|it| Some(text(it.certificate.as_ref()?.as_bytes()))),
            address: client.and_then(|it| it.address),
            revision: None,
            keys: Vec::new(),
            count: None,
            deleted: None,
            subject: None,
            error: None,
        }
    }

    /// Describes an entry that has changed keys. `applied` lacks the events of its last `omitted` deletions.
    pub fn change(
        wall_ms: u64,
        entry: &'a Entry,
        applied: &'a Applied,
        omitted: usize,
        client: Option<&'a Client>,
    ) -> Self {
        let (events, mut bytes, mut deleted) = (&applied.events, 0, 0);
        let is_named = |event: &&KeyEvent| {
            if !matches!(event, KeyEvent::Delete { .. }) {
                return true;
            }
            let has_room = deleted < DELETED_KEYS_MAX && bytes < DELETED_BYTES_MAX;
            deleted += 1;
            bytes += event.key().len().min(TEXT_BYTES_MAX);
            has_room
        };
        let keys: Vec<_> = events
            .iter()
            .filter(is_named)
            .map(|it| text(it.key()))
            .collect();
        Self {
            call: match entry.command {
                Command::Put(_) => "KV/Put",
                Command::DeleteRange(_) => "KV/DeleteRange",
                Command::LeaseRevoke { .. } => "Lease/LeaseRevoke",
                Command::LeaseExpire { .. } => "expiry",
                _ => "KV/Txn",
            },
            user: match Actor::of(entry) {
                Actor::User(name) => Some(text(name.as_bytes())),
                Actor::Anonymous | Actor::Expiry => None,
            },
            revision: Some(applied.revision),
            subject: (keys.len() < events.len() + omitted)
                .then(|| deletions(&entry.command).join("; ").into()),
            keys,
            count: Some((events.len() + omitted) as u64),
            deleted: Some(deleted + omitted),
            ..Self::new(wall_ms, Event::Change, client)
        }
    }

    /// Describes a call. `revision` is that of the store at its end.
    pub fn call(wall_ms: u64, event: Event, call: Call<'a>, revision: i64) -> Self {
        let shown = |given: Option<&'a str>| given.map(|it| text(it.as_bytes()));
        Self {
            call: call.method,
            user: shown(call.user),
            revision: Some(revision),
            keys: texts(call.keys),
            subject: call.subject.map(Cow::from),
            error: shown(call.error),
            ..Self::new(wall_ms, event, call.client)
        }
    }

    pub(crate) fn dropped(wall_ms: u64, count: u64) -> Self {
        Self {
            count: Some(count),
            ..Self::new(wall_ms, Event::Dropped, None)
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        serde_json::to_writer(&mut *out, self).expect("texts and numbers can be encoded");
        out.push(b'\n');
    }
}

/// Says what a command asks to delete, in any branch.
fn deletions(command: &Command) -> Vec<String> {
    fn of_txn(request: &TxnRequest) -> Vec<String> {
        let of_op = |op: &Op| match op {
            Op::DeleteRange(delete) => vec![range_text(&delete.range)],
            Op::Txn(nested) => of_txn(nested),
            Op::Put(_) | Op::Range(_) => Vec::new(),
        };
        request
            .success
            .iter()
            .chain(&request.failure)
            .flat_map(of_op)
            .collect()
    }
    match command {
        Command::DeleteRange(delete) => vec![range_text(&delete.range)],
        Command::Txn(request) | Command::BoundedTxn { request, .. } => of_txn(request),
        Command::LeaseRevoke { id } => vec![format!("lease {:x}", id.get())],
        _ => vec!["expired leases".to_owned()],
    }
}

/// Returns a range of keys as a part of a subject.
pub fn range_text(range: &KeyRange) -> String {
    match range {
        KeyRange::Key(key) => format!("key {}", text(key)),
        KeyRange::From(start) => format!("keys from {}", text(start)),
        KeyRange::Range { start, end } => format!("keys from {} to {}", text(start), text(end)),
    }
}

/// Escapes and cuts one key or name.
pub fn text(bytes: &[u8]) -> Cow<'_, str> {
    cut(bytes, TEXT_BYTES_MAX)
}

/// The same for a list, which anybody may have sent. Each part gets an equal share, so none hides another.
pub fn texts(parts: Vec<&[u8]>) -> Vec<Cow<'_, str>> {
    let share = (LIST_BYTES / parts.len().max(1)).clamp(SHARE_BYTES_MIN, TEXT_BYTES_MAX);
    parts.into_iter().map(|it| cut(it, share)).collect()
}

fn cut(bytes: &[u8], bytes_max: usize) -> Cow<'_, str> {
    match bytes.split_at_checked(bytes_max) {
        Some((start, [_, ..])) => format!("{}…", quorate_core::escape(start)).into(),
        _ => quorate_core::escape(bytes),
    }
}
