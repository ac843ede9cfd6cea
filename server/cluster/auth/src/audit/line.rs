//! What the audit log says.

use std::{
    borrow::Cow,
    net::SocketAddr,
    time::{Duration, UNIX_EPOCH},
};

use quorate_core::{Applied, Command, Entry, kv::Event as KeyEvent, stamp::Actor};
use serde::Serialize;

/// A line names no more keys than this, and no further ones when they are this long together.
const KEYS_MAX: usize = 1000;
const KEYS_BYTES_MAX: usize = 64 << 10;

/// Keys and names are cut after this many bytes.
const TEXT_BYTES_MAX: usize = 4096;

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

/// A call that has ended.
#[derive(Clone, Copy, Debug, Default)]
pub struct Call<'a> {
    /// `Service/Method`.
    pub method: &'a str,
    /// The user who has made it, or has tried to log in.
    pub user: Option<&'a str>,
    /// The client, unless it uses a Unix socket.
    pub address: Option<SocketAddr>,
    /// Its first key.
    pub key: Option<&'a [u8]>,
    /// What else it is about, such as a role or a member.
    pub subject: Option<&'a str>,
    /// Why it has failed.
    pub error: Option<&'a str>,
}

impl<'a> Line<'a> {
    fn new(wall_ms: u64, event: Event) -> Self {
        let time = UNIX_EPOCH + Duration::from_millis(wall_ms.min(TIME_MAX_MS));
        Self {
            time: humantime::format_rfc3339_millis(time).to_string(),
            event,
            call: "",
            user: None,
            address: None,
            revision: None,
            keys: Vec::new(),
            count: None,
            deleted: None,
            subject: None,
            error: None,
        }
    }

    /// Describes an entry that has changed keys.
    pub fn change(
        wall_ms: u64,
        entry: &'a Entry,
        applied: &'a Applied,
        address: Option<SocketAddr>,
    ) -> Self {
        let (events, mut bytes) = (&applied.events, 0);
        let keys = events.iter().take(KEYS_MAX).map_while(|event| {
            let has_room = bytes < KEYS_BYTES_MAX;
            bytes += event.key().len();
            has_room.then(|| text(event.key()))
        });
        let is_deletion = |event: &&KeyEvent| matches!(event, KeyEvent::Delete { .. });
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
            address,
            revision: Some(applied.revision),
            keys: keys.collect(),
            count: Some(events.len() as u64),
            deleted: Some(events.iter().filter(is_deletion).count()),
            ..Self::new(wall_ms, Event::Change)
        }
    }

    /// Describes a call. `revision` is that of the store at its end.
    pub fn call(wall_ms: u64, event: Event, call: Call<'a>, revision: i64) -> Self {
        let shown = |given: Option<&'a str>| given.map(|it| text(it.as_bytes()));
        Self {
            call: call.method,
            user: shown(call.user),
            address: call.address,
            revision: Some(revision),
            keys: call.key.map(text).into_iter().collect(),
            subject: shown(call.subject),
            error: shown(call.error),
            ..Self::new(wall_ms, event)
        }
    }

    pub(crate) fn dropped(wall_ms: u64, count: u64) -> Self {
        Self {
            count: Some(count),
            ..Self::new(wall_ms, Event::Dropped)
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        serde_json::to_writer(&mut *out, self).expect("texts and numbers can be encoded");
        out.push(b'\n');
    }
}

fn text(bytes: &[u8]) -> Cow<'_, str> {
    match bytes.split_at_checked(TEXT_BYTES_MAX) {
        Some((start, [_, ..])) => format!("{}…", quorate_core::escape(start)).into(),
        _ => quorate_core::escape(bytes),
    }
}
